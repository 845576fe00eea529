/* storage/plog_raft.c: converts between offsets and Raft indexes, and appends Raft entries.
 *
 * WHY      An index is an offset plus the number of internal entries before it. There are few of those: one for each term and one
 *          for each membership change. So their indexes are kept in memory, and the rest is arithmetic.
 * DATA     `epochs` records where terms begin, and `internal` where internal entries end. Each internal entry carries its ordinal
 *          number, so that its index is known wherever a read starts.
 * LIMITS   Before the oldest segment, only the last term and the newest configurations are known.
 */
#include "storage/plog_raft.h"

#include "base/sort.h"
#include "protocol/wire.h"
#include "storage/storage_internal.h"

/* -- indexes -- */

uint64_t raft_first_index(const struct plog *l)
{
    const struct list_link *link = list_first(&l->segments);
    const struct segment *g = link == NULL ? NULL : CONTAINER_OF(link, const struct segment, link);

    return g == NULL ? mark_index(&l->end) : segment_index(g);
}

static int32_t term_of(int32_t epoch)
{
    return MAX(epoch, 1);
}

/* The ordinal number in the whole log of l->raft->internal[i]. */
static uint64_t ordinal_of(const struct plog *l, uint32_t i)
{
    return (uint64_t)l->end.delta - l->raft->internal_count + i + 1;
}

/* The number of internal entries up to this index. */
static int64_t delta_at(const struct plog *l, uint64_t index)
{
    uint32_t count = l->raft == NULL ? 0 : l->raft->internal_count;
    uint32_t low = LOWER_BOUND(i, count, l->raft->internal[i] <= index);

    return l->end.delta - (count - low);
}

/* The number of internal entries before the record at `offset`. */
static int64_t delta_of_record(const struct plog *l, int64_t offset)
{
    uint32_t count = l->raft == NULL ? 0 : l->raft->internal_count;
    uint32_t low =
        LOWER_BOUND(i, count, (int64_t)(l->raft->internal[i] - ordinal_of(l, i)) <= offset);

    return l->end.delta - (count - low);
}

uint64_t plog_index_of(const struct plog *l, int64_t offset)
{
    return (uint64_t)(offset + delta_of_record(l, offset - 1));
}

bool plog_entry_of(const struct plog *l, const struct batch_header *h, struct plog_entry *out)
{
    if (batch_is_internal(h)) {
        out->end = (uint64_t)(h->base_offset + batch_internal_ordinal(h));
        out->begin = out->end - 1;
        return batch_internal_ordinal(h) > 0;
    }
    int64_t delta = delta_of_record(l, h->base_offset);
    out->begin = (uint64_t)(h->base_offset + delta);
    out->end = (uint64_t)(batch_next_offset(h) + delta);
    return true;
}

/* -- queries of the Raft core -- */

struct plog_bound plog_bound_first(const struct plog *l)
{
    uint64_t index = raft_first_index(l);

    return (struct plog_bound){index, index == 0 ? 0 : term_of(l->first_term)};
}

struct plog_bound plog_bound_last(const struct plog *l)
{
    uint64_t index = mark_index(&l->end);

    return (struct plog_bound){index, plog_term_at(l, index)};
}

uint64_t plog_durable_index(const struct plog *l)
{
    return reset_is_pending(l) ? 0 : mark_index(&l->stable);
}

int32_t plog_term_at(const struct plog *l, uint64_t index)
{
    struct plog_bound first = plog_bound_first(l);

    if (index <= first.index || index > mark_index(&l->end)) {
        return index == first.index ? first.term : 0;
    }
    for (uint32_t i = l->epoch_count; i > 0; i--) {
        if (run_index(&l->epochs[i - 1]) < index) {
            return term_of(l->epochs[i - 1].epoch);
        }
    }
    return first.term; /* corruption hides where the entry's term began */
}

struct plog_bound plog_run_end(const struct plog *l, int32_t term_max)
{
    struct plog_bound first = plog_bound_first(l);
    uint64_t end = mark_index(&l->end);

    for (uint32_t i = l->epoch_count; i > 0 && end > first.index; i--) {
        int32_t term = term_of(l->epochs[i - 1].epoch);

        if (term <= term_max && run_index(&l->epochs[i - 1]) < end) {
            return (struct plog_bound){end, term};
        }
        end = run_index(&l->epochs[i - 1]);
    }
    return first;
}

void plog_committed_set(struct plog *l, uint64_t index)
{
    if (l->raft != NULL) {
        l->raft->committed = index;
    }
}

int64_t plog_offset_at(const struct plog *l, uint64_t index)
{
    return (int64_t)index - delta_at(l, index);
}

int plog_configurations(const struct plog *l, struct plog_entry_note out[2])
{
    uint32_t count = l->raft == NULL ? 0 : MIN(l->raft->configuration_count, 2U);

    for (uint32_t i = 0; i < count; i++) {
        const struct raft_entry *c = &l->raft->configurations[l->raft->configuration_count - 1 - i];

        out[i] = (struct plog_entry_note){c->index, {c->payload, c->len}};
    }
    return (int)count;
}

/* -- appending -- */

static size_t payload_max(int kind)
{
    return kind == INTERNAL_CONFIGURATION ? (size_t)PLOG_CONFIGURATION_BYTES_MAX
                                          : (size_t)PLOG_INTERNAL_BYTES_MAX;
}

static enum err build_entry(const struct plog *l, const struct plog_internal *entry,
                            struct buf *out)
{
    struct bytes payload = entry->payload.len == 0 ? BYTES("") : entry->payload;

    return internal_batch_build(out, &(struct internal_batch){.kind = entry->kind,
                                                              .base_offset = l->end.offset,
                                                              .leader_epoch = entry->term,
                                                              .timestamp_ms = entry->wall_ms,
                                                              .ordinal = (int32_t)l->end.delta + 1,
                                                              .payload = payload});
}

static bool is_entry(int kind)
{
    return kind == INTERNAL_TERM_START || kind == INTERNAL_CONFIGURATION ||
           kind == INTERNAL_LOG_START || kind == INTERNAL_MIRROR;
}

static enum err append_internal(struct plog *l, const struct plog_internal *entry, bool is_urgent,
                                struct plog_appended *out)
{
    size_t len = entry->payload.len;
    struct buf batch;

    ASSERT(is_entry(entry->kind));
    if (len > payload_max(entry->kind) || l->end.delta >= INTERNAL_ENTRIES_MAX) {
        return fail(ERR_LIMIT,
                    "limit exceeded by an internal entry of %zu bytes after %" PRId64 " others",
                    len, l->end.delta);
    }
    buf_init(&batch, len + SEGMENT_HEADER_BATCH_BYTES_MAX);
    enum err e = build_entry(l, entry, &batch);
    if (e == OK) {
        e = plog_append_measured(l,
                                 &(struct appending){.batches = buf_view(&batch),
                                                     .epoch = entry->term,
                                                     .time_ms = entry->wall_ms,
                                                     .is_urgent = is_urgent},
                                 out);
    }
    buf_deinit(&batch);
    return e;
}

enum err plog_append_internal(struct plog *l, const struct plog_internal *entry,
                              struct plog_appended *out)
{
    return append_internal(
        l, entry, entry->kind == INTERNAL_TERM_START || entry->kind == INTERNAL_CONFIGURATION, out);
}

static enum err append_start(struct plog *l, int64_t offset, struct plog_internal entry,
                             bool is_urgent, struct plog_appended *out)
{
    uint8_t payload[sizeof(offset)];
    struct wire_writer w = wire_writer_of(payload, sizeof(payload));

    ASSERT(offset >= 0 && offset <= l->end.offset);
    wire_put_u64(&w, (uint64_t)offset);
    entry.kind = INTERNAL_LOG_START;
    entry.payload = (struct bytes){payload, sizeof(payload)};
    return append_internal(l, &entry, is_urgent, out);
}

enum err plog_append_start(struct plog *l, int64_t offset, int32_t term, int64_t wall_ms,
                           struct plog_appended *out)
{
    return append_start(l, offset, (struct plog_internal){.term = term, .wall_ms = wall_ms}, false,
                        out);
}

enum err plog_record_start(struct plog *l, int32_t term, int64_t wall_ms, bool is_urgent)
{
    struct plog_appended at;

    if (!plog_takes_internal_entries(l) ||
        l->start <= MAX(l->start_entry.offset, plog_offset_at(l, raft_first_index(l)))) {
        return OK;
    }
    return append_start(l, l->start, (struct plog_internal){.term = term, .wall_ms = wall_ms},
                        is_urgent, &at);
}

int64_t plog_start_said(const struct plog *l)
{
    return l->start_said;
}

struct plog_start_entry plog_start_entry(const struct plog *l)
{
    return l->start_entry;
}

uint64_t plog_start_ticket(const struct plog *l)
{
    return l->start_ticket;
}

/* The position in the log while copied entries are validated. */
struct copying {
    int64_t offset, delta;
    int32_t epoch;
};

static enum err check_internal(const struct batch *b, const struct copying *c)
{
    struct internal_batch in;

    TRY(internal_batch_parse(b->bytes, &in));
    if (!is_entry(in.kind) || in.payload.len > payload_max(in.kind) || in.ordinal != c->delta + 1) {
        return fail(ERR_MALFORMED, "internal entry %" PRId32 " of kind %d after %" PRId64,
                    in.ordinal, in.kind, c->delta);
    }
    if (in.kind == INTERNAL_MIRROR) {
        return mirror_entry_parse(in.payload, &(struct mirror_entry){0});
    }
    int64_t start;
    return in.kind == INTERNAL_LOG_START ? raft_read_start(&in, &start) : OK;
}

static enum err check_batch(const struct batch *b, struct copying *c)
{
    const struct batch_header *h = &b->header;
    bool internal = batch_is_internal(h);

    if (h->base_offset != c->offset || h->leader_epoch < c->epoch) {
        return fail(ERR_MALFORMED,
                    "offset %" PRId64 " of epoch %" PRId32 " where %" PRId64 " of epoch %" PRId32
                    " is next",
                    h->base_offset, h->leader_epoch, c->offset, c->epoch);
    }
    if (!internal && (h->last_offset_delta < 0 || h->record_count < 0 ||
                      h->record_count > (int64_t)h->last_offset_delta + 1 ||
                      h->last_offset_delta >= INT64_MAX - c->offset)) {
        return fail(ERR_MALFORMED, "%" PRId32 " records up to offset delta %" PRId32,
                    h->record_count, h->last_offset_delta);
    }
    if (!batch_crc_ok(b->bytes)) {
        return fail(ERR_MALFORMED, "offset %" PRId64 " is corrupt", h->base_offset);
    }
    if (internal) {
        TRY(check_internal(b, c));
        c->delta++;
    }
    c->offset = batch_next_offset(h);
    c->epoch = h->leader_epoch;
    return OK;
}

static enum err append_copy(struct plog *l, struct bytes batches, int64_t append_time_ms,
                            bool is_urgent, struct plog_appended *out)
{
    /* Term 1 includes batches of leader epoch 0. */
    int32_t epoch = l->epoch_count > 0 ? plog_epoch(l) : l->first_term;
    struct copying c = {l->end.offset, l->end.delta, l->epoch_count == 0 && epoch <= 1 ? 0 : epoch};
    struct appending a = {.batches = batches,
                          .epoch = -1,
                          .time_ms = append_time_ms,
                          .copy = true,
                          .is_urgent = is_urgent};
    struct bytes rest = batches;
    struct batch b;
    enum err e;

    while ((e = batch_next(&rest, &b)) == OK) {
        TRY(check_batch(&b, &c));
        a.epoch = a.epoch < 0 ? b.header.leader_epoch : a.epoch;
    }
    if (e != ERR_NOT_FOUND || batches.len == 0) {
        return fail(ERR_MALFORMED, "the entries do not consist of complete batches");
    }
    return plog_append_measured(l, &a, out);
}

enum err plog_append_copy(struct plog *l, struct bytes batches, int64_t append_time_ms,
                          struct plog_appended *out)
{
    return append_copy(l, batches, append_time_ms, false, out);
}

enum err plog_append_admitted_copy(struct plog *l, struct bytes batches, int64_t append_time_ms,
                                   struct plog_appended *out)
{
    return append_copy(l, batches, append_time_ms, true, out);
}

bool plog_note_is_missing(const struct plog *l)
{
    struct plog_entry_note known[2];
    int count = plog_configurations(l, known);

    return l->folder_lost || (plog_note(l).len == 0 && count > 0 &&
                              plog_bound_last(l).index > known[count - 1].index);
}
