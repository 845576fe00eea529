/* broker/partition/produce_forward.h: a batch that came to the wrong node goes to the one that leads its partition.
 *
 * WHY      A producer that is told NOT_LEADER_OR_FOLLOWER asks for metadata and waits before it tries again: librdkafka a quarter
 *          of a second. From Produce version 10 on the answer names the leader, and clients go there at once (KIP-951). The
 *          batches of older requests are passed on instead, until the client asks for metadata by itself. So a leader that
 *          moves on purpose costs no producer an error.
 * ORDER    As with any leader that moves while a producer has several requests under way: one that had to look for the leader twice
 *          may be overtaken. The sequence numbers of an idempotent producer show it, and then the client is to ask the leader
 *          itself.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/image/image.h"
#include "broker/peers/peers.h"
#include "schema/produce.h"

/* Lives in the request's arena; the request holds itself for it. */
struct produce_forward {
    const struct produce_request *in;
    const struct image_topic *topic;
    const struct produce_request_partition *part;
    /* Later. `answer`: there during the call only. NULL: the leader did not answer, or cannot: `error` says what the client is
     * told. */
    void (*done)(struct produce_forward *p, const struct produce_response_partition *answer,
                 enum kafka_error error);
    /* produce_forward.c's own from here on. */
    struct request *rq;
    struct bytes head, frame;
    struct peer_call call;
    int tries;
};

/* False: nothing happened, the client is to find the leader. */
bool produce_forward_start(struct request *rq, struct produce_forward *p);
