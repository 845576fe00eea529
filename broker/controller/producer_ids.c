/* broker/controller/producer_ids.c: allocates one producer id.
 *
 * The controller allocates the id as a metadata change. Any other node sends the controller an InitProducerId request. That request
 * has no transactional id, even if the producer is transactional.
 */
#include "broker/controller/producer_ids.h"

#include "schema/apis.h"
#include "schema/init_producer_id.h"

enum { UNUSED_TIMEOUT_MS = 60000 };

static void finish(struct producer_id_allocation *w)
{
    struct request *rq = w->rq;

    w->done(w);
    request_release(rq);
}

static void decide_producer_id(struct metadata *m, struct metadata_change *change)
{
    CONTAINER_OF(change, struct producer_id_allocation, change)->id = metadata_producer_id(m);
}

static void decided(struct metadata_change *change)
{
    struct producer_id_allocation *w = CONTAINER_OF(change, struct producer_id_allocation, change);

    w->id = change->err == OK ? w->id : -1;
    finish(w);
}

/* Cancels the call when the node is torn down before the response has arrived. */
static void given_up(struct request *rq)
{
    controller_call_cancel(&((struct producer_id_allocation *)rq->handler_state)->call);
}

static void answered(struct controller_call *call, struct bytes answer)
{
    struct producer_id_allocation *w = CONTAINER_OF(call, struct producer_id_allocation, call);
    struct init_producer_id_response out;

    w->rq->sent = NULL;
    w->rq->handler_state = NULL;
    if (controller_answer(w->rq->arena, API_INIT_PRODUCER_ID, answer, &out) &&
        out.error_code == KAFKA_NONE) {
        w->id = out.producer_id;
    }
    finish(w);
}

static bool ask_controller(struct producer_id_allocation *w)
{
    struct init_producer_id_request in;

    init_producer_id_request_init(&in);
    in.transactional_id = BYTES_NULL;
    in.transaction_timeout_ms = UNUSED_TIMEOUT_MS;
    w->call.frame = controller_frame(w->rq->arena, API_INIT_PRODUCER_ID, &in);
    if (w->call.frame.at == NULL) {
        return false;
    }
    w->call.done = answered;
    w->call.may_relay = true;
    w->rq->handler_state = w;
    w->rq->sent = given_up;
    controller_call_start(w->rq->core, &w->call);
    return true;
}

void producer_id_allocate(struct producer_id_allocation *w)
{
    w->id = -1;
    request_hold(w->rq);
    if (controller_is_elsewhere(w->rq->core)) {
        if (!ask_controller(w)) {
            finish(w);
        }
        return;
    }
    w->change.decide = decide_producer_id;
    w->change.done = decided;
    metadata_submit(w->rq->core, &w->change);
}
