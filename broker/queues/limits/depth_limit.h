/* broker/queues/limits/depth_limit.h: weir.queue.depth.max, weir.queue.depth.max.bytes and weir.queue.overflow.
 *
 * Each share group has its own depth in each partition. Producers are refused on an upper bound of it, and jobs are dropped on a lower
 * bound. A group that cannot drop, or cannot keep up, refuses producers too. Runs on the partition's core.
 */
#pragma once

#include "broker/queues/share_leader.h"

/* Returns NULL if a batch may be appended. Otherwise returns the message for its producer, which is valid until the next call. */
const char *depth_limit_refusal(struct share_leader *l);
/* Returns a message if no room can be made until the transaction that begins at this offset has ended, and otherwise NULL. */
const char *depth_limit_final_refusal(struct share_leader *l, int64_t first_offset);
/* Call when records have been committed. Plans an early sweep for the groups that may have to drop jobs. */
void depth_limit_records_added(struct share_leader *l);
/* The first step of a sweep. Returns true if it waits for the disk. */
bool depth_limit_sweep(struct share_partition *sp);
