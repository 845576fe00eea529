/* broker/queues/share_removal.h: what retention and DeleteRecords do to the unfinished records of a share group.
 *
 * HOLD   Once a record has had a failed attempt, retention.ms does not delete it until it is finished. If the record is past its
 *        retention time and no worker fetches, it becomes a dead letter. So an abandoned group does not hold the log forever.
 *        With weir.share.expired=drop, only records that wait for their dead letter are held.
 * COUNT  Every unfinished record that is deleted is counted as SHARE_REMOVED. If the record had been delivered, it also gets a dead
 *        letter, without a copy of its content (share_spans_drop()). The log start is saved with the group's position, so a new leader
 *        can count the records that were deleted since the last save.
 *
 * Runs on the partition's core.
 */
#pragma once

#include "broker/queues/bands/bands.h"

struct share_partition;

/* The backlog, measured just before the log start moves. Part of a share_partition; all zero at first. */
struct share_removal {
    uint64_t measured_us; /* 0 if there is no measurement */
    struct bands_backlog backlog;
    int64_t end, taken; /* the high watermark and share_partition.taken at that time */
    int64_t
        saved_floor; /* not part of the measurement: the bands have yielded every record below it */
};

/* Returns the lowest offset that retention.ms must keep for this group, or INT64_MAX if it need not keep any. */
int64_t share_removal_held_from(const struct share_partition *sp);
/* Call these just before and just after this node may move the log start. Each refreshes the group itself. */
void share_removal_begin(struct share_partition *sp);
void share_removal_end(struct share_partition *sp);
/* Called by share_partition_refresh() when the log start has moved. Counts the deleted records that the group had not reached. */
void share_removal_count(struct share_partition *sp, int64_t log_start);
/* The position to be saved. It is past the deleted records, so that the next leader does not count them again. Its floor
 * also passes the records that were yielded, so that the next leader does not count finished ones. */
struct bands_position share_removal_position(struct share_partition *sp);
