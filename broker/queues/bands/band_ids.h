/* broker/queues/bands/band_ids.h: the recent `weir-id` header values of a partition, for de-duplication.
 *
 * The window is measured between record timestamps, so every replica finds the same duplicates, whenever it reads the records.
 * A zeroed struct is empty. No I/O; not thread-safe.
 */
#pragma once

#include "broker/queues/bands/band_block.h"

enum { BAND_ID_MEMORY_BYTES = sizeof(struct band_id) + 2 * sizeof(uint32_t) };

struct band_ids {
    struct band_id *ring;
    uint32_t *
        older; /* hash chains: for each id, the ring index + 1 of the next id in its bucket, or 0 */
    uint32_t
        *buckets; /* for each bucket, the ring index + 1 of its first id, or 0 if it is empty */
    uint32_t first, count, capacity;
    int64_t newest_ms; /* no id has a larger timestamp */
};

struct band_id_rules {
    int64_t window_ms; /* weir.queue.dedup.ms */
    int32_t count_max; /* weir.queue.dedup.max */
    int64_t now_ms; /* caps timestamps, so that a timestamp in the future cannot evict other ids */
    /* If set, no id is evicted during its de-duplication window. Producers must wait at count_max
     * ids instead. */
    bool keeps_window;
};

static inline bool band_id_is_near(int64_t a_ms, int64_t b_ms, int64_t window_ms)
{
    return a_ms - b_ms < window_ms && b_ms - a_ms < window_ms;
}

/* Ids are kept for twice the window, because timestamps arrive somewhat out of order. */
static inline bool band_id_is_obsolete(int64_t timestamp_ms, int64_t now_ms, int64_t window_ms)
{
    return (now_ms - timestamp_ms) / 2 > window_ms;
}

/* The most ids that a partition remembers. */
uint32_t band_ids_max(const struct band_id_rules *rules);
struct band_id band_id_of(struct bytes id, int64_t timestamp_ms);
/* Returns the newest entry with the same hash, or NULL. */
struct band_id *band_ids_find(const struct band_ids *ids, const struct band_id *id);
/* Allocates room for `more` ids. May return ERR_NOMEM. */
enum err band_ids_reserve(struct band_ids *ids, uint32_t more, const struct band_id_rules *rules);
/* True if the newest count_max ids are all inside their window at rules->now_ms. */
bool band_ids_are_full(const struct band_ids *ids, const struct band_id_rules *rules);
/* Adds an id, for which room was reserved. Evicts the oldest ids that exceed the rules' limits. */
void band_ids_add(struct band_ids *ids, const struct band_id *id,
                  const struct band_id_rules *rules);
/* Frees all but the newest `count` ids, and the unused room. Returns false, and changes nothing, if out of memory. */
bool band_ids_keep_newest(struct band_ids *ids, uint32_t count);
void band_ids_deinit(struct band_ids *ids);
