/* broker/partition/lost_end.h: turns the lost end of a sole replica into a forced recovery.
 *
 * New records get the offsets of the lost ones. Only a forced recovery (broker/controller/takeover.h) moves groups back, and keeps later
 * leader epochs above this log's. So the partition serves no client until the controller has recorded one.
 * reassignment_apply.c sends the request while HOLD_FOR_LOST_END is set. This needs feature level 8.
 *
 * OWNER    The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* Call when the partition has been opened. Reports a lost end, and sets HOLD_FOR_LOST_END if a recovery is due. */
void lost_end_check(struct partition *p, const struct image_topic *topic);
/* Call when the replica has applied a change of the partition's metadata. Ends the hold once the recovery is recorded, or
 * without one if the partition has got more replicas. */
void lost_end_follow(struct partition *p, const struct image_partition *now);
