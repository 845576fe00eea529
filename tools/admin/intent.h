/* tools/admin/intent.h: the steps that `cluster add`, `drain`, `balance`, `replace` and `topic alter -r` share.
 *
 * An intent is a goal such as "node 4 is leaving". The controller stores it and works towards it, and the command only watches. If the
 * cluster has no balancer, the command plans (local_plan.h) and starts the moves itself.
 *
 * The functions print their errors and return an exit code.
 */
#pragma once

#include "tools/admin/balancer.h"

struct intent {
    /* The caller sets the action with its node or topics, and loads the nodes. */
    struct alter_balancer_request request;
    struct cluster_nodes nodes;
    /* intent_plan() sets the rest. */
    bool has_balancer;
    struct alter_balancer_response preview;
    struct move_plan plan; /* the preview's moves */
};

/* Plans without changing anything. Refuses a plan in which a replica has no place, unless --force is given. */
int intent_plan(struct cli *c, struct intent *i);
/* Waits until the goal is reached, and prints the moves. With --dry-run, prints the plan and its effect on each node instead. */
int intent_run(struct cli *c, struct intent *i);

/* intent_run() for a cluster with a balancer; in intent_watch.c. */
int intent_state_and_watch(struct cli *c, struct intent *i);
