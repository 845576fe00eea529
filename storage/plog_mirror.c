/* storage/plog_mirror.c: keeps a log's mirror entries in memory, and appends at given offsets.
 *
 * KEPT  All entries in the log's segments, because a truncation may return to any of them and each segment header names one. Also the
 *       one in force at the start of the first segment. There is one entry for each leader epoch of the source.
 */
#include "storage/plog_mirror.h"

#include "base/array.h"
#include "protocol/wire.h"
#include "storage/producers/spill.h"
#include "storage/storage_internal.h"

struct mirror_change mirror_change_at(const struct plog *l, uint64_t index)
{
    for (size_t i = plog_mirror_count(l); i > 0; i--) {
        if (l->raft->mirror[i - 1].index <= index) {
            return l->raft->mirror[i - 1];
        }
    }
    return (struct mirror_change){0};
}

struct mirror_entry plog_mirror(const struct plog *l, uint64_t *index)
{
    struct mirror_change newest = mirror_change_at(l, UINT64_MAX);

    if (index != NULL) {
        *index = newest.index;
    }
    return newest.entry;
}

size_t plog_mirror_count(const struct plog *l)
{
    return l->raft == NULL ? 0 : l->raft->mirror_count;
}

int32_t plog_mirror_source_epoch(const struct plog *l)
{
    struct mirror_entry m = plog_mirror(l, NULL);

    return l->end.offset > m.offset ? m.source_epoch : m.previous_epoch;
}

int32_t plog_mirror_source_epoch_at(const struct plog *l, int64_t offset)
{
    for (size_t i = plog_mirror_count(l); i > 0; i--) {
        const struct mirror_entry *m = &l->raft->mirror[i - 1].entry;

        if (m->offset <= offset) {
            return m->mode == MIRROR_LOG_COPYING && m->generation == plog_mirror(l, NULL).generation
                       ? m->source_epoch
                       : MIRROR_EPOCH_UNKNOWN;
        }
    }
    return MIRROR_EPOCH_UNKNOWN;
}

int64_t plog_mirror_first_copied(const struct plog *l)
{
    int64_t offset = l->end.offset;

    for (size_t i = plog_mirror_count(l); i > 0; i--) {
        const struct mirror_entry *m = &l->raft->mirror[i - 1].entry;

        if (m->source_epoch == MIRROR_EPOCH_NOTHING_COPIED) {
            return offset;
        }
        offset = m->offset;
    }
    return 0;
}

/* -- following the log -- */

static enum err change_add(struct plog *l, const struct mirror_change *change)
{
    TRY(raft_get(l));
    struct plog_raft *r = l->raft;

    if (!ARRAY_APPEND(ARRAY_HEAP, r->mirror, r->mirror_count, r->mirror_cap, *change)) {
        return fail(ERR_NOMEM, "out of memory for the mirror entries of a log");
    }
    return OK;
}

/* If a log is promoted before anything was copied to it, all of its producers are local. */
static bool forgets_producers(enum mirror_mode before, enum mirror_mode after)
{
    return after == MIRROR_LOG_PROMOTED &&
           (before == MIRROR_LOG_ENDING || before == MIRROR_LOG_COPYING);
}

bool mirror_forgets_producers_after(const struct plog *l, uint64_t index)
{
    for (size_t i = plog_mirror_count(l); i > 1 && l->raft->mirror[i - 1].index > index; i--) {
        if (forgets_producers(l->raft->mirror[i - 2].entry.mode,
                              l->raft->mirror[i - 1].entry.mode)) {
            return true;
        }
    }
    return false;
}

static enum err apply(struct plog *l, const struct mirror_change *change)
{
    enum mirror_mode before = plog_mirror(l, NULL).mode;

    TRY(change_add(l, change));
    if (forgets_producers(before, change->entry.mode)) {
        producers_forget_sequences(l->producers);
    }
    return OK;
}

enum err mirror_reopen_transaction(struct transactions *t, struct bytes payload, int64_t offset)
{
    if (payload.len <= MIRROR_ENTRY_BYTES) {
        return OK;
    }
    struct wire_reader r = wire_reader_of(bytes_slice(payload, MIRROR_ENTRY_BYTES, SIZE_MAX));
    const int64_t producer_id = wire_i64(&r), first_offset = wire_i64(&r);

    return transactions_reopen(t, producer_id, first_offset, offset);
}

enum err mirror_note(struct plog *l, uint64_t index, struct bytes payload)
{
    struct mirror_change change = {.index = index};

    TRY(mirror_entry_parse(payload, &change.entry));
    TRY(mirror_reopen_transaction(producers_transactions(l->producers), payload, l->end.offset));
    return apply(l, &change);
}

/* The segment header's mirror entry is new if it was written after the checkpoint, in a segment that has since been deleted. */
enum err mirror_note_header(struct plog *l, const struct mirror_change *change)
{
    return change->index <= mirror_change_at(l, UINT64_MAX).index ? OK : apply(l, change);
}

void mirror_first_moved(struct plog_raft *r, uint64_t first)
{
    uint32_t old = 0;

    while (old + 1 < r->mirror_count && r->mirror[old + 1].index <= first) {
        old++;
    }
    if (old > 0) {
        r->mirror_count -= old;
        memmove(r->mirror, r->mirror + old, r->mirror_count * sizeof(*r->mirror));
    }
}

/* -- in checkpoints and snapshots -- */

void mirror_change_write(uint8_t at[MIRROR_CHANGE_BYTES], const struct mirror_change *change)
{
    wire_store_u64(at, change->index);
    mirror_entry_write(at + sizeof(change->index), &change->entry);
}

enum err mirror_change_read(struct plog *l, struct bytes from, uint64_t index_max)
{
    struct wire_reader r = wire_reader_of(from);
    struct mirror_change change = {.index = wire_u64(&r)};

    TRY(mirror_entry_parse(bytes_slice(from, sizeof(change.index), SIZE_MAX), &change.entry));
    if (change.index <= mirror_change_at(l, UINT64_MAX).index || change.index > index_max) {
        return fail(ERR_MALFORMED, "mirror entries are out of order");
    }
    return change_add(l, &change);
}

/* -- appending -- */

enum err plog_append_mirror(struct plog *l, const struct mirror_entry *entry, int32_t term,
                            int64_t wall_ms, struct plog_appended *out)
{
    uint8_t payload[MIRROR_ENTRY_BYTES];

    ASSERT(entry->generation > 0 && entry->offset >= 0 && entry->offset <= l->end.offset);
    mirror_entry_write(payload, entry);
    return plog_append_internal(l,
                                &(struct plog_internal){.kind = INTERNAL_MIRROR,
                                                        .payload = {payload, sizeof(payload)},
                                                        .term = term,
                                                        .wall_ms = wall_ms},
                                out);
}

enum err plog_append_at(struct plog *l, struct bytes batches, int32_t leader_epoch,
                        int64_t append_time_ms, struct plog_appended *out)
{
    struct appending a = {.batches = batches, .epoch = leader_epoch, .time_ms = append_time_ms};
    int64_t next = l->end.offset;
    struct batch b;

    if (plog_mirror(l, NULL).mode != MIRROR_LOG_COPYING) {
        return fail(ERR_USAGE, "%s-%" PRId32 " is not a mirror", l->topic, l->key.partition);
    }
    do {
        if (batch_next(&batches, &b) != OK || b.header.base_offset != next ||
            batch_next_offset(&b.header) <= next) {
            return fail(ERR_USAGE, "the batches do not continue the log at offset %" PRId64, next);
        }
        next = batch_next_offset(&b.header);
    } while (batches.len > 0);
    return plog_append_measured(l, &a, out);
}
