/* storage/plog_load.c: decides where a load begins, which memory it gets and who runs it, and caches the result.
 *
 * VERIFIED  load_fill.c checks offsets and checksums. The checksum does not cover the leader epoch, so that is compared with the
 *           epochs in memory here. A batch that fails is neither cached nor served: a read that begins there gets ERR_CORRUPT, and
 *           a read that begins before it ends early.
 * WHERE     The core itself copies from the page cache, up to TURN_BYTES per turn: that is cheaper than waking a helper. Other
 *           loads are jobs, at most LOADS_MAX per core. Unless the disk is idle, consumers of a backlog share one helper of low
 *           priority. While it is busy, a log's only reader also bypasses the page cache, so that producers wait for one piece
 *           at most. Several readers of a log use the page cache, which saves reads.
 * MEMORY    A log's only sequential reader loads into its previous chunk. That memory is likely in the processor's cache, and the
 *           backlog does not evict the chunks that readers at the tail need.
 * JUMPS     A reader of scattered records would not use what follows its batch. In a log that is larger than the cache, such a load
 *           reads little more than that batch, unless a cached chunk ends shortly before it.
 * CUTS      The log may be truncated, and segments may be removed, while a job reads. The chunk is then discarded and the read
 *           starts again.
 */
#include "storage/plog_load.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/load_fill.h"

enum {
    LOAD_BYTES_MAX = 1 << 20, /* unless one batch is larger */
    TURN_BYTES = 1 << 20,
    /* If a reader trails another by at most 1/FOLLOWER_PART of the cache, the next KEPT_LOADS loads stay cached for it. */
    FOLLOWER_PART = 4,
    KEPT_LOADS = 64,
    COLD_LOADS = 16,
    JUMP_BYTES_MIN = 16 << 10,
    HUGE_STAGE_PART =
        16, /* direct reads use a huge page only if the cache is at least this many times larger */
};

static void load_work(struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);

    j->err = d->file >= 0 ? OK : env_open(j->env, d->path, ENV_OPEN_WRITE, &d->file);
    if (j->err == OK) {
        j->err = load_fill(j->env, d);
    }
    if (j->err == ERR_NOT_FOUND) {
        j->err = fail(ERR_CORRUPT, "%s is missing", d->path);
    }
}

/* -- the result -- */

/* How many of the log's epochs begin at or before the offset. */
static uint32_t epochs_up_to(const struct plog *l, int64_t offset)
{
    uint32_t count = l->epoch_count;

    while (count > 0 && l->epochs[count - 1].offset > offset) {
        count--;
    }
    return count;
}

/* Ends the chunk before the first batch whose epoch differs from the one in memory. False: that is the wanted batch. */
static bool verify_epochs(const struct plog *l, struct load *d)
{
    struct bytes rest = {d->chunk->at, d->used};
    uint32_t i = epochs_up_to(l, d->expect);
    struct batch b;

    if (!d->has_other_epochs && i > 0 && l->epochs[i - 1].epoch == d->epoch &&
        i == epochs_up_to(l, d->next_offset)) {
        return true;
    }
    while (batch_next(&rest, &b) == OK) {
        i = epochs_up_to(l, b.header.base_offset);
        if (i > 0 && !batch_is_internal(&b.header) &&
            l->epochs[i - 1].epoch != b.header.leader_epoch) {
            d->used = (size_t)(b.bytes.at - d->chunk->at);
            d->next_offset = b.header.base_offset;
            break;
        }
    }
    return load_has_wanted(d);
}

static bool is_near_tail(const struct load *d)
{
    return d->log->flushed_at - (d->segment->at + d->position) <= d->log->store->chunks->bytes_max;
}

static void cache(struct load *d)
{
    struct plog *l = d->log;
    struct chunk *c = d->chunk;

    d->chunk = NULL;
    c->used = d->used;
    c->closed = true;
    c->log_at = d->segment->at + d->position;
    c->base_offset = d->expect;
    c->next_offset = d->next_offset;
    chunk_cache(c, &l->chunks);
    l->loads.end_at = c->log_at + c->used;
    l->loads.end_offset = c->next_offset;
    if (!d->is_jump) {
        l->loads.cold_count = d->has_missed ? COLD_LOADS : MAX(l->loads.cold_count, 1u) - 1;
    }
    /* Writing through the page cache costs producers. It does not help a reader that is far behind and reads from the disk. */
    if (!d->has_missed || is_near_tail(d)) {
        l->files_read_us = l->store->now_us;
    }
}

static void load_release(struct load *d)
{
    if (d->chunk != NULL) {
        chunk_unref(d->chunk);
    }
    segment_unuse(d->segment, d->job.store);
    plog_unuse(d->log);
    mem_free(d);
}

static void load_drop(struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);

    d->work->wait.resume(&d->work->wait, ERR_CLOSED);
    load_release(d);
}

static void report_damage(struct store *s, struct load *d, const char *why)
{
    s->stats.corrupt_ranges++;
    if (!d->segment->reported) {
        d->segment->reported = true;
        log_error("a read found corrupt data; it is not served", "offset=%" PRId64 " file=%s: %s",
                  d->target, d->path, why);
    }
}

/* Caches what a job has loaded, unless the log changed meanwhile. */
static enum err accept_result(struct store *s, struct load *d, enum err e, const char *why)
{
    struct plog *l = d->log;

    if (d->segment->log == NULL || d->cut_count != l->cut_count || l->gone) {
        return OK;
    }
    if (e == OK && !verify_epochs(l, d)) {
        e = ERR_CORRUPT;
        why = "a batch has a wrong leader epoch";
        d->from = (struct damage_place){d->position + d->used, d->next_offset, true};
    }
    if (e == ERR_CORRUPT && l->failure == OK) {
        report_damage(s, d, why);
    } else if (e == ERR_IO) {
        log_error("cannot read a segment file", "offset=%" PRId64 " file=%s: %s", d->target,
                  d->path, why);
    }
    if ((e == ERR_CORRUPT || e == ERR_IO) && l->failure == OK) {
        plog_damage_met(l, d->segment, &d->from, d->target);
    }
    if (e == OK) {
        cache(d);
    }
    return e;
}

static void resume_first(struct list *queue, enum err e)
{
    struct read_wait *w = CONTAINER_OF(list_take(queue), struct read_wait, link);

    w->resume(w, e);
}

static void load_done(struct store *s, struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);
    struct plog_read_work *w = d->work;

    s->loads.job_count--;
    s->stats.cold_reads++;
    segment_opened(d->segment, s, d->file);
    enum err e = accept_result(s, d, j->err, j->why);
    w->need = e == ERR_LIMIT ? d->need : 0;
    w->wait.resume(&w->wait, e == ERR_LIMIT ? OK : e);
    load_release(d);
    for (size_t n = s->loads.job_queue.len; n > 0 && s->loads.job_count < LOADS_MAX; n--) {
        resume_first(&s->loads.job_queue, OK);
    }
}

/* -- where a load begins, and its memory -- */

/* The chunk of this segment that ends at the offset, as it does for a sequential reader; or NULL. */
static struct chunk *chunk_before(const struct plog *l, const struct segment *g, int64_t offset)
{
    list_for_each (&l->chunks, link) {
        struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (c->base_offset > offset) {
            break;
        }
        if (c->next_offset == offset && c->log_at >= g->at &&
            c->log_at + c->used < segment_end(g)) {
            return c;
        }
    }
    return NULL;
}

/* The last chunk of this segment that ends at or before the offset; or NULL. */
static const struct chunk *chunk_nearest(const struct plog *l, const struct segment *g,
                                         int64_t offset)
{
    const struct chunk *last = NULL;

    list_for_each (&l->chunks, link) {
        const struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (c->next_offset > offset) {
            break;
        }
        last = c;
    }
    return last != NULL && last->log_at >= g->at && last->log_at + last->used < segment_end(g)
               ? last
               : NULL;
}

/* Is this a random-access read? Its distance from the nearest cached chunk is estimated from that chunk's record size. */
static bool is_jump(const struct plog_read_work *w, const struct segment *g)
{
    const struct plog *l = w->log;

    if (!w->read->may_jump || plog_bytes(l) <= l->store->chunks->bytes_max) {
        return false;
    }
    const struct chunk *c = chunk_nearest(l, g, w->read->next_offset);

    return c == NULL || (double)(w->read->next_offset - c->next_offset) * (double)c->used >
                            (double)(c->next_offset - c->base_offset) * JUMP_BYTES_MIN;
}

static void aim(const struct plog_read *r, const struct chunk *before, struct load *d)
{
    const struct segment *g = d->segment;
    /* Internal entries at an offset precede its index sample, so a Raft read looks up the previous offset. */
    const struct index_sample *sample =
        index_find_offset(&g->index, r->next_offset - (r->entries ? 1 : 0));

    d->expect = g->summary.base_offset;
    if (before != NULL) {
        d->position = before->log_at + before->used - g->at;
        d->expect = r->next_offset;
    } else if (sample != NULL &&
               sample->offset > d->expect) { /* otherwise start at the segment header */
        d->position = sample->position;
        d->expect = sample->offset;
    }
    const struct chunk *nearest = d->is_jump ? chunk_nearest(d->log, g, r->next_offset) : NULL;
    if (nearest != NULL && nearest->next_offset > d->expect) {
        d->position = nearest->log_at + nearest->used - g->at;
        d->expect = nearest->next_offset;
    }
}

/* Tracks the log's readers. True: this load is the first or continues the last one, and no other reader seems to follow. */
static bool note_reader(const struct load *d)
{
    struct log_loads *loads = &d->log->loads;
    uint64_t at = d->segment->at + d->position;
    bool continues = loads->end_at == 0 || d->target == loads->end_offset;

    if (!continues && at < loads->end_at &&
        loads->end_at - at <= d->log->store->chunks->bytes_max / FOLLOWER_PART) {
        loads->keep_count = KEPT_LOADS;
    } else if (loads->keep_count > 0) {
        loads->keep_count--;
    }
    return continues && loads->keep_count == 0;
}

/* Rounds up to a few distinct sizes, so that chunks can be reused. */
static size_t load_bytes(const struct plog_read_work *w)
{
    size_t wanted = MAX(MIN(w->read->bytes_max, (size_t)LOAD_BYTES_MAX), MAX(w->need, (size_t)1));

    return (wanted + LOAD_PIECE_BYTES - 1) / LOAD_PIECE_BYTES * LOAD_PIECE_BYTES;
}

/* A larger cache does not help a single reader far behind the tail, as long as its previous chunk survives until its next load. */
static bool wants_larger_cache(const struct load *d, const struct chunk *before)
{
    return d->log->role == PLOG_RECORDS &&
           (!d->is_only_reader || is_near_tail(d) ||
            (before == NULL && d->position > 0 && d->log->loads.end_at > 0));
}

static struct chunk *memory_for(const struct load *d, struct chunk *before, size_t bytes)
{
    d->log->store->chunks->has_missed |= wants_larger_cache(d, before);
    if (!d->is_only_reader || before == NULL || before->dirty || before->references > 1 ||
        before->bytes < bytes || before->bytes > MAX(bytes, (size_t)LOAD_BYTES_MAX)) {
        return chunk_new(d->log->store->chunks, bytes);
    }
    chunk_ref(before);
    chunk_uncache(before);
    before->used = 0;
    return before;
}

static struct load *load_new(struct plog_read_work *w, struct segment *g, bool jumps)
{
    struct plog *l = w->log;
    struct plog_read *r = w->read;
    /* Not for Raft reads: a chunk that ends at the offset may extend past internal entries that are wanted. */
    struct chunk *before = r->entries || jumps ? NULL : chunk_before(l, g, r->next_offset);
    struct load *d = mem_zalloc(1, sizeof(*d));

    if (d == NULL) {
        return NULL;
    }
    d->job = (struct store_job){
        .work = load_work, .done = load_done, .drop = load_drop, .store = l->store};
    d->work = w;
    d->log = l;
    d->segment = g;
    d->file = g->file;
    d->is_jump = jumps;
    d->piece_bytes = jumps ? LOAD_JUMP_PIECE_BYTES : LOAD_PIECE_BYTES;
    d->target = r->next_offset;
    d->entries = r->entries;
    d->after = r->next_index;
    d->cut_count = l->cut_count;
    d->limit = MIN(segment_end(g), l->flushed_at) - g->at;
    aim(r, before, d);
    d->from = (struct damage_place){d->position, d->expect, false};
    d->is_only_reader = note_reader(d);
    if (d->position < d->limit) {
        d->chunk =
            memory_for(d, before, (size_t)MIN((uint64_t)load_bytes(w), d->limit - d->position));
    }
    if (d->chunk == NULL) {
        mem_free(d);
        return NULL;
    }
    char dir[ENV_PATH_BYTES];
    plog_dir(l, dir);
    segment_path(dir, &g->name, ".log", d->path);
    l->users++;
    segment_use(g);
    return d;
}

/* -- on the core or as a job -- */

/* A read that misses the page cache starts the kernel's read-ahead, which the backlog lane does not limit. So after a miss a log is
 * left to the jobs. One hit does not end that: it may be the work of read-ahead. A jump reads too little for that. */
static bool may_load_on_core(const struct plog_read_work *w, const struct segment *g, bool jumps)
{
    if (w->read->at_once) {
        return g->file >= 0;
    }
    return g->file >= 0 && (jumps || w->log->loads.cold_count == 0) && w->need <= LOAD_BYTES_MAX;
}

/* True: the read can continue. False: `d` is unchanged, and a job finds out what is missing or wrong. */
static bool load_on_core(struct store *s, struct load *d)
{
    struct load before = *d;
    struct plog_read_work *w = d->work;

    if (w->read->at_once && d->chunk->bytes > LOAD_PIECE_BYTES) {
        return false;
    }
    enum err e = load_fill(s->env, d);
    s->loads.turn_bytes += (size_t)(d->position - before.position) + d->have;
    if (e == ERR_LIMIT && d->need > d->chunk->bytes) {
        w->need = d->need;
        return true;
    }
    if (e == OK && verify_epochs(d->log, d)) {
        w->need = 0;
        cache(d);
        return true;
    }
    before.has_missed = d->has_missed;
    if (d->has_missed && !d->is_jump) {
        d->log->loads.cold_count = COLD_LOADS;
    }
    *d = before;
    return false;
}

/* Replicas, state machines and small reads do not wait behind a backlog. */
static bool takes_backlog_lane(const struct store *s, const struct load *d)
{
    return !d->entries && !d->is_jump && d->log->role == PLOG_RECORDS &&
           d->limit - d->position > LOAD_PIECE_BYTES && !s->loads.is_disk_idle &&
           s->config.backlog_lane != NULL;
}

static void submit(struct store *s, struct load *d)
{
    bool is_backlog = takes_backlog_lane(s, d);

    /* Direct I/O only if the file is already open, so that a job never opens two descriptors. */
    if (is_backlog && s->loads.is_disk_busy && d->is_only_reader && d->file >= 0) {
        d->stage = &s->loads.stage;
        d->wants_huge_stage = s->chunks->bytes_max / HUGE_STAGE_PART >= MEM_HUGE_PAGE_BYTES;
    }
    d->piece_bytes = LOAD_PIECE_BYTES; /* also for a jump: one disk read, not one per header */
    if (s->loads.is_disk_idle && d->log->loads.cold_count > 0 && !d->is_jump) {
        d->piece_bytes = LOAD_BYTES_MAX; /* the kernel reads further ahead */
    }
    d->may_block = true;
    s->loads.job_count++;
    store_submit(s, is_backlog ? s->config.backlog_lane : s->config.read_lane, &d->job);
}

/* NULL: the read need not wait. */
static struct list *queue_for(struct store *s, const struct plog_read_work *w, bool is_on_core)
{
    if (w->read->at_once) {
        return NULL;
    }
    if (is_on_core) {
        return s->loads.turn_bytes >= TURN_BYTES ? &s->loads.turn_queue : NULL;
    }
    return s->loads.job_count >= LOADS_MAX ? &s->loads.job_queue : NULL;
}

enum err load_start(struct plog_read_work *w, struct segment *g, bool *is_done)
{
    struct store *s = w->log->store;
    bool jumps = is_jump(w, g);
    bool is_on_core = may_load_on_core(w, g, jumps);
    struct list *queue = queue_for(s, w, is_on_core);

    *is_done = false;
    if (queue != NULL) {
        list_add_last(queue, &w->wait.link);
        return OK;
    }
    if (w->log->flushed_at <= g->at) {
        return fail(ERR_CORRUPT, "offset %" PRId64 " is not in any segment file",
                    w->read->next_offset);
    }
    struct load *d = load_new(w, g, jumps);
    if (d == NULL) { /* a failed log's unflushed records are in no file */
        return w->log->failure != OK ? w->log->failure
                                     : fail(ERR_NOMEM, "out of memory for reading a log");
    }
    segment_file_touch(g, s);
    *is_done = is_on_core && load_on_core(s, d);
    if (*is_done || w->read->at_once) {
        load_release(d);
        return *is_done ? OK : ERR_AGAIN;
    }
    if (s->loads.job_count >= LOADS_MAX) {
        load_release(d);
        list_add_last(&s->loads.job_queue, &w->wait.link);
        return OK;
    }
    submit(s, d);
    return OK;
}

void loads_run(struct store *s)
{
    struct store_loads *loads = &s->loads;

    loads->turn_bytes = 0;
    loads->has_resumed = loads->turn_queue.len > 0;
    for (size_t n = loads->turn_queue.len; n > 0 && loads->turn_bytes < TURN_BYTES; n--) {
        resume_first(&loads->turn_queue, OK);
    }
}

bool loads_are_due(const struct store *s)
{
    return s->loads.has_resumed || s->loads.turn_queue.len > 0;
}

void loads_drop(struct store *s)
{
    while (!list_empty(&s->loads.job_queue)) {
        resume_first(&s->loads.job_queue, ERR_CLOSED);
    }
    while (!list_empty(&s->loads.turn_queue)) {
        resume_first(&s->loads.turn_queue, ERR_CLOSED);
    }
    mem_free(s->loads.stage);
    s->loads.stage = NULL;
}

void store_disk_use_set(struct store *s, enum store_disk_use use)
{
    s->loads.is_disk_idle = use == STORE_DISK_IDLE;
    s->loads.is_disk_busy = use == STORE_DISK_BUSY;
}
