/* storage/stop.c: shuts a store down cleanly, so that the next startup has nothing to replay or scan.
 *
 * STEPS    1. Flush every log. 2. Sync the written files, in batches, because very many logs would exhaust the descriptors.
 *          3. Write the checkpoints. The journals are removed after that, and only if no log needs them.
 * SYNC     A checkpoint with the only copy of a log start or vote is synced before it replaces the old one. The others are not
 *          synced one by one, which would be slow with thousands of logs. If one is lost, it fails its checksum and costs a scan.
 * FAILURE  A log that fails does not affect the others. Its entries are quarantined (failure.c).
 */
#include "base/log.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { BATCH_LOGS = 256 };

/* Flushes the logs in batches, so that their checkpoints are synced together. One flush is enough for most logs. */
static enum err flush_in_batches(struct store *s)
{
    size_t count = 0;

    list_for_each (&s->logs, link) {
        if (++count % BATCH_LOGS == 0 || !segment_room(s)) {
            flush_submit(s, false);
            TRY(store_refusal(s));
        }
        if (!segment_room(s)) {
            sync_start(s);
        }
        if (segment_room(s)) {
            flush_add(CONTAINER_OF(link, struct plog, link));
        }
    }
    flush_submit(s, false);
    return store_refusal(s);
}

static enum err flush_log_now(struct plog *l)
{
    struct store *s = l->store;
    uint64_t before;
    bool cut;

    do {
        if (!segment_room(s)) {
            sync_start(s);
            if (!segment_room(s)) {
                return ERR_NOMEM; /* the sync found no memory, so no descriptor was freed */
            }
        }
        before = l->flushed_at;
        cut = l->cut.pending;
        flush_add(l);
        flush_submit(s, false);
        TRY(store_refusal(s));
    } while (l->failure == OK && (l->flushed_at > before || (cut && !l->cut.pending)));
    return l->failure != OK || l->stable.at == l->flushed_at ? OK : ERR_NOMEM;
}

static bool wants_checkpoint(const struct plog *l)
{
    return l->damage == OK && l->failure == OK &&
           (rollback_needs_checkpoint(l) ||
            (!list_empty(&l->segments) &&
             (l->must_checkpoint || l->stamps_unsaved || l->end.at != l->checkpoint_at ||
              l->checkpoint.len > 0)));
}

/* -- checkpoints -- */

/* True if the checkpoint may hold the only copy of the log start offset, or of the term and vote. */
static bool needs_sync(const struct plog *l)
{
    return l->start > 0 || l->raft != NULL;
}

static void checkpoint_failed(const struct plog *l, const char *why)
{
    if (rollback_needs_checkpoint(l)) {
        l->store->spill.prepares_rollback = false; /* the rollback guard stays */
    }
    log_warn("cannot write a checkpoint; the next startup will scan more of the log",
             "log=%s-%" PRId32 ": %s", l->topic, l->key.partition, why == NULL ? "" : why);
}

static void checkpoint_rename(const struct plog *l)
{
    char dir[ENV_PATH_BYTES];

    plog_dir(l, dir);
    if (checkpoint_publish(l->store->env, dir) != OK) {
        checkpoint_failed(l, err_crumb());
        return;
    }
    witness_raise_start(l->store->env, dir, witness_start_of(l, l->start));
}

/* Syncs the checkpoints for which needs_sync() is true, and only then renames them into place. */
static void rename_synced(struct env *env, struct sync_set *y)
{
    if (y->count > 0) {
        sync_set_run_offline(y, env);
    }
    for (uint32_t i = 0; i < y->count; i++) {
        (void)env_close(env, y->files[i].file);
        if (y->files[i].err == OK) {
            checkpoint_rename(y->files[i].owner);
        } else {
            checkpoint_failed(y->files[i].owner, y->files[i].why);
        }
    }
    sync_set_reset(y);
}

static enum err checkpoint_now(struct plog *l, struct sync_set *y)
{
    struct env *env = l->store->env;
    char dir[ENV_PATH_BYTES];
    int file;

    if (!needs_sync(l) && l->checkpoint_end == 0 &&
        room_check(env, l->store->data_dir, l->store->disk->count,
                   (struct room){ROOM_BLOCK_BYTES, 1}) != OK) {
        return OK; /* skip the checkpoint: it would only save a scan, and the next startup needs the space */
    }
    TRY(rollback_needs_checkpoint(l) ? rollback_checkpoint_take(l) : checkpoint_take(l));
    plog_dir(l, dir);
    TRY(checkpoint_prepare(env, dir, buf_view(&l->checkpoint), &file));
    if (needs_sync(l) && sync_set_add(y, file, l, NULL, false) == OK) {
        return OK;
    }
    (void)env_close(env, file);
    if (needs_sync(l)) {
        return ERR_NOMEM;
    }
    checkpoint_rename(l);
    return OK;
}

/* Syncs the file system, so that a power failure after shutdown causes no long scan. Correctness does not depend on it. */
static void settle_checkpoints(const struct store *s)
{
    char path[ENV_PATH_BYTES];
    int file;

    (void)snprintf(path, sizeof(path), "%.1000s/lock", s->data_dir);
    if (env_open(s->env, path, ENV_OPEN_READ, &file) == OK) {
        (void)env_sync_all(s->env, file);
        (void)env_close(s->env, file);
    }
}

static void checkpoint_all(struct store *s)
{
    struct sync_set to_sync;
    bool any = false;

    sync_set_init(&to_sync);
    list_for_each (&s->logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, link);

        bool wants = wants_checkpoint(l);

        any = any || wants;
        if (wants && checkpoint_now(l, &to_sync) != OK) {
            checkpoint_failed(l, err_crumb());
        } else if (!wants && rollback_needs_checkpoint(l)) {
            checkpoint_failed(l, "the log is corrupt or has failed");
        }
        buf_deinit(&l->checkpoint);
        buf_init(&l->checkpoint, CHECKPOINT_BYTES_MAX);
        if (to_sync.count + s->files.len >= s->files_max) {
            rename_synced(s->env, &to_sync);
        }
    }
    rename_synced(s->env, &to_sync);
    sync_set_deinit(&to_sync);
    if (any) {
        settle_checkpoints(s);
    }
}

enum err flush_all_now(struct store *s)
{
    ASSERT(s->inline_jobs);
    TRY(flush_in_batches(s));
    list_for_each (&s->logs, link) {
        TRY(flush_log_now(CONTAINER_OF(link, struct plog, link)));
    }
    sync_start(s);
    quarantine_run(s);
    TRY(store_refusal(s));
    if (sync_oldest_needed(s) != UINT64_MAX) {
        return fail(ERR_NOMEM, "cannot flush a log");
    }
    checkpoint_all(s);
    return OK;
}
