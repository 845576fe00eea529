/* storage/recovery/salvage.c: a startup and a clean shutdown of one store.
 *
 * The folders name the logs. Only those with journal entries are opened.
 */
#include "storage/recovery/salvage.h"

#include "base/mem.h"
#include "storage/scrub.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum {
    MEMORY_BYTES = 64 << 20,
    NAMES_BYTES_MAX = 256 << 20,
    FILES_MAX = 2 * STORE_FILES_MIN,
    INDEX_INTERVAL_BYTES = 4096,
    WHY_BYTES = 200
};

struct salvage {
    struct store_config config;
    struct store *store;
    struct buf folders;
    struct plog **logs;
    size_t count;
    size_t *new_folders;
    enum err gap; /* why some records may not be in the segments */
    char why[WHY_BYTES];
};

static void ignore_durable(void *context, struct plog *l, enum err e)
{
    (void)context;
    (void)l;
    (void)e;
}

static enum err open_log(struct salvage *s, const char *folder)
{
    struct bytes rest = bytes_of(folder + strlen(s->config.data_dir) + strlen("/topics/"));
    struct plog_config config = {.topic = bytes_take_until(&rest, '/'),
                                 .settings = {INT32_MAX, INT64_MAX, INDEX_INTERVAL_BYTES, 0},
                                 .on_durable = ignore_durable};
    const struct recovered_log *found = recovery_parse_dir((const char *)rest.at, &config.key)
                                            ? recovery_log(s->config.recovery, &config.key)
                                            : NULL;

    if (found != NULL && !recovery_is_known(s->config.recovery, &config.key)) {
        TRY(plog_open(s->store, &config, &s->logs[s->count]));
        const struct plog *l = s->logs[s->count++];

        if (!plog_is_known(l) || l->failure != OK || plog_has_corruption(l)) {
            s->gap = ERR_IO;
            (void)snprintf(s->why, sizeof(s->why), "%.150s is damaged, or its disk is full",
                           folder);
        }
    }
    return OK;
}

static bool starts_in_journal(const struct recovered_log *l)
{
    for (size_t i = 0; i < l->count; i++) {
        if (l->entries[i].kind == JOURNAL_APPEND && !l->entries[i].done) {
            return l->entries[i].segment_base == 0 && l->entries[i].position == 0;
        }
    }
    return false;
}

/* Call it when the logs with folders are open. */
static enum err open_new_logs(struct salvage *s)
{
    struct store_recovery *r = s->config.recovery;
    char id[UUID_TEXT_BYTES + 1], folder[ENV_PATH_BYTES];

    map_for_each(&r->logs, link)
    {
        const struct recovered_log *l = CONTAINER_OF(link, const struct recovered_log, link);

        if (!recovery_is_known(r, &l->key) && starts_in_journal(l)) {
            uuid_text(l->key.topic_id, id);
            (void)snprintf(folder, sizeof(folder), "%.512s/" SALVAGE_FOLDER "/%s-%d",
                           s->config.data_dir, id, l->key.partition);
            TRY(open_log(s, folder));
            (*s->new_folders)++;
        }
    }
    return OK;
}

static void look_for_gaps(struct salvage *s)
{
    struct store_recovery *r = s->config.recovery;
    char id[UUID_TEXT_BYTES + 1];

    if (r->damaged_count > 0) {
        s->gap = ERR_CORRUPT;
        (void)snprintf(s->why, sizeof(s->why), "a journal file is corrupt");
    }
    map_for_each(&r->logs, link)
    {
        const struct recovered_log *l = CONTAINER_OF(link, const struct recovered_log, link);

        for (size_t i = 0; s->gap == OK && i < l->count && !recovery_is_known(r, &l->key); i++) {
            if (l->entries[i].kind == JOURNAL_APPEND && !l->entries[i].done) {
                s->gap = ERR_NOT_FOUND;
                uuid_text(l->key.topic_id, id);
                (void)snprintf(s->why, sizeof(s->why),
                               "a new or deleted partition has no folder; to get its records, "
                               "create " SALVAGE_FOLDER "/%s-%d and try again",
                               id, l->key.partition);
            }
        }
    }
}

static enum err replay(struct salvage *s)
{
    struct store_config *c = &s->config;

    TRY(env_poller_new(c->env, &c->home));
    TRY(env_lane_new(c->env, "read", 1, &c->read_lane));
    TRY(env_lane_new(c->env, "slow", 1, &c->slow_lane));
    TRY(store_recover(c->env, c->data_dir, &c->recovery));
    TRY(recovery_find_strays(c->recovery, &s->folders));
    TRY(store_new(c, &s->store));
    s->logs = mem_zalloc(c->recovery->logs.len + 1, sizeof(struct plog *));
    if (s->logs == NULL) {
        return fail(ERR_NOMEM, "out of memory for the logs");
    }
    for (size_t at = 0; at < s->folders.len; at += strlen((const char *)s->folders.at + at) + 1) {
        TRY(open_log(s, (const char *)s->folders.at + at));
    }
    TRY(s->new_folders != NULL ? open_new_logs(s) : OK);
    look_for_gaps(s);
    store_recover_keep_others(c->recovery);
    enum err e = store_recover_end(c->recovery);

    c->recovery = NULL;
    TRY(e);
    e = store_close(s->store);
    s->store = NULL;
    return e != OK || s->gap == OK ? e : fail(s->gap, "%s", s->why);
}

enum err salvage_directory(struct env *env, const char *path, size_t *new_folders)
{
    struct salvage s = {.config = {.env = env,
                                   .data_dir = path,
                                   .memory_bytes_max = MEMORY_BYTES,
                                   .files_max = FILES_MAX}};

    s.new_folders = new_folders;
    buf_init(&s.folders, NAMES_BYTES_MAX);
    const enum err e = replay(&s);

    for (size_t i = 0; i < s.count; i++) {
        plog_free(s.logs[i]);
    }
    env_lane_free(env, s.config.read_lane);
    env_lane_free(env, s.config.slow_lane);
    store_free(s.store);
    store_recover_free(s.config.recovery);
    if (s.config.home != NULL) {
        env_poller_free(env, s.config.home);
    }
    mem_free(s.logs);
    buf_deinit(&s.folders);
    return e;
}
