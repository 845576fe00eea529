/* broker/handlers/registry_request.c: RegistryRequest, one of Weir's own requests: the schema registry's REST API over a Kafka
 * connection. The registry checks the caller's rights.
 */
#include "schema/registry_request.h"
#include "broker/handlers/handler.h"
#include "broker/registry/registry_service.h"

struct relay {
    struct registry_exchange exchange;
    struct request *rq;
};

static void take_result(const struct relay *r)
{
    struct registry_request_response *out = r->rq->out;

    out->status = (int16_t)r->exchange.status;
    out->body = arena_copy(r->rq->arena, r->exchange.response);
}

static void answered(struct registry_exchange *x)
{
    const struct relay *r = CONTAINER_OF(x, struct relay, exchange);

    take_result(r);
    r->rq->sent = NULL;
    request_release(r->rq);
}

static void torn_down(struct request *rq)
{
    registry_cancel(&((struct relay *)rq->handler_state)->exchange);
}

void handle_registry_request(struct request *rq, const struct registry_request_request *in,
                             struct registry_request_response *out)
{
    struct relay *r = ARENA_NEW(rq->arena, struct relay);

    (void)out;
    if (r == NULL) {
        return;
    }
    *r = (struct relay){.exchange = {.caller = &rq->caller,
                                     .client_id = rq->client_id,
                                     .method = in->method,
                                     .target = in->target,
                                     .body = in->body,
                                     .done = answered},
                        .rq = rq};
    if (registry_start(rq->core, &r->exchange)) {
        take_result(r);
        return;
    }
    rq->handler_state = r;
    rq->sent = torn_down;
    request_hold(rq);
}
