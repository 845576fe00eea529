/* broker/sqs/forward/move_operations.c: StartMessageMoveTask, CancelMessageMoveTask and ListMessageMoveTasks.
 *
 * A task's handle is its id followed by the queue's name, in base64url.
 */
#include "broker/sqs/forward/move_operations.h"

#include "base/base64.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/forward/forwarding_call.h"
#include "broker/sqs/forward/move_change.h"
#include "broker/sqs/forward/move_report.h"
#include "broker/sqs/route/queue_ops.h"
#include "broker/sqs/sqs_json.h"
#include "schema/apis.h"

#define MISSING_SOURCE "The resource that you specified for the SourceArn parameter doesn't exist."

enum { ARN_BYTES_MAX = 512, STATUS_WAIT_US = US_PER_S };

struct move_call {
    struct forwarding_call steps;
    struct alter_move_task_request change;
    struct alter_move_task_response changed;
    struct queue_admin count;
    struct uuid topic_id;
    int64_t results_max;
};

static struct move_call *move_call_of(struct forwarding_call *fc)
{
    return CONTAINER_OF(fc, struct move_call, steps);
}

static void cancel(struct sqs_call *call)
{
    struct move_call *mc = call->state;

    forwarding_call_cancel(&mc->steps);
    queue_admin_end(&mc->count);
}

/* Fails the call and returns NULL if out of memory. */
static struct move_call *move_call_new(struct sqs_call *call, struct bytes source)
{
    struct move_call *mc = ARENA_NEW(call->arena, struct move_call);

    if (mc == NULL) {
        (void)sqs_fail(call, SQS_UNAVAILABLE, "The broker is out of memory.");
        return NULL;
    }
    mc->steps.call = call;
    alter_move_task_request_init(&mc->change);
    mc->change.source = source;
    call->state = mc;
    call->cancel = cancel;
    return mc;
}

static struct move_call *move_call_of_source(struct sqs_call *call)
{
    struct bytes arn = BYTES_NULL;

    if (!sqs_input_required(call, call->input, "SourceArn", &arn)) {
        return NULL;
    }
    if (!sqs_queue_name_is_valid(sqs_queue_name_of_arn(arn))) {
        (void)sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                       "Value for parameter SourceArn is invalid. It must be the ARN of a queue.");
        return NULL;
    }
    return move_call_new(call, sqs_queue_name_of_arn(arn));
}

/* Fails the call and returns false if the source does not exist. */
static bool find_source(struct move_call *mc)
{
    const struct sqs_queue_record *queue =
        image_sqs_queue(mc->steps.call->core->image, mc->change.source);

    if (queue == NULL) {
        forwarding_fail_missing(&mc->steps, SQS_RESOURCE_NOT_FOUND, MISSING_SOURCE);
        return false;
    }
    mc->topic_id = queue->topic_id;
    return true;
}

static void catch_up(struct move_call *mc, forwarding_step *then)
{
    forwarding_catch_up(
        &mc->steps, image_sqs_queue(mc->steps.call->core->image, mc->change.source) == NULL, then);
}

static void send_change(struct move_call *mc, struct bytes action, forwarding_step *then)
{
    mc->change.action = action;
    forwarding_send_change(
        &mc->steps,
        (struct forwarding_exchange){
            .api = API_ALTER_MOVE_TASK,
            .request = alter_move_task_request_bytes(mc->steps.call->arena, &mc->change, 0),
            .response_type = &alter_move_task_response_message,
            .response = &mc->changed,
            .error = &mc->changed.error_code,
            .message = &mc->changed.error_message,
            .metadata_version = &mc->changed.metadata_version,
            .not_found = SQS_RESOURCE_NOT_FOUND,
            .over_limit = SQS_OVER_LIMIT},
        then);
}

static void output_handle(struct sqs_call *call, struct bytes source, struct uuid id)
{
    uint8_t handle[sizeof(id.at) + SQS_QUEUE_NAME_BYTES_MAX];

    memcpy(handle, id.at, sizeof(id.at));
    memcpy(handle + sizeof(id.at), source.at, source.len);
    sqs_output_string(
        call, "TaskHandle",
        base64url_encode(call->arena, (struct bytes){handle, sizeof(id.at) + source.len}));
}

/* ---- StartMessageMoveTask ---- */

static void started(struct forwarding_call *fc)
{
    const struct move_call *mc = move_call_of(fc);

    output_handle(fc->call, mc->change.source, mc->change.task_id);
    sqs_respond(fc->call);
}

static void counted(struct queue_admin *count)
{
    struct move_call *mc = CONTAINER_OF(count, struct move_call, count);
    struct sqs_call *call = mc->steps.call;

    if (count->error == KAFKA_UNKNOWN_TOPIC_ID) {
        (void)sqs_fail(call, SQS_RESOURCE_NOT_FOUND, MISSING_SOURCE);
    } else if (count->error != KAFKA_NONE) {
        (void)sqs_fail(call, forwarding_error_of(call, count->error),
                       "The messages of the source queue cannot be counted: %s",
                       kafka_error_info(count->error)->text);
    } else {
        mc->change.message_count = count->counts.visible;
        send_change(mc, BYTES(MOVE_ACTION_START), started);
    }
}

static void count_messages(struct forwarding_call *fc)
{
    struct move_call *mc = move_call_of(fc);

    if (find_source(mc)) {
        mc->count = (struct queue_admin){
            .target = {&fc->call->caller, mc->topic_id}, .action = QUEUE_COUNT, .done = counted};
        queue_admin_start(fc->call->core, &mc->count);
    }
}

void sqs_start_message_move_task(struct sqs_call *call)
{
    const int64_t absent = INT64_MIN;
    struct move_call *mc = move_call_of_source(call);
    int64_t rate = absent;
    struct sqs_group_name room;

    if (mc == NULL ||
        !sqs_input_string(call, call->input, "DestinationArn", &mc->change.destination_arn) ||
        !sqs_input_integer(call, call->input, "MaxNumberOfMessagesPerSecond", &rate)) {
        return;
    }
    if (rate != absent && (rate < 1 || rate > MOVE_RATE_MAX)) {
        (void)sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                       "Value for parameter MaxNumberOfMessagesPerSecond is invalid. It must be "
                       "between 1 and %d.",
                       MOVE_RATE_MAX);
    } else if (mc->change.destination_arn.len > ARN_BYTES_MAX) {
        (void)sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                       "Value for parameter DestinationArn is invalid. It is too long.");
    } else if (sqs_authorize(call, ACL_READ, ACL_TOPIC, mc->change.source) &&
               sqs_authorize(call, ACL_READ, ACL_GROUP, sqs_group_of(mc->change.source, &room))) {
        mc->change.rate = rate == absent ? 0 : (int32_t)rate;
        mc->change.task_id = sqs_uuid_random(call->core);
        catch_up(mc, count_messages);
    }
}

/* ---- CancelMessageMoveTask ---- */

static void cancelled(struct forwarding_call *fc)
{
    sqs_output_integer(fc->call, "ApproximateNumberOfMessagesMoved",
                       move_call_of(fc)->changed.moved);
    sqs_respond(fc->call);
}

void sqs_cancel_message_move_task(struct sqs_call *call)
{
    struct bytes text = BYTES_NULL, handle = BYTES_NULL;
    struct uuid id;

    if (!sqs_input_required(call, call->input, "TaskHandle", &text)) {
        return;
    }
    if (text.len > ARN_BYTES_MAX || base64url_decode(call->arena, text, &handle) != OK ||
        !sqs_queue_name_is_valid(bytes_slice(handle, sizeof(id.at), handle.len))) {
        (void)sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                       "Value for parameter TaskHandle is invalid.");
        return;
    }
    struct move_call *mc = move_call_new(call, bytes_slice(handle, sizeof(id.at), handle.len));

    if (mc != NULL) {
        memcpy(mc->change.task_id.at, handle.at, sizeof(id.at));
        send_change(mc, BYTES(MOVE_ACTION_CANCEL), cancelled);
    }
}

/* ---- ListMessageMoveTasks ---- */

/* The newest task that is older than `before_ms`, or NULL. */
static const struct forwarding_record *newest_task(const struct move_call *mc, int64_t before_ms)
{
    const struct image *image = mc->steps.call->core->image;
    const struct forwarding_record *task, *newest = NULL;

    for (int32_t i = 0; (task = image_forwarding_at(image, mc->topic_id, i)) != NULL; i++) {
        if (task->created_ms < before_ms &&
            (newest == NULL || task->created_ms > newest->created_ms)) {
            newest = task;
        }
    }
    return newest;
}

static void output_task(const struct move_call *mc, const struct forwarding_record *task)
{
    struct sqs_call *call = mc->steps.call;
    struct bytes failure = name_values_get(NAME_VALUES(task->attributes), MOVE_FAILURE);

    sqs_output_open(call, NULL, '{');
    if (task->state == MOVE_RUNNING) {
        output_handle(call, mc->change.source, task->id);
        failure = mc->steps.paused.len == 0
                      ? BYTES_NULL
                      : arena_format(call->arena, "Paused: %.*s", BYTES_ARG(mc->steps.paused));
    }
    sqs_output_string(call, "Status",
                      task->state == MOVE_RUNNING     ? BYTES("RUNNING")
                      : task->state == MOVE_COMPLETED ? BYTES("COMPLETED")
                      : task->state == MOVE_CANCELLED ? BYTES("CANCELLED")
                                                      : BYTES("FAILED"));
    sqs_output_string(call, "SourceArn", sqs_queue_arn(call, mc->change.source));
    if (task->endpoint.len > 0) {
        sqs_output_string(call, "DestinationArn", task->endpoint);
    }
    if (move_rate_of(task) > 0) {
        sqs_output_integer(call, "MaxNumberOfMessagesPerSecond", move_rate_of(task));
    }
    sqs_output_integer(call, "ApproximateNumberOfMessagesMoved", task->moved);
    sqs_output_integer(call, "ApproximateNumberOfMessagesToMove", task->total);
    if (failure.len > 0) {
        sqs_output_string(call, "FailureReason", failure);
    }
    sqs_output_integer(call, "StartedTimestamp", task->created_ms);
    sqs_output_close(call, '}');
}

static void list_tasks(struct forwarding_call *fc)
{
    const struct move_call *mc = move_call_of(fc);
    const struct forwarding_record *task = newest_task(mc, INT64_MAX);

    sqs_output_open(fc->call, "Results", '[');
    for (int64_t i = 0; i < mc->results_max && task != NULL; i++) {
        output_task(mc, task);
        task = newest_task(mc, task->created_ms);
    }
    sqs_output_close(fc->call, ']');
    sqs_respond(fc->call);
}

static void ask_status(struct forwarding_call *fc)
{
    struct move_call *mc = move_call_of(fc);

    if (!find_source(mc)) {
        return;
    }
    const struct forwarding_record *task = newest_task(mc, INT64_MAX);

    if (task == NULL || task->state != MOVE_RUNNING) {
        list_tasks(fc);
    } else {
        forwarding_await(fc,
                         (struct forwarding_wait){mc->topic_id, -1, -1, task->id, STATUS_WAIT_US},
                         list_tasks);
    }
}

void sqs_list_message_move_tasks(struct sqs_call *call)
{
    struct move_call *mc = move_call_of_source(call);

    if (mc == NULL) {
        return;
    }
    mc->results_max = 1;
    if (!sqs_input_integer(call, call->input, "MaxResults", &mc->results_max)) {
        return;
    }
    if (mc->results_max < 1 || mc->results_max > MOVE_TASKS_KEPT) {
        (void)sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                       "Value for parameter MaxResults is invalid. It must be between 1 and %d.",
                       MOVE_TASKS_KEPT);
    } else if (sqs_authorize(call, ACL_DESCRIBE, ACL_TOPIC, mc->change.source)) {
        catch_up(mc, ask_status);
    }
}
