/* broker/controller/unclean_election.h: ElectLeaders with one of the unclean types (protocol/election_type.h).
 *
 * The replicas are surveyed (survey.h), and a partition that cannot get a leader otherwise gets a forced recovery (takeover.h).
 * The answer waits until the new leaders serve, or until the request's timeout.
 *
 * OWNER  The request's core, on the controller; core 0 decides.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/elect_leaders.h"

/* Runs the election. `out` lists the partitions and receives their results. done() is called once, possibly before this function
 * returns. It is not called if the arena is exhausted or the node is torn down. The election keeps the request alive until it ends,
 * and uses rq->sent and rq->handler_state. */
void unclean_election(struct request *rq, const struct elect_leaders_request *in,
                      struct elect_leaders_response *out,
                      void (*done)(const struct elect_leaders_request *in,
                                   struct elect_leaders_response *out));
