/* broker/sqs/messages/send_message.c: SendMessage and SendMessageBatch.
 *
 * BATCHES  A bad entry fails alone. As at Amazon, the whole batch fails if it is too long, or if an entry for a FIFO queue has no group
 *          id or no deduplication id.
 */
#include "base/base64.h"
#include "broker/sqs/messages/message_operations.h"
#include "broker/sqs/messages/message_request.h"
#include "broker/sqs/sqs_message.h"

#define TRACE_ATTRIBUTE  BYTES("AWSTraceHeader")
#define WRONG_QUEUE_TYPE "The request include parameter that is not valid for this queue type."

enum { DELAY_SECONDS_MAX = 15 * 60 };

struct entry {
    struct sqs_message message;
    int64_t delay_seconds;
    struct sqs_attribute trace; /* the system attribute; its name is null if there is none */
    char body_md5[SQS_MD5_TEXT_BYTES + 1], attributes_md5[SQS_MD5_TEXT_BYTES + 1],
        trace_md5[SQS_MD5_TEXT_BYTES + 1];
    const struct queue_send_entry *sent; /* NULL if the entry is invalid */
};

struct send {
    struct message_request request;
    struct queue_send op;
    const struct json_node *inputs;
    struct entry *entries;
    struct sqs_failure failures[SQS_BATCH_ENTRIES_MAX];
    int32_t count;
    bool is_fifo;
};

/* ---- reading an entry. These functions return false if they have failed the call. ---- */

static void keep_first(struct sqs_failure *first, struct sqs_failure f)
{
    *first = first->error == SQS_OK ? f : *first;
}

static bool read_attribute(struct sqs_call *call, const struct json_member *member,
                           struct sqs_attribute *out, struct sqs_failure *failure)
{
    struct bytes text = BYTES_NULL, base64 = BYTES_NULL;
    const struct json_node *strings = NULL, *binaries = NULL;

    *out = (struct sqs_attribute){.name = member->name};
    if (!sqs_input_string(call, &member->value, "DataType", &out->type) ||
        !sqs_input_string(call, &member->value, "StringValue", &text) ||
        !sqs_input_string(call, &member->value, "BinaryValue", &base64) ||
        !sqs_input_list(call, &member->value, "StringListValues", JSON_KIND_STRING, &strings) ||
        !sqs_input_list(call, &member->value, "BinaryListValues", JSON_KIND_STRING, &binaries)) {
        return false;
    }
    if ((strings != NULL && strings->count > 0) || (binaries != NULL && binaries->count > 0)) {
        keep_first(failure, sqs_failure(call->arena, SQS_UNSUPPORTED_OPERATION,
                                        "Message attribute list values are not supported."));
    }
    if (text.len > 0 && base64.len > 0) {
        keep_first(
            failure,
            sqs_failure(call->arena, SQS_INVALID_PARAMETER_VALUE,
                        "The message attribute '%.*s' has both a StringValue and a BinaryValue.",
                        BYTES_ARG(out->name)));
    }
    if (!sqs_attribute_is_binary(out)) {
        out->value = text;
    } else if (base64.len > 0 && base64_decode(call->arena, base64, &out->value) != OK) {
        keep_first(failure,
                   sqs_failure(call->arena, SQS_INVALID_PARAMETER_VALUE,
                               "The BinaryValue of the message attribute '%.*s' is not base64.",
                               BYTES_ARG(out->name)));
    }
    keep_first(failure, sqs_attribute_check(call->arena, out));
    return true;
}

static bool read_attributes(struct sqs_call *call, const struct json_node *input,
                            struct sqs_message *m, struct sqs_failure *failure)
{
    const struct json_node *map = NULL;

    if (!sqs_input_map(call, input, "MessageAttributes", JSON_KIND_OBJECT, &map)) {
        return false;
    }
    if (map == NULL) {
        return true;
    }
    if (map->count > SQS_ATTRIBUTES_MAX) {
        keep_first(
            failure,
            sqs_failure(call->arena, SQS_INVALID_PARAMETER_VALUE,
                        "Number of message attributes [%d] exceeds the allowed maximum [%d].",
                        map->count, SQS_ATTRIBUTES_MAX));
        return true;
    }
    struct sqs_attribute *attributes = ARENA_ARRAY(call->arena, struct sqs_attribute, map->count);
    if (attributes == NULL) {
        return sqs_fail_with(call, SQS_NO_MEMORY);
    }
    for (int32_t i = 0; i < map->count; i++) {
        if (!read_attribute(call, &map->members[i], &attributes[i], failure)) {
            return false;
        }
    }
    sqs_attributes_sort(attributes, map->count);
    m->attributes = attributes;
    m->attribute_count = map->count;
    return true;
}

static bool read_trace(struct sqs_call *call, const struct json_node *input, struct entry *e,
                       struct sqs_failure *failure)
{
    const struct json_node *map = NULL;

    if (!sqs_input_map(call, input, "MessageSystemAttributes", JSON_KIND_OBJECT, &map)) {
        return false;
    }
    if (map == NULL || map->count == 0) {
        bool is_valid = call->trace.len <= SQS_TRACE_BYTES_MAX && sqs_is_text(call->trace);

        e->message.trace = is_valid ? call->trace : BYTES_NULL;
        return true;
    }
    if (!read_attribute(call, &map->members[0], &e->trace, failure)) {
        return false;
    }
    if (map->count > 1 || !bytes_equal(e->trace.name, TRACE_ATTRIBUTE) ||
        !bytes_equal(e->trace.type, BYTES("String")) || e->trace.value.len > SQS_TRACE_BYTES_MAX) {
        keep_first(failure, sqs_failure(call->arena, SQS_INVALID_PARAMETER_VALUE,
                                        "The only message system attribute is AWSTraceHeader, a "
                                        "String of at most %d bytes.",
                                        SQS_TRACE_BYTES_MAX));
    }
    e->message.trace = e->trace.value;
    return true;
}

static bool check_fifo_ids(struct sqs_call *call, const struct sqs_queue_record *queue,
                           const struct sqs_message *m)
{
    if (m->group_id.len == 0) {
        return sqs_fail(call, SQS_MISSING_PARAMETER,
                        "The request must contain the parameter MessageGroupId.");
    }
    return m->deduplication_id.at != NULL || queue->content_deduplication ||
           sqs_fail(call, SQS_INVALID_PARAMETER_VALUE,
                    "The queue should either have ContentBasedDeduplication enabled or "
                    "MessageDeduplicationId provided explicitly");
}

static bool read_entry(struct sqs_call *call, const struct sqs_queue_record *queue,
                       const struct json_node *input, struct entry *e, struct sqs_failure *failure)
{
    struct sqs_message *m = &e->message;

    e->delay_seconds = queue->fifo ? 0 : queue->delay_seconds;
    return sqs_input_string(call, input, "MessageBody", &m->body) &&
           sqs_input_string(call, input, "MessageGroupId", &m->group_id) &&
           sqs_input_string(call, input, "MessageDeduplicationId", &m->deduplication_id) &&
           sqs_input_integer(call, input, "DelaySeconds", &e->delay_seconds) &&
           read_attributes(call, input, m, failure) && read_trace(call, input, e, failure) &&
           (!queue->fifo || check_fifo_ids(call, queue, m));
}

/* ---- from an entry to a record ---- */

static struct sqs_failure check_body(struct arena *a, const struct sqs_queue_record *queue,
                                     const struct sqs_message *m)
{
    if (m->body.len == 0) {
        return sqs_failure(a, SQS_MISSING_PARAMETER,
                           "The request must contain the parameter MessageBody.");
    }
    if (sqs_message_bytes(m) > (size_t)queue->max_message_bytes) {
        return sqs_failure(
            a, SQS_INVALID_PARAMETER_VALUE,
            "One or more parameters are invalid. Reason: Message must be shorter than %d bytes.",
            queue->max_message_bytes);
    }
    return sqs_is_text(m->body)
               ? SQS_NO_FAILURE
               : sqs_failure(a, SQS_INVALID_MESSAGE_CONTENTS,
                             "Invalid characters found. Valid unicode characters are #x9 | #xA | "
                             "#xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF");
}

static struct sqs_failure check_entry(struct arena *a, const struct sqs_queue_record *queue,
                                      const struct entry *e)
{
    const struct sqs_message *m = &e->message;
    struct sqs_failure f = check_body(a, queue, m);

    keep_first(&f, message_check_range(a, "DelaySeconds", e->delay_seconds, 0, DELAY_SECONDS_MAX));
    keep_first(&f, message_check_token(a, "MessageGroupId", m->group_id));
    keep_first(&f, message_check_token(a, "MessageDeduplicationId", m->deduplication_id));
    if (queue->fifo && e->delay_seconds != 0) {
        keep_first(&f,
                   sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                               "Value %" PRId64
                               " for parameter DelaySeconds is invalid. Reason: " WRONG_QUEUE_TYPE,
                               e->delay_seconds));
    }
    if (!queue->fifo && m->deduplication_id.at != NULL) {
        keep_first(&f, sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                                   "Value %.*s for parameter MessageDeduplicationId is invalid. "
                                   "Reason: " WRONG_QUEUE_TYPE,
                                   BYTES_ARG(m->deduplication_id)));
    }
    return f;
}

static enum err make_record(struct sqs_call *call, const struct sqs_queue_record *queue,
                            struct entry *e, struct batch_builder_record *out)
{
    struct sqs_message *m = &e->message;
    struct arena *a = call->arena;

    m->id = uuid_dashed_random(call->core);
    m->sender = call->sender;
    m->delay_ms = (queue->fifo ? queue->delay_seconds : e->delay_seconds) * SQS_MS_PER_SECOND;
    m->deduplicates = queue->fifo;
    m->deduplicates_group = queue->deduplication_per_group;
    if (queue->fifo && m->deduplication_id.at == NULL) {
        TRY(sqs_content_id(a, m->body, &m->deduplication_id));
    }
    TRY(sqs_md5_of_body(m->body, e->body_md5));
    if (m->attribute_count > 0) {
        TRY(sqs_md5_of_attributes(a, m->attributes, m->attribute_count, e->attributes_md5));
    }
    if (e->trace.name.at != NULL) {
        TRY(sqs_md5_of_attributes(a, &e->trace, 1, e->trace_md5));
    }
    return sqs_message_to_record(a, m, call->core->wall_ms, out);
}

/* ---- the request ---- */

static void write_success(struct message_request *r, int32_t index)
{
    const struct send *s = CONTAINER_OF(r, struct send, request);
    const struct entry *e = &s->entries[index];
    struct sqs_call *call = r->call;
    char id[UUID_DASHED_BYTES + 1];
    struct json_out *o = sqs_output(call);

    call->core->stats.sqs_messages_sent++;
    json_out_string_member(o, "MessageId", uuid_dashed_text(e->message.id, id));
    json_out_string_member(o, "MD5OfMessageBody", bytes_of(e->body_md5));
    if (e->attributes_md5[0] != 0) {
        json_out_string_member(o, "MD5OfMessageAttributes", bytes_of(e->attributes_md5));
    }
    if (e->trace_md5[0] != 0) {
        json_out_string_member(o, "MD5OfMessageSystemAttributes", bytes_of(e->trace_md5));
    }
    if (s->is_fifo) {
        json_out_string_member(o, "SequenceNumber",
                               sqs_sequence_number(call->arena, e->sent->offset));
    }
}

/* If the topic was deleted, so were the records that reached it. All entries may therefore be sent again. */
static void sent(struct queue_send *op)
{
    struct send *s = CONTAINER_OF(op, struct send, op);

    for (int32_t i = 0; i < s->count; i++) {
        const struct queue_send_entry *result = s->entries[i].sent;

        if (result == NULL) {
            continue;
        }
        if (result->error == KAFKA_UNKNOWN_TOPIC_ID && message_request_retry(&s->request)) {
            return;
        }
        s->failures[i] = message_request_failure(&s->request, result->error);
    }
    message_request_respond(&s->request, s->inputs, s->failures, s->count, write_success);
}

static bool read_entries(struct send *s, const struct sqs_queue_record *queue)
{
    struct sqs_call *call = s->request.call;
    size_t bytes = 0;

    if (!message_request_entries(&s->request, &s->inputs, &s->count)) {
        return false;
    }
    s->entries = ARENA_ARRAY(call->arena, struct entry, s->count);
    s->op =
        (struct queue_send){.target = {&call->caller, queue->topic_id},
                            .entries = ARENA_ARRAY(call->arena, struct queue_send_entry, s->count),
                            .done = sent};
    if (s->entries == NULL || s->op.entries == NULL) {
        return sqs_fail_with(call, SQS_NO_MEMORY);
    }
    for (int32_t i = 0; i < s->count; i++) {
        s->failures[i] = SQS_NO_FAILURE;
        if (!read_entry(call, queue, &s->inputs[i], &s->entries[i], &s->failures[i])) {
            return false;
        }
        bytes += sqs_message_bytes(&s->entries[i].message);
    }
    return s->request.operation->entry_name == NULL || bytes <= SQS_MESSAGE_BYTES_MAX ||
           sqs_fail(call, SQS_BATCH_REQUEST_TOO_LONG,
                    "Batch requests cannot be longer than %d bytes. You have sent %zu bytes.",
                    SQS_MESSAGE_BYTES_MAX, bytes);
}

static void run(struct message_request *r, const struct sqs_queue_record *queue)
{
    struct send *s = CONTAINER_OF(r, struct send, request);
    struct sqs_call *call = r->call;

    s->is_fifo = queue->fifo;
    if (!read_entries(s, queue)) {
        return;
    }
    for (int32_t i = 0; i < s->count; i++) {
        struct queue_send_entry *next = &s->op.entries[s->op.count];

        keep_first(&s->failures[i], check_entry(call->arena, queue, &s->entries[i]));
        if (s->failures[i].error != SQS_OK) {
            continue;
        }
        if (make_record(call, queue, &s->entries[i], &next->record) != OK) {
            sqs_fail(call, SQS_INTERNAL_ERROR, "The message cannot be encoded: %s.", err_reason());
            return;
        }
        s->entries[i].sent = next;
        s->op.count++;
    }
    if (s->op.count > 0) {
        queue_send_start(call->core, &s->op);
    } else {
        sent(&s->op);
    }
}

static void end(struct message_request *r)
{
    queue_send_end(&CONTAINER_OF(r, struct send, request)->op);
}

void sqs_send_message(struct sqs_call *call)
{
    static const struct message_operation operation = {
        .state_bytes = sizeof(struct send), .run = run, .end = end};

    message_request_start(call, &operation);
}

void sqs_send_message_batch(struct sqs_call *call)
{
    static const struct message_operation operation = {.state_bytes = sizeof(struct send),
                                                       .entry_name = "SendMessageBatchRequestEntry",
                                                       .run = run,
                                                       .end = end};

    message_request_start(call, &operation);
}
