/* broker/partition/marker_call.h: writes a transaction marker to a partition whose leader may be any node of the cluster.
 *
 * The result is as for a local marker (broker/partition/marker.h): KAFKA_NONE once a majority has it, or if it is not needed.
 * If no response arrives, the marker may or may not be written. The error is then NOT_LEADER_OR_FOLLOWER, and the caller retries.
 * The earlier request cannot end a later transaction, however late it arrives.
 */
#pragma once

#include "broker/partition/marker.h"
#include "broker/peers/peers.h"

/* A request to write one marker. The struct must stay valid until done() is called. That happens exactly once, unless the node shuts
 * down first, and may happen inside marker_call_start(). */
struct marker_call {
    struct marker
        marker; /* the caller sets op.topic_id, op.partition and end; `error` is the result */
    void (*done)(struct marker_call *m);
    /* Private to marker_call.c. */
    struct core *core;
    int32_t leader;
    struct peer_call call;
};

/* Sends the marker to node `leader`, which is the partition's leader as far as this node knows. */
void marker_call_start(struct core *c, int32_t leader, struct marker_call *m);

/* Handles a marker request on the leader's node. Registered in the peer handler table of broker/node_modules.c. */
void marker_serve_peer(struct core *on, const struct peer_message *m, struct peer_request *q);
/* At shutdown, when no core runs: frees the pending markers from other nodes. */
void remote_markers_free(struct core *c);
