/* broker/cluster/directory_home.c: finds the directory with the node's metadata, before the node exists.
 *
 * A check that hangs cannot be cancelled, so its thread and memory stay until the process exits.
 */
#include "broker/cluster/directory_setup.h"

#include "base/env_linux_path.h"
#include "base/log.h"
#include "broker/cluster/directory_check.h"
#include "broker/config/log_dirs.h"

#include <stdio.h>

struct search {
    struct directory_checks *checks;
    int count;
    struct bytes paths[DIRECTORY_COUNT_MAX]; /* a new node's home is first */
    int home, used,
        confirmed; /* the one with metadata, one that is not empty, an empty one that is confirmed */
};

static enum err start_checks(struct search *s, struct bytes list)
{
    for (struct bytes one; log_dirs_next(&list, &one);) {
        int at = 0;

        while (at < s->count && !bytes_equal(s->paths[at], one)) {
            at++;
        }
        if (at == DIRECTORY_COUNT_MAX) {
            return fail(ERR_USAGE, "a node can have at most %d directories", DIRECTORY_COUNT_MAX);
        }
        if (at == s->count) {
            s->paths[s->count++] = one;
            TRY(directory_check_start(s->checks, at, one));
        }
    }
    return OK;
}

static const char *resolved(const struct search *s, int at)
{
    const struct directory_check *k = &s->checks->at[at];

    return k->is_running ? k->path : k->resolved;
}

/* A directory may be inside another, but not in a folder from which the node removes files. */
static enum err check_nesting(const struct search *s, struct bytes outer)
{
    static const char *const folders[] = {"topics", "journal", "headroom"};
    char own[ENV_PATH_BYTES];

    for (size_t k = 0; k < COUNT_OF(folders); k++) {
        (void)snprintf(own, sizeof(own), "%.*s/%s", BYTES_ARG(outer), folders[k]);
        const size_t len = strlen(own);

        for (int i = 0; i < s->count; i++) {
            const char *path = resolved(s, i);

            if (strncmp(path, own, len) == 0 && (path[len] == '/' || path[len] == 0)) {
                return fail(ERR_USAGE, "%s is among the files of %.*s: choose another path", path,
                            BYTES_ARG(outer));
            }
        }
    }
    return OK;
}

static enum err evaluate(struct search *s)
{
    s->home = s->used = s->confirmed = DIRECTORY_NONE;
    for (int i = s->count - 1; i >= 0; i--) {
        const struct directory_check *k = &s->checks->at[i];
        const enum err e = k->is_running ? ERR_IO : k->err;

        TRY(check_nesting(s, bytes_of(resolved(s, i))));
        if (e == ERR_USAGE) {
            return fail(e, "%s", k->why); /* it is Kafka's */
        }
        if (e == OK && uuid_is_zero(k->id.home)) {
            if (s->home != DIRECTORY_NONE) {
                return fail(ERR_USAGE, "both %s and %.*s have a node's metadata: list only one",
                            k->path, BYTES_ARG(s->paths[s->home]));
            }
            s->home = i;
        }
        s->used = e == ERR_NOT_FOUND ? s->used : i;
        s->confirmed = e == ERR_NOT_FOUND && k->is_confirmed ? i : s->confirmed;
    }
    return OK;
}

static enum err search(struct search *s, const struct config *config)
{
    const struct bytes wanted = config_text(config, CONFIG_METADATA_LOG_DIR);

    s->checks->resolve = env_linux_resolve_path;
    TRY(start_checks(s, wanted));
    TRY(start_checks(s, log_dirs_of(config)));
    (void)directory_checks_wait(s->checks, UINT32_MAX, DIRECTORY_CHECK_BRIEF_US);
    TRY(evaluate(s));
    if (s->home == DIRECTORY_NONE) {
        (void)directory_checks_wait(s->checks, UINT32_MAX, directory_checks_patience_us(config));
        TRY(evaluate(s));
    }
    if (s->home > 0 && wanted.len > 0) {
        log_warn("metadata.log.dir applies only to a new node; the metadata stays where it is",
                 "path=%.*s", BYTES_ARG(s->paths[s->home]));
    }
    /* Only the first directory: one that replaces another disk must not become the home because that failed to mount. */
    if (s->home == DIRECTORY_NONE && s->used != DIRECTORY_NONE && s->confirmed != 0) {
        return fail(ERR_USAGE,
                    "no directory has this node's metadata, but %.*s is in use or unreadable: "
                    "mount the disk with the metadata, or see docs/disks.md if it is lost",
                    BYTES_ARG(s->paths[s->used]));
    }
    return OK;
}

enum err directories_find_home(struct env *env, const struct config *config, struct bytes *out)
{
    struct search s = {0};

    *out = log_dirs_of(config);
    if (config_text(config, CONFIG_METADATA_LOG_DIR).len == 0 && log_dirs_count(*out) < 2) {
        return OK;
    }
    enum err e = directory_checks_new(env, -1, &s.checks);

    e = e == OK ? search(&s, config) : e;
    *out = s.paths[MAX(s.home, 0)];
    if (s.checks != NULL && directory_checks_wait(s.checks, UINT32_MAX, DIRECTORY_CHECK_BRIEF_US)) {
        directory_checks_free(s.checks);
    }
    return e;
}
