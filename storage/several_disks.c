/* storage/several_disks.c: finds logs on a disk, and creates placeholders for those of an offline disk.
 *
 * A claim is not synced. If it is lost while another disk is missing, an empty log is taken for an offline one, which is safe.
 */
#include "storage/several_disks.h"

#include "base/mem.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 64 << 20 };

enum log_trace store_find_log(const struct store *s, const struct plog_config *config)
{
    char id[UUID_TEXT_BYTES + 1], dir[ENV_PATH_BYTES];
    struct buf names;

    if (recovery_log(s->recovery, &config->key) != NULL) {
        return LOG_TRACE_DATA;
    }
    uuid_text(config->key.topic_id, id);
    (void)snprintf(dir, sizeof(dir), "%.512s/topics/%.*s/%s-%" PRId32, s->data_dir,
                   BYTES_ARG(config->topic), id, config->key.partition);
    buf_init(&names, NAMES_BYTES_MAX);
    const enum err e = env_list(s->env, dir, &names);

    buf_deinit(&names);
    if (e != ERR_NOT_FOUND) {
        return e == OK ? LOG_TRACE_DATA : LOG_TRACE_UNREADABLE;
    }
    return witness_is_there(s->env, dir) ? LOG_TRACE_WITNESS : LOG_TRACE_NONE;
}

enum err store_keep_log(const struct store *s, const struct plog_key *key)
{
    return recovery_known(s->recovery, key);
}

void store_recover_follow(struct store_recovery *r, const struct store_recovery *home)
{
    r->metadata_seen = home->metadata_seen;
}

static bool has_vote(const struct store_recovery *home)
{
    list_for_each (&home->stores[0]->logs, link) {
        if (plog_note(CONTAINER_OF(link, const struct plog, link)).len > 0) {
            return true;
        }
    }
    return false;
}

void store_recover_note_snapshot(struct store_recovery *home)
{
    home->metadata_seen = home->metadata_seen || has_vote(home);
}

bool store_recover_has_orphans(const struct store_recovery *r, const struct store_recovery *home)
{
    struct buf strays;

    /* A rebuilt quorum empties the log on purpose, and keeps its vote. */
    if (home->metadata_seen || has_vote(home)) {
        return false;
    }
    buf_init(&strays, NAMES_BYTES_MAX);
    (void)recovery_find_strays(r, &strays);
    const bool has_any = strays.len > 0;

    buf_deinit(&strays);
    return has_any;
}

void store_recover_expendable(struct store_recovery *r)
{
    r->is_expendable = true;
}

struct store *plog_store(const struct plog *l)
{
    return l->store;
}

struct claim_job {
    struct store_job job;
    struct plog *log; /* the helper reads only its key and topic */
};

static void claim_work(struct store_job *j)
{
    const struct room room = {(uint64_t)2 * ROOM_BLOCK_BYTES, 2}; /* the topic's directory too */
    char dir[ENV_PATH_BYTES];

    plog_dir(CONTAINER_OF(j, struct claim_job, job)->log, dir);
    j->err = room_check(j->env, j->store->data_dir, j->store->disk->count, room);
    j->err = j->err == OK ? log_dirs_make(j->env, dir) : j->err;
}

static void claim_drop(struct store_job *j)
{
    struct claim_job *x = CONTAINER_OF(j, struct claim_job, job);

    plog_unuse(x->log);
    mem_free(x);
}

static void claim_done(struct store *s, struct store_job *j)
{
    (void)s;
    CONTAINER_OF(j, struct claim_job, job)->log->dir_made |= j->err == OK;
    claim_drop(j);
}

void plog_claim(struct plog *l)
{
    const struct store_recovery *r = l->store->recovery;
    const bool is_new = !l->dir_made && !l->blind && !l->folder_lost &&
                        (r == NULL || recovery_log(r, &l->key) == NULL);
    struct claim_job *x = !is_new ? NULL : mem_zalloc(1, sizeof(*x));

    if (x != NULL) {
        x->job = (struct store_job){.work = claim_work, .done = claim_done, .drop = claim_drop};
        x->log = l;
        l->users++;
        store_submit(l->store, l->store->config.slow_lane, &x->job);
    }
}

enum err plog_new_offline(struct store *s, const struct plog_config *config, struct plog **out)
{
    TRY(plog_make_blind(s, config, out));
    (*out)->dir_made = false;
    (*out)->failure = ERR_IO;
    return OK;
}

bool plog_is_offline(const struct plog *l)
{
    return l->blind && !l->dir_made;
}

static struct pending_read oldest_read(const struct store *s)
{
    list_for_each (&s->jobs, link) {
        const struct store_job *j = CONTAINER_OF(link, const struct store_job, link);

        if (j->read_since_us != 0) {
            return (struct pending_read){j->read_since_us, (uintptr_t)j, j->read_extra_ms};
        }
    }
    return (struct pending_read){0};
}

struct store_activity store_activity(const struct store *s)
{
    return (struct store_activity){
        .writes = s->ticket_next + s->stats.appends,
        .errors = s->stats.failed_logs + s->journal_errors.count,
        .progress = s->stats.groups + s->stats.cold_reads,
        .is_waiting = s->journal.busy || s->journal.open.entry_count > 0 || s->rounds.count > 0 ||
                      s->loads.callers.len > 0,
        .reads = s->stats.cold_reads + s->loads.lane_ended,
        .is_reading = s->loads.job_count > 0 || s->loads.lane_begun > s->loads.lane_ended,
        .has_readers = s->loads.callers.len > 0,
        .oldest_read = oldest_read(s),
        .lacks_space = store_is_full(s) || held_space_is_reclaiming(s),
        .logs = s->logs.len,
        .has_given_up = s->flush_err == ERR_IO || s->has_stuck_copy ||
                        (s->journal_err == ERR_IO && !commit_will_retry(s))};
}

void store_abandon(struct store *s)
{
    s->kept_from = 1;
    s->flush_err = ERR_IO;
    s->config.on_state = NULL;
}

/* ---- a disk that hangs ---- */

bool plog_is_stalled(const struct plog *l)
{
    return l->store != NULL && l->store->loads.is_stalled && !l->blind &&
           !uuid_is_zero(l->key.topic_id);
}

bool disk_wait_is_refused(const struct plog *l)
{
    return l->role == PLOG_RECORDS && plog_is_stalled(l);
}

void disk_wait_begin(struct disk_wait *w, const struct plog *l)
{
    if (l->role == PLOG_RECORDS && !uuid_is_zero(l->key.topic_id)) {
        w->log = l;
        w->in = &l->store->loads.callers;
        list_add_last(w->in, &w->link);
    }
}

void disk_wait_end(struct disk_wait *w)
{
    if (list_linked(&w->link)) {
        list_remove(w->in, &w->link);
    }
}

void store_set_stalled(struct store *s, bool is_stalled)
{
    s->loads.is_stalled = is_stalled;
    while (is_stalled && !list_empty(&s->loads.callers)) {
        struct disk_wait *w = CONTAINER_OF(list_take(&s->loads.callers), struct disk_wait, link);

        w->stalled(w);
    }
}
