/* storage/compaction/compaction.c: schedules compaction of a live log, and swaps the new files in for the old segments.
 *
 * WHEN     When enough of the log is dirty (not compacted yet), or the oldest dirty segment is too old. Each core compacts one log
 *          at a time. Each step of clean.c is a job in the disk's queue (background.h).
 * THROTTLE Steps are small, because an fsync may have to wait for one, and each is followed by a pause of PAUSE_FACTOR times its
 *          duration. While no core writes, they are large and have no pauses, which costs less CPU time.
 * MEMORY   A pass begins when the node has memory for its key map and its buffers (admission.h).
 * SWAP     The new file is durable when the job returns. Its segment replaces the old ones in memory, and their files are removed.
 *          Readers that hold an old segment keep using it; a load in flight starts over.
 * POSITIONS  The byte positions (`at`) of the new and all earlier segments are shifted, so that the log has no gap. These segments
 *          are fully on disk, so only their cached chunks are lost.
 * SAFETY   During a pass the log keeps its old segments. Only committed offsets (below `limit`) are compacted, so the log is never
 *          truncated below them.
 * RECOVERY File names show what is compacted (struct segment_name). Startup can correct a checkpoint from before a swap only if it
 *          ends after the swapped segments, so such a checkpoint is written first. Recovery must also be able to find the next
 *          segment: if the journal ends the log in a file that was replaced, it has no position in the new file.
 */
#include "base/log.h"
#include "base/mem.h"
#include "storage/compaction/clean.h"
#include "storage/plog.h"

enum {
    BUFFERS = 3, /* I/O buffers of a pass: one for reading, up to two for writing */
    IDLE_US = 1000 * 1000,
    PIECE_BYTES = 2 << 20,
    GENTLE_PIECE_BYTES = 256 << 10,
    TRIM_EVERY_BYTES = 8 << 20,
    PAUSE_FACTOR = 3,
    PAUSE_US_MIN = 200,
    FAILED_WAIT_US = 10 * 60 * US_PER_S,
    PAUSE_US_MAX = 60 * 1000 * 1000
};

struct compaction {
    struct store_job job;
    struct background_job place;
    struct plog *log;
    struct cleaning cleaning;
    enum clean_next next;
    uint64_t due_us; /* when the next step may start */
    uint32_t passes; /* number of passes that share the I/O limit */
    double io_bytes_per_second;
    bool running, hurries;
    bool trims; /* a copy of cleaning.trims, because a helper owns `cleaning` while a step runs */
    uint64_t bytes_before, bytes_after;
};

static struct segment *segment_after(const struct plog *l, const struct segment *g)
{
    struct list_link *next = list_next(&l->segments, &g->link);

    return next == NULL ? NULL : CONTAINER_OF(next, struct segment, link);
}

int64_t compaction_clean_to(const struct plog *l)
{
    int64_t to = l->start;

    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, const struct segment, link);

        if (g->name.end == 0 || g->name.part) {
            return MAX(to, g->summary.base_offset);
        }
        to = MAX(to, g->name.end);
    }
    return to;
}

uint64_t plog_uncompacted_bytes(const struct plog *l)
{
    const struct segment *g = plog_segment_of(l, MAX(l->clean_to, l->start));

    return g == NULL ? 0 : plog_last_segment(l)->at - g->at;
}

/* -- deciding whether to compact -- */

struct survey {
    uint32_t count; /* segments that may be compacted */
    int64_t end;    /* end offset of those segments */
    int64_t limit;  /* highest offset that may be compacted */
    uint64_t clean_bytes, dirty_bytes;
    bool trims;        /* only erase the records below the log start */
    int64_t oldest_ms; /* time of the first append to the oldest dirty segment */
};

static bool can_rewrite(const struct plog *l, const struct segment *g, const struct segment *next)
{
    return plog_is_found(l, next) && plog_is_committed(l, next) &&
           segment_end(g) <= l->flushed_at &&
           (l->held_end == 0 || next->summary.base_offset < l->held_end);
}

static void look(const struct plog *l, const struct plog_compaction *c, int64_t limit,
                 struct survey *v)
{
    int64_t now_ms = store_now(l->store).earliest_ms;

    *v = (struct survey){.end = l->start, .limit = limit, .oldest_ms = INT64_MAX};
    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, const struct segment, link);
        const struct segment *next = segment_after(l, g);
        bool dirty = next != NULL && next->summary.base_offset > l->clean_to;

        if (next == NULL || next->summary.base_offset > limit || !can_rewrite(l, g, next) ||
            (dirty && MAX(now_ms - g->summary.append_ms, 0) < c->min_lag_ms)) {
            return;
        }
        v->count++;
        v->end = next->summary.base_offset;
        *(dirty ? &v->dirty_bytes : &v->clean_bytes) += g->summary.bytes;
        if (dirty) {
            v->oldest_ms = MIN(v->oldest_ms, g->summary.created_ms);
        }
    }
}

static bool is_older(const struct plog *l, int64_t since_ms, int64_t than_ms)
{
    return since_ms != INT64_MAX && store_now(l->store).earliest_ms - since_ms > than_ms;
}

static bool is_enough(const struct plog *l, const struct plog_compaction *c, const struct survey *v)
{
    return v->dirty_bytes > 0 &&
           (is_older(l, v->oldest_ms, c->max_lag_ms) ||
            (double)v->dirty_bytes > c->dirty_ratio * (double)(v->dirty_bytes + v->clean_bytes));
}

/* -- the end of a pass -- */

static void release(struct compaction *x)
{
    struct store *s = x->log->store;

    if (s != NULL && s->compaction == x) {
        s->compaction = NULL;
        compaction_grant_return(s);
    }
    x->log->compacting = x->log->compact_stop = false;
    if (!x->log->gone && s != NULL) {
        plog_drop_old(x->log);
        flush_durable(x->log); /* a truncation may have waited for the pass */
    }
    plog_unuse(x->log);
    mem_free(x);
}

static void drop(struct store_job *j)
{
    struct compaction *x = CONTAINER_OF(j, struct compaction, job);

    clean_deinit(&x->cleaning);
    release(x);
}

static void end_work(struct store_job *j)
{
    struct compaction *x = CONTAINER_OF(j, struct compaction, job);
    const bool was_large = x->cleaning.map.bytes >= PIECE_BYTES;

    clean_deinit(&x->cleaning);
    if (was_large) {
        mem_trim(); /* the next pass may run on a thread that cannot reuse this memory */
    }
}

static void end_done(struct store *s, struct store_job *j)
{
    (void)s;
    release(CONTAINER_OF(j, struct compaction, job));
}

/* Ends the pass. A helper closes its files and frees its memory. */
static void finish(struct compaction *x)
{
    struct store *s = x->log->store;

    x->running = true;
    x->job = (struct store_job){.work = end_work, .done = end_done, .drop = drop, .store = s};
    if (s->flush_lane == NULL) { /* the store is being closed */
        drop(&x->job);
        return;
    }
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &x->job);
}

/* -- the swap -- */

/* Shifts the byte positions of all segments before `next`, so that they end where `next` begins. If the goal of a journal bypass round
 * (storage/bypass.c) lies in those segments, it is dropped. */
static void shift_positions(struct plog *l, const struct segment *next)
{
    uint64_t at = next->at;

    ASSERT(l->stable.at >= at && l->journaled.at >= at && l->flushed_at >= at);
    l->bypass.has_goal = l->bypass.has_goal && l->bypass.goal.at >= at;

    list_for_each (&l->chunks, link) {
        struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (c->log_at < at) {
            ASSERT(!c->dirty);
            chunk_uncache(c);
        }
    }
    for (struct list_link *link = next->link.prev; link != &l->segments.head; link = link->prev) {
        struct segment *g = CONTAINER_OF(link, struct segment, link);

        ASSERT(at >= g->summary.bytes);
        at -= g->summary.bytes;
        g->at = at;
    }
}

static enum err swap(struct plog *l, struct compaction *x)
{
    const struct clean_group *group = &x->cleaning.group;
    struct segment *old = plog_segment_of(l, group->name.base), *next = old, *made;
    struct segment_summary summary = old->summary;

    for (uint32_t i = group->first; i < group->end; i++) {
        ASSERT(next != NULL && next->summary.base_offset == x->cleaning.sources[i].name.base);
        x->bytes_before += next->summary.bytes;
        summary.append_ms = MAX(summary.append_ms, next->summary.append_ms);
        next = segment_after(l, next);
    }
    ASSERT(next != NULL);
    summary.bytes = group->bytes;
    summary.max_timestamp = group->max_timestamp;
    summary.max_timestamp_offset = group->max_timestamp_offset;
    TRY(segment_new(l, &summary, next->at, &made));
    made->name = group->name;
    made->delta = old->delta;
    made->sealed = made->created = true;
    while (old != next) {
        struct segment *after = segment_after(l, old);

        (void)removal_add(l, old, 0, 0); /* on failure the next startup removes the file */
        segment_drop(old);
        old = after;
    }
    list_remove(&l->segments, &made->link);
    list_insert_before_(&l->segments, &next->link, &made->link);
    shift_positions(l, next);
    x->bytes_after += group->bytes;
    transactions_forget_aborted(producers_transactions(l->producers),
                                buf_view(&x->cleaning.transactions.gone));
    if (x->cleaning.transactions.gone.len > 0) {
        aborted_spill_compacted(l->producers, MIN(group->name.end, x->cleaning.clean_to));
    }
    buf_reset(&x->cleaning.transactions.gone);
    l->clean_to = MAX(l->clean_to, MIN(group->name.end, x->cleaning.clean_to));
    l->must_checkpoint = true;
    l->taken_covers = false;
    flush_want(l);
    return OK;
}

/* -- steps -- */

static void step_work(struct store_job *j)
{
    struct compaction *x = CONTAINER_OF(j, struct compaction, job);
    size_t before = x->cleaning.map.bytes;

    j->err = clean_step(&x->cleaning, &x->next);
    if (x->cleaning.map.bytes / TRIM_EVERY_BYTES > before / TRIM_EVERY_BYTES) {
        mem_trim(); /* the allocator would keep the memory of evicted chunks and outgrown slots */
    }
}

/* The pause before the next step. */
static uint64_t pause_us(const struct compaction *x)
{
    double io_us = x->io_bytes_per_second <= 0 ? 0
                                               : (double)(x->cleaning.step_bytes * x->passes) *
                                                     (double)US_PER_S / x->io_bytes_per_second;

    uint64_t throttle_us = x->hurries ? 0 : PAUSE_FACTOR * x->job.took_us + PAUSE_US_MIN;

    return MAX(throttle_us, (uint64_t)MIN(io_us, (double)PAUSE_US_MAX));
}

void store_compaction_limit(struct store *s, double io_bytes_per_second)
{
    struct compaction *x = s->compaction;

    if (x == NULL || x->trims) {
        return;
    }
    x->io_bytes_per_second = io_bytes_per_second;
    if (!x->running) {
        x->due_us = MIN(x->due_us, env_now_us(s->env) + pause_us(x));
    }
}

/* Large batches need more memory than a pass is granted at first. */
static size_t used_bytes(const struct cleaning *c)
{
    return c->map.bytes + c->scan.piece_bytes + c->out.cap + c->plain.cap + c->records.cap +
           c->rebased.cap;
}

/* After an error, asks the scrubber to verify the source segment, so that any corruption is located and repaired. */
static void suspect_source(const struct compaction *x)
{
    const struct cleaning *c = &x->cleaning;
    struct segment *g =
        c->at < c->count ? plog_segment_of(x->log, c->sources[c->at].name.base) : NULL;

    if (g != NULL) {
        scrub_suspect(g);
    }
}

static void step_done(struct store *s, struct store_job *j)
{
    struct compaction *x = CONTAINER_OF(j, struct compaction, job);
    struct plog *l = x->log;

    (void)background_done(s, &x->place);
    x->passes = compaction_grant_update(s, used_bytes(&x->cleaning));
    x->hurries = env_now_us(s->env) >= s->background.written_us + IDLE_US;
    x->running = false;
    x->due_us = pause_us(x) == 0 ? 0 : env_now_us(s->env) + pause_us(x);
    if (l->gone || l->failure != OK || l->compact_stop) {
        finish(x);
        return;
    }
    enum err e = j->err;
    if (e == OK && x->next == CLEAN_REPLACED) {
        e = swap(l, x);
    }
    if (e != OK) {
        l->compact_from_us = env_now_us(s->env) + FAILED_WAIT_US;
        suspect_source(x);
        log_warn("compaction failed; will retry in 10 minutes",
                 "log=%s-%" PRId32 " error=%s cause=\"%s\"", l->topic, l->key.partition,
                 err_name(e), j->why);
        finish(x);
    } else if (x->next == CLEAN_DONE && x->trims) {
        l->trimmed.erased_to = x->cleaning.clean_to;
        log_info("erased the records below the log start offset",
                 "log=%s-%" PRId32 " offset=%" PRId64, l->topic, l->key.partition,
                 l->trimmed.erased_to);
        finish(x);
    } else if (x->next == CLEAN_DONE) {
        log_info("compacted",
                 "log=%s-%" PRId32 " to=%" PRId64 " bytes_before=%" PRIu64 " bytes_after=%" PRIu64,
                 l->topic, l->key.partition, l->clean_to, x->bytes_before, x->bytes_after);
        finish(x);
    }
}

void compaction_run(struct store *s)
{
    struct compaction *x = s->compaction;

    if (x == NULL || x->running || s->now_us < x->due_us) {
        return;
    }
    if (x->log->gone || x->log->failure != OK || x->log->compact_stop) {
        finish(x);
        return;
    }
    x->running = true;
    x->cleaning.piece_bytes = x->hurries ? PIECE_BYTES : GENTLE_PIECE_BYTES;
    x->job = (struct store_job){.work = step_work, .done = step_done, .drop = drop, .store = s};
    background_submit(s, &x->job, &x->place);
}

uint64_t compaction_deadline_us(const struct store *s)
{
    return s->compaction == NULL || s->compaction->running ? UINT64_MAX : s->compaction->due_us;
}

void compaction_end(struct store *s)
{
    if (s->compaction != NULL && !s->compaction->running) {
        drop(&s->compaction->job);
    }
    if (s->disk != NULL) {
        compaction_grant_return(s);
    }
}

/* -- the start of a pass -- */

static enum err fill(struct plog *l, const struct plog_compaction *c, const struct survey *v,
                     struct cleaning *to)
{
    struct env *env = l->store->env;

    plog_dir(l, to->dir);
    to->env = env;
    to->dirty_from = l->clean_to;
    to->limit = v->limit;
    to->now = store_now(l->store);
    to->delete_retention_ms = c->delete_retention_ms;
    to->group_bytes_max = (uint64_t)MAX(l->settings.segment_bytes, 0);
    to->direct_bytes = bypass_large_file_bytes(l->store);
    to->secret[0] = env_random(env);
    to->secret[1] = env_random(env);
    TRY(epochs_copy(l, &to->epochs));
    TRY(producers_remembered(l->producers, &to->remembered));
    TRY(producers_files(l->producers, &to->spilled.files));
    to->transactions.keeps_markers = l->must_checkpoint || c->keeps_ends;
    to->keeps_old = c->keeps_ends;
    if (v->trims) {
        clean_trim(to, l->start);
    } else {
        TRY(transactions_aborted(producers_transactions(l->producers), 0, v->end,
                                 &to->transactions.aborted));
    }
    to->sources = mem_zalloc(v->count, sizeof(*to->sources));
    if (to->sources == NULL) {
        return fail(ERR_NOMEM, "out of memory for segments to compact");
    }
    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, const struct segment, link);
        const struct segment *next = segment_after(l, g);

        if (to->count == v->count || next == NULL) { /* the active segment is never a source */
            break;
        }
        to->sources[to->count++] = (struct clean_source){
            .name = g->name, .bytes = g->summary.bytes, .end = next->summary.base_offset};
    }
    return OK;
}

/* Sets the limit of the key map, and requests the memory of the pass. Every dirty offset may have a key of its own. */
static bool admit(const struct plog *l, const struct plog_compaction *c, const struct survey *v,
                  size_t *map_bytes_max)
{
    *map_bytes_max =
        MIN(compaction_map_bytes_max(l->store), c->map_bytes == 0 ? SIZE_MAX : c->map_bytes);

    size_t map =
        v->trims ? 0 : MIN(*map_bytes_max, key_map_bytes((uint64_t)(v->end - l->clean_to)));
    size_t piece = (size_t)MIN(plog_bytes(l), (uint64_t)PIECE_BYTES);

    /* The map's `marks` bitmap and a resize each need up to 1/KEY_MAP_PARTS of extra memory. */
    return compaction_admit(
        l->store, sizeof(struct compaction) + map + 2 * map / KEY_MAP_PARTS + BUFFERS * piece,
        v->trims);
}

static enum err begin(struct plog *l, const struct plog_compaction *c, const struct survey *v)
{
    struct store *s = l->store;
    size_t map_bytes_max;

    if (!admit(l, c, v, &map_bytes_max)) {
        return fail(ERR_AGAIN, "other cores use the memory for compaction");
    }
    struct compaction *x = mem_zalloc(1, sizeof(*x));

    if (x == NULL) {
        compaction_grant_return(s);
        return fail(ERR_NOMEM, "out of memory for a compaction");
    }
    clean_init(&x->cleaning);
    x->cleaning.map_bytes_max = map_bytes_max;
    enum err e = fill(l, c, v, &x->cleaning);
    if (e != OK) {
        compaction_grant_return(s);
        clean_deinit(&x->cleaning);
        mem_free(x);
        return e;
    }
    x->log = l;
    x->trims = v->trims;
    l->users++;
    l->compacting = true;
    l->compact_end = v->end;
    x->io_bytes_per_second = c->io_bytes_per_second;
    s->compaction = x;
    return OK;
}

static enum err begin_after_checkpoint(struct plog *l, const struct plog_compaction *c,
                                       const struct survey *v)
{
    if (l->move.hold != HOLD_NOTHING) {
        return OK;
    }
    if (l->checkpoint_end < v->end) {
        l->must_checkpoint = true;
        l->taken_covers = false;
        flush_want(l);
        return OK; /* a later call starts the pass */
    }
    return begin(l, c, v);
}

enum err compaction_erase_trimmed(struct plog *l)
{
    const struct list_link *link = list_first(&l->segments);

    ASSERT(link != NULL && l->store->compaction == NULL);
    const struct segment *first = CONTAINER_OF(link, const struct segment, link);
    const struct segment *next = segment_after(l, first);

    ASSERT(first->summary.base_offset < l->start);
    if (next == NULL) {
        return plog_roll(l);
    }
    if (next->at > l->flushed_at) {
        flush_want(l);
    }
    if (next->summary.base_offset <= l->start) {
        plog_drop_old(l);
        return OK;
    }
    if (!can_rewrite(l, first, next) || !plog_is_durable(l, l->start_ticket)) {
        return OK;
    }
    return begin_after_checkpoint(
        l, &(struct plog_compaction){.map_bytes = 1},
        &(struct survey){.count = 1, .end = next->summary.base_offset, .trims = true});
}

enum err plog_compact(struct plog *l, const struct plog_compaction *c, int64_t limit)
{
    struct store *s = l->store;
    struct survey v;

    if (s == NULL || s->compaction != NULL || l->damage != OK || l->failure != OK ||
        rescan_holds_compaction(l) || store_refusal(s) != OK || list_empty(&l->segments) ||
        env_now_us(s->env) < l->compact_from_us) {
        return OK;
    }
    const struct segment *last = plog_last_segment(l);
    if (last->summary.base_offset < l->end.offset &&
        is_older(l, last->summary.created_ms, c->max_lag_ms)) {
        TRY(plog_roll(l)); /* the active segment cannot be compacted */
    }
    if (last->at > l->flushed_at) {
        flush_want(l); /* sealed segments are not on disk yet; a later call can compact them */
    }
    look(l, c, MIN(limit, plog_durable_end(l)), &v);
    return is_enough(l, c, &v) ? begin_after_checkpoint(l, c, &v) : OK;
}

bool store_is_compacting(const struct store *s)
{
    return s->compaction != NULL;
}
