/* storage/flush.c: from memory to segment files, and what is written beside them.
 *
 * WHY      The journal has made the bytes durable; here they go, in large pieces and without hurry, to where
 *          readers and restarts look for them.
 * JOB      One at a time per log: finish cuts that are durable in the journal, write bytes up to the stable mark into one
 *          segment, write that segment's index when it is complete, write a checkpoint whose position is reached. A log that
 *          bypasses the journal is written up to its end, and synced. For other logs only the checkpoint is synced.
 * BATCH    The jobs of a turn go to the core's flush lane together, so that they share the waits for the disk (flush_write.c).
 * WHEN     A log has flush_bytes() waiting; too much memory is dirty; a journal file is to be recycled;
 *          the store is closed.
 * COUNTS   unflushed_from is the oldest journal generation with an entry that files do not show yet. A job
 *          notes in after_flush what it will be if the job succeeds: zero, or the generation of what came or
 *          was not stable while it ran.
 * FAILURE  ENOSPC of a write: the same bytes are written again later, and the core refuses appends until then. Anything
 *          else, and any failed sync: this log takes nothing until the next start; the journal holds the bytes.
 */
#include "base/mem.h"
#include "storage/flush_job.h"
#include "storage/producers/spill.h"
#include "storage/recovery/witness.h"

enum {
    GATHER_US = 100 * 1000,
    GATHER_BYTES_MAX = 768 << 10,
    GATHER_MEMORY_PART = 4,
    NEW_FILES = 3,      /* a directory, a segment and a checkpoint */
    GROWTH_WRITES = 32, /* preallocation lasts for so many writes of the current size */
};

/* -- on the core: checkpoints -- */

static uint64_t checkpoint_every(const struct store *s)
{
    uint64_t each = (uint64_t)UNCHECKPOINTED_BYTES_MAX / MAX(s->logs.len, (size_t)1);

    return MIN(MAX(each, (uint64_t)CHECKPOINT_BYTES_EVERY_MIN), (uint64_t)CHECKPOINT_BYTES_EVERY);
}

static enum err take(const struct plog *l, struct checkpoint *c, struct buf *raft,
                     struct buf *producers)
{
    const struct segment *last = plog_last_segment(l);
    uint32_t i = 0;

    TRY((last == NULL ? producers_snapshot : producers_checkpoint)(l->producers, producers));
    TRY(l->raft == NULL ? OK : raft_write(l, raft));
    c->segments = mem_zalloc(l->segments.len + 1, sizeof(*c->segments));
    if (c->segments == NULL) {
        return fail(ERR_NOMEM, "out of memory for a checkpoint's segments");
    }
    list_for_each (&l->segments, link) {
        c->segments[i++] = CONTAINER_OF(link, struct segment, link)->summary;
    }
    c->segment_count = i;
    c->start_offset = MAX(l->start, MIN(l->start_said, l->end.offset));
    c->next_offset = l->end.offset;
    c->delta = l->end.delta;
    c->needs_rescan = rescan_is_needed(l);
    c->doubt_from = l->rescan.doubt_from;
    c->doubt_end = l->rescan.doubt_end;
    c->epochs = l->epochs;
    c->epoch_count = l->epoch_count;
    if (last != NULL) {
        c->samples = last->index.at;
        c->sample_count = last->index_loaded ? last->index.count : 0;
        c->interval_bytes = last->index.interval_bytes;
    }
    c->raft = buf_view(raft);
    c->producers = buf_view(producers);
    return OK;
}

enum err checkpoint_take(struct plog *l)
{
    struct checkpoint c = {0};
    struct buf producers, raft;

    buf_reset(&l->checkpoint);
    buf_init(&producers, CHECKPOINT_BYTES_MAX);
    buf_init(&raft, CHECKPOINT_BYTES_MAX);
    enum err e = take(l, &c, &raft, &producers);
    if (e == OK) {
        e = checkpoint_write(&c, &l->checkpoint);
    }
    mem_free(c.segments);
    buf_deinit(&producers);
    buf_deinit(&raft);
    if (e == OK) {
        l->checkpoint_taken_at = l->checkpoint_at = l->end.at;
        l->checkpoint_taken_end = l->end.offset;
        l->checkpoint_taken_start = c.start_offset;
        l->taken_covers = true;
        l->stamps_unsaved = false;
    }
    return e;
}

size_t store_flushes_waiting(const struct store *s)
{
    return s->flush_queue.len;
}

static void checkpoint_if_due(struct plog *l)
{
    if (list_empty(&l->segments) && l->raft == NULL) {
        l->must_checkpoint = false; /* no segment, nothing that could be claimed wrongly */
        deferred_checkpoint_done(l);
        return;
    }
    if ((l->must_checkpoint && !l->taken_covers) ||
        (l->checkpoint.len == 0 && l->end.at - l->checkpoint_at >= checkpoint_every(l->store) &&
         spill_allows_checkpoint(l))) {
        (void)checkpoint_take(l); /* tried again with the next flush */
    }
}

/* -- on the core: what a job carries -- */

/* The dirty chunks from flushed_at to f->upto. */
static void gather(const struct plog *l, struct flush_job *f)
{
    uint64_t at = l->flushed_at;
    struct list_link *link = list_last(&l->chunks);

    while (link != NULL && CONTAINER_OF(link, struct chunk, in_log)->log_at > at) {
        link = link->prev == &l->chunks.head ? NULL : link->prev;
    }
    for (; link != NULL && at < f->upto && f->count < FLUSH_SLICES;
         link = list_next(&l->chunks, link)) {
        struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (!c->dirty || c->log_at + c->used <= at) {
            continue;
        }
        ASSERT(c->log_at <= at);
        size_t len = (size_t)(MIN(c->log_at + c->used, f->upto) - at);
        f->slices[1 + f->count] = (struct env_slice){c->at + (at - c->log_at), len};
        f->aligned_slices |= (uint64_t)c->is_huge << (1 + f->count);
        f->chunks[f->count++] = c;
        chunk_ref(c);
        at += len;
    }
    ASSERT(at > l->flushed_at);
    f->upto = at;
}

/* Copies the bytes that the file already has of the first block, if memory still holds them. */
static void gather_head(const struct plog *l, struct flush_job *f)
{
    size_t len = (size_t)(f->position % DIRECT_BLOCK_BYTES);
    uint64_t from = l->flushed_at - len, at = l->flushed_at;

    for (const struct list_link *link = l->chunks.head.prev; link != &l->chunks.head && at > from;
         link = link->prev) {
        const struct chunk *c = CONTAINER_OF(link, const struct chunk, in_log);
        uint64_t begin = MAX(c->log_at, from);

        if (begin < at && c->log_at + c->used >= at) {
            memcpy(f->head + (begin - from), c->at + (begin - c->log_at), (size_t)(at - begin));
            at = begin;
        }
    }
    f->slices[0] = (struct env_slice){f->head, at == from ? len : 0};
}

/* Padding stays only while its segment gets one padded write after the other. A job that removes padding adds none. */
static void carry_padding(struct plog *l, struct flush_job *f)
{
    struct padding *p = &l->bypass.padding;
    const struct segment *g = f->segment;

    f->pads = f->direct && bypass_may_pad(l) && !g->sealed && !l->cut.pending &&
              (!p->exists || p->base == f->base);
    if (!f->pads) {
        f->trim = p->exists && (g != NULL || l->cut.pending || p->is_unwanted) ? *p : f->trim;
        return;
    }
    uint64_t len = f->upto - l->flushed_at, end = f->position + len;
    uint64_t size = p->exists ? p->size : 0;
    uint64_t blocks_end = (end + DIRECT_BLOCK_BYTES - 1) / DIRECT_BLOCK_BYTES * DIRECT_BLOCK_BYTES;
    if (blocks_end > size) {
        uint64_t ahead = MIN(len * GROWTH_WRITES, bypass_large_file_bytes(l->store));
        uint64_t wanted = blocks_end + MIN(ahead, held_space_allowance(l));

        size = f->grow_to =
            MAX(blocks_end, MIN(wanted, (uint64_t)MAX(l->settings.segment_bytes, 0)));
    }
    ASSERT(bypass_flows(l) && l->bypass.named_from != 0 && blocks_end <= size);
    *p = (struct padding){.exists = true, .base = f->base, .from = end, .size = size};
}

static void carry_bytes(struct plog *l, struct flush_job *f)
{
    struct segment *g = plog_segment_at(l, l->flushed_at);

    f->upto = l->flushed_at;
    uint64_t limit = bypass_flows(l) ? l->end.at : l->stable.at;
    if (limit <= l->flushed_at) {
        return;
    }
    ASSERT(g != NULL);
    f->segment = g;
    segment_use(g);
    f->base = g->summary.base_offset;
    f->file = g->file;
    f->create = !g->created;
    f->position = l->flushed_at - g->at;
    f->upto = MIN(limit, segment_end(g));
    gather(l, f);
    ASSERT(f->upto <= segment_end(g));
    /* Bytes that are not durable reach a file only where a durable SYNCED entry says how to cut them off. */
    ASSERT(f->upto <= l->stable.at || l->bypass.named_from != 0);
    f->direct = bypass_passes_cache(l, f->upto - l->flushed_at);
    l->files_written_us = l->store->now_us;

    bool is_clean = !f->create && !list_linked(&g->unsynced_link);
    f->syncs = is_clean && bypass_flows(l) && l->bypass.has_goal && f->upto >= l->bypass.goal.at;
    if (f->direct && is_clean) {
        gather_head(l, f);
    }
    if (g->sealed && g->index_loaded && f->upto == segment_end(g)) {
        /* Without it the samples are made again from the file. */
        (void)index_write(&g->index, g->summary.base_offset, g->summary.bytes, &f->index);
    }
}

static void carry_checkpoint(struct plog *l, struct flush_job *f)
{
    checkpoint_if_due(l);
    if (l->checkpoint.len > 0 && l->checkpoint_taken_at <= MIN(f->upto, l->stable.at)) {
        f->checkpoint = l->checkpoint;
        f->checkpoint_at = l->checkpoint_taken_at;
        f->checkpoint_end = l->checkpoint_taken_end;
        f->checkpoint_start = l->checkpoint_taken_start;
        f->covers_control = l->taken_covers;
        buf_init(&l->checkpoint, CHECKPOINT_BYTES_MAX);
    }
    l->spill.flushing_bytes = f->checkpoint.len;
    spill_count_copies(l);
}

static void carry_cut(struct plog *l, struct flush_job *f)
{
    if (l->cut.pending) {
        f->cut = l->cut;
        l->cut = (struct file_cut){0};
        buf_init(&l->cut.removed, CHECKPOINT_BYTES_MAX);
    }
}

static void release(struct store *s, struct flush_job *f)
{
    for (int i = 0; i < f->count; i++) {
        chunk_unref(f->chunks[i]);
    }
    if (f->segment != NULL) {
        segment_unuse(f->segment, s);
    }
    buf_deinit(&f->index);
    buf_deinit(&f->checkpoint);
    buf_deinit(&f->cut.removed);
    plog_unuse(f->log);
    mem_free(f);
}

static void batch_drop(struct store_job *j)
{
    struct flush_batch *b = CONTAINER_OF(j, struct flush_batch, job);

    list_for_each (&b->jobs, link) {
        release(j->store, CONTAINER_OF(link, struct flush_job, link));
    }
    mem_free(b);
}

/* -- on the core: the end of a job -- */

static void undo(struct plog *l, struct flush_job *f)
{
    if (f->checkpoint.len > 0 && l->checkpoint.len == 0) {
        l->taken_covers = false;
        l->checkpoint_at = 0; /* due again */
    }
    if (!f->cut.pending) {
        return;
    }
    if (!l->cut.pending) {
        buf_deinit(&l->cut.removed);
        l->cut = f->cut;
        f->cut.removed = (struct buf){0};
        return;
    }
    l->cut.all = l->cut.all || f->cut.all;
    /* A younger cut waits as well: it goes at least as far back where both shorten. */
    (void)buf_add(&l->cut.removed, buf_view(&f->cut.removed));
    if (f->cut.shorten && !l->cut.shorten) {
        l->cut.shorten = true;
        l->cut.base = f->cut.base;
        l->cut.position = f->cut.position;
    }
}

static void written(struct plog *l, struct flush_job *f)
{
    struct store *s = l->store;
    struct segment *g = f->segment;

    l->flushed_at = MIN(f->upto, l->flush_limit);
    for (int i = 0; i < f->count; i++) {
        struct chunk *c = f->chunks[i];

        if (c->log == &l->chunks && c->log_at + c->used <= l->flushed_at) {
            chunk_set_clean(c);
        }
    }
    if (g == NULL || g->log == NULL) {
        return;
    }
    uint64_t from = l->unflushed_from != 0 ? l->unflushed_from : l->bypass.named_from;
    ASSERT(from != 0);
    g->names_unsynced = g->names_unsynced || f->create;
    g->created = true;
    segment_written(g, s, from);
    if (f->syncs) {
        ASSERT(!f->create); /* the name of a new file needs a sync of its directory too */
        segment_settled(g, s);
    }
    if (f->index.len > 0 && g->index_loaded && !list_linked(&g->index_lru)) {
        segment_index_loaded(g, s, NULL);
    }
}

static void leave_dirty(struct plog *l, uint64_t from)
{
    l->unflushed_from = from;
    if (from == 0 && list_linked(&l->dirty_link)) {
        list_remove(&l->store->dirty_logs, &l->dirty_link);
    }
}

static void forget_lack_of_space(struct store *s)
{
    if (s->flush_err == ERR_NOSPACE) {
        s->flush_err = OK;
        store_state_changed(s, "segment file");
    }
}

static void succeeded(struct plog *l, struct flush_job *f)
{
    struct store *s = l->store;

    written(l, f);
    if (f->trim.exists) {
        l->bypass.padding = (struct padding){0};
    }
    if (f->checkpoint.len > 0) {
        l->dir_synced = l->dir_synced || f->sync_names;
        l->checkpoint_end = f->checkpoint_end;
        l->checkpoint_start = f->checkpoint_start;
        removals_checkpointed(l);
        deferred_checkpoint_done(l);
        l->must_checkpoint = l->must_checkpoint && !(f->covers_control && l->taken_covers);
    }
    if (f->covers_all) {
        leave_dirty(l, l->after_flush);
    }
    plog_drop_old(l);
    forget_lack_of_space(s);
    flush_durable(l);
}

static void take_file(struct store *s, struct flush_job *f, enum err e)
{
    if (f->opens && e != OK && f->cut.pending && f->file >= 0) {
        store_close_file(s, f->file); /* the cut is made again, and may remove it */
        f->file = -1;
    }

    if (f->opens) {
        s->opening--;
        f->segment->opening = false;
        if (f->file >= 0) {
            segment_keep(f->segment, s, f->file);
        }
    }
}

static void flush_done(struct store *s, struct flush_job *f)
{
    struct plog *l = f->log;
    enum err e = f->outcome.err;

    l->flush_busy = false;
    l->spill.flushing_bytes = 0;
    spill_count_copies(l);
    l->dir_made = l->dir_made || f->make_dirs; /* perhaps: it is removed with the log */
    take_file(s, f, e);
    s->held.free_bytes = f->free_bytes != 0 ? f->free_bytes : s->held.free_bytes;
    if (l->gone || l->failure != OK) {
        return;
    }
    if (e == OK) {
        succeeded(l, f);
        return;
    }
    store_note_cause(s, e, f->outcome.why);
    l->flush_failed_at = MAX(l->flush_failed_at, f->upto);
    undo(l, f);
    if (store_refusal_of(e) == ERR_NOSPACE) {
        l->dir_made = l->dir_made && !f->make_dirs;
        store_flush_failed(s, e, "segment file");
        flush_want(l);
    } else {
        plog_fail(l, f->outcome.why);
    }
}

static void batch_done(struct store *s, struct store_job *j)
{
    const struct flush_batch *b = CONTAINER_OF(j, struct flush_batch, job);

    bypass_report_flushed(s, b->bytes);
    if (b->is_round) {
        s->rounds.count--;
        s->rounds.took_us = env_now_us(s->env) - b->submitted_us;
    } else {
        s->flushes -= (uint32_t)b->jobs.len;
    }
    list_for_each (&b->jobs, link) {
        flush_done(s, CONTAINER_OF(link, struct flush_job, link));
    }
    batch_drop(j);
}

/* -- on the core: when -- */

void flush_note_entry(struct plog *l)
{
    struct store *s = l->store;
    uint64_t generation = s->journal.generation;

    if (l->failure != OK) {
        return; /* nothing of it is flushed any more */
    }
    if (l->unflushed_from == 0) {
        l->unflushed_from = generation;
        list_add_last(&s->dirty_logs, &l->dirty_link);
    }
    if (l->flush_busy && l->after_flush == 0) {
        l->after_flush = generation;
    }
}

void flush_want(struct plog *l)
{
    if (!list_linked(&l->flush_link) && !l->gone && l->failure == OK) {
        list_add_last(&l->store->flush_queue, &l->flush_link);
    }
}

/* A write costs much processor time whatever its size, so a log that was written a moment ago gathers more. */
static uint64_t flush_bytes(const struct plog *l)
{
    const struct store *s = l->store;
    uint64_t share = store_dirty_max(s) / GATHER_MEMORY_PART / MAX(s->dirty_logs.len, (size_t)1);
    bool gathers = l->files_written_us != 0 && s->now_us - l->files_written_us < GATHER_US;

    return MAX(gathers ? MIN(share, (uint64_t)GATHER_BYTES_MAX) : 0, (uint64_t)FLUSH_BYTES_MIN);
}

void flush_durable(struct plog *l)
{
    plog_start_follow(l);
    plog_drop_old(l);

    bool cut = l->cut.pending && l->cut.ticket <= l->store->ticket_durable;

    if ((l->stable.at > l->flushed_at && l->stable.at - l->flushed_at >= flush_bytes(l)) || cut ||
        (l->checkpoint.len > 0 && l->checkpoint_taken_at <= l->stable.at)) {
        flush_want(l);
    }
}

void flush_cut(struct plog *l, uint64_t at)
{
    l->flush_limit = MIN(l->flush_limit, at);
    l->flushed_at = MIN(l->flushed_at, at);
    l->move.copied_at =
        MIN(l->move.copied_at, at - 1); /* copying that byte again truncates the copy */
    if (l->checkpoint_taken_at > at) {
        buf_reset(&l->checkpoint);
        l->taken_covers = false;
    }
    l->checkpoint_at = MIN(l->checkpoint_at, at);
}

static void add_to_batch(struct store *s, struct flush_job *f)
{
    f->opens = f->count > 0 && f->file < 0;
    if (f->opens) {
        f->segment->opening = true;
        s->opening++;
    }
    plog_dir(f->log, f->dir);
    f->log->flush_busy = true;
    f->log->bypass.reached = MAX(f->log->bypass.reached, f->upto);
    f->log->flush_limit = UINT64_MAX;
    s->batch->bytes += f->upto - f->log->flushed_at;
    list_add_last(&s->batch->jobs, &f->link);
    if (f->direct) {
        s->batch->stage = store_stage(s);
    }
}

static struct flush_job *job_new(struct plog *l)
{
    struct store *s = l->store;

    if (s->batch == NULL) {
        s->batch = mem_zalloc(1, sizeof(*s->batch));
        if (s->batch == NULL) {
            return NULL;
        }
        list_init(&s->batch->jobs);
    }
    struct flush_job *f = mem_alloc(sizeof(*f) + DIRECT_BLOCK_BYTES);
    if (f != NULL) {
        *f = (struct flush_job){.log = l, .file = -1};
        buf_init(&f->index, CHECKPOINT_BYTES_MAX);
        l->users++;
    }
    return f;
}

void flush_add(struct plog *l)
{
    struct store *s = l->store;

    if (l->flush_busy || l->failure != OK || l->move.hold == HOLD_WRITES ||
        (l->cut.pending && l->cut.ticket > s->ticket_durable)) {
        return; /* wanted again when that is over */
    }
    /* A job that works with old files would leave one behind. */
    bool others = l->cut.pending && l->cut.all && !s->inline_jobs && (l->compacting || s->removing);
    struct flush_job *f = others ? NULL : job_new(l);
    if (f == NULL) {
        flush_want(l);
        return;
    }
    carry_bytes(l, f);
    carry_padding(l, f);
    carry_checkpoint(l, f);
    carry_cut(l, f);
    f->make_dirs = !l->dir_made;
    /* An owed checkpoint already has its temporary file. */
    bool adds_checkpoint = f->checkpoint.len > 0 && l->checkpoint_end == 0 && !l->owes_checkpoint;
    if (l->role != PLOG_METADATA && (f->make_dirs || f->create || adds_checkpoint)) {
        f->need = (struct room){.bytes = NEW_FILES * ROOM_BLOCK_BYTES + (f->upto - l->flushed_at),
                                .files = NEW_FILES};
    }
    f->witness_start = witness_start_of(l, f->checkpoint_start);
    f->witness = plog_note(l).len > 0 || f->witness_start > 0;
    f->sync_names = (l->raft != NULL || f->witness) && !l->dir_synced;
    f->covers_all = f->upto >= l->stable.at &&
                    (!l->must_checkpoint || (f->checkpoint.len > 0 && f->covers_control));
    bool pending = list_linked(&l->open_link) || list_linked(&l->flying_link);
    l->after_flush = pending ? s->journal.generation : 0;
    if (f->count == 0 && f->checkpoint.len == 0 && !f->cut.pending && !f->trim.exists) {
        if (f->covers_all) {
            leave_dirty(l, l->after_flush);
        }
        release(s, f);
        return;
    }
    add_to_batch(s, f);
}

uint64_t flush_added_bytes(const struct store *s)
{
    return s->batch == NULL ? 0 : s->batch->bytes;
}

void flush_submit(struct store *s, bool is_round)
{
    struct flush_batch *b = s->batch;

    s->batch = NULL;
    if (b == NULL || list_empty(&b->jobs)) {
        mem_free(b);
        return;
    }
    b->job = (struct store_job){.work = flush_batch_work, .done = batch_done, .drop = batch_drop};
    b->is_round = is_round;
    b->submitted_us = env_now_us(s->env);
    b->width = store_direct_files(s);
    s->rounds.count += is_round;
    s->flushes += is_round ? 0 : (uint32_t)b->jobs.len;
    store_submit(s, s->flush_lane, &b->job);
}

static void want_all_dirty(struct store *s)
{
    list_for_each (&s->dirty_logs, link) {
        flush_want(CONTAINER_OF(link, struct plog, dirty_link));
    }
}

void flush_run(struct store *s)
{
    if (store_lacks_memory(s) ||
        (s->flush_err != OK && (s->flush_err != ERR_NOSPACE || s->now_us < s->retry_us))) {
        return;
    }
    if (s->flush_err != OK) {
        s->retry_us = s->now_us + held_space_retry_us(s);
    }
    if (list_empty(&s->flush_queue) && s->flushes == 0 &&
        (s->memory_wanted || s->chunks->dirty_bytes > store_dirty_max(s) / 2)) {
        s->memory_wanted = false;
        want_all_dirty(s);
    }
    for (size_t n = s->flush_queue.len;
         n > 0 && s->flushes + (s->batch == NULL ? 0 : s->batch->jobs.len) < FLUSHES_MAX; n--) {
        if (!segment_room(s)) {
            s->files_wanted = true; /* a sync lets some go */
            break;
        }
        struct list_link *link = list_take_first(&s->flush_queue);

        if (link == NULL) {
            break;
        }
        flush_add(CONTAINER_OF(link, struct plog, flush_link));
    }
    flush_submit(s, false);
    if (s->flushes == 0 && s->rounds.count == 0 && list_empty(&s->flush_queue)) {
        forget_lack_of_space(
            s); /* nothing is left to retry: the log that failed may have been deleted */
    }
}
