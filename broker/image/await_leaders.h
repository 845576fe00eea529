/* broker/image/await_leaders.h: delays a response until new partitions have leaders.
 *
 * A new partition's replicas need a few milliseconds to elect a leader. A client that finds none retries only after a long backoff.
 * So the response to a request that created partitions waits until this node knows their leaders, for at most AWAIT_LEADERS_MS_MAX;
 * the partitions are created either way. Metadata responses on every node wait too, because Kafka never shows a new partition
 * without a leader, and some clients cache such a response forever.
 *
 * A Metadata response also waits for failover if a leader's node has just gone down. A client that is sent to a dead node is slow
 * to retry (librdkafka takes a second). This wait ends AWAIT_SUCCESSORS_MS_MAX after the node was lost, because it also delays
 * later responses on the connection.
 *
 * OWNER    The request's core. Memory comes from the request's arena.
 */
#pragma once

#include "broker/core/request.h"

enum { AWAIT_LEADERS_MS_MAX = 500, AWAIT_SUCCESSORS_MS_MAX = 300 };

struct leaders_wanted {
    /* The names must live as long as the request. Null names, and topics missing from the core's image, are skipped. */
    const struct bytes *topics;
    int32_t count;
    int32_t timeout_ms;
    void (*then)(struct request *rq,
                 void *context); /* called before the response is sent; may be NULL */
    void *context;
};

/* Waits for the leaders. The caller passes in one of its references (holds) to the request, which is released when the wait ends.
 * Uses rq->handler_state until `then` is called. */
void await_leaders(struct request *rq, const struct leaders_wanted *wanted);
/* Returns how much longer a response may wait for partitions created by the core's newest image, or 0. */
int32_t await_leaders_ms_left(const struct core *c);
/* Returns how much longer a response may wait for failover, measured from when the core last lost a node, or 0. */
int32_t await_successors_ms_left(const struct core *c);
/* True if the leader's node is down and there are enough other replicas to elect a new leader. */
bool leader_needs_successor(const struct core *c, int32_t leader, int32_t replica_count);
