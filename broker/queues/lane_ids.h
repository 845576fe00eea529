/* broker/queues/lane_ids.h: the recent `weir-id` header values of a partition, for de-duplication.
 *
 * The window is measured between record timestamps, so every replica finds the same duplicates, whenever it reads the records.
 * An id costs 32 bytes. A zeroed struct is empty. No I/O; not thread-safe.
 */
#pragma once

#include "broker/queues/lane_block.h"

struct lane_ids {
    struct lane_id *ring;
    uint32_t *older;   /* hash chains: ring index + 1 of the next id in the bucket; 0: none */
    uint32_t *buckets; /* ring index + 1 of the first id in each bucket; 0: none */
    uint32_t first, count, capacity;
};

struct lane_id_rules {
    int64_t window_ms; /* weir.queue.dedup.ms */
    int32_t count_max; /* weir.queue.dedup.max */
    int64_t now_ms;    /* caps timestamps, so that a future one cannot evict other ids */
};

struct lane_id lane_id_of(struct bytes id, int64_t timestamp_ms);
bool lane_ids_repeat(const struct lane_ids *ids, const struct lane_id *id, int64_t window_ms);
/* Adds an id. Evicts the oldest ids that exceed the rules' limits, or to make room if memory runs out. */
void lane_ids_add(struct lane_ids *ids, const struct lane_id *id,
                  const struct lane_id_rules *rules);
void lane_ids_deinit(struct lane_ids *ids);
