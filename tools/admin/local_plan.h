/* tools/admin/local_plan.h: runs the controller's planner in the command line, for Kafka and for Weir without a balancer. */
#pragma once

#include "tools/admin/balancer.h"

/* Responds to a dry run as the controller would, but lists all moves. They include the running moves that the goal must wait for.
 * Prints any error and returns an exit code; a refusal is in the response. */
int local_plan(struct cli *c, const struct alter_balancer_request *rq,
               struct alter_balancer_response *out);
