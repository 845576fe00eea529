/* broker/sqs/messages/message_request.c: the steps before and after an operation on messages.
 *
 * Rights are checked here so that a denial does not reveal whether the queue exists. The queue's leader checks them again.
 */
#include "broker/sqs/messages/message_request.h"

#include "broker/partition/mirror_access.h"
#include "broker/sqs/sqs_message.h"

/* ---- the queue ---- */

static void run(struct sqs_call *call)
{
    struct message_request *r = call->state;

    r->operation->run(r, sqs_queue_of(call));
}

static void cancel(struct sqs_call *call)
{
    struct message_request *r = call->state;

    r->operation->end(r);
}

void message_request_start(struct sqs_call *call, const struct message_operation *operation)
{
    if (!sqs_input_queue_url(call) ||
        !(operation->consumes ? sqs_authorize_consumer(call)
                              : sqs_authorize(call, ACL_WRITE, ACL_TOPIC, call->queue_name))) {
        return;
    }
    struct message_request *r = sqs_alloc(call, operation->state_bytes);
    if (r == NULL) {
        return;
    }
    r->call = call;
    r->operation = operation;
    call->state = r;
    call->cancel = cancel;

    const struct sqs_queue_record *queue = sqs_queue_of(call);
    if (queue != NULL) {
        operation->run(r, queue);
    } else {
        (void)message_request_retry(r);
    }
}

bool message_request_retry(struct message_request *r)
{
    if (r->has_caught_up) {
        return false;
    }
    r->has_caught_up = true;
    r->operation->end(r);
    sqs_find_queue(r->call, run);
    return true;
}

struct sqs_failure message_request_failure(const struct message_request *r, enum kafka_error error)
{
    struct arena *a = r->call->arena;
    const struct kafka_error_info *info = kafka_error_info(error);

    if (error == KAFKA_NONE) {
        return SQS_NO_FAILURE;
    }
    if (error == KAFKA_UNKNOWN_TOPIC_ID) {
        return SQS_NO_SUCH_QUEUE;
    }
    if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED || error == KAFKA_GROUP_AUTHORIZATION_FAILED) {
        return sqs_failure(a, SQS_ACCESS_DENIED, "Access to the queue's %s is denied.",
                           error == KAFKA_TOPIC_AUTHORIZATION_FAILED ? "topic" : "share group");
    }
    if (error == KAFKA_THROTTLING_QUOTA_EXCEEDED) {
        return sqs_failure(
            a, SQS_THROTTLED,
            "A quota is exceeded, or the queue or the broker is at a limit. Try again later.");
    }
    if (error == KAFKA_MESSAGE_TOO_LARGE || error == KAFKA_RECORD_LIST_TOO_LARGE ||
        error == KAFKA_INVALID_RECORD || error == KAFKA_INVALID_TIMESTAMP) {
        return sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                           "The settings of the topic %.*s do not allow this message (%s).%s",
                           BYTES_ARG(r->call->queue_name), info->name,
                           error == KAFKA_INVALID_RECORD
                               ? " Check its schema validation and weir.queue.delay.max.ms."
                               : "");
    }
    if (error == KAFKA_POLICY_VIOLATION) {
        return sqs_failure(a, SQS_UNAVAILABLE, MIRROR_READ_ONLY_MESSAGE);
    }
    return sqs_failure(a, info->retriable ? SQS_UNAVAILABLE : SQS_INTERNAL_ERROR,
                       "The queue is not available (%s): %s", info->name, info->text);
}

/* ---- batches ---- */

static struct bytes id_of(const struct json_node *entry)
{
    return json_tree_string(json_tree_get(entry, "Id"));
}

static bool check_ids(struct sqs_call *call, const struct json_node *entries, int32_t count)
{
    for (int32_t i = 0; i < count; i++) {
        struct bytes id = id_of(&entries[i]);

        if (!sqs_is_batch_id(id)) {
            return sqs_fail(call, SQS_INVALID_BATCH_ENTRY_ID,
                            "A batch entry id can only contain alphanumeric characters, hyphens "
                            "and underscores. It can be at most %d letters long.",
                            SQS_BATCH_ID_BYTES_MAX);
        }
        for (int32_t earlier = 0; earlier < i; earlier++) {
            if (bytes_equal(id, id_of(&entries[earlier]))) {
                return sqs_fail(call, SQS_BATCH_ENTRY_IDS_NOT_DISTINCT, "Id %.*s repeated.",
                                BYTES_ARG(id));
            }
        }
    }
    return true;
}

bool message_request_entries(const struct message_request *r, const struct json_node **entries,
                             int32_t *count)
{
    struct sqs_call *call = r->call;
    const struct json_node *list = NULL;

    *entries = call->input;
    *count = 1;
    if (r->operation->entry_name == NULL) {
        return true;
    }
    if (!sqs_input_list(call, call->input, "Entries", JSON_KIND_OBJECT, &list)) {
        return false;
    }
    if (list == NULL || list->count == 0) {
        return sqs_fail(call, SQS_EMPTY_BATCH_REQUEST,
                        "There should be at least one %s in the request.",
                        r->operation->entry_name);
    }
    if (list->count > SQS_BATCH_ENTRIES_MAX) {
        return sqs_fail(call, SQS_TOO_MANY_ENTRIES_IN_BATCH_REQUEST,
                        "Maximum number of entries per request are %d. You have sent %d.",
                        SQS_BATCH_ENTRIES_MAX, list->count);
    }
    *entries = list->items;
    *count = list->count;
    return check_ids(call, list->items, list->count);
}

static bool concerns_request(enum sqs_error error)
{
    return !sqs_error_is_senders(error) || error == SQS_THROTTLED || error == SQS_ACCESS_DENIED ||
           error == SQS_QUEUE_DOES_NOT_EXIST;
}

static void write_failure(struct sqs_call *call, struct sqs_failure f)
{
    struct json_out *o = sqs_output(call);

    json_out_bool_member(o, "SenderFault",
                         sqs_error_is_senders(f.error) && f.error != SQS_THROTTLED);
    json_out_string_member(o, "Code", bytes_of(sqs_error_code(call->protocol, f.error)));
    json_out_string_member(o, "Message", f.message);
}

void message_request_respond(struct message_request *r, const struct json_node *entries,
                             const struct sqs_failure *failures, int32_t count,
                             void (*write_success)(struct message_request *r, int32_t entry))
{
    struct sqs_call *call = r->call;
    bool is_batch = r->operation->entry_name != NULL;
    bool fails = is_batch ? concerns_request(failures[0].error) : failures[0].error != SQS_OK;
    struct json_out *o = sqs_output(call);

    for (int32_t i = 1; i < count; i++) {
        fails = fails && failures[i].error == failures[0].error;
    }
    if (fails) {
        sqs_fail_with(call, failures[0]);
        return;
    }
    if (!is_batch && write_success != NULL) {
        write_success(r, 0);
    }
    for (int failed = 0; is_batch && failed <= 1; failed++) {
        json_out_open(o, failed ? "Failed" : "Successful", '[');
        for (int32_t i = 0; i < count; i++) {
            if ((failures[i].error != SQS_OK) != failed) {
                continue;
            }
            json_out_open(o, NULL, '{');
            json_out_string_member(o, "Id", id_of(&entries[i]));
            if (failed) {
                write_failure(call, failures[i]);
            } else if (write_success != NULL) {
                write_success(r, i);
            }
            json_out_close(o, '}');
        }
        json_out_close(o, ']');
    }
    sqs_respond(call);
}

/* ---- parameters ---- */

struct sqs_failure message_check_range(struct arena *a, const char *parameter, int64_t value,
                                       int64_t min, int64_t max)
{
    return value >= min && value <= max
               ? SQS_NO_FAILURE
               : sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                             "Value %" PRId64
                             " for parameter %s is invalid. Reason: %s must be >= %" PRId64
                             " and <= %" PRId64 ".",
                             value, parameter, parameter, min, max);
}

struct sqs_failure message_check_token(struct arena *a, const char *parameter, struct bytes value)
{
    return value.at == NULL || sqs_is_token(value)
               ? SQS_NO_FAILURE
               : sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                             "Value %.*s for parameter %s is invalid. Reason: %s can only include "
                             "alphanumeric and punctuation characters. 1 to %d in length.",
                             BYTES_ARG(bytes_slice(value, 0, 2 * (size_t)SQS_TOKEN_BYTES_MAX)),
                             parameter, parameter, SQS_TOKEN_BYTES_MAX);
}
