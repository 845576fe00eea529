/* broker/sqs/forward/forwarding_call.c: calls to the controller and to partition leaders, retried until a deadline.
 *
 * Every change may be sent twice, because the controller can change while it decides.
 */
#include "broker/sqs/forward/forwarding_call.h"

#include "broker/image/leaders.h"
#include "schema/apis.h"

enum {
    KNOWN_CATCH_UP_US = 1 * US_PER_S,
    MISSING_CATCH_UP_US = 10 * US_PER_S,
    CHANGE_US = 15 * US_PER_S,
    OWN_CHANGE_US = 5 * US_PER_S,
    CHANGE_RETRY_US = 100 * US_PER_MS,
    AWAIT_RETRY_US_MIN = 2 * US_PER_MS,
    AWAIT_RETRY_SHARE = 8, /* a retry comes after this fraction of the time already spent */
    AWAIT_RESPONSE_US = 200 * US_PER_MS, /* beyond the leader's own timeout */
};

void forwarding_call_cancel(struct forwarding_call *fc)
{
    metadata_sync_cancel(&fc->sync);
    broker_call_cancel(&fc->remote);
    timer_wheel_cancel(&fc->call->core->timers, &fc->timer);
}

enum sqs_error forwarding_error_of(const struct sqs_call *call, enum kafka_error error)
{
    switch ((int)error) {
    case KAFKA_INVALID_REQUEST:
    case KAFKA_INVALID_RECORD:
    case KAFKA_MESSAGE_TOO_LARGE:
    case KAFKA_TOPIC_DELETION_DISABLED:
        return call->protocol == SQS_PROTOCOL_QUERY ? SNS_INVALID_PARAMETER
                                                    : SQS_INVALID_PARAMETER_VALUE;
    case KAFKA_TOPIC_AUTHORIZATION_FAILED:
    case KAFKA_GROUP_AUTHORIZATION_FAILED:
        return SQS_ACCESS_DENIED;
    case KAFKA_THROTTLING_QUOTA_EXCEEDED:
        return SQS_THROTTLED;
    case KAFKA_UNSUPPORTED_VERSION:
        return SQS_UNSUPPORTED_OPERATION;
    default:
        return SQS_UNAVAILABLE;
    }
}

/* Returns false if there is no time for it. */
static bool retry_later(struct forwarding_call *fc, uint64_t delay_us,
                        void (*fire)(struct timer *t))
{
    struct core *c = fc->call->core;

    if (c->stopping || c->now_us + delay_us >= fc->until_us) {
        return false;
    }
    fc->timer.fire = fire;
    core_timer(c, &fc->timer, delay_us);
    return true;
}

static uint64_t time_left_us(const struct forwarding_call *fc)
{
    uint64_t now_us = fc->call->core->now_us;

    return MAX(fc->until_us, now_us + US_PER_MS) - now_us;
}

/* ---- catching up ---- */

static void caught_up(struct metadata_sync *sync, enum err e)
{
    struct forwarding_call *fc = CONTAINER_OF(sync, struct forwarding_call, sync);

    fc->is_current = e == OK;
    fc->then(fc);
}

void forwarding_catch_up(struct forwarding_call *fc, bool is_missing, forwarding_step *then)
{
    fc->then = then;
    fc->sync.done = caught_up;
    if (metadata_sync_is_needed(fc->call->core)) {
        metadata_sync_start(fc->call->core, &fc->sync,
                            is_missing ? MISSING_CATCH_UP_US : KNOWN_CATCH_UP_US);
    } else {
        caught_up(&fc->sync, OK);
    }
}

void forwarding_fail_missing(struct forwarding_call *fc, enum sqs_error error, const char *message)
{
    (void)(fc->is_current ? sqs_fail(fc->call, error, "%s", message)
                          : sqs_fail(fc->call, SQS_UNAVAILABLE,
                                     "This node has no contact with the cluster's controller. Try "
                                     "again."));
}

/* ---- changes ---- */

static void send_change(struct timer *t);

static void change_answered(struct broker_call *remote, enum err e)
{
    struct forwarding_call *fc = CONTAINER_OF(remote, struct forwarding_call, remote);
    const struct forwarding_exchange *x = &fc->exchange;
    struct wire_reader reader = wire_reader_of(fc->encoded.response);
    struct sqs_call *call = fc->call;

    if (e != OK || message_read(&reader, call->arena, x->response_type, 0, x->response) != OK) {
        (void)sqs_fail(call, SQS_UNAVAILABLE,
                       "The cluster's controller did not confirm the change. Try again.");
    } else if (*x->error == KAFKA_NONE) {
        fc->sync.done = caught_up;
        metadata_sync_await(call->core, &fc->sync, *x->metadata_version, OWN_CHANGE_US);
    } else if (*x->error != KAFKA_NOT_CONTROLLER ||
               !retry_later(fc, CHANGE_RETRY_US, send_change)) {
        enum sqs_error error = *x->error == KAFKA_RESOURCE_NOT_FOUND ? x->not_found
                               : *x->error == KAFKA_POLICY_VIOLATION
                                   ? x->over_limit
                                   : forwarding_error_of(call, *x->error);

        (void)sqs_fail_with(
            call, (struct sqs_failure){error, x->message->at != NULL
                                                  ? *x->message
                                                  : bytes_of(kafka_error_info(*x->error)->text)});
    }
}

static void send_change(struct timer *t)
{
    struct forwarding_call *fc = CONTAINER_OF(t, struct forwarding_call, timer);

    fc->encoded = (struct client_request){.request = fc->exchange.request};
    fc->remote = (struct broker_call){.caller = &fc->call->caller,
                                      .api = fc->exchange.api,
                                      .of_client = &fc->encoded,
                                      .arena = fc->call->arena,
                                      .timeout_us = time_left_us(fc),
                                      .done = change_answered};
    broker_call_start(fc->call->core, BROKER_CALL_ANY, &fc->remote);
}

void forwarding_send_change(struct forwarding_call *fc, struct forwarding_exchange exchange,
                            forwarding_step *then)
{
    if (fc->call->arena->exhausted) {
        (void)sqs_fail(fc->call, SQS_UNAVAILABLE, "The broker is out of memory.");
        return;
    }
    fc->then = then;
    fc->exchange = exchange;
    fc->until_us = fc->call->core->now_us + CHANGE_US;
    send_change(&fc->timer);
}

/* ---- waiting for forwarders ---- */

static void send_await(struct timer *t);

static void await_again(struct forwarding_call *fc)
{
    uint64_t spent_us = fc->call->core->now_us + fc->wait.timeout_us - fc->until_us;

    if (!retry_later(fc, MAX(spent_us / AWAIT_RETRY_SHARE, (uint64_t)AWAIT_RETRY_US_MIN),
                     send_await)) {
        fc->is_started = false;
        fc->then(fc);
    }
}

static void await_answered(struct broker_call *remote, enum err e)
{
    struct forwarding_call *fc = CONTAINER_OF(remote, struct forwarding_call, remote);

    if (e != OK || fc->awaited.error_code != KAFKA_NONE) {
        await_again(fc);
        return;
    }
    fc->is_started = fc->is_started && fc->awaited.is_started;
    fc->paused = fc->paused.len > 0 ? fc->paused : fc->awaited.paused;
    fc->partition++;
    send_await(&fc->timer);
}

static void send_await(struct timer *t)
{
    struct forwarding_call *fc = CONTAINER_OF(t, struct forwarding_call, timer);
    struct core *c = fc->call->core;
    const struct forwarding_wait *w = &fc->wait;
    const struct image_topic *topic = image_topic_by_id(c->image, w->topic_id);
    const struct await_forwarding_request in = {.topic_id = w->topic_id,
                                                .partition = fc->partition,
                                                .metadata_version = image_version(c->image),
                                                .offset = w->offset,
                                                .forwarding_id = w->forwarding_id,
                                                .timeout_ms =
                                                    (int32_t)(time_left_us(fc) / US_PER_MS)};
    int32_t leader = leader_of(topic, fc->partition).broker;

    if (topic == NULL ||
        fc->partition >= (w->partition < 0 ? topic->partition_count : w->partition + 1)) {
        fc->is_started = fc->is_started && topic != NULL;
        fc->then(fc);
    } else if (leader < 0) {
        await_again(fc);
    } else {
        fc->remote = (struct broker_call){.api = API_AWAIT_FORWARDING,
                                          .in = &in,
                                          .out = &fc->awaited,
                                          .arena = fc->call->arena,
                                          .timeout_us = time_left_us(fc) + AWAIT_RESPONSE_US,
                                          .topic_id = w->topic_id,
                                          .partition = fc->partition,
                                          .done = await_answered};
        broker_call_start(c, leader, &fc->remote);
    }
}

void forwarding_await(struct forwarding_call *fc, struct forwarding_wait wait,
                      forwarding_step *then)
{
    fc->then = then;
    fc->wait = wait;
    fc->partition = MAX(wait.partition, 0);
    fc->until_us = fc->call->core->now_us + wait.timeout_us;
    fc->is_started = true;
    fc->paused = BYTES("");
    send_await(&fc->timer);
}
