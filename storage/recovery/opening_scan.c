/* storage/recovery/opening_scan.c: at startup, scans and verifies a log's files past its checkpoint.
 *
 * FLOOR    Every byte up to the end of the last APPEND in the journals must be valid; without such an entry, the whole file.
 *          A bad batch below this floor is corruption. If a later segment or journal entry gives a position to resume at, the scan
 *          continues there, and reads of the range get ERR_CORRUPT. Otherwise the log's end is unknown: it opens with ERR_CORRUPT,
 *          and is readable up to the bad batch. A bad batch past the floor is a torn write and is truncated.
 * SKIPPING A corrupt batch is added to the producer state like any other if one wrong byte near its start explains its checksum. Any
 *          other range needs a rescan after its repair (rescan.h).
 * EPOCHS   No checksum covers a batch's leader epoch. If a corrupt, higher one were believed, all later batches would be out of order.
 *          So a new epoch is compared with that of the next batch first.
 */
#include "base/log.h"
#include "base/mem.h"
#include "protocol/batch_copy_range.h"
#include "protocol/wire.h"
#include "storage/recovery/opening.h"

enum { CRC_AT = BATCH_CRC_FROM - sizeof(uint32_t) };
enum { CORRECTED_BYTES_MAX = 96 }; /* covers a batch header, and a whole transaction marker */

void opening_report(struct opening *o, int64_t base, uint64_t position, const char *what)
{
    o->log->store->stats.corrupt_ranges++;
    log_error("a segment is corrupt; the range is kept but not served",
              "file=%s/%020" PRId64 ".log position=%" PRIu64 ": %s", o->dir, base, position, what);
}

void opening_mark_corrupt(struct opening *o, struct segment *g)
{
    g->reported = g->unverified = true;
    corrupt_marks_changed(o->log->store);
}

static enum err check_header(struct opening *o, struct segment *g, struct bytes batch)
{
    struct internal_batch b;
    struct segment_header h;
    struct plog *l = o->log;

    if (internal_batch_parse(batch, &b) != OK || b.kind != INTERNAL_SEGMENT_HEADER ||
        segment_header_parse(b.payload, &h) != OK) {
        return fail(ERR_CORRUPT, "the segment header is missing or invalid");
    }
    if (!uuid_equal(h.topic_id, l->key.topic_id) || h.partition != l->key.partition) {
        return fail(ERR_CORRUPT, "the segment belongs to another log");
    }
    o->header_ms = MAX(h.created_ms, 0);
    o->start = MAX(o->start, MIN(h.log_start_offset, g->summary.base_offset));
    if (list_first(&l->segments) == &g->link) {
        TRY(h.delta < 0 || h.delta > INTERNAL_ENTRIES_MAX ? fail(ERR_CORRUPT, "delta") : OK);
        raft_begin(l, h.delta, (int32_t)h.base_term);
    }
    g->delta = (uint32_t)h.delta;
    TRY(raft_skip_to(l, h.delta));
    if (h.mirror.mode != MIRROR_LOG_NEVER) {
        TRY(mirror_note_header(l, &(struct mirror_change){h.mirror_index, h.mirror}));
    }
    return h.configuration.len == 0
               ? OK
               : raft_configuration_add(l, h.configuration_index, h.configuration);
}

enum err opening_take(struct opening *o, struct segment *g, const struct batch *b)
{
    struct plog *l = o->log;
    const struct batch_header *h = &b->header;
    bool opens = g->summary.bytes == 0;

    if ((h->last_offset_delta < 0 && !batch_is_internal(h)) || h->leader_epoch < plog_epoch(l)) {
        return fail(ERR_CORRUPT, "offset %" PRId64 " of epoch %" PRId32 " is out of order",
                    h->base_offset, h->leader_epoch);
    }
    if (opens != (batch_is_internal(h) && opens)) {
        return fail(ERR_CORRUPT, "the segment header is missing or invalid");
    }
    if (opens) {
        TRY(check_header(o, g, b->bytes));
    }
    if (!opens && batch_is_internal(h)) {
        TRY(raft_skip_to(l, batch_internal_ordinal(h) - 1));
    }
    enum err e = plog_note_batch(l, g, b, o->append_ms);
    g->summary.created_ms = MIN(g->summary.created_ms, o->header_ms);
    l->stamps_unsaved =
        l->stamps_unsaved ||
        !batch_is_internal(h); /* the journal entries with these times will be removed */
    TRY(e == ERR_MALFORMED ? ERR_CORRUPT : e);
    return spill_at_open(l, false);
}

/* The first journal entry of this segment that begins after the position; NULL: none. */
static const struct recovered_entry *entry_after(const struct opening *o, int64_t base,
                                                 uint64_t position)
{
    const struct recovered_entry *best = NULL;

    for (size_t i = 0; o->entries != NULL && i < o->entries->count; i++) {
        const struct recovered_entry *e = &o->entries->entries[i];

        if ((e->kind == JOURNAL_APPEND || e->kind == JOURNAL_SYNCED) && !e->done &&
            e->segment_base == base && e->position > position &&
            (best == NULL || e->position < best->position)) {
            best = e;
        }
    }
    return best;
}

static void skip_to(struct opening *o, struct segment *g, uint64_t position, int64_t offset)
{
    struct plog *l = o->log;

    opening_mark_corrupt(o, g);
    if (offset > l->end.offset) {
        rescan_add_range(l, l->end.offset, offset);
        rescan_doubt_transactions(l, offset);
    }
    l->end.at += position - g->summary.bytes;
    l->end.offset = offset;
    g->summary.bytes = position;
    if (position > 0) {
        index_add_always(&g->index,
                         &(struct index_sample){offset, position, g->summary.max_timestamp});
    }
}

static bool below_floor(const struct opening *o, int64_t base, uint64_t position)
{
    return !o->floor.known || base < o->floor.base ||
           (base == o->floor.base && position < o->floor.position);
}

/* Returns true if the header of the corrupt batch leads to a valid batch, to the next segment, or to the start of the journal entry
 * `journaled`, which may be NULL. This is tried only in the current epoch, and not for an internal entry. */
static bool is_followed(const struct opening *o, const struct segment *g, int64_t next_base,
                        const struct recovered_entry *journaled, struct recovered_entry *out)
{
    char path[ENV_PATH_BYTES];
    uint8_t header[BATCH_HEADER_BYTES];
    struct batch_header h;
    struct segment_scan c;
    struct batch next;
    size_t got = 0;

    segment_path(o->dir, &g->name, ".log", path);
    if (g->summary.bytes == 0 ||
        segment_scan_open(&c, o->env, path, g->summary.bytes, o->log->end.offset) != OK) {
        return false;
    }
    bool follows = env_read(o->env, c.file, header, sizeof(header), c.position, &got) == OK &&
                   batch_header_read((struct bytes){header, got}, &h) == OK &&
                   h.last_offset_delta >= 0 && h.base_offset == o->log->end.offset &&
                   h.leader_epoch == plog_epoch(o->log) && batch_size(&h) <= c.size - c.position;
    if (follows) {
        *out = (struct recovered_entry){.position = c.position + batch_size(&h),
                                        .offset = batch_next_offset(&h)};
        segment_scan_seek(&c, out->position, out->offset);
        follows = (journaled != NULL && journaled->position == out->position &&
                   journaled->offset == out->offset) ||
                  (out->position == c.size && out->offset == next_base) ||
                  segment_scan_next(&c, &next) == OK;
    }
    segment_scan_close(&c);
    return follows;
}

/* The difference between the stored and the computed checksum. It is linear in the bits of the batch. */
static uint32_t syndrome(const uint8_t *batch, size_t len)
{
    return wire_load_u32(batch + CRC_AT) ^ batch_crc((struct bytes){batch, len});
}

/* Returns the change of the byte at `at` that makes the checksum right, or 0 if there is none. */
static uint8_t mask_for(uint8_t *batch, size_t len, size_t at, uint32_t found)
{
    uint32_t effects[UINT8_MAX + 1] = {0}; /* of each mask on the syndrome */

    for (unsigned bit = 1; bit <= UINT8_MAX; bit *= 2) {
        batch[at] ^= (uint8_t)bit;
        const uint32_t effect = syndrome(batch, len) ^ found;

        batch[at] ^= (uint8_t)bit;
        for (unsigned mask = bit; mask < 2 * bit; mask++) {
            effects[mask] = effects[mask - bit] ^ effect;
            if (effects[mask] == found) {
                return (uint8_t)mask;
            }
        }
    }
    return 0;
}

/* Returns true if one wrong byte near the start of the batch explains its wrong checksum, and corrects that byte. */
static bool correct_byte(uint8_t *batch, size_t len)
{
    const uint32_t found = syndrome(batch, len);
    uint8_t mask = 0;

    for (size_t at = CRC_AT; mask == 0 && at < MIN(len, (size_t)CORRECTED_BYTES_MAX); at++) {
        mask = mask_for(batch, len, at, found);
        batch[at] ^= mask;
    }
    return mask != 0;
}

/* Reduces a header that no checksum confirms to what can do no harm. It keeps its producer only if it continues that producer's
 * sequence, so that a log which is never repaired accepts the next batch. */
static void distrust(const struct producers *p, struct batch_header *h)
{
    struct producer_duplicate old;
    const bool continues = h->base_sequence > 0 && producers_know_sequence(p, h->producer_id) &&
                           h->producer_id < COPY_RANGE_PRODUCER_MIN &&
                           producers_epoch(p, h->producer_id) == h->producer_epoch &&
                           producers_check(p, h, &old) == PRODUCER_APPEND;

    h->producer_id = continues ? h->producer_id : BATCH_NO_PRODUCER_ID;
    h->attributes = 0;
    h->base_timestamp = h->max_timestamp = BATCH_NO_TIMESTAMP;
}

/* Adds the corrupt batch that is_followed() has accepted, and that ends at the position `end`. Returns ERR_CORRUPT if it cannot be
 * corrected, and does not look like a data batch. */
static enum err take_corrupt(struct opening *o, struct segment *g, int file, uint64_t end)
{
    const size_t len = (size_t)(end - g->summary.bytes);
    uint8_t *memory = mem_alloc(len);
    struct batch b = {.bytes = {memory, len}};
    const struct batch_header *h = &b.header;
    size_t got = 0;

    if (memory == NULL) {
        return fail(ERR_NOMEM, "out of memory for a corrupt batch of %zu bytes", len);
    }
    enum err e = env_read(o->env, file, memory, len, g->summary.bytes, &got);
    if (e == OK) {
        const bool is_exact = got == len && correct_byte(memory, len);
        const bool is_usable = got == len && batch_header_read(b.bytes, &b.header) == OK &&
                               (is_exact || (!batch_is_control(h) && h->record_count > 0 &&
                                             h->record_count - 1 <= h->last_offset_delta));

        if (is_usable && !is_exact) {
            distrust(o->log->producers, &b.header);
            rescan_add_range(o->log, h->base_offset, batch_next_offset(h));
            if (len <= CORRECTED_BYTES_MAX) { /* it may be a marker with damaged attributes */
                rescan_doubt_transactions(o->log, batch_next_offset(h));
            }
        }
        e = is_usable ? opening_take(o, g, &b) : ERR_CORRUPT;
    }
    mem_free(memory);
    return e;
}

/* Rebuilds the segment header. Not possible for the first segment of a log that does not begin at offset 0. */
static bool repair_header(struct opening *o, struct segment *g, uint64_t size)
{
    struct plog *l = o->log;
    struct segment_header_anew h;
    char path[ENV_PATH_BYTES];

    if (g->summary.bytes > 0 || o->header_rebuilt == g ||
        (list_first(&l->segments) == &g->link && g->summary.base_offset > 0)) {
        return false;
    }
    g->delta = (uint32_t)l->end.delta;
    segment_path(o->dir, &g->name, ".log", path);
    enum err e = header_anew(l, g, o->start, &h);
    if (e == OK) {
        e = header_write_anew(o->env, path, size, &h);
    }
    header_anew_deinit(&h);
    if (e == OK) {
        o->header_rebuilt = g;
        l->store->stats.mended_ranges++;
        log_warn("rewrote a corrupt segment header", "file=%s", path);
    }
    return e == OK;
}

/* Handles a missing or invalid batch at the scan position. Sets *resumes if the scan can continue in this segment. */
static enum err bad_batch(struct opening *o, struct segment *g, struct segment_scan *c,
                          int64_t next_base, bool *resumes)
{
    struct plog *l = o->log;
    uint64_t position = g->summary.bytes;
    char path[ENV_PATH_BYTES];
    bool cleaned = g->name.end != 0; /* compacted, so the positions in the journal do not apply */
    struct recovered_entry after;
    const struct recovered_entry *resume_at =
        cleaned ? NULL : entry_after(o, g->summary.base_offset, position);

    *resumes = false;
    if (o->entries !=
        NULL) { /* the replay may just have written this batch, and the kernel may have lost that write */
        TRY(recovery_proved(o->recovery, o->entries));
    }
    if (next_base < 0 && !cleaned && !below_floor(o, g->summary.base_offset, position)) {
        TRY(segment_remove_index(o->env, o->dir, g->summary.base_offset));
        segment_path(o->dir, &g->name, ".log", path);
        return segment_file_cut(o->env, path, position); /* a torn tail */
    }
    if (repair_header(o, g, c->size)) {
        segment_scan_seek(c, 0, l->end.offset);
        *resumes = true;
        return OK;
    }
    opening_report(o, g->summary.base_offset, position,
                   position >= c->size ? "unexpected end of file" : err_crumb());
    const bool has_next = is_followed(o, g, next_base, resume_at, &after);
    const enum err e = has_next ? take_corrupt(o, g, c->file, after.position) : ERR_CORRUPT;

    TRY(e == ERR_CORRUPT ? OK : e);
    /* A batch that may be a marker is skipped too, if the alternative may be to hide the end of the log. */
    if (e == OK || (has_next && next_base < 0)) {
        resume_at = &after;
    } else if (next_base < 0 && plog_note(l).len > 0) {
        /* The range may hide internal entries, and no later segment header counts them. A replica would get wrong Raft indexes. */
        resume_at = NULL;
    }
    if (resume_at != NULL && resume_at->offset >= l->end.offset) {
        skip_to(o, g, resume_at->position, resume_at->offset);
        segment_scan_seek(c, resume_at->position, resume_at->offset);
        *resumes = true;
    } else if (next_base >= l->end.offset) {
        skip_to(o, g, c->size, next_base);
    } else {
        l->damage = ERR_CORRUPT;
        l->damage_end = l->end.offset + 1;
    }
    return OK;
}

/* Sets append_ms[i] to the time in the newest journal entry of file `i`. Sets nothing if entries may be missing. */
static void find_append_times(const struct opening *o, int64_t *append_ms)
{
    if (o->entries == NULL || o->recovery->damaged_count > 0) {
        return;
    }
    for (size_t i = 0; i < o->entries->count; i++) {
        const struct recovered_entry *e = &o->entries->entries[i];
        size_t n = opening_names_up_to(o, e->segment_base);

        if ((e->kind == JOURNAL_APPEND || e->kind == JOURNAL_SYNCED) && n > 0 &&
            opening_name(o, n - 1)->base == e->segment_base) {
            append_ms[n - 1] = e->append_ms;
        }
    }
}

/* Returns the latest leader epoch that the header of the segment at `base` allows before it, or INT32_MAX if it cannot be read. */
static int32_t epoch_before_segment(const struct opening *o, int64_t base)
{
    char path[ENV_PATH_BYTES];
    struct internal_batch in;
    struct segment_header h;
    struct segment_scan c;
    struct batch b;

    segment_path(o->dir, opening_name(o, opening_names_up_to(o, base) - 1), ".log", path);
    if (segment_scan_open(&c, o->env, path, 0, base) != OK) {
        return INT32_MAX;
    }
    const bool is_valid = segment_scan_next(&c, &b) == OK &&
                          internal_batch_parse(b.bytes, &in) == OK &&
                          segment_header_parse(in.payload, &h) == OK;

    segment_scan_close(&c);
    return is_valid ? MAX(b.header.leader_epoch, (int32_t)h.base_term) : INT32_MAX;
}

/* Returns ERR_CORRUPT if `b`, which the scan has just returned, begins a leader epoch and the log continues in an earlier one. */
static enum err verify_new_epoch(const struct opening *o, const struct segment *g,
                                 const struct segment_scan *c, const struct batch *b,
                                 int64_t next_base)
{
    const int32_t epoch = b->header.leader_epoch;
    int32_t next_epoch = INT32_MAX;
    struct batch_header next;

    if (g->summary.bytes == 0 || epoch <= plog_epoch(o->log)) {
        return OK;
    }
    if (c->position == c->size && c->offset == next_base) {
        next_epoch = epoch_before_segment(o, next_base);
    } else if (below_floor(o, g->summary.base_offset, c->position) && segment_scan_peek(c, &next) &&
               next.base_offset == c->offset) {
        next_epoch = next.leader_epoch;
    }
    if (next_epoch >= plog_epoch(o->log) && next_epoch < epoch) {
        return fail(ERR_CORRUPT,
                    "offset %" PRId64 " has epoch %" PRId32 ", but the next batch has %" PRId32,
                    b->header.base_offset, epoch, next_epoch);
    }
    return OK;
}

static enum err scan_segment(struct opening *o, struct segment *g, int64_t next_base)
{
    struct segment_scan c;
    struct batch b;
    bool resumes = true;
    char path[ENV_PATH_BYTES];

    segment_path(o->dir, &g->name, ".log", path);
    o->header_ms = INT64_MAX;
    TRY(segment_scan_open(&c, o->env, path, g->summary.bytes, o->log->end.offset));
    enum err e = OK;
    while (e == OK && resumes) {
        e = segment_scan_next(&c, &b);
        e = e == OK ? verify_new_epoch(o, g, &c, &b, next_base) : e;
        e = e == OK ? opening_take(o, g, &b) : e;
        if (e == ERR_NOT_FOUND &&
            (next_base < 0
                 ? !o->floor.known || !below_floor(o, g->summary.base_offset, g->summary.bytes)
                 : next_base == o->log->end.offset)) {
            break; /* the file ends where it should */
        }
        if (e == ERR_CORRUPT || e == ERR_NOT_FOUND) {
            e = bad_batch(o, g, &c, next_base, &resumes);
        }
    }
    segment_scan_close(&c);
    return e == ERR_NOT_FOUND ? OK : e;
}

/* The store keeps only a few indexes of sealed segments, so a long scan needs no more memory than a short one. */
static void seal(struct segment *g)
{
    g->sealed = true;
    if (g->index_loaded) {
        segment_index_loaded(g, g->log->store, NULL);
    }
}

static enum err scan_files(struct opening *o, const int64_t *append_ms)
{
    struct plog *l = o->log;
    struct segment *g = plog_last_segment(l);

    for (size_t i = 0; i < opening_name_count(o) && l->damage == OK; i++) {
        int64_t base = opening_name(o, i)->base;
        int64_t next = i + 1 < opening_name_count(o)  ? opening_name(o, i + 1)->base
                       : opening_name(o, i)->end != 0 ? opening_name(o, i)->end
                                                      : -1;

        if (g != NULL && base < g->summary.base_offset) {
            continue; /* known from the checkpoint */
        }
        if (g == NULL || base > g->summary.base_offset) {
            struct segment_summary summary = {.base_offset = base,
                                              .max_timestamp = BATCH_NO_TIMESTAMP,
                                              .created_ms = o->now_ms,
                                              .append_ms = o->now_ms};

            if (g == NULL) {
                l->end.offset = base;
            } else {
                seal(g);
            }
            TRY(segment_new(l, &summary, l->end.at, &g));
            g->name = *opening_name(o, i);
            g->created = g->index_loaded = true;
            g->index.interval_bytes = (uint64_t)MAX(l->settings.index_interval_bytes, 0);
            l->end.max_timestamp = BATCH_NO_TIMESTAMP;
        }
        /* Records of unknown age count as appended now. Retention then keeps them too long rather than too briefly. */
        o->append_ms = append_ms[i] < EXPIRY_STAMP_MIN_MS ? o->now_ms : append_ms[i];
        TRY(scan_segment(o, g, next));
        g->sealed = g->name.end != 0; /* nothing is appended to a compacted segment */
    }
    return OK;
}

enum err opening_scan(struct opening *o)
{
    int64_t *append_ms = mem_zalloc(opening_name_count(o), sizeof(*append_ms));

    if (append_ms == NULL) {
        return fail(ERR_NOMEM, "out of memory for the times of a log's segments");
    }
    find_append_times(o, append_ms);
    enum err e = scan_files(o, append_ms);
    mem_free(append_ms);
    return e;
}
