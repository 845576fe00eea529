/* tools/admin/move_plan.h: which replicas go where, when a node is to be emptied or all are to have as much as the others.
 *
 * Plans ask nobody: they are made of metadata. A partition of a user's topic keeps its number of replicas, has no two on one node, and never
 * spans fewer racks than before.
 */
#pragma once

#include "base/arena.h"
#include "schema/metadata.h"

struct plan_node {
    int32_t id;
    struct bytes rack; /* null: none */
    bool takes;        /* new replicas may go there */
    bool leaves;       /* it is drained, and takes nothing for good */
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

/* Everything leaves the nodes that take nothing. An internal topic loses a replica if too few nodes will remain; it grows again
 * when one joins. */
struct move_plan plan_drain(struct plan_world *w);
/* First each partition is spread over as many racks as possible. Within that, replicas and then preferred leaders are spread evenly
 * over the nodes. As few as possible move. */
struct move_plan plan_balance(struct plan_world *w);
