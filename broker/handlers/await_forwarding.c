/* broker/handlers/await_forwarding.c: AwaitForwarding, one of Weir's own requests: waits for the forwarders of a partition.
 *
 * Only nodes send it. The operation that waits has checked its user's rights before.
 */
#include "schema/await_forwarding.h"
#include "broker/handlers/handler.h"

#include "broker/sqs/forward/forwarders.h"

enum { TIMEOUT_MS_MAX = 30 * 1000 };

struct await {
    struct forward_waiter waiter;
    struct request *rq;
};

static void awaited(struct forward_waiter *w)
{
    struct request *rq = CONTAINER_OF(w, struct await, waiter)->rq;
    struct await_forwarding_response *out = rq->out;

    out->error_code = w->error;
    out->is_started = w->is_started;
    out->paused = bytes_of(w->paused);
    request_release(rq);
}

void handle_await_forwarding(struct request *rq, const struct await_forwarding_request *in,
                             struct await_forwarding_response *out)
{
    struct await *a = ARENA_NEW(rq->arena, struct await);

    (void)out;
    if (a == NULL) {
        return;
    }
    a->rq = rq;
    a->waiter = (struct forward_waiter){
        .topic_id = in->topic_id,
        .partition = in->partition,
        .metadata_version = in->metadata_version,
        .offset = in->offset,
        .forwarding_id = in->forwarding_id,
        .timeout_us = (uint64_t)MIN(MAX(in->timeout_ms, 0), (int32_t)TIMEOUT_MS_MAX) * US_PER_MS,
        .done = awaited};
    request_hold(rq);
    forward_waiter_start(rq->core, &a->waiter);
}
