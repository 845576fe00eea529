/* broker/replica/replica_assignment.h: what a replica needs to know about its partition's assignment, beyond the Raft membership.
 *
 * These are hints from the metadata. They decide who leads next and when a copy waits, and never affect safety.
 */
#pragma once

#include "broker/replica/replica.h"

struct replica_assignment {
    /* The ids of the first and second replica in the list, or 0. In this order they take over from a leader that stops or fails. */
    uint64_t preferred, successor;
    bool is_copy; /* a reassignment is adding this replica */
};

/* Call on the replica's core after each change of the partition's metadata. */
void replica_assignment_follow(struct replica *r, struct replica_assignment assignment);
/* Call after replica_change(): until that change ends, a new replica that has caught up may vote without waiting for the others.
 * `originals` are the ids of the replicas from before the reassignment. With two of them, only those may vote early, after a
 * takeover. Does nothing with one, or if out of memory. */
void replica_promotion_allow(struct replica *r, const uint64_t *originals, int count);
