/* broker/queues/lane_ids.h: the `weir-id` values that a partition remembers, oldest first.
 *
 * The window is measured between record timestamps, so every replica finds the same duplicates, whenever it reads the records.
 * An id costs 32 bytes. A zeroed struct is empty. No I/O; one owner at a time.
 */
#pragma once

#include "broker/queues/lane_block.h"

struct lane_ids {
    struct lane_id *ring;
    uint32_t *older;   /* by place in the ring: the next id of the same bucket, + 1; 0: none */
    uint32_t *buckets; /* the newest id of each, likewise */
    uint32_t first, count, capacity;
};

struct lane_id_rules {
    int64_t window_ms; /* weir.queue.dedup.ms */
    int32_t count_max; /* weir.queue.dedup.max */
    int64_t now_ms;    /* a timestamp from the future does not end the window of other ids */
};

struct lane_id lane_id_of(struct bytes id, int64_t timestamp_ms);
bool lane_ids_repeat(const struct lane_ids *ids, const struct lane_id *id, int64_t window_ms);
/* Forgets the oldest ids as the rules ask, or to make room if there is no memory. */
void lane_ids_add(struct lane_ids *ids, const struct lane_id *id,
                  const struct lane_id_rules *rules);
void lane_ids_deinit(struct lane_ids *ids);
