/* broker/sqs/sns/sns_attributes.c: a table of the attributes, with the form of each one's value.
 *
 * Attributes for protocols other than sqs, and for Amazon's logging and tracing, are stored and returned, because tools such as Terraform
 * set them. An attribute that would change what a queue gets is either implemented or refused.
 */
#include "broker/sqs/sns/sns_attributes.h"

#include "base/json/json_tree.h"
#include "broker/sqs/catalog/queue_names.h"

enum {
    TEXT_BYTES_MAX = 2048,
    DOCUMENT_BYTES_MAX = 30 << 10,
    DOCUMENT_DEPTH_MAX = 32,
    MESSAGE_BYTES_MIN = 1024,
    TAG_NAME_CHARACTERS_MAX = 128,
    TAG_CHARACTERS_MAX = 256,
    BYTES_SHOWN = 60,
};

enum form {
    FORM_TEXT,
    FORM_BOOLEAN,
    FORM_CHOICE, /* one of the words in `other` */
    FORM_SIZE,
    FORM_DOCUMENT, /* a JSON object */
    FORM_POLICY,   /* a JSON object, stored without white space */
    FORM_FILTER,   /* checked together with its scope */
    FORM_REFUSED,
};

struct attribute {
    enum sns_resource of;
    enum form form;
    const char *name;
    const char *usual; /* a value that selects the default, as the empty value does; may be NULL */
    const char *other;
};

static const struct attribute attributes[] = {
    {SNS_OF_TOPIC, FORM_TEXT, "DisplayName", NULL, NULL},
    {SNS_OF_TOPIC, FORM_BOOLEAN, "FifoTopic", NULL, NULL},
    {SNS_OF_TOPIC, FORM_BOOLEAN, "ContentBasedDeduplication", NULL, NULL},
    {SNS_OF_TOPIC, FORM_CHOICE, "FifoThroughputScope", NULL, "Topic MessageGroup"},
    {SNS_OF_TOPIC, FORM_SIZE, "MaximumMessageSize", NULL, NULL},
    {SNS_OF_TOPIC, FORM_POLICY, "Policy", NULL, NULL},
    {SNS_OF_TOPIC, FORM_TEXT, "KmsMasterKeyId", NULL, NULL},
    {SNS_OF_TOPIC, FORM_DOCUMENT, "DeliveryPolicy", NULL, NULL},
    {SNS_OF_TOPIC, FORM_CHOICE, "SignatureVersion", NULL, "1 2"},
    {SNS_OF_TOPIC, FORM_CHOICE, "TracingConfig", NULL, "PassThrough Active"},
    {SNS_OF_TOPIC, FORM_REFUSED, "ArchivePolicy", "{}", NULL},
    {SNS_OF_SUBSCRIPTION, FORM_BOOLEAN, "RawMessageDelivery", NULL, NULL},
    {SNS_OF_SUBSCRIPTION, FORM_FILTER, "FilterPolicy", "{}", NULL},
    {SNS_OF_SUBSCRIPTION, FORM_CHOICE, "FilterPolicyScope", "MessageAttributes", "MessageBody"},
    {SNS_OF_SUBSCRIPTION, FORM_DOCUMENT, "RedrivePolicy", "{}", NULL},
    {SNS_OF_SUBSCRIPTION, FORM_DOCUMENT, "DeliveryPolicy", NULL, NULL},
    {SNS_OF_SUBSCRIPTION, FORM_TEXT, "SubscriptionRoleArn", NULL, NULL},
    {SNS_OF_SUBSCRIPTION, FORM_REFUSED, "ReplayPolicy", "{}", NULL},
};

/* Returns true if `word` is in the space-separated list. */
static bool is_among(struct bytes word, const char *words)
{
    for (struct bytes rest = bytes_of(words); rest.len > 0;) {
        if (bytes_equal(word, bytes_take_until(&rest, ' '))) {
            return true;
        }
    }
    return false;
}

/* The settings of delivery logging, such as SQSSuccessFeedbackRoleArn. */
static bool is_feedback(struct bytes name)
{
    for (size_t len = 1; len < MIN(name.len, sizeof("Application")); len++) {
        if (is_among(bytes_slice(name, 0, len), "SQS HTTP Lambda Firehose Application") &&
            is_among(bytes_slice(name, len, name.len),
                     "SuccessFeedbackRoleArn SuccessFeedbackSampleRate FailureFeedbackRoleArn")) {
            return true;
        }
    }
    return false;
}

static const struct attribute *find_attribute(enum sns_resource of, struct bytes name)
{
    static const struct attribute feedback = {SNS_OF_TOPIC, FORM_TEXT, "Feedback", NULL, NULL};

    for (size_t i = 0; i < COUNT_OF(attributes); i++) {
        if (attributes[i].of == of && bytes_equal(name, bytes_of(attributes[i].name))) {
            return &attributes[i];
        }
    }
    return of == SNS_OF_TOPIC && is_feedback(name) ? &feedback : NULL;
}

static enum err parse_document(struct arena *arena, const char *name, struct bytes text,
                               const struct json_node **out)
{
    const struct json_tree_options options = {
        .bytes_max = DOCUMENT_BYTES_MAX, .depth_max = DOCUMENT_DEPTH_MAX, .borrows_text = true};
    enum err e = json_tree_parse(arena, text, &options, out);

    if (e == ERR_NOMEM || (e == OK && (*out)->kind == JSON_KIND_OBJECT)) {
        return e;
    }
    return fail(ERR_MALFORMED, "%s: must be a JSON object of at most %d bytes", name,
                DOCUMENT_BYTES_MAX);
}

static enum err read_document(struct arena *arena, const struct attribute *a, struct bytes *value)
{
    const struct json_node *document = NULL;
    struct buf text;

    TRY(parse_document(arena, a->name, *value, &document));
    if (a->form == FORM_DOCUMENT) {
        return OK;
    }
    buf_init(&text, DOCUMENT_BYTES_MAX);
    enum err e = json_tree_print(document, (struct json_tree_style){0}, &text);

    *value = e == OK ? arena_copy(arena, buf_view(&text)) : *value;
    buf_deinit(&text);
    return OK;
}

/* Converts a value that is neither empty nor the default to its stored form. */
static enum err read_value(struct arena *arena, const struct attribute *a, struct bytes *value)
{
    int64_t number = 0;

    switch (a->form) {
    case FORM_TEXT:
        return value->len <= TEXT_BYTES_MAX && sqs_is_text(*value)
                   ? OK
                   : fail(ERR_MALFORMED, "%s: must be text of at most %d bytes", a->name,
                          TEXT_BYTES_MAX);
    case FORM_BOOLEAN:
        if (!bytes_equal_ignoring_case(*value, BYTES("true")) &&
            !bytes_equal_ignoring_case(*value, BYTES("false"))) {
            return fail(ERR_MALFORMED, "%s: Invalid value [%.*s]. Must be true or false.", a->name,
                        BYTES_ARG(bytes_slice(*value, 0, BYTES_SHOWN)));
        }
        *value = bytes_equal_ignoring_case(*value, BYTES("true")) ? BYTES("true") : BYTES_NULL;
        return OK;
    case FORM_CHOICE:
        return is_among(*value, a->other)
                   ? OK
                   : fail(ERR_MALFORMED, "%s: Invalid value [%.*s]. Use one of: %s %s", a->name,
                          BYTES_ARG(bytes_slice(*value, 0, BYTES_SHOWN)), a->other,
                          a->usual == NULL ? "" : a->usual);
    case FORM_SIZE:
        return value->len <= BYTES_SHOWN && bytes_to_i64(*value, &number) == OK &&
                       number >= MESSAGE_BYTES_MIN && number <= SQS_MESSAGE_BYTES_MAX
                   ? OK
                   : fail(ERR_MALFORMED, "%s: must be between %d and %d", a->name,
                          MESSAGE_BYTES_MIN, SQS_MESSAGE_BYTES_MAX);
    case FORM_DOCUMENT:
    case FORM_POLICY:
        return read_document(arena, a, value);
    case FORM_FILTER:
        return OK;
    case FORM_REFUSED:
        return fail(ERR_MALFORMED, "%s: this server does not archive or replay messages", a->name);
    }
    UNREACHABLE();
}

static enum err read_dead_letter_queue(struct arena *arena, struct bytes policy, struct bytes *name)
{
    const struct json_node *document = NULL;

    TRY(parse_document(arena, "RedrivePolicy", policy, &document));
    *name = sqs_queue_name_of_arn(json_tree_string(json_tree_get(document, "deadLetterTargetArn")));
    return sqs_queue_name_is_valid(*name)
               ? OK
               : fail(ERR_MALFORMED, "RedrivePolicy: deadLetterTargetArn is an invalid arn");
}

enum err sns_attributes_read(struct arena *arena, enum sns_resource of, struct name_values given,
                             struct name_values *changes)
{
    *changes = (struct name_values){ARENA_ARRAY(arena, struct name_value, 2 * given.len), 0};
    for (int32_t i = 0; i < given.len && changes->at != NULL; i++) {
        struct name_value next = {.name = given.at[i].name, .value = given.at[i].value};
        const struct attribute *a = find_attribute(of, next.name);

        if (a == NULL) {
            return fail(ERR_MALFORMED, "AttributeName");
        }
        if (next.value.len == 0 ||
            (a->usual != NULL && bytes_equal(next.value, bytes_of(a->usual)))) {
            next.value = BYTES_NULL;
        } else {
            TRY(read_value(arena, a, &next.value));
        }
        changes->at[changes->len++] = next;
        if (bytes_equal(next.name, BYTES("RedrivePolicy"))) {
            struct name_value *queue = &changes->at[changes->len++];

            queue->name = BYTES(SUBSCRIPTION_DEAD_LETTER_QUEUE);
            TRY(next.value.at == NULL ? OK
                                      : read_dead_letter_queue(arena, next.value, &queue->value));
        }
    }
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for attributes") : OK;
}

enum err sns_topic_attributes_check(struct name_values all, bool is_fifo)
{
    if (name_values_is_true(all, "FifoTopic") != is_fifo) {
        return fail(ERR_MALFORMED, "FifoTopic: cannot be changed");
    }
    if (!is_fifo && (name_values_get(all, "ContentBasedDeduplication").at != NULL ||
                     name_values_get(all, "FifoThroughputScope").at != NULL)) {
        return fail(ERR_MALFORMED,
                    "Attributes Reason: Content-based deduplication and the throughput scope can "
                    "only be set for FIFO topics");
    }
    return OK;
}

enum err sns_subscription_attributes_check(struct arena *arena, struct name_values all)
{
    const struct sns_filter *filter = NULL;

    return subscription_filter(arena, all, &filter);
}

static bool has_characters(struct bytes text, size_t min, size_t max)
{
    size_t count = sqs_character_count(text);

    return count >= min && count <= max && sqs_is_text(text);
}

enum err sns_tags_check(struct name_values tags)
{
    for (int32_t i = 0; i < tags.len; i++) {
        if (!has_characters(tags.at[i].name, 1, TAG_NAME_CHARACTERS_MAX) ||
            !has_characters(tags.at[i].value, 0, TAG_CHARACTERS_MAX)) {
            return fail(ERR_MALFORMED,
                        "Tags Reason: A key has 1 to %d characters, and a value at most %d",
                        TAG_NAME_CHARACTERS_MAX, TAG_CHARACTERS_MAX);
        }
        if (name_values_find((struct name_values){tags.at, i}, tags.at[i].name).at != NULL) {
            return fail(ERR_MALFORMED, "Duplicated keys are not allowed.");
        }
    }
    return OK;
}

bool sns_attribute_is_unenforced(const struct name_value *attribute)
{
    return attribute->value.len > 0 && is_among(attribute->name, "Policy KmsMasterKeyId");
}

bool sns_attribute_is_internal(struct bytes name)
{
    return bytes_starts_with(name, BYTES("weir."));
}

size_t sns_message_bytes_max(const struct sns_topic_record *topic)
{
    struct bytes text = name_values_get(NAME_VALUES(topic->attributes), "MaximumMessageSize");
    int64_t bytes = 0;

    return text.len > 0 && bytes_to_i64(text, &bytes) == OK ? (size_t)bytes
                                                            : SNS_MESSAGE_BYTES_DEFAULT;
}
