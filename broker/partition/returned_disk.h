/* broker/partition/returned_disk.h: the sole replicas of a disk that returns after its node has run on an empty one.
 *
 * The offsets then name the old records again, but consumers have positions among those of the other disk. Each change of disk is a
 * forced recovery (broker/controller/registration.c), and a log with records gets an entry in the epoch of each recovery that it serves.
 * So a position from an epoch that the log has missed belongs to other records.
 *
 * OWNER    The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* Blocks. True if the partition has one replica, and this core has files of it. Call it only at startup. */
bool returned_disk_has_log(const struct core *c, const struct image_topic *topic,
                           int32_t partition);
/* True for a sole replica until its node has registered. A returned disk has old metadata, so it looks like a restart until then. */
bool returned_disk_is_possible(const struct partition *p);
/* Returns the partition's takeover. For a sole replica it returns none while another disk is registered. */
struct image_takeover returned_disk_takeover(const struct core *c, const struct image_partition *p);
/* Like plog_epoch_end(), but an epoch that the log has missed ends at the local log start. */
bool returned_disk_epoch_end(const struct partition *p, int32_t epoch, int32_t *found_epoch,
                             int64_t *end_offset);
/* Appends that entry to an unreplicated log, if it is due. Best effort: without it, the next change of disk may repeat records. */
void returned_disk_note_epoch(struct partition *p);
