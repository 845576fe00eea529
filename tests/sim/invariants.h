/* tests/sim/invariants.h: the invariants of one core, checked after each event loop iteration.
 *
 * CHECKED  A replica lives on the core that owns its partition. A leader serves only after an entry of its term is committed, and
 *          has at most one uncommitted configuration. Log start <= last stable offset <= high watermark <= log end, and a leader's
 *          last stable offset never decreases. No position in a log is past its end, and no durable ticket is past the last one
 *          issued. A store's journal and jobs stay within their limits. The newest leader has no voter on a node that the newest
 *          metadata has removed from the partition, because that node deletes its log. A queue's index, its readers and
 *          its share groups keep their invariants (broker/queues/bands/bands_check.c, share_check.c). A violation fails the seed.
 */
#pragma once

#include "broker/replica/raft_group_internal.h"

/* The last observed state of a partition's newest leader, and the newest metadata of any replica. Zero-initialize it. */
struct shown {
    uint32_t term;
    int64_t last_stable;
    uint64_t voters; /* bitmap of the voters' node ids */
    int32_t partition_epoch;
    uint64_t nodes; /* bitmap of the nodes with a replica in that epoch */
};

void invariants_of_replica(const struct raft_group *g, struct shown *shown);
void invariants_of_store(const struct store *s);
/* Saves, stores and dead letters of the share groups: broker/queues/share_leader_check.h. */
void invariants_of_share_leaders(const struct core *c);
