/* broker/sqs/messages/settle_message.c: DeleteMessage and ChangeMessageVisibility, and their batches.
 *
 * A handle of another queue id may come from a queue that was just created again, so the request catches up before it refuses one.
 */
#include "broker/sqs/messages/message_operations.h"
#include "broker/sqs/messages/message_request.h"
#include "broker/sqs/messages/receipt_handle.h"

enum { QUOTED_HANDLE_BYTES_MAX = 1024 };

struct settle {
    struct message_request request;
    struct queue_settle op;
    const struct json_node *inputs;
    struct sqs_failure failures[SQS_BATCH_ENTRIES_MAX];
    int32_t count;
    bool has_foreign_handle;
};

static struct bytes quoted_handle(const struct settle *s, int32_t index)
{
    struct bytes text = json_tree_string(json_tree_get(&s->inputs[index], "ReceiptHandle"));

    return bytes_slice(text, 0, QUOTED_HANDLE_BYTES_MAX);
}

static struct sqs_failure invalid_handle(const struct settle *s, int32_t index)
{
    struct arena *a = s->request.call->arena;

    return s->request.operation->entry_name == NULL
               ? sqs_failure(a, SQS_RECEIPT_HANDLE_IS_INVALID,
                             "The input receipt handle is invalid.")
               : sqs_failure(a, SQS_RECEIPT_HANDLE_IS_INVALID,
                             "The input receipt handle \"%.*s\" is not a valid receipt handle.",
                             BYTES_ARG(quoted_handle(s, index)));
}

static struct sqs_failure failure_of(const struct settle *s, int32_t index,
                                     const struct queue_settle_entry *result)
{
    struct arena *a = s->request.call->arena;

    if (result->error != KAFKA_NONE) {
        return message_request_failure(&s->request, result->error);
    }
    switch (result->outcome) {
    case QUEUE_SETTLED:
        return SQS_NO_FAILURE;
    case QUEUE_RECEIPT_OUTDATED:
        return sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                           "Value %.*s for parameter ReceiptHandle is invalid. Reason: The receipt "
                           "handle has expired.",
                           BYTES_ARG(quoted_handle(s, index)));
    case QUEUE_NOT_IN_FLIGHT:
        return sqs_failure(
            a, SQS_MESSAGE_NOT_INFLIGHT,
            "Message does not exist or is not available for visibility timeout change.");
    case QUEUE_HIDDEN_TOO_LONG:
        return sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                           "Value %d for parameter VisibilityTimeout is invalid. Reason: Total "
                           "VisibilityTimeout for the message is beyond the limit [%d seconds]",
                           result->visibility_ms / SQS_MS_PER_SECOND, SQS_VISIBILITY_SECONDS_MAX);
    case QUEUE_RECEIPT_UNKNOWN:
        break;
    }
    return invalid_handle(s, index);
}

static void settled(struct queue_settle *op)
{
    struct settle *s = CONTAINER_OF(op, struct settle, op);
    const struct queue_settle_entry *result = op->entries;

    for (int32_t i = 0; i < s->count; i++) {
        if (s->failures[i].error != SQS_OK) {
            continue;
        }
        if (result->error == KAFKA_UNKNOWN_TOPIC_ID && message_request_retry(&s->request)) {
            return;
        }
        s->failures[i] = failure_of(s, i, result++);
        if (op->action == QUEUE_DELETE && s->failures[i].error == SQS_OK) {
            s->request.call->core->stats.sqs_messages_deleted++;
        }
    }
    message_request_respond(&s->request, s->inputs, s->failures, s->count, NULL);
}

/* Adds the entry to the operation, or sets its failure. Returns false if it has failed the call. */
static bool read_entry(struct settle *s, const struct sqs_queue_record *queue, int32_t index)
{
    struct sqs_call *call = s->request.call;
    struct sqs_failure *failure = &s->failures[index];
    struct bytes text = BYTES_NULL;
    struct receipt_handle handle;
    int64_t seconds = s->op.action == QUEUE_DELETE ? 0 : INT64_MIN;

    if (!sqs_input_string(call, &s->inputs[index], "ReceiptHandle", &text) ||
        (s->op.action != QUEUE_DELETE &&
         !sqs_input_integer(call, &s->inputs[index], "VisibilityTimeout", &seconds))) {
        return false;
    }
    if (text.len == 0 || seconds == INT64_MIN) {
        *failure = sqs_failure(call->arena, SQS_MISSING_PARAMETER,
                               "The request must contain the parameter %s.",
                               text.len == 0 ? "ReceiptHandle" : "VisibilityTimeout");
        return true;
    }
    *failure = message_check_range(call->arena, "VisibilityTimeout", seconds, 0,
                                   SQS_VISIBILITY_SECONDS_MAX);
    if (failure->error != SQS_OK) {
        return true;
    }
    if (!receipt_handle_parse(call->arena, text, &handle)) {
        *failure = invalid_handle(s, index);
    } else if (!uuid_equal(
                   handle.queue_id,
                   receipt_handle_queue_id(queue->queue_id,
                                           image_topic_by_id(call->core->image, queue->topic_id),
                                           handle.receipt.partition))) {
        *failure = invalid_handle(s, index);
        s->has_foreign_handle = true;
    } else {
        s->op.entries[s->op.count++] = (struct queue_settle_entry){
            .receipt = handle.receipt, .visibility_ms = (int32_t)(seconds * SQS_MS_PER_SECOND)};
    }
    return true;
}

static void run(struct message_request *r, const struct sqs_queue_record *queue,
                enum queue_settle_action action)
{
    struct settle *s = CONTAINER_OF(r, struct settle, request);
    struct sqs_call *call = r->call;

    if (!message_request_entries(r, &s->inputs, &s->count)) {
        return;
    }
    s->op = (struct queue_settle){.target = {&call->caller, queue->topic_id},
                                  .action = action,
                                  .entries =
                                      ARENA_ARRAY(call->arena, struct queue_settle_entry, s->count),
                                  .done = settled};
    if (s->op.entries == NULL) {
        sqs_fail_with(call, SQS_NO_MEMORY);
        return;
    }
    for (int32_t i = 0; i < s->count; i++) {
        if (!read_entry(s, queue, i)) {
            return;
        }
    }
    if (s->has_foreign_handle && message_request_retry(r)) {
        return;
    }
    if (s->op.count > 0) {
        queue_settle_start(call->core, &s->op);
    } else {
        message_request_respond(r, s->inputs, s->failures, s->count, NULL);
    }
}

static void run_delete(struct message_request *r, const struct sqs_queue_record *queue)
{
    run(r, queue, QUEUE_DELETE);
}

static void run_change(struct message_request *r, const struct sqs_queue_record *queue)
{
    run(r, queue, QUEUE_CHANGE_VISIBILITY);
}

static void end(struct message_request *r)
{
    queue_settle_end(&CONTAINER_OF(r, struct settle, request)->op);
}

#define OPERATION(entry, function)                                                     \
    {                                                                                  \
        .state_bytes = sizeof(struct settle), .consumes = true, .entry_name = (entry), \
        .run = (function), .end = end                                                  \
    }

void sqs_delete_message(struct sqs_call *call)
{
    static const struct message_operation operation = OPERATION(NULL, run_delete);

    message_request_start(call, &operation);
}

void sqs_delete_message_batch(struct sqs_call *call)
{
    static const struct message_operation operation =
        OPERATION("DeleteMessageBatchRequestEntry", run_delete);

    message_request_start(call, &operation);
}

void sqs_change_message_visibility(struct sqs_call *call)
{
    static const struct message_operation operation = OPERATION(NULL, run_change);

    message_request_start(call, &operation);
}

void sqs_change_message_visibility_batch(struct sqs_call *call)
{
    static const struct message_operation operation =
        OPERATION("ChangeMessageVisibilityBatchRequestEntry", run_change);

    message_request_start(call, &operation);
}
