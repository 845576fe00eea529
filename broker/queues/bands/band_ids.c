/* broker/queues/bands/band_ids.c: a ring of ids in order of arrival, with a chained hash table over it.
 *
 * Room is reserved before an id is added, so a lack of memory never makes the table forget an id.
 */
#include "broker/queues/bands/band_ids.h"

#include "base/mem.h"

enum { CAPACITY_FIRST = 64, OVERSHOOT_MAX = 1 << 20 };

/* The hashes are stored in the index files, so the seeds are fixed. */
#define SEED_LOW  UINT64_C(0x9e3779b97f4a7c15)
#define SEED_HIGH UINT64_C(0xc2b2ae3d27d4eb4f)

struct band_id band_id_of(struct bytes id, int64_t timestamp_ms)
{
    return (struct band_id){{bytes_hash(id, SEED_LOW), bytes_hash(id, SEED_HIGH)}, timestamp_ms};
}

static uint32_t *bucket_of(const struct band_ids *ids, const struct band_id *id)
{
    return &ids->buckets[id->hash[0] % ids->capacity];
}

static bool is_same(const struct band_id *a, const struct band_id *b)
{
    return a->hash[0] == b->hash[0] && a->hash[1] == b->hash[1];
}

/* Returns the hash chain link that points to the newest entry for this id. The link holds 0 if the id is not in the table. */
static uint32_t *find(const struct band_ids *ids, const struct band_id *id)
{
    uint32_t *link = bucket_of(ids, id);

    while (*link != 0 && !is_same(&ids->ring[*link - 1], id)) {
        link = &ids->older[*link - 1];
    }
    return link;
}

struct band_id *band_ids_find(const struct band_ids *ids, const struct band_id *id)
{
    uint32_t at = ids->count == 0 ? 0 : *find(ids, id);

    return at == 0 ? NULL : &ids->ring[at - 1];
}

/* An older id with the same value is removed from the hash table, but stays in the ring until it is evicted. */
static void push(struct band_ids *ids, const struct band_id *id)
{
    ASSERT(ids->capacity > 0 && ids->count < ids->capacity);
    uint32_t at = (ids->first + ids->count++) % ids->capacity, *link = find(ids, id);

    ids->ring[at] = *id;
    ids->newest_ms = MAX(ids->newest_ms, id->timestamp_ms);
    ids->older[at] = *link == 0 ? 0 : ids->older[*link - 1];
    *link = at + 1;
}

static void forget_oldest(struct band_ids *ids)
{
    uint32_t *link = find(ids, &ids->ring[ids->first]);

    if (*link == ids->first + 1) {
        *link = ids->older[ids->first];
    }
    ids->first = (ids->first + 1) % ids->capacity;
    ids->count--;
}

/* Moves the newest `count` ids to a new table. Returns false if out of memory. */
static bool resize(struct band_ids *ids, uint32_t count, uint32_t capacity)
{
    struct band_ids moved = {.capacity = capacity,
                             .ring = mem_alloc(capacity * sizeof(struct band_id)),
                             .older = mem_alloc(capacity * sizeof(uint32_t)),
                             .buckets = mem_zalloc(capacity, sizeof(uint32_t))};

    if (moved.ring == NULL || moved.older == NULL || moved.buckets == NULL) {
        band_ids_deinit(&moved);
        return false;
    }
    for (uint32_t i = ids->count - count; i < ids->count; i++) {
        push(&moved, &ids->ring[(ids->first + i) % ids->capacity]);
    }
    band_ids_deinit(ids);
    *ids = moved;
    return true;
}

/* A producer is held back only after its batch is indexed, and may set its own timestamps. So the
 * number of ids needs a hard limit even if keeps_window is set. */
uint32_t band_ids_max(const struct band_id_rules *rules)
{
    return (uint32_t)rules->count_max + (rules->keeps_window ? OVERSHOOT_MAX : 0);
}

static bool is_in_window(const struct band_id *id, int64_t now_ms, int64_t window_ms)
{
    return band_id_is_near(id->timestamp_ms, now_ms, window_ms);
}

static uint32_t next_capacity(const struct band_ids *ids)
{
    return MAX(2 * ids->capacity, (uint32_t)CAPACITY_FIRST);
}

enum err band_ids_reserve(struct band_ids *ids, uint32_t more, const struct band_id_rules *rules)
{
    uint32_t needed = MIN(ids->count + more, band_ids_max(rules));

    return needed <= ids->capacity ||
                   resize(ids, ids->count,
                          MIN(MAX(next_capacity(ids), needed), band_ids_max(rules)))
               ? OK
               : fail(ERR_NOMEM, "out of memory for the de-duplication ids of a queue");
}

bool band_ids_are_full(const struct band_ids *ids, const struct band_id_rules *rules)
{
    uint32_t count_max = (uint32_t)rules->count_max;

    return ids->count >= count_max && ids->count > 0 &&
           is_in_window(&ids->ring[(ids->first + ids->count - count_max) % ids->capacity],
                        rules->now_ms, rules->window_ms);
}

static bool must_forget(const struct band_ids *ids, const struct band_id_rules *rules,
                        int64_t now_ms)
{
    const struct band_id *oldest = &ids->ring[ids->first];

    return ids->count >= band_ids_max(rules) ||
           band_id_is_obsolete(oldest->timestamp_ms, now_ms, rules->window_ms) ||
           (ids->count >= (uint32_t)rules->count_max &&
            !is_in_window(oldest, now_ms, rules->window_ms));
}

void band_ids_add(struct band_ids *ids, const struct band_id *id, const struct band_id_rules *rules)
{
    int64_t now_ms = MAX(MIN(id->timestamp_ms, rules->now_ms), 0);

    ASSERT(rules->count_max > 0 && id->timestamp_ms >= 0);
    while (ids->count > 0 && must_forget(ids, rules, now_ms)) {
        forget_oldest(ids);
    }
    push(ids, id);
}

bool band_ids_keep_newest(struct band_ids *ids, uint32_t count)
{
    count = MIN(count, ids->count);
    if (count == 0) {
        band_ids_deinit(ids);
    }
    return count == ids->capacity || resize(ids, count, count);
}

void band_ids_deinit(struct band_ids *ids)
{
    mem_free(ids->ring);
    mem_free(ids->older);
    mem_free(ids->buckets);
    *ids = (struct band_ids){0};
}
