/* broker/sqs/forward/move_operations.c: StartMessageMoveTask, CancelMessageMoveTask and ListMessageMoveTasks.
 *
 * A task's handle is its id followed by the queue's name, in base64url.
 */
#include "broker/sqs/forward/move_operations.h"

#include "base/base64.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/forward/forwarding_wait.h"
#include "broker/sqs/forward/move_change.h"
#include "broker/sqs/sqs_input.h"
#include "schema/apis.h"

#define MISSING_SOURCE "The resource that you specified for the SourceArn parameter doesn't exist."

enum { ARN_BYTES_MAX = 512, STATUS_WAIT_US = US_PER_S };

struct move_call {
    struct sqs_call *call;
    struct alter_move_task_request change;
    struct alter_move_task_response changed;
    struct forwarding_wait status;
    struct uuid topic_id;
    int64_t results_max;
};

/* Fails the call and returns NULL if out of memory. */
static struct move_call *move_call_new(struct sqs_call *call, struct bytes source)
{
    struct move_call *mc = call->state = sqs_alloc(call, sizeof(*mc));

    if (mc != NULL) {
        mc->call = call;
        alter_move_task_request_init(&mc->change);
        mc->change.source = call->queue_name = source;
    }
    return mc;
}

static struct move_call *move_call_of_source(struct sqs_call *call)
{
    struct bytes arn = BYTES_NULL;

    if (!sqs_input_required(call, call->input, "SourceArn", &arn)) {
        return NULL;
    }
    if (!sqs_queue_name_is_valid(sqs_queue_name_of_arn(arn))) {
        sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                 "Value for parameter SourceArn is invalid. It must be the ARN of a queue.");
        return NULL;
    }
    return move_call_new(call, sqs_queue_name_of_arn(arn));
}

/* Fails the call and returns false if the source does not exist. */
static bool find_source(struct move_call *mc)
{
    const struct sqs_queue_record *queue = sqs_queue_of(mc->call);

    if (queue == NULL) {
        sqs_fail_missing(mc->call, SQS_RESOURCE_NOT_FOUND, MISSING_SOURCE);
        return false;
    }
    mc->topic_id = queue->topic_id;
    return true;
}

static void refused(struct sqs_call *call, enum kafka_error error, struct bytes message)
{
    enum sqs_error code = error == KAFKA_RESOURCE_NOT_FOUND ? SQS_RESOURCE_NOT_FOUND
                          : error == KAFKA_POLICY_VIOLATION
                              ? SQS_OVER_LIMIT
                              : sqs_error_of_forwarding(call->protocol, error);

    sqs_fail_with(call, (struct sqs_failure){code, message});
}

static void send_change(struct move_call *mc, struct bytes action, sqs_step *then)
{
    mc->change.action = action;
    sqs_send_change(mc->call,
                    (struct sqs_change){.api = API_ALTER_MOVE_TASK,
                                        .in = &mc->change,
                                        SQS_CHANGE_OUT(&mc->changed),
                                        .refused = refused},
                    then);
}

static void output_handle(struct sqs_call *call, struct bytes source, struct uuid id)
{
    uint8_t handle[sizeof(id.at) + SQS_QUEUE_NAME_BYTES_MAX];

    memcpy(handle, id.at, sizeof(id.at));
    memcpy(handle + sizeof(id.at), source.at, source.len);
    json_out_string_member(
        sqs_output(call), "TaskHandle",
        base64url_encode(call->arena, (struct bytes){handle, sizeof(id.at) + source.len}));
}

/* ---- StartMessageMoveTask ---- */

static void started(struct sqs_call *call)
{
    const struct move_call *mc = call->state;

    output_handle(call, mc->change.source, mc->change.task_id);
    sqs_respond(call);
}

static void counted(struct sqs_call *call, const struct queue_admin *count)
{
    struct move_call *mc = call->state;

    if (count->error == KAFKA_UNKNOWN_TOPIC_ID) {
        sqs_fail(call, SQS_RESOURCE_NOT_FOUND, MISSING_SOURCE);
    } else if (count->error != KAFKA_NONE) {
        sqs_fail(call, sqs_error_of_forwarding(call->protocol, count->error),
                 "The messages of the source queue cannot be counted: %s",
                 kafka_error_info(count->error)->text);
    } else {
        mc->change.message_count = count->counts.visible;
        send_change(mc, BYTES(MOVE_ACTION_START), started);
    }
}

static void count_messages(struct sqs_call *call)
{
    struct move_call *mc = call->state;

    if (find_source(mc)) {
        sqs_run_admin(call, (struct queue_target){&call->caller, mc->topic_id}, QUEUE_COUNT,
                      counted);
    }
}

void sqs_start_message_move_task(struct sqs_call *call)
{
    const int64_t absent = INT64_MIN;
    struct move_call *mc = move_call_of_source(call);
    int64_t rate = absent;

    if (mc == NULL ||
        !sqs_input_string(call, call->input, "DestinationArn", &mc->change.destination_arn) ||
        !sqs_input_integer(call, call->input, "MaxNumberOfMessagesPerSecond", &rate)) {
        return;
    }
    if (rate != absent && (rate < 1 || rate > MOVE_RATE_MAX)) {
        sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                 "Value for parameter MaxNumberOfMessagesPerSecond is invalid. It must be "
                 "between 1 and %d.",
                 MOVE_RATE_MAX);
    } else if (mc->change.destination_arn.len > ARN_BYTES_MAX) {
        sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                 "Value for parameter DestinationArn is invalid. It is too long.");
    } else if (sqs_authorize_consumer(call)) {
        mc->change.rate = rate == absent ? 0 : (int32_t)rate;
        mc->change.task_id = uuid_dashed_random(call->core);
        sqs_catch_up(call, sqs_queue_of(call) == NULL, count_messages);
    }
}

/* ---- CancelMessageMoveTask ---- */

static void cancelled(struct sqs_call *call)
{
    const struct move_call *mc = call->state;

    json_out_int_member(sqs_output(call), "ApproximateNumberOfMessagesMoved", mc->changed.moved);
    sqs_respond(call);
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
        sqs_fail(call, SQS_INVALID_PARAMETER_VALUE, "Value for parameter TaskHandle is invalid.");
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
    const struct image *image = mc->call->core->image;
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
    struct sqs_call *call = mc->call;
    struct bytes failure = name_values_get(NAME_VALUES(task->attributes), MOVE_FAILURE);
    struct json_out *o = sqs_output(call);

    json_out_open(o, NULL, '{');
    if (task->state == MOVE_RUNNING) {
        output_handle(call, mc->change.source, task->id);
        failure = mc->status.paused.len == 0
                      ? BYTES_NULL
                      : arena_format(call->arena, "Paused: %.*s", BYTES_ARG(mc->status.paused));
    }
    json_out_string_member(o, "Status",
                           task->state == MOVE_RUNNING     ? BYTES("RUNNING")
                           : task->state == MOVE_COMPLETED ? BYTES("COMPLETED")
                           : task->state == MOVE_CANCELLED ? BYTES("CANCELLED")
                                                           : BYTES("FAILED"));
    json_out_string_member(o, "SourceArn", sqs_queue_arn(call, mc->change.source));
    if (task->endpoint.len > 0) {
        json_out_string_member(o, "DestinationArn", task->endpoint);
    }
    if (move_rate_of(task) > 0) {
        json_out_int_member(o, "MaxNumberOfMessagesPerSecond", move_rate_of(task));
    }
    json_out_int_member(o, "ApproximateNumberOfMessagesMoved", task->moved);
    json_out_int_member(o, "ApproximateNumberOfMessagesToMove", task->total);
    if (failure.len > 0) {
        json_out_string_member(o, "FailureReason", failure);
    }
    json_out_int_member(o, "StartedTimestamp", task->created_ms);
    json_out_close(o, '}');
}

static void list_tasks(struct sqs_call *call)
{
    const struct move_call *mc = call->state;
    const struct forwarding_record *task = newest_task(mc, INT64_MAX);

    json_out_open(sqs_output(call), "Results", '[');
    for (int64_t i = 0; i < mc->results_max && task != NULL; i++) {
        output_task(mc, task);
        task = newest_task(mc, task->created_ms);
    }
    json_out_close(sqs_output(call), ']');
    sqs_respond(call);
}

static void ask_status(struct sqs_call *call)
{
    struct move_call *mc = call->state;

    if (!find_source(mc)) {
        return;
    }
    const struct forwarding_record *task = newest_task(mc, INT64_MAX);

    if (task == NULL || task->state != MOVE_RUNNING) {
        list_tasks(call);
    } else {
        mc->status = (struct forwarding_wait){.topic_id = mc->topic_id,
                                              .partition = -1,
                                              .offset = -1,
                                              .forwarding_id = task->id,
                                              .timeout_us = STATUS_WAIT_US};
        forwarding_await(call, &mc->status, list_tasks);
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
        sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                 "Value for parameter MaxResults is invalid. It must be between 1 and %d.",
                 MOVE_TASKS_KEPT);
    } else if (sqs_authorize(call, ACL_DESCRIBE, ACL_TOPIC, mc->change.source)) {
        sqs_catch_up(call, sqs_queue_of(call) == NULL, ask_status);
    }
}
