/* broker/queues/share_visit.h: what the parts of a share_call do on the cores of their partitions.
 *
 * These are the run() functions of a part's operations (broker/partition/partition.h).
 */
#pragma once

#include "broker/queues/share_call.h"

/* Of ack_op: acknowledges and releases, and finishes once that is committed. */
void share_visit_acknowledge(struct partition_op *op, struct partition *p);
/* Of acquire_op: acquires records. If there are none and `is_first` is set, the part is parked (`did_park`), and its `wake`
 * message is sent to the calling core when another visit may be worthwhile. */
void share_visit_acquire(struct partition_op *op, struct partition *p);
/* Of acquire_op: the part will not visit again. If it was still parked (`did_unpark`), no `wake` message is sent. */
void share_visit_recall(struct partition_op *op, struct partition *p);
