/* storage/plog_load.c: decides where a load begins, which memory it gets and who runs it, and caches the result.
 *
 * VERIFIED  load_fill.c checks offsets and checksums. The checksum does not cover the leader epoch, so that is compared with the
 *           epochs in memory here. A batch that fails is neither cached nor served: a read that begins there gets ERR_CORRUPT, and
 *           a read that begins before it ends early.
 * WHERE     The core itself copies from the page cache, up to TURN_BYTES per turn: that is cheaper than waking a helper. Other
 *           loads are jobs, at most LOADS_MAX per core; reads of the same offset share one. Consumers of a backlog wait in the
 *           disk's queue (background.h), which also sets the size of their reads.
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
#include "storage/epochs.h"
#include "storage/load_fill.h"
#include "storage/load_source.h"
#include "storage/read_ahead.h"

enum {
    LOAD_BYTES_MAX = 1 << 20, /* a single larger batch may exceed this limit */
    TURN_BYTES = 1 << 20,
    /* If a reader trails another by at most 1/FOLLOWER_PART of the cache, the next KEPT_LOADS loads stay cached for it. */
    FOLLOWER_PART = 2,
    KEPT_LOADS = 64,
    JUMP_BYTES_MIN = 16 << 10,
};

static void load_work(struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);

    if (d->place.piece_bytes != 0) {
        d->piece_bytes = MIN(d->piece_bytes, d->place.piece_bytes);
    }
    j->err = load_fill(j->env, d);
    if (j->err == ERR_NOT_FOUND) {
        j->err = fail(ERR_CORRUPT, "%s is missing", d->path);
    }
}

/* -- the result -- */

/* Ends the chunk before the first batch whose leader epoch differs from the one in memory. Returns false if that is the wanted batch. */
static bool verify_epochs(const struct plog *l, struct load *d)
{
    struct bytes rest = {d->chunk->at, d->used};
    const struct epochs epochs = epochs_of(l);
    const uint32_t i = epochs_up_to(&epochs, d->expect - 1); /* those that began before the chunk */
    struct batch b;

    if (!d->has_other_epochs && i > 0 && l->epochs[i - 1].epoch == d->epoch &&
        i == epochs_up_to(&epochs, d->next_offset)) {
        return true;
    }
    while (batch_next(&rest, &b) == OK) {
        if (!epochs_match(&epochs, &b.header)) {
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

/* True if the next chunk should be read ahead. A reader counts as sequential once it has read half a buffer in at least two loads. */
static bool wants_read_ahead(const struct load *d, const struct chunk *c)
{
    size_t buffer_bytes = chunk_buffer_bytes(c->pool);

    return d->source == LOAD_DIRECT && d->run_bytes > 0 && c->run_bytes >= buffer_bytes / 2 &&
           d->largest + LOAD_BLOCK_BYTES <= buffer_bytes;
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
    c->run_bytes = (uint32_t)MIN((uint64_t)d->run_bytes + c->used, (uint64_t)UINT32_MAX);
    c->wants_next = wants_read_ahead(d, c);
    c->used_us = c->is_buffer ? env_now_us(l->store->env) : 0;
    chunk_cache(c, &l->chunks);
    l->loads.end_at = c->log_at + c->used;
    l->loads.end_offset = c->next_offset;
    /* Writing through the page cache costs as much CPU time as a lagging reader saves. So the cache is used only on a slow disk, and
     * not for a reader that is so far behind that it reads from the disk anyway. */
    if (load_is_disk_slow(l->store) && (!d->has_missed || is_near_tail(d))) {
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

static void resume_first(struct list *queue, enum err e)
{
    struct read_wait *w = CONTAINER_OF(list_take(queue), struct read_wait, link);

    w->resume(w, e);
}

static void resume_all(struct list *queue, enum err e)
{
    while (!list_empty(queue)) {
        resume_first(queue, e);
    }
}

static void load_drop(struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);

    if (d->work != NULL) {
        d->work->wait.resume(&d->work->wait, ERR_CLOSED);
    }
    resume_all(&d->followers, ERR_CLOSED);
    load_release(d);
}

static void report_damage(struct store *s, struct load *d, const char *why)
{
    s->stats.corrupt_ranges++;
    if (!d->segment->reported) {
        d->segment->reported = true;
        corrupt_marks_changed(s);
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
    if (d->work == NULL) {
        if (e == OK && verify_epochs(l, d)) {
            cache(d);
        }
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

static void load_done(struct store *s, struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);
    struct plog_read_work *w = d->work;
    const uint32_t depth = d->is_backlog ? background_done(s, &d->place) : 1;

    s->loads.job_count--;
    s->stats.cold_reads++;
    if (d->source == LOAD_DIRECT) {
        load_note_direct(s, d, depth);
    }
    segment_opened(d->segment, s, d->file);
    enum err e = accept_result(s, d, j->err, j->why);
    if (w != NULL) {
        w->need = e == ERR_LIMIT ? d->need : 0;
        w->wait.resume(&w->wait, e == ERR_LIMIT ? OK : e);
    }
    resume_all(&d->followers, OK);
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

/* True if this is a random-access read. Its distance from the nearest cached chunk is estimated from that chunk's record size. */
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

    d->position = 0;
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
    d->from = (struct damage_place){d->position, d->expect, false};
}

bool load_note_second_reader(struct plog *l, uint64_t at)
{
    bool follows =
        at < l->loads.end_at && l->loads.end_at - at <= l->store->chunks->bytes_max / FOLLOWER_PART;

    if (follows) {
        l->loads.keep_count = KEPT_LOADS;
    }
    return follows;
}

/* Tracks the log's readers. Returns true if this load is the log's first or continues the last one, and no other reader seems to follow. */
static bool note_reader(const struct load *d)
{
    struct log_loads *loads = &d->log->loads;
    uint64_t at = d->segment->at + d->position;
    bool continues = loads->end_at == 0 || d->target == loads->end_offset;

    if ((continues || !load_note_second_reader(d->log, at)) && loads->keep_count > 0) {
        loads->keep_count--;
    }
    return continues && loads->keep_count == 0;
}

/* Returns the size of the chunk for a load. It is rounded up to one of a few sizes, so that chunks can be reused. */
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

static struct chunk *memory_for(const struct load *d, struct chunk *before)
{
    size_t bytes = d->bytes_max + (d->source == LOAD_BUFFERED ? 0 : LOAD_SLACK_BYTES);

    d->log->store->chunks->has_missed |= wants_larger_cache(d, before);
    if (!d->is_only_reader || before == NULL || before->dirty || before->references > 1 ||
        before->is_buffer || before->bytes < bytes ||
        before->bytes > MAX(bytes, (size_t)LOAD_BYTES_MAX + LOAD_SLACK_BYTES)) {
        return chunk_new(d->log->store->chunks, bytes);
    }
    return chunk_reuse(before);
}

static struct load *load_new(struct segment *g, int64_t target)
{
    struct plog *l = g->log;
    struct load *d = mem_zalloc(1, sizeof(*d));
    char dir[ENV_PATH_BYTES];

    if (d == NULL) {
        return NULL;
    }
    d->job = (struct store_job){
        .work = load_work, .done = load_done, .drop = load_drop, .store = l->store};
    list_init(&d->followers);
    d->log = l;
    d->segment = g;
    d->file = g->file;
    d->piece_bytes = LOAD_PIECE_BYTES;
    d->target = target;
    d->cut_count = l->cut_count;
    d->limit = MIN(segment_end(g), l->flushed_at) - g->at;
    plog_dir(l, dir);
    segment_path(dir, &g->name, ".log", d->path);
    l->users++;
    segment_use(g);
    return d;
}

/* Decides where the load begins and how it reads. Returns the chunk that it continues, or NULL. */
static struct chunk *plan(struct load *d, struct plog_read_work *w)
{
    const struct plog_read *r = w->read;
    struct chunk *before = NULL;

    d->work = w;
    d->entries = r->entries;
    d->after = r->next_index;
    d->is_jump = is_jump(w, d->segment);
    if (d->is_jump) {
        d->piece_bytes = LOAD_JUMP_PIECE_BYTES;
    } else {
        before = chunk_before(d->log, d->segment, r->next_offset);
        d->run_bytes = before == NULL ? 0 : before->run_bytes;
    }
    /* A chunk that ends at the offset may extend past internal entries that a Raft read wants. */
    before = r->entries ? NULL : before;
    aim(r, before, d);
    if (d->position < d->limit) {
        d->bytes_max = (size_t)MIN((uint64_t)load_bytes(w), d->limit - d->position);
        d->source = load_source_of(d);
    }
    return before;
}

/* -- on the core or as a job -- */

/* Tries to load from the page cache on the core itself. Returns true if the read can continue. Otherwise a job must repeat the load, and
 * finds out what is missing or wrong. */
static bool load_on_core(struct store *s, struct load *d)
{
    struct plog_read_work *w = d->work;
    enum err e = load_fill(s->env, d);

    s->loads.turn_bytes += (size_t)(d->position - d->from.position) + d->have;
    if (e == ERR_LIMIT && d->need > d->chunk->bytes) {
        w->need = d->need;
        return true;
    }
    if (e == OK && verify_epochs(d->log, d)) {
        w->need = 0;
        cache(d);
        return true;
    }
    return false;
}

/* Submits the load as a job. Loads for replicas, state machines and small reads do not queue behind consumers of old records. */
static void submit(struct store *s, struct load *d, bool is_for_replica)
{
    d->is_backlog = !is_for_replica && !d->is_jump && d->log->role == PLOG_RECORDS &&
                    d->limit - d->from.position > LOAD_PIECE_BYTES;
    /* Random-access reads also use large pieces here, because one disk read is cheaper than one read per batch header. */
    d->piece_bytes = d->source == LOAD_BUFFERED ? LOAD_PIECE_BYTES : LOAD_BYTES_MAX;
    d->may_block = true;
    d->job.read_since_us = s->now_us;
    s->loads.job_count++;
    if (d->is_backlog) {
        d->place.yields_cpu = true;
        background_submit(s, &d->job, &d->place);
        return;
    }
    background_refresh(s);
    d->piece_bytes = background_is_busy(s) ? LOAD_PIECE_BYTES : d->piece_bytes;
    store_submit(s, s->config.read_lane, &d->job);
}

static struct load *running_load(const struct plog *l, int64_t offset)
{
    list_for_each (&l->store->jobs, link) {
        struct store_job *j = CONTAINER_OF(link, struct store_job, link);

        if (j->work == load_work) {
            struct load *d = CONTAINER_OF(j, struct load, job);

            if (d->log == l && d->target == offset) {
                return d;
            }
        }
    }
    return NULL;
}

bool load_is_running(const struct plog *l, int64_t offset)
{
    return running_load(l, offset) != NULL;
}

void load_ahead(struct segment *g, const struct chunk *before, uint64_t end, struct chunk *buffer,
                bool is_for_replica)
{
    struct load *d = load_new(g, before->next_offset);

    if (d == NULL) {
        chunk_unref(buffer);
        return;
    }
    ASSERT(g->at <= before->log_at && before->log_at + before->used < end);
    ASSERT(end - g->at <= d->limit);
    d->chunk = buffer;
    d->bytes_max = buffer->bytes;
    d->position = before->log_at + before->used - g->at;
    d->limit = end - g->at;
    d->from = (struct damage_place){d->position, before->next_offset, false};
    d->run_bytes = before->run_bytes;
    d->source = g->file >= 0 ? LOAD_DIRECT : LOAD_UNDECIDED;
    d->is_only_reader = note_reader(d);
    submit(g->log->store, d, is_for_replica);
}

/* Returns the queue in which the read must wait before its load is planned, or NULL if it need not wait. */
static struct list *queue_for(struct store *s, const struct plog_read_work *w,
                              const struct segment *g)
{
    const struct plog_read *r = w->read;
    struct load *running = r->at_once ? NULL : running_load(w->log, r->next_offset);

    if (running != NULL && !(running->is_backlog && r->entries && background_is_busy(s))) {
        return &running->followers;
    }
    return !r->at_once && g->file >= 0 && s->loads.turn_bytes >= TURN_BYTES ? &s->loads.turn_queue
                                                                            : NULL;
}

static bool may_load_on_core(const struct load *d)
{
    const struct plog_read_work *w = d->work;

    return d->file >= 0 && d->source == LOAD_BUFFERED &&
           (w->read->at_once ? d->bytes_max <= LOAD_PIECE_BYTES : w->need <= LOAD_BYTES_MAX);
}

/* Consumers' batches of more than LOAD_BYTES_MAX are loaded one at a time, or as many as fit into half of the cache. */
static bool has_memory_for(const struct store *s, const struct load *d)
{
    size_t bytes = 0;

    if (d->bytes_max <= LOAD_BYTES_MAX || d->entries) {
        return true;
    }
    list_for_each (&s->jobs, link) {
        const struct store_job *j = CONTAINER_OF(link, struct store_job, link);
        const struct load *other = j->work == load_work ? CONTAINER_OF(j, struct load, job) : NULL;

        if (other != NULL && other->bytes_max > LOAD_BYTES_MAX && !other->chunk->is_buffer) {
            bytes += other->bytes_max;
        }
    }
    return bytes == 0 || bytes + d->bytes_max <= s->chunks->bytes_max / 2;
}

/* Runs the load on the core or as a job, and takes ownership of `d`. The results are those of load_start(). */
static enum err run(struct store *s, struct load *d, struct chunk *before, bool *is_done)
{
    struct plog_read_work *w = d->work;
    bool is_on_core = may_load_on_core(d);
    bool may_submit = !w->read->at_once && s->loads.job_count < LOADS_MAX && has_memory_for(s, d);

    if (is_on_core || may_submit) {
        d->is_only_reader = note_reader(d);
        d->chunk = d->position < d->limit ? memory_for(d, before) : NULL;
        if (d->chunk == NULL) { /* a failed log's unflushed records are in no file */
            load_release(d);
            return w->log->failure != OK ? w->log->failure
                                         : fail(ERR_NOMEM, "out of memory for reading a log");
        }
    }
    *is_done = is_on_core && load_on_core(s, d);
    if (!*is_done && may_submit) {
        submit(s, d, d->entries);
        return OK;
    }
    load_release(d);
    if (!*is_done && !w->read->at_once) {
        list_add_last(&s->loads.job_queue, &w->wait.link);
    }
    return *is_done || !w->read->at_once ? OK : ERR_AGAIN;
}

enum err load_start(struct plog_read_work *w, struct segment *g, bool *is_done)
{
    struct store *s = w->log->store;
    struct list *queue = queue_for(s, w, g);

    *is_done = false;
    if (queue != NULL) {
        list_add_last(queue, &w->wait.link);
        return OK;
    }
    if (w->log->flushed_at <= g->at) {
        return fail(ERR_CORRUPT, "offset %" PRId64 " is not in any segment file",
                    w->read->next_offset);
    }
    struct load *d = load_new(g, w->read->next_offset);
    if (d == NULL) {
        return fail(ERR_NOMEM, "out of memory for reading a log");
    }
    segment_file_touch(g, s);
    struct chunk *before = plan(d, w);
    return run(s, d, before, is_done);
}

void loads_run(struct store *s)
{
    struct store_loads *loads = &s->loads;

    loads->turn_bytes = 0;
    loads->has_resumed = loads->turn_queue.len > 0;
    for (size_t n = loads->turn_queue.len; n > 0 && loads->turn_bytes < TURN_BYTES; n--) {
        resume_first(&loads->turn_queue, OK);
    }
    read_ahead_run(s);
}

uint64_t loads_deadline_us(const struct store *s)
{
    return s->loads.has_resumed || s->loads.turn_queue.len > 0 ? s->now_us
                                                               : read_ahead_deadline_us(s);
}

void loads_drop(struct store *s)
{
    resume_all(&s->loads.job_queue, ERR_CLOSED);
    resume_all(&s->loads.turn_queue, ERR_CLOSED);
}
