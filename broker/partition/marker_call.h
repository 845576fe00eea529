/* broker/partition/marker_call.h: a marker for a partition that any node of the cluster leads.
 *
 * ANSWERED As a marker of this node (broker/partition/marker.h): KAFKA_NONE when a majority has it, or when it is
 *          not needed.
 * UNKNOWN  Where no answer came it may have been written or not: the error is NOT_LEADER_OR_FOLLOWER, and the caller sends it again.
 *          The one whose answer got lost can't do harm later, to another transaction.
 */
#pragma once

#include "broker/partition/marker.h"
#include "broker/peers/peers.h"

/* Lives until done(), which is called once, perhaps inside marker_call_start(), but for a node that is taken apart. */
struct marker_call {
    struct marker
        marker; /* op.topic_id, op.partition and end are the caller's to set; error is the answer */
    void (*done)(struct marker_call *m);
    /* marker_call.c's own. */
    struct core *core;
    int32_t leader;
    struct peer_call call;
};

/* leader: the node that leads the partition, as far as this one knows. */
void marker_call_start(struct core *c, int32_t leader, struct marker_call *m);

/* On the leader's node: for the table of takers in broker/node_life.c. */
void marker_asked(struct core *on, const struct peer_message *m, struct peer_request *q);
/* No core runs any more: the memory of markers that came from other nodes. */
void markers_asked_free(struct core *c);
