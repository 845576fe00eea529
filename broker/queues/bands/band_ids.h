/* broker/queues/bands/band_ids.h: the recent `weir-id` header values of a partition, for de-duplication.
 *
 * The window is measured between record timestamps, so every replica finds the same duplicates, whenever it reads the records.
 * An id costs 32 bytes. A zeroed struct is empty. No I/O; not thread-safe.
 */
#pragma once

#include "broker/queues/bands/band_block.h"

struct band_ids {
    struct band_id *ring;
    uint32_t *
        older; /* hash chains: for each id, the ring index + 1 of the next id in its bucket, or 0 */
    uint32_t
        *buckets; /* for each bucket, the ring index + 1 of its first id, or 0 if it is empty */
    uint32_t first, count, capacity;
};

struct band_id_rules {
    int64_t window_ms; /* weir.queue.dedup.ms */
    int32_t count_max; /* weir.queue.dedup.max */
    int64_t now_ms; /* caps timestamps, so that a timestamp in the future cannot evict other ids */
    /* If set, no id is evicted during its de-duplication window. Producers must wait at count_max
     * ids instead. */
    bool keeps_window;
};

struct band_id band_id_of(struct bytes id, int64_t timestamp_ms);
bool band_ids_repeat(const struct band_ids *ids, const struct band_id *id, int64_t window_ms);
/* With keeps_window, allocates room for `more` ids, so that adding them evicts no other id. May return ERR_NOMEM. */
enum err band_ids_reserve(struct band_ids *ids, uint32_t more, const struct band_id_rules *rules);
/* True if the newest count_max ids are all inside their window at rules->now_ms. */
bool band_ids_are_full(const struct band_ids *ids, const struct band_id_rules *rules);
/* Adds an id. Evicts the oldest ids that exceed the rules' limits, or to make room if memory runs out. */
void band_ids_add(struct band_ids *ids, const struct band_id *id,
                  const struct band_id_rules *rules);
void band_ids_deinit(struct band_ids *ids);
