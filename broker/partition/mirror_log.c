/* broker/partition/mirror_log.c: turns the source's batches into appends, and ends a mirror.
 *
 * GAPS     The log has no gaps, because a Raft index is derived from an offset and a missing batch means corruption. So empty batches
 *          cover the offsets that the source lacks, as they do after compaction.
 * EPOCHS   An entry precedes the first batch of each leader epoch of the source, and the gap before that batch. Whatever prefix of the
 *          log the next leader has, it then knows an epoch whose end in the source is not before its own end.
 * ENDING   Abort markers take offsets. If they came first, a leader that got them without the entry that ends the copying would
 *          continue after them, and skip as many records of the source.
 */
#include "broker/partition/mirror_log.h"

#include "protocol/batch_builder.h"
#include "storage/plog_raft.h"

enum {
    APPEND_BYTES_MAX = 1 << 20, /* an append is larger only if a single batch is */
    /* A shorter run of batches before a gap is copied into a buffer, so that a compacted topic does not take two appends per batch. */
    RUN_BYTES_MIN = 16 << 10,
    PACKED_BYTES_MAX = 256 << 10,
    EMPTY_BATCHES_PER_APPEND = 64,
    MARKER_BYTES_MAX = 256,
};

#define BATCH_OFFSETS_MAX (INT64_C(1) << 31)

static bool is_copying(const struct partition *p)
{
    return plog_mirror(p->log, NULL).mode == MIRROR_LOG_COPYING;
}

static enum err append(struct partition *p, struct bytes batches)
{
    struct plog_appended at;

    TRY(is_copying(p) ? replica_append_at(&p->replica, batches)
                      : replica_append(&p->replica, batches, &at));
    partition_appended(p, batches.len);
    return OK;
}

static enum err fill_to(struct partition *p, int64_t offset)
{
    if (offset - plog_end(p->log) > PARTITION_GAP_MAX) {
        return fail(ERR_USAGE, "offset %" PRId64 " is too far after the log's end", offset);
    }
    while (plog_end(p->log) < offset) {
        uint8_t batches[EMPTY_BATCHES_PER_APPEND * BATCH_HEADER_BYTES];
        size_t len = 0;

        for (int64_t at = plog_end(p->log); at < offset && len < sizeof(batches);
             len += BATCH_HEADER_BYTES) {
            int64_t end = at + MIN(offset - at, BATCH_OFFSETS_MAX);

            batch_empty_write(batches + len, at, end);
            at = end;
        }
        TRY(append(p, (struct bytes){batches, len}));
    }
    return OK;
}

/* Aborts open transactions, oldest first, with markers at offsets below `limit`. */
static enum err abort_open(struct partition *p, int64_t limit)
{
    enum err e = OK;
    struct buf batch;
    int64_t id;

    buf_init(&batch, MARKER_BYTES_MAX);
    while (e == OK && plog_end(p->log) < limit &&
           (id = transactions_oldest(partition_transactions(p))) >= 0) {
        const struct producers *producers = plog_producers(p->log);
        const struct batch_end_transaction marker = {
            .producer_id = id,
            .producer_epoch = (int16_t)MAX(producers_epoch(producers, id), 0),
            .coordinator_epoch = MAX(producers_coordinator_epoch(producers, id), 0),
            .timestamp_ms = p->core->wall_ms};

        buf_reset(&batch);
        e = batch_end_transaction_build(&batch, &marker);
        if (e == OK) {
            batch_stamp(batch.at, plog_end(p->log), 0);
            e = append(p, buf_view(&batch));
        }
    }
    buf_deinit(&batch);
    return e;
}

static enum err note_copying(struct partition *p, int64_t generation, int32_t epoch,
                             int32_t previous)
{
    return replica_append_mirror(&p->replica, &(struct mirror_entry){.mode = MIRROR_LOG_COPYING,
                                                                     .generation = generation,
                                                                     .offset = plog_end(p->log),
                                                                     .source_epoch = epoch,
                                                                     .previous_epoch = previous});
}

enum err mirror_log_begin(struct partition *p, int64_t generation)
{
    int32_t epoch = plog_end(p->log) == 0 ? MIRROR_EPOCH_NOTHING_COPIED : MIRROR_EPOCH_UNKNOWN;

    return plog_mirror(p->log, NULL).generation >= generation
               ? OK
               : note_copying(p, generation, epoch, epoch);
}

/* ---- the source's batches ---- */

static int32_t epoch_of(const struct batch *b)
{
    return MAX(b->header.leader_epoch, MIRROR_EPOCH_UNKNOWN);
}

/* The length of the first batches that have this epoch and continue at `next` without a gap. */
static size_t run_bytes(struct bytes rest, int32_t epoch, int64_t next)
{
    struct batch b;
    size_t len = 0;

    while (batch_next(&rest, &b) == OK && b.header.base_offset == next && epoch_of(&b) == epoch &&
           (len == 0 || len + b.bytes.len <= APPEND_BYTES_MAX)) {
        len += b.bytes.len;
        next = batch_next_offset(&b.header);
    }
    return len;
}

/* Copies the first batches of this epoch to `out`, with an empty batch in each gap. Returns how many bytes of `rest` that took. */
static size_t pack(struct bytes rest, int32_t epoch, int64_t next, struct buf *out)
{
    struct batch b;
    size_t len = 0;

    while (batch_next(&rest, &b) == OK && epoch_of(&b) == epoch && b.header.base_offset >= next &&
           b.header.base_offset - next <= BATCH_OFFSETS_MAX &&
           buf_reserve(out, BATCH_HEADER_BYTES + b.bytes.len) == OK) {
        if (b.header.base_offset > next) {
            batch_empty_write(out->at + out->len, next, b.header.base_offset);
            out->len += BATCH_HEADER_BYTES;
        }
        memcpy(out->at + out->len, b.bytes.at, b.bytes.len);
        out->len += b.bytes.len;
        len += b.bytes.len;
        next = batch_next_offset(&b.header);
    }
    return len;
}

/* The offsets before the first copied batch get no epoch. So the next leader can still begin at a later log start of the source. */
static enum err fill_first_gap(struct partition *p, int64_t offset)
{
    const struct mirror_entry m = plog_mirror(p->log, NULL);
    const int32_t nothing = MIRROR_EPOCH_NOTHING_COPIED;

    if (plog_mirror_source_epoch(p->log) != nothing || offset <= plog_end(p->log)) {
        return OK;
    }
    if (m.source_epoch != nothing) { /* the batch that followed this entry was lost */
        TRY(note_copying(p, m.generation, nothing, nothing));
    }
    return fill_to(p, offset);
}

static enum err enter_epoch(struct partition *p, const struct batch *first)
{
    TRY(fill_first_gap(p, first->header.base_offset));
    const struct mirror_entry m = plog_mirror(p->log, NULL);

    if (m.source_epoch == epoch_of(first)) {
        return OK;
    }
    return note_copying(p, m.generation, epoch_of(first), plog_mirror_source_epoch(p->log));
}

static enum err append_some(struct partition *p, struct bytes *batches, struct buf *packed)
{
    struct bytes rest = *batches;
    struct batch first;

    if (batch_next(&rest, &first) != OK || first.header.base_offset < plog_end(p->log)) {
        return fail(ERR_USAGE, "the batches do not follow offset %" PRId64, plog_end(p->log));
    }
    TRY(enter_epoch(p, &first));
    size_t len = run_bytes(*batches, epoch_of(&first), plog_end(p->log));

    buf_reset(packed);
    if (len < MIN(batches->len, (size_t)RUN_BYTES_MIN)) {
        size_t taken = pack(*batches, epoch_of(&first), plog_end(p->log), packed);

        len = taken > 0 ? taken : len;
    }
    if (len == 0) {
        return fill_to(p, first.header.base_offset);
    }
    TRY(append(p, packed->len > 0 ? buf_view(packed) : bytes_slice(*batches, 0, len)));
    *batches = bytes_slice(*batches, len, SIZE_MAX);
    return OK;
}

static enum err check_copying(const struct partition *p)
{
    return is_copying(p) ? OK : fail(ERR_USAGE, "the partition is not a mirror");
}

enum err mirror_log_append(struct partition *p, struct bytes *batches)
{
    enum err e = check_copying(p);
    struct buf packed;

    buf_init(&packed, PACKED_BYTES_MAX);
    while (e == OK && batches->len > 0) {
        e = append_some(p, batches, &packed);
    }
    buf_deinit(&packed);
    return e;
}

/* The epoch of the last batch is forgotten before the end moves, because that epoch may have ended among the skipped offsets. */
enum err mirror_log_skip(struct partition *p, int64_t offset)
{
    TRY(check_copying(p));
    TRY(fill_first_gap(p, offset));
    const struct mirror_entry m = plog_mirror(p->log, NULL);

    if (m.source_epoch != MIRROR_EPOCH_UNKNOWN || m.previous_epoch != MIRROR_EPOCH_UNKNOWN) {
        TRY(note_copying(p, m.generation, MIRROR_EPOCH_UNKNOWN, MIRROR_EPOCH_UNKNOWN));
    }
    ASSERT(is_copying(p) && plog_mirror_source_epoch(p->log) == MIRROR_EPOCH_UNKNOWN);
    TRY(abort_open(p, offset));
    return fill_to(p, offset);
}

/* ---- promotion ---- */

enum err mirror_log_end(struct partition *p, int64_t generation)
{
    struct mirror_entry m = plog_mirror(p->log, NULL);

    if (m.generation > generation ||
        (m.generation == generation && m.mode == MIRROR_LOG_PROMOTED)) {
        return OK;
    }
    if (m.mode != MIRROR_LOG_ENDING) {
        m.offset = plog_end(p->log);
        m.source_epoch = m.previous_epoch =
            m.mode == MIRROR_LOG_COPYING ? plog_mirror_source_epoch(p->log) : MIRROR_EPOCH_UNKNOWN;
    }
    ASSERT(generation > 0 && generation >= m.generation);
    m.generation = generation;
    if (m.mode == MIRROR_LOG_COPYING) {
        m.mode = MIRROR_LOG_ENDING;
        TRY(replica_append_mirror(&p->replica, &m));
    }
    if (m.mode == MIRROR_LOG_ENDING) {
        TRY(abort_open(p, INT64_MAX));
        ASSERT(transactions_oldest(partition_transactions(p)) < 0);
    }
    m.mode = MIRROR_LOG_PROMOTED;
    return replica_append_mirror(&p->replica, &m);
}

/* ---- logs that are not mirrors ---- */

/* The start can only move to a committed offset, so the empty batches come first. */
enum err partition_start_at(struct partition *p, int64_t offset)
{
    uint64_t mark;

    if (plog_start(p->log) >= offset) {
        return OK;
    }
    if (plog_end(p->log) > offset) {
        return fail(ERR_USAGE, "the log ends after offset %" PRId64, offset);
    }
    enum err e = fill_to(p, offset);

    if (e == OK && replica_promised(&p->replica) >= offset && plog_start_said(p->log) < offset) {
        ASSERT(plog_end(p->log) == offset);
        e = replica_start_set(&p->replica, offset, &mark);
    }
    if (e == OK && plog_start(p->log) >= offset) {
        return OK;
    }
    return e == OK || e == ERR_LIMIT ? ERR_AGAIN : e;
}
