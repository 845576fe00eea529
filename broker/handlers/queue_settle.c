/* broker/handlers/queue_settle.c: QueueSettle, one of Weir's own requests: uses receipts of a partition of an SQS queue that this node
 * leads. broker/sqs/route/queue_fanout.c sends it.
 */
#include "schema/queue_settle.h"
#include "broker/handlers/handler.h"

#include "broker/queues/share_call.h"
#include "broker/sqs/route/queue_access.h"
#include "broker/sqs/route/queue_ops.h"

struct settling {
    struct request *rq;
    struct share_call call;
    struct share_part part;
};

static enum queue_outcome outcome_of(const struct share_receipt *receipt)
{
    switch (receipt->result) {
    case SHARE_RECEIPT_DONE:
        return QUEUE_SETTLED;
    case SHARE_RECEIPT_GONE:
        return receipt->action == SHARE_RECEIPT_DELETE ? QUEUE_SETTLED : QUEUE_NOT_IN_FLIGHT;
    case SHARE_RECEIPT_EXPIRED:
        return QUEUE_RECEIPT_OUTDATED;
    case SHARE_RECEIPT_TOO_LONG:
        return QUEUE_HIDDEN_TOO_LONG;
    case SHARE_RECEIPT_INVALID:
        break;
    }
    return QUEUE_RECEIPT_UNKNOWN;
}

static void settled(struct share_call *call)
{
    struct settling *s = CONTAINER_OF(call, struct settling, call);
    struct queue_settle_response *out = s->rq->out;
    int8_t *outcomes = ARENA_ARRAY(s->rq->arena, int8_t, s->part.request.receipt_count);

    out->error_code = s->part.result.ack_error;
    if (outcomes != NULL && out->error_code == KAFKA_NONE) {
        for (int32_t i = 0; i < s->part.request.receipt_count; i++) {
            outcomes[i] = (int8_t)outcome_of(&s->part.request.receipts[i]);
        }
        out->outcomes.at = outcomes;
        out->outcomes.len = s->part.request.receipt_count;
    }
    request_release(s->rq);
}

static void sent(struct request *rq)
{
    share_call_end(&((struct settling *)rq->handler_state)->call);
}

/* Returns false if the request is invalid, or the arena is exhausted. */
static bool read_receipts(struct arena *a, const struct queue_settle_request *in,
                          struct share_part *part)
{
    static const enum share_receipt_action actions[] = {[QUEUE_DELETE] = SHARE_RECEIPT_DELETE,
                                                        [QUEUE_CHANGE_VISIBILITY] =
                                                            SHARE_RECEIPT_HIDE,
                                                        [QUEUE_UNDO_RECEIVE] = SHARE_RECEIPT_UNDO};

    if (in->action < 0 || (size_t)in->action >= COUNT_OF(actions) || in->receipts.len == 0 ||
        in->receipts.len > SHARE_PART_RECEIPTS_MAX) {
        return false;
    }
    part->request.receipts = ARENA_ARRAY(a, struct share_receipt, in->receipts.len);
    part->request.receipt_count = in->receipts.len;
    for (int32_t i = 0; part->request.receipts != NULL && i < in->receipts.len; i++) {
        const struct queue_settle_request_receipt *r = &in->receipts.at[i];

        part->request.receipts[i] = (struct share_receipt){.offset = r->offset,
                                                           .state_epoch = r->state_epoch,
                                                           .delivery_count = r->receive_count,
                                                           .action = actions[in->action],
                                                           .hide_ms = MAX(r->hide_ms, 0)};
    }
    return part->request.receipts != NULL;
}

void handle_queue_settle(struct request *rq, const struct queue_settle_request *in,
                         struct queue_settle_response *out)
{
    struct settling *s = ARENA_NEW(rq->arena, struct settling);

    if (s == NULL) {
        return;
    }
    out->error_code = read_receipts(rq->arena, in, &s->part)
                          ? queue_access(rq, in->topic_id, in->partition, ACL_READ, &s->call.group)
                          : KAFKA_INVALID_REQUEST;
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    s->rq = rq;
    s->part.request.topic_id = in->topic_id;
    s->part.request.partition = in->partition;
    s->call.core = rq->core;
    s->call.caller = &rq->caller;
    s->call.parts = &s->part;
    s->call.count = 1;
    s->call.done = settled;
    rq->handler_state = s;
    rq->sent = sent;
    request_hold(rq);
    share_call_start(&s->call);
}
