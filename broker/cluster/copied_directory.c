/* broker/cluster/copied_directory.c: rewrites meta.properties and the history of a stopped node.
 *
 * ORDER    The cluster id is written first. So an interrupted fork never lets a refused copy start
 *          under the original's id.
 */
#include "broker/cluster/copied_directory.h"

#include "base/mem.h"
#include "broker/cluster/history_file.h"
#include "broker/core/clock_file.h"
#include "broker/image/cluster_identity.h"

#include <stdio.h>

enum directory_role copied_directory_role(struct env *env, const char *path)
{
    struct identity id;

    return identity_read_any(env, path, &id) != OK ? DIRECTORY_ROLE_NONE
           : id.has_roster                         ? DIRECTORY_ROLE_HOME
           : uuid_is_zero(id.home)                 ? DIRECTORY_ROLE_ONLY
                                                   : DIRECTORY_ROLE_FURTHER;
}

enum err copied_directory_verify(struct env *env, const char *path)
{
    struct identity id;
    enum copy_kind kind;
    const enum err e = identity_read_any(env, path, &id);

    return e == OK || e == ERR_NOT_FOUND ? copy_check_if_copied(env, path, &id, &kind) : OK;
}

enum err copied_directory_open(struct env *env, const char *path, struct bytes fork_name,
                               struct copied_directory *out)
{
    char lock[ENV_PATH_BYTES];

    *out = (struct copied_directory){.env = env, .path = path};
    /* Read meta.properties first, so that no lock file is created in a wrong directory. */
    enum err e = identity_read(env, path, &out->found);
    if (e == ERR_NOT_FOUND) {
        return fail(e, "%s is not a data directory: it has no meta.properties", path);
    }
    TRY(e);
    (void)snprintf(lock, sizeof(lock), "%s/lock", path); /* shorter than the path just read */
    e = env_lock(env, lock, &out->lock);
    TRY(e == ERR_EXISTS ? fail(e, "a broker is using %s: stop it first", path) : e);
    e = identity_read(env, path, &out->found);
    e = e == OK ? copy_check(env, path, &out->found, &out->kind) : e;
    if (e != OK) {
        copied_directory_close(out);
        return e;
    }
    out->planned = out->found;
    if (out->found.has_roster) {
        out->planned.copy_id = uuid_draw(env);
    }
    if (fork_name.len > 0) {
        cluster_id_of_fork(bytes_of(out->found.cluster_id), fork_name, out->planned.cluster_id);
    }
    return OK;
}

enum err copied_directory_add(struct copied_directory *d, const char *path)
{
    struct copied_member m = {.path = path};
    char lock[ENV_PATH_BYTES];
    enum err e = identity_read_any(d->env, path, &m.id);

    TRY(e == ERR_NOT_FOUND ? fail(e, "%s is not a data directory: it has no meta.properties", path)
                           : e);
    if (!uuid_equal(m.id.home, d->found.directory_id) || d->member_count == DIRECTORY_COUNT_MAX) {
        return fail(ERR_USAGE, "%s is not a further directory of the node in %s", path, d->path);
    }
    for (int i = 0; i < d->member_count; i++) {
        if (uuid_equal(d->members[i].id.directory_id, m.id.directory_id)) {
            return fail(ERR_USAGE, "%s and %s are the same directory, or copies: name only one",
                        d->members[i].path, path);
        }
    }
    (void)snprintf(lock, sizeof(lock), "%s/lock", path);
    e = env_lock(d->env, lock, &m.lock);
    TRY(e == ERR_EXISTS ? fail(e, "a broker is using %s: stop it first", path) : e);
    m.id.copy_id = d->planned.copy_id;
    e = copy_check(d->env, path, &m.id, &m.kind);
    d->members[d->member_count++] = m;
    return e;
}

bool copied_directory_gets_new_id(const struct copied_directory *d)
{
    return strcmp(d->found.cluster_id, d->planned.cluster_id) != 0;
}

/* A restore must sort after everything in the copy, even if this machine's clock is behind. A snapshot can be newer than its saved time. */
static enum err time_of_restore(const struct copied_directory *d, int64_t *out)
{
    const int64_t now_ms = env_wall_ms(d->env);
    int64_t saved_ms;

    TRY(clock_file_read(d->env, d->path, &saved_ms));
    *out = now_ms >= saved_ms ? now_ms : saved_ms + CLOCK_SAVE_MS;
    return OK;
}

static enum err mark_restoring(const struct copied_directory *d)
{
    int64_t restored_ms;

    TRY(time_of_restore(d, &restored_ms));
    struct history_file *f = mem_alloc(sizeof(*f));

    if (f == NULL) {
        return fail(ERR_NOMEM, "no memory for the node's history");
    }
    enum err e = history_file_read(d->env, d->path, (uint32_t)d->found.starts, f);

    f->state = HISTORY_RESTORING;
    f->restored_ms = MAX(restored_ms, f->restored_ms + 1);
    e = e == OK ? history_file_write(d->env, d->path, f) : e;
    mem_free(f);
    return e;
}

enum err copied_directory_commit(const struct copied_directory *d)
{
    TRY(copy_check_accept(d->env, d->path, &d->found, d->kind));
    /* Write the identity even if it is unchanged: a killed command may have renamed the file without syncing the directory. */
    TRY(identity_write(d->env, d->path, &d->planned));
    TRY(mark_restoring(d));
    for (int i = 0; i < d->member_count; i++) {
        const struct copied_member *m = &d->members[i];

        TRY(copy_check_accept(d->env, m->path, &m->id, m->kind));
        TRY(identity_write(d->env, m->path, &m->id));
    }
    return OK;
}

void copied_directory_close(const struct copied_directory *d)
{
    for (int i = 0; i < d->member_count; i++) {
        (void)env_close(d->env, d->members[i].lock);
    }
    (void)env_close(d->env, d->lock);
}
