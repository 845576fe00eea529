/* broker/sqs/route/routed_call.c: the attempts of a routed call. Each one uses the core's latest image and leader table.
 *
 * One timer serves the pause before an attempt, the deadline while the call waits for room, and the report of a failure.
 */
#include "broker/sqs/route/routed_call.h"

#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "protocol/frame.h"
#include "schema/apis.h"

/* The first retries come quickly, because the leader of a new queue is known within milliseconds. */
enum { RETRY_US_FIRST = 2 * US_PER_MS, RETRY_DOUBLINGS_MAX = 5 };

static void attempt(struct routed_call *call);

/* ---- quotas ---- */

static uint64_t pause_key(const struct routed_call *call)
{
    const struct caller *caller = call->caller == NULL ? &CALLER_NODE : call->caller;

    return bytes_hash(caller_principal(caller), call->router->seed + (uint64_t)call->api);
}

/* If two users share a slot, one loses a pause. The leader still has that user's debt, so the next pause is longer. */
static void note_throttle(const struct routed_call *call)
{
    struct sqs_router *r = call->router;
    uint64_t key = pause_key(call);

    r->pauses[key % ROUTER_PAUSE_SLOTS] =
        (struct route_pause){key, r->core->now_us + (uint64_t)call->client.throttle_ms * US_PER_MS};
}

static uint64_t paused_until_us(const struct routed_call *call)
{
    uint64_t key = pause_key(call);
    const struct route_pause *pause = &call->router->pauses[key % ROUTER_PAUSE_SLOTS];

    return pause->key == key ? pause->until_us : 0;
}

/* ---- ending ---- */

/* Gives the call's place among those in flight to the next ones that wait. */
static void leave_flight(struct routed_call *call)
{
    struct sqs_router *r = call->router;

    if (!call->is_in_flight) {
        return;
    }
    call->is_in_flight = false;
    r->calls_in_flight--;
    while (r->calls_in_flight < ROUTED_CALLS_MAX && !list_empty(&r->calls_waiting) &&
           !r->core->node->closing) {
        struct routed_call *next =
            CONTAINER_OF(list_take(&r->calls_waiting), struct routed_call, link);

        timer_wheel_cancel(&r->core->timers, &next->timer);
        attempt(next);
    }
}

void routed_call_cancel(struct routed_call *call)
{
    struct sqs_router *r = call->router;

    if (r == NULL) {
        return;
    }
    broker_call_cancel(&call->call);
    timer_wheel_cancel(&r->core->timers, &call->timer);
    if (list_linked(&call->link)) {
        list_remove(&r->calls_waiting, &call->link);
    }
    leave_flight(call);
    call->router = NULL;
}

static void end(struct routed_call *call, enum kafka_error error)
{
    routed_call_cancel(call);
    call->done(call, error);
}

static void timer_ends(struct timer *t)
{
    struct routed_call *call = CONTAINER_OF(t, struct routed_call, timer);

    end(call, call->error);
}

static void end_at(struct routed_call *call, uint64_t due_us, enum kafka_error error)
{
    call->error = error;
    call->timer.fire = timer_ends;
    timer_wheel_add(&call->router->core->timers, &call->timer, due_us);
}

static void end_soon(struct routed_call *call, enum kafka_error error)
{
    end_at(call, call->router->core->now_us, error);
}

/* ---- attempts ---- */

static void timer_attempts(struct timer *t)
{
    attempt(CONTAINER_OF(t, struct routed_call, timer));
}

static void attempt_at(struct routed_call *call, uint64_t due_us)
{
    call->timer.fire = timer_attempts;
    timer_wheel_add(&call->router->core->timers, &call->timer, due_us);
}

static void retry(struct routed_call *call, enum kafka_error error)
{
    struct core *c = call->router->core;
    uint64_t due_us =
        c->now_us + ((uint64_t)RETRY_US_FIRST << MIN(call->attempts, (int)RETRY_DOUBLINGS_MAX));

    call->attempts++;
    if (call->tries_once || due_us >= call->until_us || c->stopping) {
        /* The leader may lag behind this node's metadata, so its word is no proof that the queue is gone. */
        end_soon(call, error == KAFKA_UNKNOWN_TOPIC_ID ? KAFKA_LEADER_NOT_AVAILABLE : error);
    } else {
        c->stats.sqs_retries++;
        attempt_at(call, due_us);
    }
}

static enum kafka_error read_response(struct routed_call *call)
{
    struct wire_reader reader = wire_reader_of(call->client.response);

    if (call->client.throttle_ms > 0) {
        note_throttle(call);
    }
    return message_read(&reader, call->arena, api_find(call->api)->response, call->client.version,
                        call->out) == OK
               ? call->error_of(call)
               : KAFKA_NETWORK_EXCEPTION;
}

static void answered(struct broker_call *inner, enum err e)
{
    struct routed_call *call = CONTAINER_OF(inner, struct routed_call, call);
    enum kafka_error error = e == OK ? read_response(call) : KAFKA_NETWORK_EXCEPTION;

    if (error == KAFKA_NONE || error == KAFKA_THROTTLING_QUOTA_EXCEEDED ||
        !kafka_error_info(error)->retriable) {
        end(call, error);
        return;
    }
    leave_flight(call);
    call->tries_once = call->tries_once || call->arena->exhausted;
    retry(call, error);
}

static void send_to(struct routed_call *call, int32_t leader)
{
    call->is_in_flight = true;
    call->router->calls_in_flight++;
    call->call = (struct broker_call){.caller = call->caller,
                                      .api = call->api,
                                      .of_client = &call->client,
                                      .arena = call->arena,
                                      .timeout_us = ROUTED_ATTEMPT_US,
                                      .topic_id = call->topic_id,
                                      .partition = call->partition,
                                      .done = answered};
    broker_call_start(call->router->core, leader, &call->call);
}

/* Never calls done() itself. */
static void attempt(struct routed_call *call)
{
    struct sqs_router *r = call->router;
    const struct image *image = r->core->image;
    const struct image_topic *topic = call->api == API_PRODUCE || call->is_for_any_topic
                                          ? image_topic_by_id(image, call->topic_id)
                                          : route_queue_topic(image, call->topic_id);
    int32_t leader = leader_of(topic, call->partition).broker;
    uint64_t paused_us = paused_until_us(call);

    if (topic == NULL) {
        end_soon(call, KAFKA_UNKNOWN_TOPIC_ID);
    } else if (paused_us > r->core->now_us && paused_us >= call->until_us) {
        end_soon(call, KAFKA_THROTTLING_QUOTA_EXCEEDED);
    } else if (paused_us > r->core->now_us) {
        attempt_at(call, paused_us);
    } else if (leader < 0) {
        retry(call, KAFKA_LEADER_NOT_AVAILABLE);
    } else if (r->calls_in_flight >= ROUTED_CALLS_MAX) {
        list_add_last(&r->calls_waiting, &call->link);
        end_at(call, call->until_us, KAFKA_REQUEST_TIMED_OUT);
    } else {
        send_to(call, leader);
    }
}

void routed_call_start(struct sqs_router *r, struct routed_call *call, const void *in)
{
    const struct api_info *api = api_find(call->api);

    ASSERT_ON_CORE(r->core);
    ASSERT(call->router == NULL && r->core->image != NULL);
    call->router = r;
    call->attempts = 0;
    call->client = (struct client_request){
        .version = api->last_stable,
        .request = message_bytes(call->arena, api->request, api->last_stable, in)};
    if (call->arena->exhausted) {
        end_soon(call, KAFKA_THROTTLING_QUOTA_EXCEEDED);
    } else {
        attempt(call);
    }
}

const struct caller *route_caller_copy(struct arena *a, const struct caller *caller)
{
    struct caller *copy = ARENA_NEW(a, struct caller);

    if (copy != NULL) {
        *copy = caller == NULL ? CALLER_NODE : *caller;
        copy->principal = arena_copy(a, copy->principal);
        copy->listener = arena_copy(a, copy->listener);
    }
    return a->exhausted ? NULL : copy;
}
