/* broker/controller/reassignment_complete.h: records that partition leaders have finished a membership change.
 *
 * A leader sends one row per partition. The controller makes the joining replicas regular ones and drops the leaving ones. It ignores
 * a row whose partition epoch is not the current one, and the leader then works towards the new target. The controller responds to
 * each row with the partition's latest epoch. A leader may also send a row only to learn that epoch.
 */
#pragma once

#include "broker/controller/takeover.h"
#include "broker/metadata/metadata.h"

/* What a row reports. AlterPartition has a kind other than ROW_COMPLETE in partition_epoch, and then the real partition epoch in
 * leader_epoch. Older controllers ignore a kind that they do not know. The REASSIGNED_* values use the same field, so all must differ. */
enum reassigned_kind {
    ROW_COMPLETE = 0,
    ROW_LOST = -2,     /* the node has lost its replica, and needs a new replica id */
    ROW_REPAIRED = -4, /* the replicas on replaced disks are voters; the reassignment continues */
};

struct reassignment_complete_row {
    struct uuid topic;
    int32_t partition, epoch; /* image_partition.epoch */
    enum reassigned_kind kind;
    struct takeover_request
        takeover;         /* if its replica_id is set, the row is only a takeover request */
    int32_t newest_epoch; /* the result; -1 if there is no such partition */
};

/* The epoch of a row that only queries the latest epoch. */
enum { REASSIGNED_QUERY = -1 };
/* The epoch of a row whose `takeover` is for takeover_recover_lost_end(). It needs feature level 8. */
enum { REASSIGNED_END_LOST = -3 };

/* The rows that one node has reported. The struct must stay valid until change.done() is called. */
struct reassignment_complete {
    struct metadata_change change; /* the caller sets change.done */
    int32_t node;                  /* the reporting node */
    struct reassignment_complete_row *rows;
    int32_t row_count;
};
/* Submits the rows as a metadata change. Call it on any core of the controller node. */
void reassignment_complete_submit(struct core *from, struct reassignment_complete *r);
