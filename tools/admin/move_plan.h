/* tools/admin/move_plan.h: plans the reassignments that drain a node or balance the cluster.
 *
 * Planning uses only metadata and sends no requests. A partition of a user topic keeps its replication factor, never has two
 * replicas on one node, and never spans fewer racks than before.
 */
#pragma once

#include "base/arena.h"
#include "schema/metadata.h"

struct plan_node {
    int32_t id;
    struct bytes rack; /* null if the node has no rack */
    bool takes;        /* the node can accept new replicas */
    bool leaves;       /* the node is cordoned and will be removed */
    /* Maintained by the planner: the node's counts of replicas and of preferred leaderships. */
    int32_t replicas, firsts;
};

struct move {
    struct bytes topic;
    int32_t partition;
    struct int32_array from, to; /* node ids; the first is the preferred leader */
};

struct move_plan {
    struct move *at; /* in the metadata's order of topics and partitions */
    int32_t count;
    int32_t stuck; /* number of replicas that must move but have no possible target */
};

struct plan_world {
    struct arena *arena;
    struct plan_node *nodes;
    int32_t node_count;
    const struct metadata_response_topics *topics;
    const struct plan_node *only; /* if not NULL, the only node that gets new replicas */
};

/* Moves all replicas off the nodes that cannot accept replicas. If too few nodes will remain, an internal topic loses a replica.
 * It gets the replica back when another node joins. */
struct move_plan plan_drain(struct plan_world *w);
/* First spreads each partition over as many racks as possible. Within that constraint, spreads replicas and then preferred leaders
 * evenly over the nodes, with as few moves as possible. */
struct move_plan plan_balance(struct plan_world *w);
