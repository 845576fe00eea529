/* broker/queues/share_removal.h: what retention and DeleteRecords do to the unfinished records of a share group.
 *
 * HOLD   retention.ms keeps a record from the end of its first failed attempt until it is finished. If no worker comes for it and
 *        its retention time is over, it becomes a dead letter, so that an abandoned group does not hold the log for ever.
 * COUNT  Every unfinished record that is deleted counts as SHARE_REMOVED. One that was delivered also gets a dead letter, without
 *        a copy (share_state_drop()). The log start is saved with the position, so a new leader counts what was deleted since.
 *
 * The partition's core.
 */
#pragma once

#include "broker/queues/lanes.h"

struct share_partition;

/* Part of a share_partition; all zero at first. The backlog just before the log start was to move. */
struct share_removal {
    uint64_t measured_us; /* 0: there is no measurement */
    struct lanes_backlog backlog;
    int64_t end, taken; /* the high watermark and share_partition.taken at that time */
};

/* retention.ms must delete nothing from this offset on. INT64_MAX: no objection. */
int64_t share_removal_held_from(const struct share_partition *sp);
/* Two complete operations, just before and just after this node may move the log start. */
void share_removal_begin(struct share_partition *sp);
void share_removal_end(struct share_partition *sp);
/* For share_partition_refresh(): the log start is not sp->log_start any more. Counts what the group had not reached. */
void share_removal_count(struct share_partition *sp, int64_t log_start);
/* The position to be saved. It is past the deleted records, so that the next leader does not count them again. */
struct lanes_position share_removal_position(const struct share_partition *sp);
