/* broker/security/quota.h: enforces client quotas.
 *
 * As in Kafka, a request over its quota is served. Its response carries throttle_time_ms, and its connection is not read for that
 * long (request.throttle_ms). Quotas are per broker, except that the controller enforces controller_mutation_rate. Without any
 * quota in the cluster, each function returns after one check.
 */
#pragma once

#include "broker/core/request.h"

struct dispatch_row;

/* ---- for broker/clients/dispatch.c, on the request's core ---- */

/* Call before the handler. Lowers a fetch's max_bytes to the client's burst. If the client is over its fetch quota already, sets
 * rq->throttle_ms, and the Fetch handler then returns no records. Returns `began_us` for quota_request_handled(). */
uint64_t quota_request_begins(struct request *rq);
/* Call when the handler has returned, to measure its CPU time. */
void quota_request_handled(struct request *rq, uint64_t began_us);
/* When the response is complete: charges bytes and time, and sets rq->throttle_ms and the response's throttle_time_ms. */
void quota_request_ends(struct request *rq, const struct dispatch_row *row);
/* Applies the throttle time in the controller's response to a forwarded request to the local connection. The frame includes its size. */
void quota_request_forwarded(struct request *rq, struct bytes answer);

/* ---- elsewhere ---- */

#define QUOTA_MUTATION_MESSAGE \
    BYTES("The controller_mutation_rate quota is exceeded. Retry after the throttle time.")

/* Inside a metadata decision for CreateTopics, CreatePartitions or DeleteTopics: charges for one topic's partitions. False: refuse
 * this topic with THROTTLING_QUOTA_EXCEEDED. Request versions without that error are only throttled. */
bool quota_admits_mutation(struct core *controller, struct request *rq, int32_t partitions);

/* Charges the same quota, on this broker, for a topic that a Metadata request would auto-create. False: do not create it now. */
bool quota_admits_auto_creation(struct request *rq);

/* The burst allowance of a connection_creation_rate quota, as nanoseconds' worth of the rate. */
uint64_t quota_connection_burst_ns(const struct config *config);
/* Counts a new connection. False: its address is over its connection_creation_rate. */
bool quota_admits_connection(struct core *c, const struct env_address *peer);
