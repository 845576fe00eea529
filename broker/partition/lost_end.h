/* broker/partition/lost_end.h: turns the lost end of a sole replica into a forced recovery.
 *
 * New records get the offsets of the lost ones. Only a forced recovery (broker/controller/takeover.h) moves groups back, fences the
 * producers of a transaction log, and keeps later leader epochs above this log's.
 * So the partition serves no client until the controller has recorded one.
 * reassignment_apply.c sends the request while HOLD_FOR_LOST_END is set, and changes no member meanwhile. This needs feature level 8.
 *
 * OWNER    The partition's core.
 */
#pragma once

#include "broker/controller/takeover.h"
#include "broker/partition/partition.h"

/* Saves what the log cannot know about its loss, and then blocks. The removed folder of an unreplicated log becomes a lost end.
 * Call it before the first entry is appended. */
void lost_end_save(struct partition *p, const struct image_topic *topic);
/* Call when the partition has been opened. Reports a lost end, and sets HOLD_FOR_LOST_END if a recovery is due. */
void lost_end_check(struct partition *p, const struct image_topic *topic);
/* Gives up the corrupt end of an unreplicated log (plog_end_is_hidden()). If that needs a forced recovery, it sets HOLD_FOR_LOST_END,
 * and the log is truncated when the hold ends. Returns the errors of plog_truncate_index(). */
enum err lost_end_discard_hidden(struct partition *p);
/* Call when the replica has applied a change of the partition's metadata. Ends the hold once a recovery is recorded. */
void lost_end_follow(struct partition *p, const struct image_partition *now);
/* Fills in the request for the recovery. Returns false if there is no hold, or if the replica is still starting. */
bool lost_end_request(struct partition *p, struct takeover_request *out);
