/* storage/journal/sync.c: when written segments are synced, and when journal files may be used again.
 *
 * WHY      A journal file is free when everything it covers stands in synced segment files. So now and then,
 *          when half of the journal is used or its oldest file is retired, the logs with the oldest entries are flushed, the segments
 *          written since the last time are synced, and what lies behind is recycled.
 * NEEDED   A generation of the journal is needed by a log with an unflushed entry in it, by a segment that was
 *          written with one and is not synced yet, and by a log that failed until its entries are set aside.
 * ROUND    1 want a flush of every log with an unflushed entry in a file to be freed; wait until none is left.
 *          2 one sync job for all segments that were written. 3 move the store's pin (member.h).
 *          Descriptors run out before the journal when very many logs are written to: then step 2 comes alone.
 * ORDER    Flush jobs and sync jobs share one lane of width 1, so a sync covers every flush job submitted before
 *          it, and events come back in that order.
 * FAILURE  A failed sync is never repeated: the log of that file takes nothing until the next start, which redoes from
 *          the journal what may be missing (failure.c). Other logs go on.
 */
#include "base/mem.h"
#include "storage/journal/sync_set.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

/* -- a sync of all that was written -- */

struct sync_job {
    struct store_job job;
    struct sync_set set; /* its owners are segments */
    bool bypasses;       /* those of bypassing logs alone */
    bool is_shutdown, is_of_one_log;
};

/* The journal is about to forget these logs. A witness that finds no room is made by a later startup. */
static void make_witnesses(const struct store_job *j, const struct sync_set *y)
{
    char dir[ENV_PATH_BYTES];

    for (uint32_t i = 0; i < y->name_count; i++) {
        const struct sync_name *n = &y->names[i];
        const struct sync_file *f = &y->files[n->file];
        const bool is_log_dir = i == 0 || y->names[i - 1].file != n->file;

        if (is_log_dir && f->needs_witness && f->err == OK &&
            bytes_to_cstr(bytes_slice(buf_view(&y->paths), n->at, n->len), dir, sizeof(dir)) ==
                OK &&
            room_check(j->env, j->store->data_dir, j->store->disk->count,
                       (struct room){.files = 1}) == OK) {
            witness_make(j->env, dir);
        }
    }
}

static void sync_work(struct store_job *j)
{
    struct sync_job *y = CONTAINER_OF(j, struct sync_job, job);

    (y->is_shutdown ? sync_set_run_offline : sync_set_run)(&y->set, j->env);
    make_witnesses(j, &y->set);
}

static void sync_drop(struct store_job *j)
{
    struct sync_job *y = CONTAINER_OF(j, struct sync_job, job);

    for (uint32_t i = 0; i < y->set.count; i++) {
        segment_unuse(y->set.files[i].owner, j->store);
    }
    sync_set_deinit(&y->set);
    mem_free(y);
}

static void sync_done(struct store *s, struct store_job *j)
{
    const struct sync_set *y = &CONTAINER_OF(j, struct sync_job, job)->set;

    bool bypasses = CONTAINER_OF(j, struct sync_job, job)->bypasses;

    s->sync_busy = false;
    s->files_wanted =
        s->files_wanted && (bypasses || CONTAINER_OF(j, struct sync_job, job)->is_of_one_log);
    s->stats.syncs++;
    for (uint32_t i = 0; i < y->count; i++) {
        struct segment *g = y->files[i].owner;

        if (g->log == NULL) {
            continue; /* deleted or cut off meanwhile, its directory perhaps as well */
        }
        if (y->files[i].err != OK) {
            plog_fail(g->log, y->files[i].why);
            continue;
        }
        g->log->dir_synced = g->log->dir_synced || g->names_unsynced;
        g->names_unsynced = false;
        segment_settled(g, s);
    }
    sync_drop(j);
    if (bypasses) {
        bypass_synced(s);
    }
}

/* What does not fit into memory waits for the next time. */
static void sync_fill(struct store *s, struct sync_set *y, bool bypasses, const struct plog *only)
{
    char dir[ENV_PATH_BYTES];

    list_for_each (&s->unsynced_segments, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, unsynced_link);

        if ((bypasses && !g->log->bypass.waits) || (only != NULL && g->log != only)) {
            continue;
        }
        plog_dir(g->log, dir);
        if (sync_set_add(y, g->file, g, g->names_unsynced ? dir : NULL, !g->log->dir_synced) !=
            OK) {
            return;
        }
        /* A replicated log gets its witness with its first checkpoint. */
        y->files[y->count - 1].needs_witness =
            !g->log->dir_synced && plog_note(g->log).len == 0 && witness_is_needed(g->log);
        segment_use(g);
    }
}

static void start(struct store *s, bool bypasses, const struct plog *only)
{
    struct sync_job *y = list_empty(&s->unsynced_segments) ? NULL : mem_zalloc(1, sizeof(*y));

    if (y == NULL) {
        return; /* no memory: with the next turn */
    }
    y->job =
        (struct store_job){.work = sync_work, .done = sync_done, .drop = sync_drop, .store = s};
    y->bypasses = bypasses;
    y->is_shutdown = s->inline_jobs;
    y->is_of_one_log = only != NULL;
    sync_set_init(&y->set);
    sync_fill(s, &y->set, bypasses, only);
    if (y->set.count == 0) {
        sync_drop(&y->job);
        return;
    }
    s->sync_busy = true;
    store_submit(s, s->flush_lane, &y->job);
}

void sync_start(struct store *s)
{
    start(s, false, NULL);
}

void sync_start_bypasses(struct store *s)
{
    start(s, true, NULL);
}

void sync_start_log(const struct plog *l)
{
    if (!l->store->sync_busy) {
        start(l->store, false, l);
    }
}

/* -- recycling -- */

uint64_t sync_oldest_needed(const struct store *s)
{
    uint64_t oldest = s->kept_from == 0 ? UINT64_MAX : s->kept_from;

    if (s->deferred.keeps_journals) {
        return 1; /* all of this run */
    }
    list_for_each (&s->dirty_logs, link) {
        oldest = MIN(oldest, CONTAINER_OF(link, struct plog, dirty_link)->unflushed_from);
    }
    list_for_each (&s->unsynced_segments, link) {
        oldest = MIN(oldest, CONTAINER_OF(link, struct segment, unsynced_link)->needed_from);
    }
    list_for_each (&s->stranded, link) {
        oldest = MIN(oldest, CONTAINER_OF(link, struct plog, stranded_link)->stranded_from);
    }
    list_for_each (&s->bypasses, link) {
        uint64_t named = CONTAINER_OF(link, struct plog, bypass.link)->bypass.named_from;

        oldest = named == 0 ? oldest : MIN(oldest, named);
    }
    return oldest;
}

static bool want_older(struct store *s, uint64_t below)
{
    const struct list_link *last = list_last(&s->flush_queue);
    bool any = false;

    /* The walk takes long with thousands of logs, and its result is known while one of them is queued. */
    if (last != NULL) {
        uint64_t from = CONTAINER_OF(last, const struct plog, flush_link)->unflushed_from;

        if (from != 0 && from < below) {
            return true;
        }
    }
    list_for_each (&s->dirty_logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, dirty_link);

        if (l->unflushed_from < below) {
            flush_want(l);
            any = true;
        }
    }
    return any;
}

void sync_run(struct store *s)
{
    struct journal_member *m = &s->journal;
    const uint64_t below = m->view.release_below;

    if (s->sync_busy || s->flush_err == ERR_IO || (s->journal_err != OK && !commit_will_retry(s))) {
        return;
    }
    if (!list_empty(&s->unsynced_segments) &&
        (s->files_wanted || s->unsynced_segments.len > s->files_max / 2)) {
        sync_start(s);
        return;
    }
    /* The quarantine job reads the files, also if its log is deleted meanwhile. */
    if (m->pin >= below || want_older(s, below) || s->quarantine_busy) {
        return;
    }
    bypass_rest(s, below);
    journal_bypass_keep(m, s->bypasses.len);

    /* Bypassing logs that hold the newer files need room for a SYNCED entry to release them. */
    uint64_t oldest = sync_oldest_needed(s);
    if (oldest >= below || (m->view.is_wanted && list_empty(&s->unsynced_segments))) {
        journal_pin_set(m, oldest);
    } else {
        sync_start(s);
    }
}
