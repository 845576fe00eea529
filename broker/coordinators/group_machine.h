/* broker/coordinators/group_machine.h: the group coordinator (broker/coordinators/groups/) as a machine of each partition of
 * __consumer_offsets (broker/partition/machine.h).
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"
#include "broker/coordinators/groups/groups.h"
#include "broker/partition/machine.h"

extern const struct machine_kind group_machine;

/* A request for the coordinator of a group. NULL: the request's arena is exhausted. */
struct coordinator_request *group_request_new(struct request *rq, const void *in, void *out,
                                              group_operation *operation);
/* For coordinator_request.refusal: UNSUPPORTED_VERSION if group.coordinator.rebalance.protocols lacks "consumer". */
enum kafka_error group_consumer_protocol_refusal(const struct request *rq);

/* Serves a call, now or later; refuses it while loading. */
void group_machine_run(struct machine *m, struct coordinator_call *call,
                       group_operation *operation);
/* The groups of one partition; NULL while loading or stopped. */
const struct groups *group_machine_groups(const struct machine *m);
