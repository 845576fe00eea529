/* broker/partition/produce_forward.h: forwards a produced batch from a non-leader to the partition's leader.
 *
 * WHY      After NOT_LEADER_OR_FOLLOWER a producer refreshes its metadata and backs off, librdkafka for 250 ms. From Produce version 10
 *          on, the response names the leader and clients retry there at once (KIP-951). Batches of older versions are forwarded
 *          instead, until the client's next metadata refresh. So a planned leadership transfer causes no producer errors.
 * ORDER    As in any leader change with several requests in flight, a batch that is forwarded twice may be overtaken. An idempotent
 *          producer's sequence numbers detect that, and the client is then redirected to the leader.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/image/image.h"
#include "broker/peers/peers.h"
#include "schema/produce.h"

/* Lives in the request's arena, and holds a reference to the request until done() returns. */
struct produce_forward {
    const struct produce_request *in;
    const struct image_topic *topic;
    const struct produce_request_partition *part;
    /* Called asynchronously with the leader's response, which is valid only during the call. If `answer` is NULL, the callback must send
     * `error` to the client. */
    void (*done)(struct produce_forward *p, const struct produce_response_partition *answer,
                 enum kafka_error error);
    /* Private to produce_forward.c. */
    struct request *rq;
    struct bytes head, frame;
    struct peer_call call;
    int tries;
};

/* Returns false, with no effect, if the batch cannot be forwarded. The client must then find the leader itself. */
bool produce_forward_start(struct request *rq, struct produce_forward *p);
