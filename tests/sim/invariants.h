/* tests/sim/invariants.h: what holds of one core at the end of each turn, whatever other nodes know.
 *
 * CHECKED  A replica lives on the core that owns its partition. A leader serves only when an entry of its term is committed, and
 *          has at most one configuration that is not. Log start <= last stable offset <= high watermark <= log end, and the
 *          last stable offset of a leader never goes back. No mark of a log lies behind its end, no durable ticket behind the
 *          last one given out. The journal and the jobs of a store keep their bounds. The newest leader has no voter on a node
 *          that the newest metadata have taken the partition from: that node deletes its log. A queue's index, its readers and
 *          its share groups keep their invariants (broker/queues/lanes_check.c, share_check.c). A violation ends the seed.
 */
#pragma once

#include "broker/replica/raft_group_internal.h"

/* What the newest leader of a partition has shown, and the newest metadata that a replica has seen. Zeroes: nothing yet. */
struct shown {
    uint32_t term;
    int64_t last_stable;
    uint64_t voters; /* a bit for the node of each */
    int32_t partition_epoch;
    uint64_t nodes; /* likewise, those with a replica in that epoch */
};

void invariants_of_replica(const struct raft_group *g, struct shown *shown);
void invariants_of_store(const struct store *s);
/* Saves, stores and dead letters of the share groups: broker/queues/share_leader_check.h. */
void invariants_of_share_leaders(const struct core *c);
