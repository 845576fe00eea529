/* storage/recovery/plog_repair.c: overwrites a corrupt range of a segment with a copy from another replica.
 *
 * WHY      A read (plog_read.c) detects corruption and never serves it. An entry has the same bytes on all replicas, so a peer's
 *          copy can be written in place, and nothing else in the log moves.
 * LOCATE   A read follows the lengths in batch headers, and may fail far after the corrupt byte. So a job verifies every checksum
 *          from the last good position on.
 * FIT      In the file, the new bytes must be followed by the log's next entry or by the end of the file. That fails if the peer
 *          has compacted its log differently. The broker then rebuilds the replica.
 * STATE    If startup skipped a corrupt range, the log's epochs and indexes in memory may be wrong, and then intact batches fail
 *          verification. Writing them again cannot help, so that also counts as a copy that does not fit.
 * CRASH    A partly written repair is still corruption, and is repaired again.
 * HEADER   A segment header is rebuilt locally (header_repair.c), even without other replicas. In an unreadable sector it must be
 *          written together with the entries there.
 * LIMITS   One range per log at a time.
 */
#include "base/log.h"
#include "base/mem.h"
#include "storage/epochs.h"
#include "storage/storage_internal.h"

enum { READ_BYTES_MAX = 1 << 20 };

struct repairing {
    struct store_job job;
    struct plog *log;
    struct segment *segment;
    char path[ENV_PATH_BYTES];
    struct damage_place place;
    int64_t target; /* the search covers at least this offset and at least READ_BYTES_MAX bytes */
    uint64_t limit; /* bytes of the log in the file */
    uint64_t limit_index; /* Raft index at `limit`; 0: unknown */
    int64_t delta;        /* internal entries before `entries` */
    struct epochs epochs; /* a copy, which the job owns */
    struct segment_header_anew header;
    bool is_unreadable;  /* the search has ended at a read error */
    bool header_rebuilt; /* the segment header was rewritten */
    /* The peer's copy, owned by the job; null if the job only locates the corruption. */
    struct bytes entries;
    struct bytes
        present; /* while they are compared: the file from `place` on, as far as it could be read */
};

/* ---- on a helper ---- */

/* Advances the scan to the first unreadable batch. It reads batch by batch, because one bad sector fails a whole large read. */
static void pass_readable(struct repairing *m, struct segment_scan *scan)
{
    uint8_t header[BATCH_HEADER_BYTES];
    struct batch_header h;
    size_t got = 0;
    bool good = true;

    while (good &&
           env_read(scan->env, scan->file, header, sizeof(header), m->place.position, &got) == OK &&
           batch_header_read((struct bytes){header, got}, &h) == OK &&
           batch_size(&h) <= m->limit - m->place.position) {
        uint8_t *memory = mem_alloc(batch_size(&h));
        good = memory != NULL && env_read(scan->env, scan->file, memory, batch_size(&h),
                                          m->place.position, &got) == OK;
        mem_free(memory);
        if (good) {
            m->place.position += batch_size(&h);
            m->place.offset = batch_next_offset(&h);
        }
    }
}

static bool is_suspect(const struct repairing *m, uint64_t begin)
{
    return m->place.position < m->limit &&
           (m->place.offset <= m->target || m->place.position - begin < READ_BYTES_MAX);
}

/* Searches for corruption. Returns OK with m->place set to the first bad batch, or ERR_NOT_FOUND if there is none. */
static enum err look_for_damage(struct repairing *m)
{
    struct segment_scan scan;
    struct batch b;

    uint64_t begin = m->place.position;

    enum err e = segment_scan_open(&scan, m->job.env, m->path, begin, m->place.offset);
    if (e != OK) { /* a file that is missing or cannot be opened is corrupt as a whole */
        m->is_unreadable = e == ERR_IO;
        return e == ERR_NOT_FOUND || e == ERR_IO ? OK : e;
    }
    while (is_suspect(m, begin) && (e = segment_scan_next(&scan, &b)) == OK &&
           epochs_match(&m->epochs, &b.header)) {
        m->place.position = scan.position;
        m->place.offset = scan.offset;
    }
    m->is_unreadable = e == ERR_IO;
    if (m->is_unreadable) {
        pass_readable(m, &scan);
    }
    segment_scan_close(&scan);
    m->place.exact = is_suspect(m, begin);
    return e == ERR_NOMEM ? e : m->place.exact ? OK : ERR_NOT_FOUND;
}

/* Returns the header's length. It reads the file only if `present` lacks the header, as after an unreadable sector. */
static size_t read_header(const struct repairing *m, int file, uint64_t position,
                          uint8_t header[BATCH_HEADER_BYTES])
{
    const uint64_t at = position - m->place.position;
    size_t got = 0;

    if (at + BATCH_HEADER_BYTES <= m->present.len) {
        memcpy(header, m->present.at + at, BATCH_HEADER_BYTES);
        return BATCH_HEADER_BYTES;
    }
    return env_read(m->job.env, file, header, BATCH_HEADER_BYTES, position, &got) == OK ? got : 0;
}

/* True if the file has this batch at this position. Comparing the headers is enough, because they contain the checksum. */
static bool has_batch_at(const struct repairing *m, int file, uint64_t position,
                         const struct batch *b)
{
    uint8_t header[BATCH_HEADER_BYTES];

    return read_header(m, file, position, header) == sizeof(header) &&
           memcmp(header, b->bytes.at, sizeof(header)) == 0;
}

/* True if a batch with this offset begins at this position of the file. */
static bool has_offset_at(const struct repairing *m, int file, uint64_t position, int64_t offset)
{
    uint8_t header[BATCH_HEADER_BYTES];
    struct batch_header h;
    const size_t got = read_header(m, file, position, header);

    return batch_header_read((struct bytes){header, got}, &h) == OK && h.base_offset == offset;
}

/* The segment header to write before the entries, if the corruption is at position 0. */
static struct bytes header_before(const struct repairing *m)
{
    return m->place.position == 0 ? header_believed(&m->header) : BYTES_NULL;
}

/* Returns the longest prefix of the entries after which the file continues correctly, or null bytes if there is none. */
static struct bytes part_that_fits(const struct repairing *m, int file, struct bytes entries,
                                   int64_t delta)
{
    struct bytes rest = entries;
    uint64_t at = m->place.position + header_before(m).len;
    size_t fits = 0;
    bool records_only =
        true; /* internal entries share offsets, so an offset alone does not identify them */
    struct batch b;

    while (at < m->limit && batch_next(&rest, &b) == OK && batch_crc_ok(b.bytes)) {
        size_t before = (size_t)(b.bytes.at - entries.at);

        fits = before > 0 && has_batch_at(m, file, at, &b) ? before : fits;
        at += b.bytes.len;
        delta += batch_is_internal(&b.header) ? 1 : 0;
        if (at == m->limit && (uint64_t)(batch_next_offset(&b.header) + delta) == m->limit_index) {
            fits = before + b.bytes.len;
        }
        records_only = records_only && !batch_is_internal(&b.header);
        if (fits == 0 && rest.len == 0 && records_only && at < m->limit &&
            has_offset_at(m, file, at, batch_next_offset(&b.header))) {
            fits = entries.len; /* the peer's next entry may be corrupt too */
        }
    }
    return fits == 0 ? BYTES_NULL : (struct bytes){entries.at, fits};
}

/* Chooses which of the peer's entries to write. Internal entries at the corrupt offset may lie before the corruption and be intact. So if
 * the entries do not fit, the leading internal entries are dropped one at a time, and the rest is tried again. */
static struct bytes choose(const struct repairing *m, int file)
{
    struct bytes rest = m->entries, found = part_that_fits(m, file, rest, m->delta);
    int64_t delta = m->delta;
    struct batch b;

    while (found.len == 0 && batch_next(&rest, &b) == OK && batch_is_internal(&b.header)) {
        found = part_that_fits(m, file, rest, ++delta);
    }
    return found;
}

/* True if the file already has the first of these entries at the corrupt position, and the log's state in memory disagrees with it. */
static bool state_is_wrong(const struct repairing *m, int file, struct bytes entries)
{
    struct batch b;

    return batch_next(&entries, &b) == OK && !epochs_match(&m->epochs, &b.header) &&
           has_batch_at(m, file, m->place.position, &b);
}

static enum err write_over(struct repairing *m, int file)
{
    struct bytes part = choose(m, file), header = header_before(m);
    const struct env_slice slices[] = {{(uint8_t *)(uintptr_t)header.at, header.len},
                                       {(uint8_t *)(uintptr_t)part.at, part.len}};
    int first = header.len == 0 ? 1 : 0;

    if (part.len == 0 || (m->place.position == 0 && header.len == 0) ||
        state_is_wrong(m, file, part)) {
        return fail(ERR_NOT_FOUND,
                    "%s: the copy does not match the corrupt range at position %" PRIu64, m->path,
                    m->place.position);
    }
    TRY(env_write(m->job.env, file, &slices[first], 2 - first, m->place.position));
    return env_sync(m->job.env, file);
}

static void repair_work(struct store_job *j)
{
    struct repairing *m = CONTAINER_OF(j, struct repairing, job);
    int file = -1;

    if (m->entries.at == NULL) {
        j->err = look_for_damage(m);
        if (j->err == OK && m->place.position == 0 &&
            header_write_anew(j->env, m->path, m->limit, &m->header) == OK) {
            m->place = (struct damage_place){.offset = m->header.base};
            j->err = look_for_damage(m);
            m->header_rebuilt = j->err != OK || m->place.position > 0;
        }
        return;
    }
    j->err = env_open(j->env, m->path, ENV_OPEN_WRITE, &file);
    if (j->err == OK) {
        const size_t len = header_before(m).len + m->entries.len + BATCH_HEADER_BYTES;
        uint8_t *memory = mem_alloc(len);
        size_t got = 0;

        if (memory != NULL && env_read(j->env, file, memory, len, m->place.position, &got) == OK) {
            m->present = (struct bytes){memory, got};
        }
        j->err = write_over(m, file);
        mem_free(memory);
        (void)env_close(j->env, file);
    }
}

/* ---- on the core ---- */

static void repair_release(struct repairing *m)
{
    segment_unuse(m->segment, m->job.store);
    plog_unuse(m->log);
    header_anew_deinit(&m->header);
    epochs_free(&m->epochs);
    mem_free((void *)(uintptr_t)m->entries.at);
    mem_free(m);
}

static void repair_drop(struct store_job *j)
{
    repair_release(CONTAINER_OF(j, struct repairing, job));
}

static void repair_done(struct store *s, struct store_job *j)
{
    struct repairing *m = CONTAINER_OF(j, struct repairing, job);
    struct plog *l = m->log;
    enum err e = j->err;

    l->met.busy = false;
    if (m->header_rebuilt || (m->entries.at != NULL && e == OK)) {
        l->move.copied_at = MIN(l->move.copied_at, m->segment->at);
    }
    if (m->header_rebuilt) {
        s->stats.mended_ranges++;
        log_info("repaired a corrupt segment header", "file=%s", m->path);
    }
    if (m->entries.at == NULL) {
        e = m->segment->log == NULL ? ERR_NOT_FOUND : e; /* deleted or compacted meanwhile */
        l->met.known = m->segment->reported = e == OK;
        l->met.place = m->place;
        if (e == OK && m->is_unreadable) {
            corrupt_marks_unreadable(m->segment);
        }
        e = e == OK ? ERR_CORRUPT : OK;
    } else if (e == OK) {
        l->met.known = m->segment->reported = false;
        l->rescan.retry_us = 0;
        s->stats.mended_ranges++;
        log_info("repaired corrupt data with a copy from another replica",
                 "offset=%" PRId64 " file=%s position=%" PRIu64, m->place.offset, m->path,
                 m->place.position);
        if (m->segment->log != NULL) {
            scrub_suspect(m->segment);
        }
    }
    if (m->segment->reported != m->segment->marked) {
        corrupt_marks_changed(s);
    }
    if (!l->gone && l->on_damage != NULL) {
        l->on_damage(l->context, e);
    }
    repair_release(m);
}

/* The Raft index at the end of this segment; 0: the segment is not completely flushed. */
static uint64_t index_at_end(const struct plog *l, const struct segment *g)
{
    struct list_link *next = list_next(&l->segments, &g->link);

    if (segment_end(g) > l->flushed_at) {
        return 0;
    }
    return next == NULL ? mark_index(&l->end)
                        : segment_index(CONTAINER_OF(next, struct segment, link));
}

static enum err repair_start(struct plog *l, struct segment *g, const struct damage_place *place,
                             int64_t target, struct bytes entries)
{
    if (l->store->flush_lane == NULL) {
        return fail(ERR_CLOSED, "the store is closing");
    }
    if (l->move.hold >= HOLD_JOBS) {
        return ERR_AGAIN;
    }
    struct repairing *m = mem_zalloc(1, sizeof(*m));
    char dir[ENV_PATH_BYTES];

    if (m == NULL) {
        return fail(ERR_NOMEM, "out of memory for a log repair");
    }
    *m = (struct repairing){
        .job = {.work = repair_work, .done = repair_done, .drop = repair_drop, .store = l->store},
        .log = l,
        .segment = g,
        .place = *place,
        .target = target,
        .limit = MIN(segment_end(g), l->flushed_at) - g->at,
        .limit_index = index_at_end(l, g),
        .delta = (int64_t)plog_index_of(l, place->offset) - place->offset,
        .entries = entries};
    enum err e = header_anew(l, g, l->start, &m->header);
    e = e == OK ? epochs_copy(l, &m->epochs) : e;
    if (e != OK) {
        header_anew_deinit(&m->header);
        mem_free(m);
        return e;
    }
    plog_dir(l, dir);
    segment_path(dir, &g->name, ".log", m->path);
    l->users++;
    segment_use(g);
    l->met.busy = true;
    store_submit(l->store, l->store->flush_lane, &m->job);
    return OK;
}

/* Returns the segment with the known corruption, or NULL if it was deleted or replaced. A later read finds any remaining corruption. */
static struct segment *damaged_segment(const struct plog *l)
{
    struct segment *g = plog_segment_of(l, l->met.segment.base);

    return g != NULL && g->name.base == l->met.segment.base && g->name.end == l->met.segment.end &&
                   g->name.generation == l->met.segment.generation
               ? g
               : NULL;
}

void plog_damage_met(struct plog *l, struct segment *g, const struct damage_place *from,
                     int64_t target)
{
    ASSERT(g != NULL);
    if (l->met.busy || (l->on_damage == NULL && (from->exact || from->position > 0))) {
        return;
    }
    /* Ignore corruption that was just located. Readers retry, and each retry would restart the repair before all peers were tried. */
    if (l->met.known && damaged_segment(l) == g && from->position <= l->met.place.position &&
        target >= l->met.place.offset && l->store->now_us < l->met.known_us + RETRY_US) {
        return;
    }
    l->met = (struct damage_met){
        .segment = g->name, .known = from->exact, .place = *from, .known_us = l->store->now_us};
    if (from->exact) {
        l->on_damage(l->context, ERR_CORRUPT);
    } else {
        (void)repair_start(l, g, from, target, BYTES_NULL); /* on failure the next read retries */
    }
}

bool plog_damage(const struct plog *l, uint64_t *index)
{
    bool known = l->met.known && damaged_segment(l) != NULL;

    *index = known ? plog_index_of(l, l->met.place.offset) : 0;
    return known;
}

bool plog_scan_met_damage(const struct plog *l)
{
    return l->met.scanned && l->damage == OK;
}

void plog_look_for_damage(struct plog *l)
{
    struct segment *g = l->met.scanned && !l->met.busy ? damaged_segment(l) : NULL;

    if (g != NULL) {
        (void)repair_start(l, g, &l->met.place, l->met.place.offset, BYTES_NULL);
    }
}

enum err plog_repair(struct plog *l, struct bytes entries)
{
    struct segment *g = l->met.known && !l->met.busy ? damaged_segment(l) : NULL;

    if (g == NULL || l->failure != OK) {
        l->met.known = l->met.known && l->met.busy;
        return fail(ERR_AGAIN, "the log has changed since the corruption was found");
    }
    uint8_t *copy = mem_alloc(MAX(entries.len, 1));
    if (copy == NULL) {
        return fail(ERR_NOMEM, "out of memory: %zu bytes are needed for a log repair", entries.len);
    }
    memcpy(copy, entries.at, entries.len);
    enum err e = repair_start(l, g, &l->met.place, 0, (struct bytes){copy, entries.len});
    if (e != OK) {
        mem_free(copy);
    }
    return e;
}
