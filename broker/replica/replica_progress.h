/* broker/replica/replica_progress.h: the replication progress of each replica, as the leader sees it. For admin requests and
 * metrics.
 */
#pragma once

#include "broker/replica/replica.h"
#include "broker/replica/replica_id.h"

struct replica_progress {
    uint64_t id; /* replica_id.h */
    /* During a membership change the old voters are reported, until its last entry is committed. Until then a failover can need them,
     * and operators use this field to decide when a node may stop. The leader is always a voter. */
    bool voter;
    int64_t end; /* the replica's log end offset, or -1 if not known yet */
    /* Wall-clock times of the replica's last response, and of when it was last caught up. -1 if that has not happened under this leader. */
    int64_t last_response_ms, caught_up_ms;
};

/* Fills `out` and returns the number of replicas, or 0 if this replica is not the leader. Call it on the replica's core. */
int replica_progress(const struct replica *r, struct replica_progress out[REPLICA_COUNT_MAX]);
