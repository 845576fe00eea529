/* broker/coordinators/groups/group_load.c: rebuilds the groups by replaying a partition of __consumer_offsets.
 *
 * WHY      A group may have committed millions of times since the last compaction, and only the newest commit of each partition
 *          matters. So the records of one chunk of the log are buffered. Most commits are superseded within their chunk, and those
 *          commits are never decoded.
 * SAFETY   Compaction could drop the same records at any time, so skipping them cannot change the result. A commit that is followed
 *          by a tombstone is not skipped, because the commit may have created the group, and the group outlives its offsets. The
 *          remaining records are applied in log order. Records other than commits are rare and are all applied.
 * MEMORY   The buffer has one struct loaded_record per record of a chunk, and one hash slot per commit key.
 */
#include "base/array.h"
#include "base/mem.h"
#include "broker/coordinators/groups/groups_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"

enum { SLOTS_FIRST = 1024, RECORDS_KEPT_MAX = 256 };

#define NO_SLOT UINT32_MAX

struct loaded_record {
    struct bytes key; /* null if a later commit supersedes this one */
    struct bytes value, headers;
    int64_t written_ms;
    uint32_t slot; /* hash slot; commits only */
};

void group_load_free(struct group_load *l)
{
    mem_free(l->records);
    mem_free(l->slots);
    *l = (struct group_load){0};
}

/* Returns the hash slot that holds the key, or the free slot where it belongs. */
static uint32_t slot_of(const struct group_load *l, struct bytes key, uint64_t seed)
{
    uint32_t at = (uint32_t)bytes_hash(key, seed) & (l->slot_count - 1);

    while (l->slots[at] != 0 && !bytes_equal(l->records[l->slots[at] - 1].key, key)) {
        at = (at + 1) & (l->slot_count - 1);
    }
    return at;
}

/* Like slot_of(), but first tries l->guess: members commit the same partitions in the same order, so the next key is predictable. */
static uint32_t slot_guessed(const struct group_load *l, struct bytes key, uint64_t seed)
{
    const struct loaded_record *r = &l->records[l->guess];

    return l->guess < l->count && r->key.len == key.len && r->slot < l->slot_count &&
                   l->slots[r->slot] == l->guess + 1 && memcmp(r->key.at, key.at, key.len) == 0
               ? r->slot
               : slot_of(l, key, seed);
}

static enum err grow_slots(struct group_load *l, uint64_t seed)
{
    uint32_t *old = l->slots, old_count = l->slot_count;
    uint32_t count = MAX(old_count * 2, (uint32_t)SLOTS_FIRST);
    uint32_t *slots = mem_zalloc(count, sizeof(*slots));

    if (slots == NULL) {
        return fail(ERR_NOMEM, "out of memory for the key index of a coordinator log");
    }
    l->slots = slots;
    l->slot_count = count;
    for (uint32_t i = 0; i < old_count; i++) {
        if (old[i] != 0) {
            struct loaded_record *r = &l->records[old[i] - 1];

            r->slot = slot_of(l, r->key, seed);
            l->slots[r->slot] = old[i];
        }
    }
    mem_free(old);
    return OK;
}

static enum err wait(struct groups *g, const struct record *r, int64_t written_ms)
{
    struct group_load *l = &g->load;
    uint32_t slot = NO_SLOT;

    if (!ARRAY_RESERVE(ARRAY_HEAP, l->records, l->cap, l->count + 1, INT32_MAX)) {
        return fail(ERR_NOMEM, "out of memory for the records of a coordinator log");
    }
    if (group_record_is_commit(r->key)) {
        TRY(l->key_count >= l->slot_count / 2 ? grow_slots(l, g->seed) : OK);
        slot = slot_guessed(l, r->key, g->seed);
        uint32_t before = l->slots[slot];
        if (before == 0) {
            l->key_count++;
        } else if (r->value.at != NULL && l->records[before - 1].value.at != NULL) {
            l->records[before - 1].key = BYTES_NULL;
            l->guess = before;
        }
        l->slots[slot] = l->count + 1;
    }
    l->records[l->count++] = (struct loaded_record){r->key, r->value, r->headers, written_ms, slot};
    return OK;
}

/* Applies a transaction marker, after the buffered records that it commits or aborts. */
static enum err end_transaction(struct groups *g, const struct batch *b)
{
    struct batch_end_transaction end;
    enum err e = batch_end_transaction_parse(b, &end);

    if (e != OK) {
        return e == ERR_NOT_FOUND ? OK : e;
    }
    TRY(groups_load_end(g));
    return pending_end(g, end.producer_id, end.commit);
}

enum err groups_load(struct groups *g, struct bytes batch)
{
    struct batch_header header;
    struct record_reader reader;
    struct record record;
    enum err e;

    ASSERT(g->base.state == COORDINATOR_LOADING);
    TRY(batch_header_read(batch, &header));
    if (batch_is_control(&header)) {
        return end_transaction(g, &(struct batch){header, batch});
    }
    if (batch_is_transactional(&header) || g->load.transactional) {
        TRY(groups_load_end(
            g)); /* the buffer holds either non-transactional records or one producer's */
    }
    g->load.transactional = batch_is_transactional(&header);
    g->load.producer_id = header.producer_id;
    record_reader_init(&reader, batch_records(batch), header.record_count);
    while ((e = record_next(&reader, &record)) == OK) {
        if (record.key.at == NULL) {
            return fail(ERR_CORRUPT, "a record has no key at offset %" PRId64, header.base_offset);
        }
        TRY(wait(g, &record, header.max_timestamp));
    }
    return e == ERR_NOT_FOUND
               ? OK
               : fail(ERR_CORRUPT, "malformed batch at offset %" PRId64, header.base_offset);
}

static enum err take(struct groups *g, const struct loaded_record *record)
{
    struct group_record r;
    enum err e = group_record_read(&g->base.scratch, record->key, record->value, &r);

    if (e == OK) {
        r.transactional = g->load.transactional;
        r.producer_id = g->load.producer_id;
        r.stamp_ms = coordinator_record_stamp(&g->base, record->headers, record->written_ms);
        e = groups_apply(g, &r);
    }
    arena_reset(&g->base.scratch);
    if (e == OK && g->base.broken) {
        return ERR_NOMEM;
    }
    return e == ERR_UNSUPPORTED ? OK : e;
}

enum err groups_load_end(struct groups *g)
{
    struct group_load *l = &g->load;
    enum err e = OK;

    g->base.broken = false;
    for (uint32_t i = 0; i < l->count && e == OK; i++) {
        if (l->records[i].key.at != NULL) {
            e = take(g, &l->records[i]);
        }
    }
    l->count = l->key_count = l->guess = 0;
    if (l->cap > RECORDS_KEPT_MAX &&
        memory_pressure(&g->base.host.memory[MEMORY_OFFSETS]) != MEMORY_PRESSURE_NONE) {
        /* Free the buffer early, because all coordinators of the node may be loading at once. */
        group_load_free(l);
    } else if (l->slots != NULL) {
        memset(l->slots, 0, l->slot_count * sizeof(*l->slots));
    }
    return e;
}
