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
/* Throttles the client's connection after a forwarded request, by the throttle time in the controller's response. `answer` is the
 * response frame, including its size. */
void quota_request_forwarded(struct request *rq, struct bytes answer);

/* ---- elsewhere ---- */

#define QUOTA_MUTATION_MESSAGE \
    BYTES("The controller_mutation_rate quota is exceeded. Retry after the throttle time.")

/* Charges controller_mutation_rate for the partitions of one topic. Call it inside decide() for CreateTopics, CreatePartitions or
 * DeleteTopics. Returns false if the topic must be refused with THROTTLING_QUOTA_EXCEEDED. Request versions that lack that error are
 * only throttled. */
bool quota_admits_mutation(struct core *controller, struct request *rq, int32_t partitions);

/* Charges controller_mutation_rate, on this broker, for a topic that a Metadata request would auto-create. Returns false if the topic
 * must not be created now. */
bool quota_admits_auto_creation(struct request *rq);

/* Returns the burst that a connection_creation_rate quota allows, as a time: the burst is the connections allowed in that many
 * nanoseconds. */
uint64_t quota_connection_burst_ns(const struct config *config);
/* Counts a new connection. Returns false if the peer's address is over its connection_creation_rate. */
bool quota_admits_connection(struct core *c, const struct env_address *peer);
