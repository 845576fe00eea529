/* broker/clients/forward.c: sends a client's request to the controller, and relays the response.
 *
 * WHY      Clients send admin requests to any node. Forwarding the raw bytes needs no second encoding of requests or responses.
 * LOCAL    Changes to this node's loggers are not forwarded, nor is a request that this node must refuse (node.refuses_locally).
 *          If the controller does not respond, the local handler runs and reports why nothing was changed.
 * WAIT     The response waits until this node's metadata includes the change, because the client's next request relies on it.
 *          After CATCH_UP_US it is sent anyway, since the change is committed.
 * ACCESS   The controller checks the client's access. It is at least as strict as this node would be.
 * OWNER    The connection's core.
 */
#include "broker/clients/forward.h"

#include "broker/controller/controller_call.h"
#include "broker/core/node.h"
#include "broker/image/image.h"
#include "broker/security/access.h"
#include "broker/security/entry.h"
#include "broker/security/quota.h"
#include "protocol/frame.h"
#include "schema/alter_configs.h"
#include "schema/dispatch.h"
#include "schema/incremental_alter_configs.h"

enum { RESOURCE_BROKER_LOGGER = 8, LOOK_US = 1000, CATCH_UP_US = 2 * 1000 * 1000 };

struct forwarded {
    struct controller_call call;
    struct exchange *e;
    struct timer look; /* polls until this node's metadata includes the change */
    uint64_t until_us;
};

/* Returns true if the request must not be forwarded. Logger changes are not, because each node has its own loggers.
 * InitProducerId is not, because its handler contacts the controller itself when it needs to. */
static bool is_served_here(const struct request *rq)
{
    const struct incremental_alter_configs_request *in = rq->in;

    if (rq->api_key == API_INIT_PRODUCER_ID || rq->core->node->refuses_locally(rq)) {
        return true;
    }
    /* Below feature level 1 the controller may be an older build that ignores the caller's identity. No ACL can exist at that
     * level, so the local handler can deny the request. */
    if (rq->caller.checks == CALLER_DENIED_BY_DEFAULT &&
        !image_allows(rq->image, FEATURE_LEVEL_1)) {
        return true;
    }
    if (rq->api_key == API_CREATE_ACLS || rq->api_key == API_DELETE_ACLS) {
        return !access_is_enabled(rq->core->config) || !image_allows(rq->image, FEATURE_LEVEL_1);
    }
    for (int32_t i = 0; rq->api_key == API_INCREMENTAL_ALTER_CONFIGS && i < in->resources.len;
         i++) {
        if (in->resources.at[i].resource_type == RESOURCE_BROKER_LOGGER) {
            return true;
        }
    }
    return false;
}

/* Is `answer` a complete response frame with this request's correlation id? */
static bool answers(const struct exchange *e, struct bytes answer)
{
    struct wire_reader r = wire_reader_of(answer);
    uint32_t size = wire_u32(&r), correlation_id = wire_u32(&r);

    return r.err == OK && size == answer.len - FRAME_LENGTH_BYTES &&
           correlation_id == (uint32_t)e->rq.correlation_id;
}

/* Cancels the call when the node is torn down before the response has arrived. */
static void given_up(struct request *rq)
{
    struct forwarded *f = rq->handler_state;

    controller_call_cancel(&f->call);
    timer_wheel_cancel(&rq->core->timers, &f->look);
}

static void reply_when_known(struct timer *t)
{
    struct forwarded *f = CONTAINER_OF(t, struct forwarded, look);
    struct request *rq = &f->e->rq;

    if (image_version(rq->core->image) < f->call.version && rq->core->now_us < f->until_us) {
        core_timer(rq->core, t, LOOK_US);
        return;
    }
    rq->sent = NULL;
    request_release(rq);
}

static void arrived(struct controller_call *call, struct bytes answer)
{
    struct forwarded *f = CONTAINER_OF(call, struct forwarded, call);
    struct exchange *e = f->e;
    struct request *rq = &e->rq;

    if (!answers(e, answer)) {
        rq->sent = NULL;
        rq->handler_state = NULL;
        request_enter(rq, e->row);
        request_release(rq);
        return;
    }
    quota_request_forwarded(rq, answer);
    uint8_t *at = exchange_reply_alloc(e, answer.len);
    if (at == NULL) {
        request_close(rq, "no memory for the reply");
    } else {
        memcpy(at, answer.at, answer.len);
        e->one_slice = (struct env_slice){at, answer.len};
        e->slices = &e->one_slice;
        e->slice_count = 1;
    }
    f->until_us = rq->core->now_us + CATCH_UP_US;
    f->look = (struct timer){.fire = reply_when_known};
    reply_when_known(&f->look);
}

bool forward_request(struct exchange *e, struct bytes frame)
{
    if (!controller_is_elsewhere(e->rq.core)) {
        return false;
    }
    access_classify(e->rq.core->config, &e->rq.caller);
    if (is_served_here(&e->rq)) {
        return false;
    }
    struct forwarded *f = ARENA_NEW(&e->arena, struct forwarded);
    struct bytes head = controller_head_with_id(&e->arena, e->rq.core->env,
                                                controller_head(&e->arena, &e->rq.caller));
    if (f == NULL || head.at == NULL) {
        return false; /* out of memory: the connection will be closed */
    }
    f->e = e;
    e->rq.handler_state = f;
    e->rq.sent = given_up;
    f->call.frame = frame;
    f->call.head = head;
    f->call.done = arrived;
    request_hold(&e->rq);
    controller_call_start(e->rq.core, &f->call);
    return true;
}
