/* broker/controller/reassignment_complete.h: records that partition leaders have finished a membership change.
 *
 * A leader sends one row per partition. The controller makes the joining replicas regular ones and drops the leaving ones. It ignores
 * a row whose partition epoch is not the current one, and the leader then works towards the new target. The controller responds to
 * each row with the partition's latest epoch. A leader may also send a row only to learn that epoch.
 */
#pragma once

#include "broker/controller/takeover.h"
#include "broker/metadata/metadata.h"

struct reassignment_complete_row {
    struct uuid topic;
    int32_t partition, epoch; /* image_partition.epoch */
    bool
        lost; /* if set, the row reports that the node has lost its replica and needs a new replica id */
    struct takeover_request
        takeover;         /* if its replica_id is set, the row is only a takeover request */
    int32_t newest_epoch; /* the result; -1 if there is no such partition */
};

/* A node reports a lost replica by sending this value as partition_epoch in AlterPartition. Older controllers ignore such a row. The
 * real partition epoch is sent in the leader_epoch field. */
enum { REASSIGNED_LOST = -2 };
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
