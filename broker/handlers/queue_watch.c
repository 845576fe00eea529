/* broker/handlers/queue_watch.c: QueueWatch, one of Weir's own requests: waits until a partition of an SQS queue may have a message.
 * broker/sqs/route/partition_watch.c sends it.
 *
 * A group without state on a partition counts as having a backlog. The receive that follows creates the state, as its user.
 */
#include "schema/queue_watch.h"
#include "broker/handlers/handler.h"

#include "broker/queues/share_call.h"
#include "broker/sqs/route/partition_watch.h"
#include "broker/sqs/route/queue_access.h"

/* A share call has one group, so each partition needs its own. */
struct watched {
    struct watching *all;
    struct share_call call;
    struct share_part part;
};

struct watching {
    struct request *rq;
    struct watched *at;
    int8_t *results;
    int32_t started; /* number of elements of `at` whose call has started */
    bool is_over;
};

static enum watch_result result_of(const struct share_part *part)
{
    if (part->result.error != KAFKA_NONE) {
        return part->result.error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ? WATCH_BACKLOG
                                                                      : WATCH_FAILED;
    }
    return !part->result.is_ready    ? WATCH_NOTHING
           : part->result.has_waited ? WATCH_ARRIVED
                                     : WATCH_BACKLOG;
}

static void stop_all(struct watching *w)
{
    if (!w->is_over) {
        w->is_over = true;
        for (int32_t i = 0; i < w->started; i++) {
            share_call_stop_waiting(&w->at[i].call);
        }
    }
}

static void ended(struct share_call *call)
{
    struct watched *one = CONTAINER_OF(call, struct watched, call);
    struct watching *w = one->all;

    w->results[one - w->at] = (int8_t)result_of(&one->part);
    stop_all(w);
    request_release(w->rq);
}

static void sent(struct request *rq)
{
    struct watching *w = rq->handler_state;

    for (int32_t i = 0; i < w->started; i++) {
        share_call_end(&w->at[i].call);
    }
}

/* Once one call has ended, the remaining calls check their partitions without waiting. So a
 * response reports all partitions that have a backlog. */
static void start_next(struct watching *w, const struct queue_watch_request *in)
{
    const struct queue_watch_request_partition *wanted = &in->partitions.at[w->started];
    struct watched *one = &w->at[w->started++];
    uint64_t wait_us = (uint64_t)MIN(MAX(in->wait_ms, 0), (int32_t)WATCH_WAIT_MS) * US_PER_MS;

    one->all = w;
    one->part.request.topic_id = wanted->topic_id;
    one->part.request.partition = wanted->partition;
    one->part.result.error =
        queue_access(w->rq, wanted->topic_id, wanted->partition, ACL_READ, &one->call.group);
    if (one->part.result.error != KAFKA_NONE) {
        one->part.result.error = KAFKA_UNKNOWN_TOPIC_ID;
    }
    one->part.request.acquire = one->part.result.error == KAFKA_NONE;
    one->call.core = w->rq->core;
    one->call.parts = &one->part;
    one->call.count = 1;
    one->call.records_max = 1;
    one->call.wait_us = w->is_over ? 0 : wait_us;
    one->call.receive = (struct share_receive){.is_wanted = true, .only_watches = true};
    one->call.done = ended;
    request_hold(w->rq);
    share_call_start(&one->call);
}

void handle_queue_watch(struct request *rq, const struct queue_watch_request *in,
                        struct queue_watch_response *out)
{
    int32_t count = in->partitions.len;

    if (count > WATCH_PARTITIONS_MAX) {
        out->error_code = KAFKA_INVALID_REQUEST;
        return;
    }
    struct watching *w = ARENA_NEW(rq->arena, struct watching);
    struct watched *at = ARENA_ARRAY(rq->arena, struct watched, count);
    int8_t *results = ARENA_ARRAY(rq->arena, int8_t, count);

    if (w == NULL || at == NULL || results == NULL) {
        return;
    }
    *w = (struct watching){.rq = rq, .at = at, .results = results};
    out->results.at = results;
    out->results.len = count;
    rq->handler_state = w;
    rq->sent = sent;
    while (w->started < count) {
        start_next(w, in);
    }
}
