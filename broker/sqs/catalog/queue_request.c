/* broker/sqs/catalog/queue_request.c: the steps of an operation that wait for the controller, a leader or a coordinator.
 *
 * Every change may be sent twice, because the controller can change while it decides. queue_change.c makes a repetition harmless.
 */
#include "broker/sqs/catalog/queue_request.h"

#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "schema/apis.h"

enum {
    CHANGE_US = 15 * US_PER_S,
    CATCH_UP_US = 1 * US_PER_S,
    OWN_CHANGE_US = 5 * US_PER_S,
    GROUP_DELETION_US = 3 * US_PER_S,
    RETRY_US = 100 * US_PER_MS,
};

static void cancel(struct sqs_call *call)
{
    struct queue_request *r = call->state;

    sqs_queue_lookup_cancel(&r->lookup);
    metadata_sync_cancel(&r->sync);
    broker_call_cancel(&r->remote);
    queue_admin_end(&r->admin);
    timer_wheel_cancel(&call->core->timers, &r->timer);
    image_unref(r->image);
}

struct queue_request *queue_request_new(struct sqs_call *call, struct bytes name)
{
    struct queue_request *r = ARENA_NEW(call->arena, struct queue_request);
    struct sqs_group_name room;
    struct bytes group = arena_copy(call->arena, sqs_group_of(name, &room));

    if (r == NULL || group.at == NULL) {
        (void)sqs_fail(call, SQS_UNAVAILABLE, "The broker is out of memory.");
        return NULL;
    }
    r->call = call;
    r->name = name;
    r->group = group;
    alter_sqs_queue_request_init(&r->change);
    r->change.operation = call->action;
    r->change.name = name;
    call->state = r;
    call->cancel = cancel;
    return r;
}

struct queue_request *queue_request_of_url(struct sqs_call *call)
{
    struct bytes name;

    return sqs_input_queue_name(call, &name) ? queue_request_new(call, name) : NULL;
}

static enum sqs_error error_of(enum kafka_error error)
{
    switch ((int)error) {
    case KAFKA_TOPIC_ALREADY_EXISTS:
        return SQS_QUEUE_NAME_EXISTS;
    case KAFKA_RESOURCE_NOT_FOUND:
        return SQS_INVALID_ATTRIBUTE_NAME;
    case KAFKA_INVALID_CONFIG:
        return SQS_INVALID_ATTRIBUTE_VALUE;
    case KAFKA_INVALID_REQUEST:
        return SQS_INVALID_PARAMETER_VALUE;
    case KAFKA_POLICY_VIOLATION:
        return SQS_OVER_LIMIT;
    case KAFKA_TOPIC_AUTHORIZATION_FAILED:
    case KAFKA_GROUP_AUTHORIZATION_FAILED:
        return SQS_ACCESS_DENIED;
    case KAFKA_THROTTLING_QUOTA_EXCEEDED:
        return SQS_THROTTLED;
    case KAFKA_TOPIC_DELETION_DISABLED:
    case KAFKA_UNSUPPORTED_VERSION:
        return SQS_UNSUPPORTED_OPERATION;
    default:
        return SQS_UNAVAILABLE;
    }
}

void queue_request_fail(struct queue_request *r, enum kafka_error error, struct bytes message)
{
    if (error == KAFKA_UNKNOWN_TOPIC_ID ||
        (error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION && error == r->changed.error_code)) {
        (void)sqs_fail_missing_queue(r->call);
        return;
    }
    message = message.at != NULL ? message : bytes_of(kafka_error_info(error)->text);
    (void)sqs_fail_with(r->call, (struct sqs_failure){error_of(error), message});
}

/* ---- reading ---- */

static void found(struct sqs_queue_lookup *lookup, const struct sqs_queue_record *queue)
{
    struct queue_request *r = CONTAINER_OF(lookup, struct queue_request, lookup);

    ASSERT(r->image == NULL);
    r->image = image_ref(r->call->core->image);
    r->queue = queue;
    r->then(r);
}

void queue_request_find(struct queue_request *r, queue_request_step *then)
{
    if (sqs_authorize(r->call, ACL_DESCRIBE, ACL_TOPIC, r->name)) {
        r->then = then;
        r->lookup = (struct sqs_queue_lookup){.call = r->call, .name = r->name, .found = found};
        sqs_queue_lookup_start(&r->lookup);
    }
}

static void caught_up(struct metadata_sync *sync, enum err e)
{
    struct queue_request *r = CONTAINER_OF(sync, struct queue_request, sync);

    (void)e;
    r->then(r);
}

void queue_request_catch_up(struct queue_request *r, queue_request_step *then)
{
    r->then = then;
    r->sync.done = caught_up;
    metadata_sync_start(r->call->core, &r->sync, CATCH_UP_US);
}

/* ---- changing ---- */

static void retry_later(struct queue_request *r, void (*fire)(struct timer *t))
{
    r->timer.fire = fire;
    core_timer(r->call->core, &r->timer, RETRY_US);
}

static bool has_time(const struct queue_request *r)
{
    return r->call->core->now_us + RETRY_US < r->until_us && !r->call->core->stopping;
}

static uint64_t time_left_us(const struct queue_request *r)
{
    return MAX(r->until_us, r->call->core->now_us + RETRY_US) - r->call->core->now_us;
}

static void send_change(struct timer *t);

static void change_answered(struct broker_call *remote, enum err e)
{
    struct queue_request *r = CONTAINER_OF(remote, struct queue_request, remote);
    struct wire_reader reader = wire_reader_of(r->encoded.response);

    if (e == OK) {
        e = message_read(&reader, r->call->arena, &alter_sqs_queue_response_message, 0,
                         &r->changed);
    }
    if (e != OK) {
        (void)sqs_fail(r->call, SQS_UNAVAILABLE,
                       "The cluster's controller did not confirm the change. Try again.");
    } else if (r->changed.error_code == KAFKA_NOT_CONTROLLER && has_time(r)) {
        retry_later(r, send_change);
    } else if (r->changed.error_code != KAFKA_NONE) {
        queue_request_fail(r, r->changed.error_code, r->changed.error_message);
    } else {
        r->sync.done = caught_up;
        metadata_sync_await(r->call->core, &r->sync, r->changed.metadata_version, OWN_CHANGE_US);
    }
}

static void send_change(struct timer *t)
{
    struct queue_request *r = CONTAINER_OF(t, struct queue_request, timer);

    r->remote = (struct broker_call){.caller = &r->call->caller,
                                     .api = API_ALTER_SQS_QUEUE,
                                     .of_client = &r->encoded,
                                     .arena = r->call->arena,
                                     .timeout_us = time_left_us(r),
                                     .done = change_answered};
    broker_call_start(r->call->core, BROKER_CALL_ANY, &r->remote);
}

void queue_request_change(struct queue_request *r, queue_request_step *then)
{
    r->then = then;
    r->until_us = r->call->core->now_us + CHANGE_US;
    r->encoded.request = alter_sqs_queue_request_bytes(r->call->arena, &r->change, 0);
    send_change(&r->timer);
}

/* ---- leaders ---- */

static void admin_done(struct queue_admin *admin)
{
    struct queue_request *r = CONTAINER_OF(admin, struct queue_request, admin);

    r->then(r);
}

void queue_request_admin(struct queue_request *r, struct queue_target target,
                         enum queue_admin_action action, queue_request_step *then)
{
    r->then = then;
    r->admin = (struct queue_admin){.target = target, .action = action, .done = admin_done};
    queue_admin_start(r->call->core, &r->admin);
}

/* ---- the coordinator ---- */

static void send_group_deletion(struct timer *t);

/* The coordinator refuses with NON_EMPTY_GROUP until its own image lacks the queue. */
static void group_deletion_answered(struct broker_call *remote, enum err e)
{
    struct queue_request *r = CONTAINER_OF(remote, struct queue_request, remote);
    const struct delete_groups_response_results results = r->group_deleted.results;
    enum kafka_error error =
        e == OK && results.len == 1 ? results.at[0].error_code : KAFKA_NOT_COORDINATOR;

    if (error == KAFKA_NONE || error == KAFKA_GROUP_ID_NOT_FOUND || !has_time(r)) {
        r->then(r);
    } else {
        retry_later(r, send_group_deletion);
    }
}

static void send_group_deletion(struct timer *t)
{
    struct queue_request *r = CONTAINER_OF(t, struct queue_request, timer);
    struct core *c = r->call->core;
    const struct image_topic *offsets = image_topic_by_name(c->image, OFFSETS_TOPIC);
    const struct delete_groups_request in = {.groups_names = {&r->group, 1}};

    if (offsets == NULL) {
        r->then(r);
        return;
    }
    int32_t coordinator =
        leader_of(offsets, group_partition_of(r->group, offsets->partition_count)).broker;

    r->remote = (struct broker_call){.caller = &r->call->caller,
                                     .api = API_DELETE_GROUPS,
                                     .in = &in,
                                     .out = &r->group_deleted,
                                     .arena = r->call->arena,
                                     .timeout_us = time_left_us(r),
                                     .done = group_deletion_answered};
    broker_call_start(c, coordinator < 0 ? BROKER_CALL_ANY : coordinator, &r->remote);
}

void queue_request_delete_group(struct queue_request *r, queue_request_step *then)
{
    r->then = then;
    r->until_us = r->call->core->now_us + GROUP_DELETION_US;
    send_group_deletion(&r->timer);
}
