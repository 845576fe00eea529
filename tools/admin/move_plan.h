/* tools/admin/move_plan.h: which replicas go where, when a node is to be emptied or all are to have as much as the others.
 *
 * Plans ask nobody: they are made of metadata. A partition keeps its number of replicas, has no two on one node, and never
 * spans fewer racks than before.
 */
#pragma once

#include "base/arena.h"
#include "schema/metadata.h"

struct plan_node {
    int32_t id;
    struct bytes rack; /* null: none */
    bool takes;        /* new replicas may go there */
    /* The plan's own: replicas, and partitions that it is to lead. */
    int32_t replicas, firsts;
};

struct move {
    struct bytes topic;
    int32_t partition;
    struct int32_array from, to; /* nodes; the first is to lead */
};

struct move_plan {
    struct move *at; /* by topic and partition, as the metadata are */
    int32_t count;
    int32_t stuck; /* replicas that must leave and have nowhere to go */
};

struct plan_world {
    struct arena *arena;
    struct plan_node *nodes;
    int32_t node_count;
    const struct metadata_response_topics *topics;
    const struct plan_node *only; /* the one node that gets new replicas; NULL: any that takes */
};

/* Everything leaves the nodes that take nothing. */
struct move_plan plan_drain(struct plan_world *w);
/* Replicas, and then partitions to lead, are as many on each node as on the others, or one more. As few as possible move. */
struct move_plan plan_balance(struct plan_world *w);
