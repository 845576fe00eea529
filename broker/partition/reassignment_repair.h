/* broker/partition/reassignment_repair.h: restores a partition's original replicas in the middle of a reassignment.
 *
 * The Raft core promotes all learners of a change together. So an original replica that has lost its disk or its vote would wait for the
 * new replicas, which can copy for hours or be down. The leader therefore makes it a voter in a change of its own, and reports that to
 * the controller. A replica that the reassignment removes is not repaired here; one of two gets its vote back in
 * broker/replica/raft_group_promotion.c, if it still has its disk.
 *
 * OWNER  The partition's core. Nothing is stored: the next step follows from the metadata and the current members.
 */
#pragma once

#include "broker/image/image.h"
#include "broker/replica/replica.h"

enum repair_step {
    REPAIR_NONE,   /* continue with the reassignment */
    REPAIR_CHANGE, /* first change to `members` */
    REPAIR_REPORT, /* continue, and report that the replicas on new disks are voters */
};

struct reassignment_repair {
    enum repair_step step;
    /* The replicas that stay, and the voters that leave. New replicas keep their roles, so they continue to copy. */
    struct replica_member members[REPLICA_COUNT_MAX];
    int count;
};

/* Finds the next step. Call it only on a serving leader. */
void reassignment_repair_plan(const struct replica *r, const struct image_partition *now,
                              struct reassignment_repair *out);
