/* broker/image/await_leaders.h: new partitions are there for a client when they have leaders.
 *
 * Their replicas need some milliseconds to agree on one. A client that asks for it sooner is told to come again, which it
 * does much later. So the answer to a request that made partitions waits until this node has heard of their leaders, or for
 * AWAIT_LEADERS_MS_MAX: they are made in any case. So does a Metadata answer on any node, since Kafka never shows a new partition
 * without a leader, and some clients keep such an answer for ever.
 *
 * A Metadata answer also waits for the successor of a leader whose node was lost a moment ago. A client that is sent to a dead
 * node asks again late, librdkafka after a second. That wait ends AWAIT_SUCCESSORS_MS_MAX after the loss, because later answers
 * of the connection wait behind it.
 *
 * OWNER    The request's core. Memory is the request's.
 */
#pragma once

#include "broker/core/request.h"

enum { AWAIT_LEADERS_MS_MAX = 500, AWAIT_SUCCESSORS_MS_MAX = 300 };

struct leaders_wanted {
    /* Names that live as long as the request. Null ones, and topics that the core's image lacks, are not waited for. */
    const struct bytes *topics;
    int32_t count;
    int32_t timeout_ms;
    void (*then)(struct request *rq, void *context); /* before the answer leaves; may be NULL */
    void *context;
};

/* Takes over a hold of the request, and its handler_state until `then`. */
void await_leaders(struct request *rq, const struct leaders_wanted *wanted);
/* For how long partitions that came with the core's newest image may still be waited for; 0: no longer. */
int32_t await_leaders_ms_left(const struct core *c);
/* The same for successors of leaders that are not alive, counted from when the core last lost a node. */
int32_t await_successors_ms_left(const struct core *c);
/* This leader's node is not alive, and the other replicas are enough to elect another. */
bool leader_needs_successor(const struct core *c, int32_t leader, int32_t replica_count);
