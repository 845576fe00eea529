/* broker/controller/reassignment_complete.h: records that partition leaders have finished a membership change.
 *
 * The controller makes the joining replicas regular ones and drops the leaving ones. A report for another partition epoch is ignored,
 * and the leader then works towards the new target. The response to each row is the partition's latest epoch; a leader may also send
 * a row only to get that.
 */
#pragma once

#include "broker/controller/takeover.h"
#include "broker/metadata/metadata.h"

struct reassignment_complete_row {
    struct uuid topic;
    int32_t partition, epoch; /* image_partition.epoch */
    bool lost; /* not a completion: the node has lost its replica and needs a new replica id */
    struct takeover_request
        takeover;         /* if its replica_id is set, the row is only a takeover request */
    int32_t newest_epoch; /* the result; -1: there is no such partition */
};

/* Sent as partition_epoch in AlterPartition for a lost replica, so older controllers ignore it. leader_epoch has the real epoch. */
enum { REASSIGNED_LOST = -2 };
/* The epoch of a row that only queries the latest epoch. */
enum { REASSIGNED_QUERY = -1 };

/* Must stay valid until change.done() is called. */
struct reassignment_complete {
    struct metadata_change change; /* the caller sets change.done */
    int32_t node;                  /* the reporting node */
    struct reassignment_complete_row *rows;
    int32_t row_count;
};
/* Call it on any core of the controller node. */
void reassignment_complete_submit(struct core *from, struct reassignment_complete *r);
