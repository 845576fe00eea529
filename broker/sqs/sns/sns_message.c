/* broker/sqs/sns/sns_message.c: validates the parameters of a message. The error texts are those that clients know from Amazon.
 *
 * The size limit and the content-based id apply to the message as it was sent, before MessageStructure selects a text.
 */
#include "broker/sqs/sns/sns_message.h"

#include "base/base64.h"
#include "base/json/json_tree.h"
#include "base/text.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/forward/forward_record.h"
#include "broker/sqs/sns/sns_attributes.h"

#define INVALID(arena, ...) sqs_failure((arena), SNS_INVALID_PARAMETER, __VA_ARGS__)

enum { SUBJECT_CHARACTERS_MAX = 100, STRUCTURE_DEPTH_MAX = 64, STRUCTURE_ARENA_BYTES = 64 << 20 };

struct sqs_failure sns_message_check_ids(const struct sqs_call *call,
                                         const struct sns_topic_record *topic,
                                         const struct sns_form *form, bool is_in_batch)
{
    if (!sqs_name_is_fifo(topic->name)) {
        return SQS_NO_FAILURE;
    }
    if (sns_form_get(form, "MessageGroupId").at == NULL) {
        return INVALID(
            call->arena,
            "Invalid parameter: The MessageGroupId parameter is required for FIFO topics%s",
            is_in_batch ? "" : ". The request must contain the parameter MessageGroupId.");
    }
    if (sns_form_get(form, "MessageDeduplicationId").at == NULL &&
        !name_values_is_true(NAME_VALUES(topic->attributes), "ContentBasedDeduplication")) {
        return INVALID(call->arena,
                       "Invalid parameter: The topic should either have ContentBasedDeduplication "
                       "enabled or MessageDeduplicationId provided explicitly");
    }
    return SQS_NO_FAILURE;
}

static struct sqs_failure read_ids(struct arena *arena, const struct sns_topic_record *topic,
                                   const struct sns_form *form, struct sqs_message *m)
{
    struct bytes scope = name_values_get(NAME_VALUES(topic->attributes), "FifoThroughputScope");

    m->group_id = sns_form_get(form, "MessageGroupId");
    m->deduplication_id = sns_form_get(form, "MessageDeduplicationId");
    m->deduplicates = sqs_name_is_fifo(topic->name);
    m->deduplicates_group = bytes_equal(scope, BYTES("MessageGroup"));
    if (!m->deduplicates && m->deduplication_id.at != NULL) {
        return INVALID(arena,
                       "Invalid parameter: MessageDeduplicationId Reason: The request includes "
                       "MessageDeduplicationId parameter that is not valid for this topic type");
    }
    bool has_bad_group = m->group_id.at != NULL && !sqs_is_token(m->group_id);

    if (has_bad_group || (m->deduplication_id.at != NULL && !sqs_is_token(m->deduplication_id))) {
        return INVALID(arena,
                       "Invalid parameter: %s Reason: It must have 1 to %d letters, digits and "
                       "punctuation characters",
                       has_bad_group ? "MessageGroupId" : "MessageDeduplicationId",
                       SQS_TOKEN_BYTES_MAX);
    }
    if (m->deduplicates && m->deduplication_id.at == NULL &&
        sqs_content_id(arena, m->body, &m->deduplication_id) != OK) {
        return SQS_NO_MEMORY;
    }
    return SQS_NO_FAILURE;
}

static struct sqs_failure read_attribute(struct arena *arena, const struct sns_form *entry,
                                         struct sqs_attribute *out)
{
    struct bytes binary = sns_form_get(entry, "Value.BinaryValue");

    *out = (struct sqs_attribute){.name = sns_form_get(entry, "Name"),
                                  .type = sns_form_get(entry, "Value.DataType"),
                                  .value = sns_form_get(entry, "Value.StringValue")};
    if (out->name.at == NULL) {
        out->name = BYTES("");
    }
    if (sqs_attribute_is_binary(out)) {
        out->value = BYTES_NULL;
        if (binary.len > 0 && base64_decode(arena, binary, &out->value) != OK) {
            return sqs_failure(arena, SQS_INVALID_PARAMETER_VALUE,
                               "The BinaryValue of a message attribute is not base64.");
        }
    }
    return sqs_attribute_check(arena, out);
}

static struct sqs_failure read_attributes(struct arena *arena, const struct sns_form *form,
                                          struct sqs_message *m)
{
    const struct sns_form *entries =
        sns_form_list(arena, form, "MessageAttributes.entry", &m->attribute_count);
    struct sqs_attribute *all = ARENA_ARRAY(arena, struct sqs_attribute, m->attribute_count);

    if (all == NULL) {
        return SQS_NO_MEMORY;
    }
    if (m->attribute_count > SQS_RECORD_ATTRIBUTES_MAX) {
        return sqs_failure(arena, SQS_INVALID_PARAMETER_VALUE,
                           "Number of message attributes [%d] exceeds the allowed maximum [%d].",
                           m->attribute_count, SQS_RECORD_ATTRIBUTES_MAX);
    }
    for (int32_t i = 0; i < m->attribute_count; i++) {
        struct sqs_failure f = read_attribute(arena, &entries[i], &all[i]);

        if (f.error != SQS_OK) {
            return f;
        }
    }
    sqs_attributes_sort(all, m->attribute_count);
    m->attributes = all;
    for (int32_t i = 1; i < m->attribute_count; i++) {
        if (bytes_equal(all[i - 1].name, all[i].name)) {
            return sqs_failure(arena, SQS_INVALID_PARAMETER_VALUE,
                               "The message attribute '%.*s' is given twice.",
                               BYTES_ARG(all[i].name));
        }
    }
    return SQS_NO_FAILURE;
}

/* Replaces a JSON object of texts by the text for queues. */
static struct sqs_failure choose_text(struct arena *arena, struct bytes *body)
{
    const struct json_tree_options options = {
        .bytes_max = body->len, .depth_max = STRUCTURE_DEPTH_MAX, .borrows_text = true};
    const struct json_node *texts = NULL;
    struct arena scratch;

    arena_init(&scratch, STRUCTURE_ARENA_BYTES);
    enum err e = json_tree_parse(&scratch, *body, &options, &texts);
    struct bytes usual = e == OK ? json_tree_string(json_tree_get(texts, "default")) : BYTES_NULL;
    struct bytes own = e == OK ? json_tree_string(json_tree_get(texts, "sqs")) : BYTES_NULL;
    bool has_text = usual.at != NULL && (own.len > 0 || usual.len > 0);

    *body = arena_copy(arena, own.len > 0 ? own : usual);
    arena_deinit(&scratch);
    if (e != OK) {
        return e == ERR_NOMEM ? SQS_NO_MEMORY : INVALID(arena, "Message is not valid JSON.");
    }
    return has_text ? SQS_NO_FAILURE
                    : INVALID(arena, "%s",
                              own.at == NULL
                                  ? "Message does not contain sqs or default keys."
                                  : "Invalid parameter: Message Structure - No default entry in "
                                    "JSON message body");
}

static struct sqs_failure check_subject(struct arena *arena, struct bytes subject)
{
    bool has_control = false;

    for (size_t i = 0; i < subject.len; i++) {
        has_control = has_control || subject.at[i] < ' ';
    }
    if (sqs_character_count(subject) > SUBJECT_CHARACTERS_MAX) {
        return INVALID(arena, "Subject must be less than 100 characters");
    }
    return subject.at != NULL && (subject.len == 0 || has_control || !text_is_utf8(subject))
               ? INVALID(arena, "Invalid parameter: Subject")
               : SQS_NO_FAILURE;
}

static struct sqs_failure check_body(struct arena *arena, const struct sns_topic_record *topic,
                                     const struct sqs_message *m)
{
    if (m->body.len == 0) {
        return INVALID(arena, "Invalid parameter: Empty message");
    }
    if (sqs_message_bytes(m) > sns_message_bytes_max(topic)) {
        return INVALID(arena, "Invalid parameter: Message too long");
    }
    return text_is_utf8(m->body) ? SQS_NO_FAILURE
                                 : INVALID(arena, "Invalid parameter: Message must be UTF-8");
}

static enum err make_record(struct sqs_call *call, const struct sqs_message *m,
                            struct bytes subject, struct batch_builder_record *out)
{
    TRY(sqs_message_to_record(call->arena, m, call->core->wall_ms, out));
    if (subject.at == NULL) {
        return OK;
    }
    struct record_header *headers =
        ARENA_ARRAY(call->arena, struct record_header, out->header_count + 1);

    if (headers == NULL) {
        return ERR_NOMEM;
    }
    memcpy(headers, out->headers, (size_t)out->header_count * sizeof(*headers));
    headers[out->header_count++] = (struct record_header){BYTES(SNS_HEADER_SUBJECT), subject};
    out->headers = headers;
    return OK;
}

struct sqs_failure sns_message_read(struct sqs_call *call, const struct sns_topic_record *topic,
                                    const struct sns_form *form, struct sns_message *out)
{
    struct arena *arena = call->arena;
    struct bytes subject = sns_form_get(form, "Subject");
    struct bytes structure = sns_form_get(form, "MessageStructure");
    bool has_trace = call->trace.len <= SQS_TRACE_BYTES_MAX && sqs_is_text(call->trace);
    struct sqs_message m = {.id = uuid_dashed_random(call->core),
                            .body = sns_form_get(form, "Message"),
                            .sender = call->sender,
                            .trace = has_trace ? call->trace : BYTES_NULL};
    struct sqs_failure f = read_attributes(arena, form, &m);

    *out = (struct sns_message){.id = m.id, .bytes = f.error == SQS_OK ? sqs_message_bytes(&m) : 0};
    f = f.error == SQS_OK ? check_body(arena, topic, &m) : f;
    f = f.error == SQS_OK ? check_subject(arena, subject) : f;
    f = f.error == SQS_OK ? read_ids(arena, topic, form, &m) : f;
    if (f.error == SQS_OK && structure.len > 0) {
        f = bytes_equal(structure, BYTES("json"))
                ? choose_text(arena, &m.body)
                : INVALID(arena, "MessageStructure must be 'json' if provided");
    }
    return f.error == SQS_OK && make_record(call, &m, subject, &out->record) != OK ? SQS_NO_MEMORY
                                                                                   : f;
}
