/* broker/coordinators/group_machine.h: runs the group coordinator (broker/coordinators/groups/) as the state machine
 * (broker/partition/machine.h) of each __consumer_offsets partition.
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"
#include "broker/coordinators/groups/groups.h"
#include "broker/partition/machine.h"

extern const struct machine_kind group_machine;

/* Creates a request for a group's coordinator. Returns NULL if the request's arena is exhausted. */
struct coordinator_request *group_request_new(struct request *rq, const void *in, void *out,
                                              group_operation *operation);
/* Returns the value for coordinator_request.refusal. It is UNSUPPORTED_VERSION if group.coordinator.rebalance.protocols does not list
 * "consumer". */
enum kafka_error group_consumer_protocol_refusal(const struct request *rq);
/* Like group_consumer_protocol_refusal(), for "streams". Also returns UNSUPPORTED_VERSION while streams.version is 0. */
enum kafka_error group_streams_protocol_refusal(const struct request *rq);

/* Serves a call, now or later. Rejects it while the coordinator is loading. */
void group_machine_run(struct machine *m, struct coordinator_call *call,
                       group_operation *operation);
/* Returns the groups of one partition, or NULL if its coordinator is loading or stopped. */
const struct groups *group_machine_groups(const struct machine *m);
/* For an active machine: true until the first offsets of promoted topics are durably deleted (protocol/first_offsets.h). */
bool group_machine_awaits_promotion(const struct machine *m);
