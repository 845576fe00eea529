/* storage/plog_load.c: copies batches from a segment file into a chunk, and verifies them.
 *
 * VERIFIED  A loaded batch begins with the expected offset, its checksum matches, and it has the leader epoch of its offset (the
 *           checksum covers neither base offset, length nor epoch). A batch that fails is neither cached nor served: a read that
 *           begins there gets ERR_CORRUPT, and a read that begins before it ends early. Readers are sent the verified copy, never
 *           the file, whose pages the kernel may drop and read again.
 * PIECES    A load reads PIECE_BYTES at a time. A piece is verified while it is in the processor's cache. The kernel's read-ahead
 *           grows with the size of a read, and a journal write waits for all reads that the disk has already been given.
 * WHERE     The core itself copies from the page cache, up to TURN_BYTES per turn: that is cheaper than waking a helper. Other
 *           loads are jobs, at most LOADS_MAX per core. While the node writes, consumers that read a backlog share one helper of
 *           low priority, so that producers wait for about one piece.
 * MEMORY    A log's only sequential reader loads into its previous chunk. That memory is likely in the processor's cache, and the
 *           backlog does not evict the chunks that readers at the tail need.
 * CUTS      The log may be truncated, and segments may be removed, while a job reads. The chunk is then discarded and the read
 *           starts again.
 */
#include "storage/plog_load.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/storage_internal.h"

enum {
    PIECE_BYTES = 256 << 10,
    LOAD_BYTES_MAX = 1 << 20, /* unless one batch is larger */
    TURN_BYTES = 1 << 20,
    PIECES_MAX = 4096, /* read from a sample to the batch */
    FOLLOWER_PART =
        4, /* a reader at most this part of the cache behind another one shares its chunks */
    KEPT_LOADS = 64,
};

struct load {
    struct store_job job;
    struct plog_read_work *work;
    struct plog *log;
    struct segment *segment;
    struct chunk *chunk;
    int file;
    int64_t target, expect; /* offset wanted; offset of the batch at `position` */
    bool entries;           /* wanted is the first entry after the boundary `after` */
    uint64_t after;
    uint64_t position, limit; /* in the file: of the chunk's first byte; the end */
    size_t have, used;        /* bytes in the chunk: read; verified */
    size_t need;              /* size of the first batch, if it is not complete */
    int64_t next_offset;      /* after the verified batches */
    int32_t epoch;            /* of all of them, unless has_other_epochs */
    bool has_other_epochs;
    bool may_block, has_missed; /* it runs on a helper; the page cache lacked a piece */
    struct damage_place from;   /* where it began to look */
    uint32_t cut_count;
    char path[ENV_PATH_BYTES];
};

/* -- reading and verifying: on a helper, or on the core -- */

/* How many bytes the chunk can get. */
static size_t room_of(const struct load *d)
{
    return (size_t)MIN((uint64_t)d->chunk->bytes, d->limit - d->position);
}

static enum err read_piece(struct env *env, struct load *d, size_t len, size_t *got)
{
    uint8_t *to = d->chunk->at + d->have;
    uint64_t position = d->position + d->have;

    if (!d->has_missed) {
        enum err e = env_read_cached(env, d->file, to, len, position, got);

        d->has_missed = e != OK;
        if (e == OK || !d->may_block) {
            return e;
        }
    }
    return env_read(env, d->file, to, len, position, got);
}

/* Reads until the chunk has `len` bytes, or all that it can get. */
static enum err read_up_to(struct env *env, struct load *d, size_t len)
{
    for (len = MIN(len, room_of(d)); d->have < len;) {
        size_t piece = MIN(len - d->have, (size_t)PIECE_BYTES), got;

        TRY(read_piece(env, d, piece, &got));
        d->have += got;
        if (got < piece) {
            return fail(ERR_CORRUPT, "%s is truncated at position %" PRIu64, d->path,
                        d->position + d->have);
        }
    }
    return OK;
}

/* Does it end past what is wanted? */
static bool is_wanted(const struct load *d, const struct batch_header *h)
{
    if (d->entries && batch_is_internal(h)) {
        return batch_internal_ordinal(h) > 0 &&
               (uint64_t)(h->base_offset + batch_internal_ordinal(h)) > d->after;
    }
    return batch_next_offset(h) > d->target;
}

/* Position in the chunk of the first batch that is wanted; if there is none, of the end of whole batches. */
static enum err find_target(struct load *d, size_t *found)
{
    struct bytes rest = {d->chunk->at, d->have};
    int64_t expect = d->expect;
    struct batch b;

    *found = 0;
    for (;;) {
        enum err e = batch_next(&rest, &b);

        if (e != OK) {
            d->expect = expect;
            return e == ERR_MALFORMED ? ERR_CORRUPT : e;
        }
        if (b.header.base_offset != expect) {
            return fail(ERR_CORRUPT, "%s: offset %" PRId64 " where %" PRId64 " must be", d->path,
                        b.header.base_offset, expect);
        }
        if (is_wanted(d, &b.header)) {
            /* Internal batches alone stay with it: a chunk joins the one before without a gap. */
            *found = expect == d->expect ? 0 : *found;
            d->expect = expect;
            return OK;
        }
        expect = batch_next_offset(&b.header);
        *found += b.bytes.len;
    }
}

/* An internal entry that is wanted comes first, or behind others of its kind. */
static bool has_wanted(const struct load *d)
{
    struct bytes all = {d->chunk->at, d->used};
    struct batch b;

    if (d->next_offset > d->target || !d->entries) {
        return d->next_offset > d->target;
    }
    while (batch_next(&all, &b) == OK) {
        if (is_wanted(d, &b.header)) {
            return true;
        }
    }
    return false;
}

/* The chunk begins with an incomplete batch. ERR_LIMIT: the chunk is too small for it. */
static enum err measure_first(struct load *d)
{
    struct batch_header h;

    if (d->have < BATCH_HEADER_BYTES ||
        batch_header_read((struct bytes){d->chunk->at, d->have}, &h) != OK ||
        batch_size(&h) > d->limit - d->position || batch_size(&h) <= d->have) {
        return fail(ERR_CORRUPT, "%s: incomplete batch at position %" PRIu64, d->path, d->position);
    }
    d->need = batch_size(&h);
    return d->need > d->chunk->bytes ? ERR_LIMIT : OK;
}

/* Reads until the chunk begins with the wanted batch. */
static enum err seek(struct env *env, struct load *d)
{
    for (int i = 0; i < PIECES_MAX; i++) {
        size_t found;

        TRY(read_up_to(env, d, MAX(d->need, (size_t)PIECE_BYTES)));
        enum err e = find_target(d, &found);
        if (e != OK && e != ERR_AGAIN && e != ERR_NOT_FOUND) {
            return e;
        }
        if (found > 0) {
            d->position += found;
            d->have -= found;
            d->need = 0;
            memmove(d->chunk->at, d->chunk->at + found, d->have);
        }
        if (e == OK) {
            return OK;
        }
        if (found == 0) {
            TRY(measure_first(d));
        }
    }
    return fail(ERR_CORRUPT, "%s: offset %" PRId64 " was not found", d->path, d->target);
}

/* Verifies the complete batches that were read. Returns how many bytes the chunk needs for the next one; SIZE_MAX: it is
 * corrupt. */
static size_t verify(struct load *d)
{
    struct bytes rest = {d->chunk->at + d->used, d->have - d->used};
    struct batch b;
    enum err e;

    while ((e = batch_next(&rest, &b)) == OK) {
        if (b.header.base_offset != d->next_offset || !batch_crc_ok(b.bytes)) {
            return SIZE_MAX;
        }
        d->epoch = d->used == 0 ? b.header.leader_epoch : d->epoch;
        d->has_other_epochs = d->has_other_epochs || b.header.leader_epoch != d->epoch;
        d->used += b.bytes.len;
        d->next_offset = batch_next_offset(&b.header);
    }
    if (rest.len < BATCH_HEADER_BYTES) {
        return d->used + BATCH_HEADER_BYTES;
    }
    return e == ERR_AGAIN && batch_header_read(rest, &b.header) == OK
               ? d->used + batch_size(&b.header)
               : SIZE_MAX;
}

/* A read error after the wanted batch ends the chunk early. The load that begins there reports it. */
static enum err fill(struct env *env, struct load *d)
{
    TRY(seek(env, d));
    d->next_offset = d->expect;
    for (size_t need = verify(d); need <= room_of(d); need = verify(d)) {
        if (read_up_to(env, d, MAX(need, d->have + PIECE_BYTES)) != OK) {
            break;
        }
    }
    if (!has_wanted(d)) {
        return fail(ERR_CORRUPT, "%s: the batch at position %" PRIu64 " is corrupt", d->path,
                    d->position);
    }
    return OK;
}

static void load_work(struct store_job *j)
{
    struct load *d = CONTAINER_OF(j, struct load, job);

    j->err = d->file >= 0 ? OK : env_open(j->env, d->path, ENV_OPEN_WRITE, &d->file);
    if (j->err == OK) {
        j->err = fill(j->env, d);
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
    return has_wanted(d);
}

static void cache(struct load *d)
{
    struct chunk *c = d->chunk;

    d->chunk = NULL;
    c->used = d->used;
    c->closed = true;
    c->log_at = d->segment->at + d->position;
    c->base_offset = d->expect;
    c->next_offset = d->next_offset;
    chunk_cache(c, &d->log->chunks);
    d->log->loads.end_at = c->log_at + c->used;
    d->log->loads.is_cold = d->has_missed;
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

static void aim(const struct plog_read *r, const struct chunk *before, struct load *d)
{
    const struct segment *g = d->segment;
    /* Internal entries at the offset come before its sample. */
    const struct index_sample *sample =
        index_find_offset(&g->index, r->next_offset - (r->entries ? 1 : 0));

    d->expect = g->summary.base_offset;
    if (before != NULL) {
        d->position = before->log_at + before->used - g->at;
        d->expect = r->next_offset;
    } else if (sample != NULL && sample->offset > d->expect) { /* else with the segment's header */
        d->position = sample->position;
        d->expect = sample->offset;
    }
}

/* Notes a load that begins at `at`. True: it continues the last one, and no other reader seems to follow. */
static bool is_only_reader(struct plog *l, uint64_t at)
{
    struct log_loads *loads = &l->loads;

    if (at < loads->end_at && loads->end_at - at <= l->store->chunks->bytes_max / FOLLOWER_PART) {
        loads->keep_count = KEPT_LOADS;
    } else if (loads->keep_count > 0) {
        loads->keep_count--;
    }
    return at == loads->end_at && loads->keep_count == 0;
}

/* Few different sizes, so that chunks can be reused. */
static size_t load_bytes(const struct plog_read_work *w)
{
    size_t wanted = MAX(MIN(w->read->bytes_max, (size_t)LOAD_BYTES_MAX), MAX(w->need, (size_t)1));

    return (wanted + PIECE_BYTES - 1) / PIECE_BYTES * PIECE_BYTES;
}

static struct chunk *memory_for(const struct load *d, struct chunk *before, size_t bytes)
{
    struct plog *l = d->log;

    l->store->chunks->has_missed |= l->role == PLOG_RECORDS;
    if (!is_only_reader(l, d->segment->at + d->position) || before == NULL || before->dirty ||
        before->references > 1 || before->bytes < bytes ||
        before->bytes > MAX(bytes, (size_t)LOAD_BYTES_MAX)) {
        return chunk_new(l->store->chunks, bytes);
    }
    chunk_ref(before);
    chunk_uncache(before);
    before->used = 0;
    return before;
}

static struct load *load_new(struct plog_read_work *w, struct segment *g)
{
    struct plog *l = w->log;
    struct plog_read *r = w->read;
    /* Not for entries: a chunk that ends at the offset may go past internal ones that are wanted. */
    struct chunk *before = r->entries ? NULL : chunk_before(l, g, r->next_offset);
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
    d->target = r->next_offset;
    d->entries = r->entries;
    d->after = r->next_index;
    d->cut_count = l->cut_count;
    d->limit = MIN(segment_end(g), l->flushed_at) - g->at;
    aim(r, before, d);
    d->from = (struct damage_place){d->position, d->expect, false};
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

/* A read that misses the page cache starts the kernel's read-ahead, which the backlog lane does not limit. So a log whose last
 * load missed is left to the jobs, until one of them finds everything cached. */
static bool may_load_on_core(const struct plog_read_work *w, const struct segment *g)
{
    if (w->read->at_once) {
        return g->file >= 0;
    }
    return g->file >= 0 && !w->log->loads.is_cold && w->need <= LOAD_BYTES_MAX;
}

/* True: the read can continue. False: `d` is unchanged, and a job finds out what is missing or wrong. */
static bool load_on_core(struct store *s, struct load *d)
{
    struct load before = *d;
    struct plog_read_work *w = d->work;

    if (w->read->at_once && d->chunk->bytes > PIECE_BYTES) {
        return false;
    }
    enum err e = fill(s->env, d);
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
    d->log->loads.is_cold = d->has_missed;
    *d = before;
    return false;
}

/* Replicas, state machines and small reads do not wait behind a backlog. */
static struct env_lane *lane_for(const struct store *s, const struct load *d)
{
    bool is_backlog =
        !d->entries && d->log->role == PLOG_RECORDS && d->limit - d->position > PIECE_BYTES;

    return is_backlog && !s->loads.is_disk_idle && s->config.backlog_lane != NULL
               ? s->config.backlog_lane
               : s->config.read_lane;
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
    bool is_on_core = may_load_on_core(w, g);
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
    struct load *d = load_new(w, g);
    if (d == NULL) { /* what a failed log never flushed is in no file */
        return w->log->failure != OK ? w->log->failure
                                     : fail(ERR_NOMEM, "out of memory for reading a log");
    }
    segment_file_touch(g, s);
    w->log->files_read_us = s->now_us;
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
    d->may_block = true;
    s->loads.job_count++;
    store_submit(s, lane_for(s, d), &d->job);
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
}

void store_disk_idle_set(struct store *s, bool is_idle)
{
    s->loads.is_disk_idle = is_idle;
}
