/* broker/placement/new_replicas.h: the planner's entry for new partitions, and for internal topics that gain replicas.
 *
 * It has the goals of planner.h, but looks at only one topic and at sums for the others. So its cost does not grow with the number of
 * topics, and it may run on a core. It never refuses for lack of space, but takes a full disk only if the racks leave no choice.
 *
 * A node that is down gets a replica of a new partition if there are not enough others, or if that spreads the partition over more racks
 * and a majority of the replicas is still up. It comes last in the list. An existing partition gains replicas only on nodes that are up.
 */
#pragma once

#include "broker/placement/planner.h"

/* Counts the replicas on one node that have the same successor and factor. */
struct replica_tally {
    int32_t node;
    int32_t
        successor; /* the second replica of the partitions that `node` leads; PLANNER_NO_NODE if it follows, or is the only replica */
    int32_t factor; /* the partitions' number of replicas */
    int32_t replicas, leaders;
};

struct new_replicas {
    /* A snapshot with one topic. Its new partitions have no replicas, and its existing ones are pinned. New partitions need a node
     * that is up. */
    struct planner_input input;
    const struct replica_tally *tallies; /* of all existing partitions, including this topic's */
    int32_t tally_count;
    /* Receives the replicas of each partition that has gained some. They are fewer than wanted if there are too few nodes. */
    void (*placed)(void *context, int32_t partition, const int32_t *replicas, int32_t count);
    void *context;
};

/* Returns false if `scratch` is exhausted. planner_bytes_max() is enough. */
bool new_replicas_place(const struct new_replicas *r, struct arena *scratch);
