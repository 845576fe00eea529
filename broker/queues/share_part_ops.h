/* broker/queues/share_part_ops.h: the operations that a share_call runs on the core of each of its partitions.
 *
 * These are the run() callbacks of a share_part's partition_op fields (broker/partition/partition.h).
 */
#pragma once

#include "broker/queues/share_call.h"

/* For ack_op: acknowledges and releases records, and finishes once that is committed. */
void share_part_acknowledge(struct partition_op *op, struct partition *p);
/* For acquire_op: acquires records. If there are none and part->attempt.is_first is set, the part
 * is parked to wait for records, and part->attempt.did_park is set. The part's `wake` message is
 * then sent to the calling core when a retry may succeed. */
void share_part_acquire(struct partition_op *op, struct partition *p);
/* For acquire_op: cancels the part's wait for records. If the part was still parked,
 * part->attempt.did_unpark is set and no `wake` message is sent. */
void share_part_recall(struct partition_op *op, struct partition *p);
