/* broker/sqs/messages/receive_message.c: ReceiveMessage.
 *
 * MEMORY   A long poll copies the few parameters that it needs, and frees its request.
 * KEYS     If the access key is deleted while a poll waits, the poll makes the messages that it receives visible again.
 * LIMIT    A connection beyond the listener's limit holds up all others that wait to be accepted, so its poll does not wait.
 */
#include "base/base64.h"
#include "broker/core/client_memory.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/messages/message_operations.h"
#include "broker/sqs/messages/message_request.h"
#include "broker/sqs/messages/receipt_handle.h"
#include "broker/sqs/sqs_message.h"

enum {
    WAIT_SECONDS_MAX = 20,
    SELECTORS_MAX = 256,
    /* Without memory, a small long poll still waits for a moment, because its client asks again at once. */
    SHORT_WAIT_US = 500 * 1000,
    SHORT_WAIT_BYTES_MAX = 8 << 10,
};

enum system_attribute {
    SENDER_ID,
    SENT_TIMESTAMP,
    RECEIVE_COUNT,
    FIRST_RECEIVE_TIMESTAMP,
    SEQUENCE_NUMBER,
    DEDUPLICATION_ID,
    GROUP_ID,
    TRACE_HEADER,
    DEAD_LETTER_SOURCE,
    SYSTEM_ATTRIBUTE_COUNT,
};

static const char *const system_names[SYSTEM_ATTRIBUTE_COUNT] = {
    [SENDER_ID] = "SenderId",
    [SENT_TIMESTAMP] = "SentTimestamp",
    [RECEIVE_COUNT] = "ApproximateReceiveCount",
    [FIRST_RECEIVE_TIMESTAMP] = "ApproximateFirstReceiveTimestamp",
    [SEQUENCE_NUMBER] = "SequenceNumber",
    [DEDUPLICATION_ID] = "MessageDeduplicationId",
    [GROUP_ID] = "MessageGroupId",
    [TRACE_HEADER] = "AWSTraceHeader",
    [DEAD_LETTER_SOURCE] = "DeadLetterQueueSourceArn"};

struct receive {
    struct message_request request;
    struct queue_receive op;
    struct queue_settle undo;
    struct uuid queue_id;
    bool is_fifo, has_parameters;
    int64_t checked_from_ms; /* the sender of an older record was not checked */

    int64_t messages_max, visibility_seconds;
    uint64_t until_us;
    bool is_wait_refused;
    size_t waiting_bytes; /* charged to MEMORY_WAITING_FETCHES */
    struct bytes attempt_id;
    uint32_t system_attributes; /* one bit for each enum system_attribute */
    struct bytes *selectors;    /* MessageAttributeNames */
    int32_t selector_count;
};

/* ---- parameters ---- */

static bool read_system_names(struct receive *r, const char *parameter)
{
    struct sqs_call *call = r->request.call;
    const struct json_node *list = NULL;

    if (!sqs_input_list(call, call->input, parameter, JSON_KIND_STRING, &list)) {
        return false;
    }
    for (int32_t i = 0; list != NULL && i < list->count; i++) {
        for (uint32_t a = 0; a < SYSTEM_ATTRIBUTE_COUNT; a++) {
            if (bytes_equal(list->items[i].text, BYTES("All")) ||
                bytes_equal(list->items[i].text, bytes_of(system_names[a]))) {
                r->system_attributes |= 1U << a;
            }
        }
    }
    return true;
}

static bool read_selectors(struct receive *r)
{
    struct sqs_call *call = r->request.call;
    const struct json_node *list = NULL;

    if (!sqs_input_list(call, call->input, "MessageAttributeNames", JSON_KIND_STRING, &list)) {
        return false;
    }
    if (list == NULL) {
        return true;
    }
    if (list->count > SELECTORS_MAX) {
        return sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                        "MessageAttributeNames can have at most %d names.", SELECTORS_MAX);
    }
    r->selectors = ARENA_ARRAY(call->arena, struct bytes, list->count);
    for (int32_t i = 0; r->selectors != NULL && i < list->count; i++) {
        r->selectors[r->selector_count++] = arena_copy(call->arena, list->items[i].text);
    }
    return true;
}

static bool passes(struct sqs_call *call, struct sqs_failure f)
{
    return f.error == SQS_OK || sqs_fail_with(call, f);
}

static bool read_parameters(struct receive *r, const struct sqs_queue_record *queue)
{
    struct sqs_call *call = r->request.call;
    struct arena *a = call->arena;
    int64_t wait_seconds = queue->wait_seconds;
    struct bytes attempt_id = BYTES_NULL;

    r->messages_max = 1;
    r->visibility_seconds = queue->visibility_seconds;
    if (!sqs_input_integer(call, call->input, "MaxNumberOfMessages", &r->messages_max) ||
        !sqs_input_integer(call, call->input, "VisibilityTimeout", &r->visibility_seconds) ||
        !sqs_input_integer(call, call->input, "WaitTimeSeconds", &wait_seconds) ||
        !sqs_input_string(call, call->input, "ReceiveRequestAttemptId", &attempt_id) ||
        !passes(call, message_check_range(a, "MaxNumberOfMessages", r->messages_max, 1,
                                          QUEUE_RECEIVE_MESSAGES_MAX)) ||
        !passes(call, message_check_range(a, "VisibilityTimeout", r->visibility_seconds, 0,
                                          SQS_VISIBILITY_SECONDS_MAX)) ||
        !passes(call,
                message_check_range(a, "WaitTimeSeconds", wait_seconds, 0, WAIT_SECONDS_MAX)) ||
        (queue->fifo &&
         !passes(call, message_check_token(a, "ReceiveRequestAttemptId", attempt_id))) ||
        !read_system_names(r, "AttributeNames") ||
        !read_system_names(r, "MessageSystemAttributeNames") || !read_selectors(r)) {
        return false;
    }
    r->attempt_id = queue->fifo ? arena_copy(a, attempt_id) : BYTES_NULL;
    r->checked_from_ms = queue->adopted ? queue->created_ms : INT64_MIN;
    r->is_wait_refused = call->is_over_limit && wait_seconds > 0;
    r->until_us = call->core->now_us + (r->is_wait_refused ? 0 : (uint64_t)wait_seconds * US_PER_S);
    r->has_parameters = true;
    sqs_call_forget_request(call);
    return !a->exhausted || sqs_fail_with(call, SQS_NO_MEMORY);
}

/* ---- the response ---- */

static bool selects(struct bytes selector, struct bytes name)
{
    const struct bytes wildcard = BYTES(".*");

    if (bytes_ends_with(selector, wildcard)) {
        return bytes_starts_with(name, bytes_slice(selector, 0, selector.len - wildcard.len));
    }
    return bytes_equal(selector, BYTES("All")) || bytes_equal(selector, BYTES("*")) ||
           bytes_equal(selector, name);
}

static bool is_selected(const struct receive *r, struct bytes name)
{
    for (int32_t i = 0; i < r->selector_count; i++) {
        if (selects(r->selectors[i], name)) {
            return true;
        }
    }
    return false;
}

static enum err write_attributes(const struct receive *r, const struct sqs_message *m)
{
    struct sqs_call *call = r->request.call;
    struct sqs_attribute *chosen =
        ARENA_ARRAY(call->arena, struct sqs_attribute, m->attribute_count);
    char md5[SQS_MD5_TEXT_BYTES + 1];
    int32_t count = 0;
    struct json_out *o = sqs_output(call);

    for (int32_t i = 0; chosen != NULL && i < m->attribute_count; i++) {
        if (is_selected(r, m->attributes[i].name)) {
            chosen[count++] = m->attributes[i];
        }
    }
    if (count == 0) {
        return OK;
    }
    TRY(sqs_md5_of_attributes(call->arena, chosen, count, md5));
    json_out_string_member(o, "MD5OfMessageAttributes", bytes_of(md5));
    json_out_open(o, "MessageAttributes", '{');
    for (const struct sqs_attribute *at = chosen; at < chosen + count; at++) {
        json_out_escaped_key(o, at->name);
        json_out_open(o, NULL, '{');
        json_out_string_member(o, "DataType", at->type);
        if (sqs_attribute_is_binary(at)) {
            json_out_string_member(o, "BinaryValue", base64_encode(call->arena, at->value));
        } else {
            json_out_string_member(o, "StringValue", at->value);
        }
        json_out_close(o, '}');
    }
    json_out_close(o, '}');
    return OK;
}

/* Returns null or empty if the message does not have the attribute. */
static struct bytes system_value(const struct receive *r, const struct queue_message *received,
                                 const struct sqs_message *m, enum system_attribute attribute)
{
    const struct sqs_call *call = r->request.call;

    switch (attribute) {
    case SENDER_ID:
        return m->sender.len > 0 && received->timestamp_ms >= r->checked_from_ms ? m->sender
                                                                                 : call->account;
    case SENT_TIMESTAMP:
        return arena_format(call->arena, "%" PRId64, m->sent_ms);
    case RECEIVE_COUNT:
        return arena_format(call->arena, "%" PRId32, received->receipt.receive_count);
    case FIRST_RECEIVE_TIMESTAMP:
        return arena_format(call->arena, "%" PRId64, received->first_receive_ms);
    case SEQUENCE_NUMBER:
        return r->is_fifo ? sqs_sequence_number(call->arena, received->receipt.offset) : BYTES_NULL;
    case DEDUPLICATION_ID:
        return m->deduplication_id;
    case GROUP_ID: /* FIFO clients require a group id, but a Kafka record may have no key */
        return m->group_id.len == 0 && r->is_fifo ? BYTES("none") : m->group_id;
    case TRACE_HEADER:
        return m->trace;
    case DEAD_LETTER_SOURCE:
        return m->dead_letter_source.len > 0 ? sqs_queue_arn(call, m->dead_letter_source)
                                             : BYTES_NULL;
    case SYSTEM_ATTRIBUTE_COUNT:
        break;
    }
    return BYTES_NULL;
}

static void write_system_attributes(const struct receive *r, const struct queue_message *received,
                                    const struct sqs_message *m)
{
    struct sqs_call *call = r->request.call;
    bool is_open = false;
    struct json_out *o = sqs_output(call);

    for (enum system_attribute a = SENDER_ID; a < SYSTEM_ATTRIBUTE_COUNT; a++) {
        struct bytes value =
            (r->system_attributes >> a & 1) != 0 ? system_value(r, received, m, a) : BYTES_NULL;

        if (value.len == 0) {
            continue;
        }
        if (!is_open) {
            json_out_open(o, "Attributes", '{');
            is_open = true;
        }
        json_out_string_member(o, system_names[a], value);
    }
    if (is_open) {
        json_out_close(o, '}');
    }
}

static enum err write_message(const struct receive *r, const struct queue_message *received)
{
    struct sqs_call *call = r->request.call;
    const struct receipt_handle handle = {
        receipt_handle_queue_id(r->queue_id,
                                image_topic_by_id(call->core->image, r->op.target.topic_id),
                                received->receipt.partition),
        received->receipt};
    const struct sqs_record_place place = {r->op.target.topic_id, received->receipt.partition,
                                           received->receipt.offset, received->timestamp_ms};
    char id[UUID_DASHED_BYTES + 1], md5[SQS_MD5_TEXT_BYTES + 1];
    struct sqs_message m;
    struct json_out *o = sqs_output(call);

    TRY(sqs_message_from_record(call->arena, &received->record, &place, &m));
    TRY(sqs_md5_of_body(m.body, md5));
    json_out_open(o, NULL, '{');
    json_out_string_member(o, "MessageId", uuid_dashed_text(m.id, id));
    json_out_string_member(o, "ReceiptHandle", receipt_handle_text(call->arena, &handle));
    json_out_string_member(o, "MD5OfBody", bytes_of(md5));
    json_out_string_member(o, "Body", m.body);
    write_system_attributes(r, received, &m);
    TRY(write_attributes(r, &m));
    json_out_close(o, '}');
    return OK;
}

static enum err write_messages(const struct receive *r)
{
    struct sqs_call *call = r->request.call;

    json_out_open(sqs_output(call), "Messages", '[');
    for (int32_t i = 0; i < r->op.count; i++) {
        TRY(write_message(r, &r->op.messages[i]));
    }
    json_out_close(sqs_output(call), ']');
    call->core->stats.sqs_messages_received += (uint64_t)r->op.count;
    return OK;
}

static void refuse_key(struct queue_settle *undo)
{
    sqs_fail(CONTAINER_OF(undo, struct receive, undo)->request.call, SQS_INVALID_CLIENT_TOKEN_ID,
             "The access key has been deleted.");
}

static void give_back(struct receive *r)
{
    struct sqs_call *call = r->request.call;

    r->undo = (struct queue_settle){
        .target = r->op.target,
        .action = QUEUE_UNDO_RECEIVE,
        .entries = ARENA_ARRAY(call->arena, struct queue_settle_entry, r->op.count),
        .count = r->op.count,
        .done = refuse_key};
    if (r->undo.count == 0 || r->undo.entries == NULL) {
        refuse_key(&r->undo);
        return;
    }
    for (int32_t i = 0; i < r->undo.count; i++) {
        r->undo.entries[i].receipt = r->op.messages[i].receipt;
    }
    queue_settle_start(call->core, &r->undo);
}

static void received(struct queue_receive *op)
{
    struct receive *r = CONTAINER_OF(op, struct receive, op);
    struct sqs_call *call = r->request.call;

    if (op->error == KAFKA_UNKNOWN_TOPIC_ID && message_request_retry(&r->request)) {
        return;
    }
    if (call->key_id.at != NULL && image_access_key(call->core->image, call->key_id) == NULL) {
        give_back(r);
    } else if (op->error != KAFKA_NONE) {
        sqs_fail_with(call, message_request_failure(&r->request, op->error));
    } else if (op->count == 0 && r->is_wait_refused) {
        sqs_fail(call, SQS_THROTTLED,
                 "The node has no connection left for another long poll. See "
                 "weir.sqs.connections.max, the limit on open files and the memory limit.");
    } else if (op->is_full && op->wait_us == 0 && !r->is_fifo) {
        sqs_fail(call, SQS_OVER_LIMIT,
                 "The queue has too many messages in flight. Delete some, or wait for their "
                 "visibility timeout.");
    } else if (op->count > 0 && write_messages(r) != OK) {
        sqs_fail(call, SQS_INTERNAL_ERROR, "A message cannot be encoded: %s.", err_reason());
    } else {
        sqs_respond(call);
    }
    queue_receive_end(op);
}

/* ---- the request ---- */

/* Shortens the wait if there is no memory for it. */
static void charge_wait(struct receive *r)
{
    struct sqs_call *call = r->request.call;
    struct core *c = call->core;

    r->waiting_bytes = call->arena->bytes;
    if (!waiting_memory_take(c, r->waiting_bytes, bytes_of(call->caller.peer.host))) {
        memory_charge(&c->memory[MEMORY_WAITING_FETCHES], r->waiting_bytes);
        c->memory[MEMORY_WAITING_FETCHES].evictions++;
        r->until_us = c->now_us + (r->waiting_bytes <= SHORT_WAIT_BYTES_MAX ? SHORT_WAIT_US : 0);
    }
}

static void run(struct message_request *request, const struct sqs_queue_record *queue)
{
    struct receive *r = CONTAINER_OF(request, struct receive, request);
    struct sqs_call *call = request->call;
    uint64_t now_us = call->core->now_us;

    if (!r->has_parameters && !read_parameters(r, queue)) {
        return;
    }
    if (r->until_us > now_us) {
        charge_wait(r);
    }
    r->queue_id = queue->queue_id;
    r->is_fifo = queue->fifo;
    r->op = (struct queue_receive){.target = {&call->caller, queue->topic_id},
                                   .messages_max = (int32_t)r->messages_max,
                                   .visibility_ms =
                                       (int32_t)(r->visibility_seconds * SQS_MS_PER_SECOND),
                                   .wait_us = MAX(r->until_us, now_us) - now_us,
                                   .attempt_id = r->attempt_id,
                                   .done = received};
    queue_receive_start(call->core, &r->op);
}

static void end(struct message_request *request)
{
    struct receive *r = CONTAINER_OF(request, struct receive, request);

    queue_receive_end(&r->op);
    queue_settle_end(&r->undo);
    memory_release(&request->call->core->memory[MEMORY_WAITING_FETCHES], r->waiting_bytes);
    r->waiting_bytes = 0;
}

void sqs_receive_message(struct sqs_call *call)
{
    static const struct message_operation operation = {
        .state_bytes = sizeof(struct receive), .consumes = true, .run = run, .end = end};

    message_request_start(call, &operation);
}
