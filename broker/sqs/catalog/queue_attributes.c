/* broker/sqs/catalog/queue_attributes.c: converts between the attributes of a queue and its record.
 *
 * An attribute that messages depend on has a field in the record. The others are stored as text.
 */
#include "broker/sqs/catalog/queue_attributes.h"

#include "broker/sqs/catalog/queue_policies.h"
#include "broker/sqs/sqs_message.h"

enum {
    MS_PER_S = 1000,
    HOUR_SECONDS = 3600,
    DAY_SECONDS = 24 * HOUR_SECONDS,
    KMS_KEY_BYTES_MAX = 2048
};

#define PER_QUEUE        BYTES("perQueue")
#define PER_GROUP        BYTES("perMessageGroupId")
#define SCOPE_QUEUE      BYTES("queue")
#define SCOPE_GROUP      BYTES("messageGroup")
#define FIELD_OF(member) offsetof(struct sqs_queue_record, member)

static const struct {
    const char *name;
    int32_t least, most; /* the range of a numeric attribute */
    size_t field;        /* the offset of the number's int32_t in the record, or 0 */
} attributes[QUEUE_ATTRIBUTE_COUNT] = {
    [QUEUE_ATTRIBUTE_ARN] = {.name = "QueueArn"},
    [QUEUE_ATTRIBUTE_MESSAGES] = {.name = "ApproximateNumberOfMessages"},
    [QUEUE_ATTRIBUTE_MESSAGES_NOT_VISIBLE] = {.name = "ApproximateNumberOfMessagesNotVisible"},
    [QUEUE_ATTRIBUTE_MESSAGES_DELAYED] = {.name = "ApproximateNumberOfMessagesDelayed"},
    [QUEUE_ATTRIBUTE_CREATED] = {.name = "CreatedTimestamp"},
    [QUEUE_ATTRIBUTE_MODIFIED] = {.name = "LastModifiedTimestamp"},
    [QUEUE_ATTRIBUTE_VISIBILITY] = {"VisibilityTimeout", 0, 12 * HOUR_SECONDS,
                                    FIELD_OF(visibility_seconds)},
    [QUEUE_ATTRIBUTE_MAX_MESSAGE_SIZE] = {"MaximumMessageSize", 1024, SQS_MESSAGE_BYTES_MAX,
                                          FIELD_OF(max_message_bytes)},
    [QUEUE_ATTRIBUTE_RETENTION] = {"MessageRetentionPeriod", 60, 14 * DAY_SECONDS,
                                   FIELD_OF(retention_seconds)},
    [QUEUE_ATTRIBUTE_DELAY] = {"DelaySeconds", 0, 900, FIELD_OF(delay_seconds)},
    [QUEUE_ATTRIBUTE_WAIT] = {"ReceiveMessageWaitTimeSeconds", 0, 20, FIELD_OF(wait_seconds)},
    [QUEUE_ATTRIBUTE_POLICY] = {.name = QUEUE_POLICY},
    [QUEUE_ATTRIBUTE_REDRIVE_POLICY] = {.name = QUEUE_REDRIVE_POLICY},
    [QUEUE_ATTRIBUTE_REDRIVE_ALLOW_POLICY] = {.name = QUEUE_REDRIVE_ALLOW_POLICY},
    [QUEUE_ATTRIBUTE_KMS_KEY] = {.name = "KmsMasterKeyId"},
    [QUEUE_ATTRIBUTE_KMS_REUSE] = {"KmsDataKeyReusePeriodSeconds", 60, DAY_SECONDS, 0},
    [QUEUE_ATTRIBUTE_MANAGED_ENCRYPTION] = {.name = "SqsManagedSseEnabled"},
    [QUEUE_ATTRIBUTE_FIFO] = {.name = "FifoQueue"},
    [QUEUE_ATTRIBUTE_CONTENT_DEDUPLICATION] = {.name = "ContentBasedDeduplication"},
    [QUEUE_ATTRIBUTE_DEDUPLICATION_SCOPE] = {.name = "DeduplicationScope"},
    [QUEUE_ATTRIBUTE_THROUGHPUT_LIMIT] = {.name = "FifoThroughputLimit"},
};

const char *queue_attribute_name(enum queue_attribute attribute)
{
    ASSERT(attribute < QUEUE_ATTRIBUTE_COUNT);
    return attributes[attribute].name;
}

enum queue_attribute queue_attribute_find(struct bytes name)
{
    enum queue_attribute attribute = 0;

    while (attribute < QUEUE_ATTRIBUTE_COUNT &&
           !bytes_equal(bytes_trim(name), bytes_of(attributes[attribute].name))) {
        attribute++;
    }
    return attribute;
}

static bool is_true(struct bytes text)
{
    return bytes_equal_ignoring_case(text, BYTES("true"));
}

static bool is_boolean(struct bytes text)
{
    return is_true(text) || bytes_equal_ignoring_case(text, BYTES("false"));
}

static struct bytes boolean_text(bool value)
{
    return value ? BYTES("true") : BYTES("false");
}

bool queue_attribute_is_unenforced(enum queue_attribute attribute, struct bytes text)
{
    if (attribute == QUEUE_ATTRIBUTE_MANAGED_ENCRYPTION) {
        return is_true(text);
    }
    return (attribute == QUEUE_ATTRIBUTE_POLICY || attribute == QUEUE_ATTRIBUTE_KMS_KEY) &&
           text.len > 0;
}

/* ---- setting ---- */

static bool refuse_name(struct queue_draft *d, enum queue_attribute attribute)
{
    return queue_draft_refuse(d, KAFKA_RESOURCE_NOT_FOUND, "Unknown Attribute %s.",
                              attributes[attribute].name);
}

static bool refuse_value(struct queue_draft *d, enum queue_attribute attribute)
{
    return queue_draft_refuse(d, KAFKA_INVALID_CONFIG, "Invalid value for the parameter %s.",
                              attributes[attribute].name);
}

static bool store(struct queue_draft *d, enum queue_attribute attribute, struct bytes text)
{
    return queue_draft_store(d, bytes_of(attributes[attribute].name), text);
}

static bool set_number(struct queue_draft *d, enum queue_attribute attribute, struct bytes text)
{
    int64_t number;

    if (bytes_to_i64(text, &number) != OK || number < attributes[attribute].least ||
        number > attributes[attribute].most) {
        return refuse_value(d, attribute);
    }
    if (attributes[attribute].field == 0) {
        return store(d, attribute, arena_format(d->arena, "%" PRId64, number));
    }
    const int32_t value = (int32_t)number;

    memcpy((uint8_t *)&d->record + attributes[attribute].field, &value, sizeof(value));
    return true;
}

/* Some tools send ContentBasedDeduplication=false for every queue. */
static bool set_fifo_attribute(struct queue_draft *d, enum queue_attribute attribute,
                               struct bytes text)
{
    if (attribute <= QUEUE_ATTRIBUTE_CONTENT_DEDUPLICATION && !is_boolean(text)) {
        return refuse_value(d, attribute);
    }
    if (attribute == QUEUE_ATTRIBUTE_FIFO) {
        return is_true(text) == d->record.fifo ||
               queue_draft_refuse(d, KAFKA_INVALID_CONFIG,
                                  "Invalid value for the parameter FifoQueue. Reason: Modifying "
                                  "queue type is not supported.");
    }
    if (!d->record.fifo && (attribute != QUEUE_ATTRIBUTE_CONTENT_DEDUPLICATION || is_true(text))) {
        return refuse_name(d, attribute);
    }
    if (attribute == QUEUE_ATTRIBUTE_CONTENT_DEDUPLICATION) {
        d->record.content_deduplication = is_true(text);
        return true;
    }
    if (attribute == QUEUE_ATTRIBUTE_DEDUPLICATION_SCOPE) {
        d->record.deduplication_per_group = bytes_equal(text, SCOPE_GROUP);
        return d->record.deduplication_per_group || bytes_equal(text, SCOPE_QUEUE) ||
               refuse_value(d, attribute);
    }
    return bytes_equal(text, PER_QUEUE) || bytes_equal(text, PER_GROUP)
               ? store(d, attribute, text)
               : refuse_value(d, attribute);
}

bool queue_attribute_set(struct queue_draft *d, enum queue_attribute attribute, struct bytes text)
{
    ASSERT(attribute < QUEUE_ATTRIBUTE_COUNT);
    if (attributes[attribute].most > 0) {
        return set_number(d, attribute, text);
    }
    if (attribute >= QUEUE_ATTRIBUTE_FIFO) {
        return set_fifo_attribute(d, attribute, text);
    }
    switch ((int)attribute) {
    case QUEUE_ATTRIBUTE_POLICY:
        return queue_policy_set(d, text);
    case QUEUE_ATTRIBUTE_REDRIVE_POLICY:
        return queue_redrive_policy_set(d, text);
    case QUEUE_ATTRIBUTE_REDRIVE_ALLOW_POLICY:
        return queue_redrive_allow_policy_set(d, text);
    case QUEUE_ATTRIBUTE_KMS_KEY:
        return text.len <= KMS_KEY_BYTES_MAX && sqs_is_text(text)
                   ? store(d, attribute, text.len == 0 ? BYTES_NULL : text)
                   : refuse_value(d, attribute);
    case QUEUE_ATTRIBUTE_MANAGED_ENCRYPTION:
        return is_boolean(text) ? store(d, attribute, boolean_text(is_true(text)))
                                : refuse_value(d, attribute);
    default:
        return refuse_name(d, attribute);
    }
}

bool queue_attributes_check(struct queue_draft *d)
{
    struct bytes limit =
        queue_attribute_text(d->arena, &d->record, QUEUE_ATTRIBUTE_THROUGHPUT_LIMIT);

    if (bytes_equal(limit, PER_GROUP) && !d->record.deduplication_per_group) {
        return queue_draft_refuse(d, KAFKA_INVALID_CONFIG,
                                  "Invalid value for the parameter FifoThroughputLimit. Reason: "
                                  "perMessageGroupId needs the DeduplicationScope messageGroup.");
    }
    return true;
}

/* ---- reading ---- */

static struct bytes stored(const struct sqs_queue_record *queue, enum queue_attribute attribute,
                           struct bytes otherwise)
{
    struct bytes text = sqs_queue_attribute(queue, bytes_of(attributes[attribute].name));

    return text.at != NULL ? text : otherwise;
}

struct bytes queue_attribute_text(struct arena *arena, const struct sqs_queue_record *queue,
                                  enum queue_attribute attribute)
{
    int32_t number;

    ASSERT(attribute < QUEUE_ATTRIBUTE_COUNT);
    if (attributes[attribute].field != 0) {
        memcpy(&number, (const uint8_t *)queue + attributes[attribute].field, sizeof(number));
        return arena_format(arena, "%d", number);
    }
    if (attribute >= QUEUE_ATTRIBUTE_FIFO && !queue->fifo) {
        return BYTES_NULL;
    }
    switch ((int)attribute) {
    case QUEUE_ATTRIBUTE_CREATED:
        return arena_format(arena, "%" PRId64, queue->created_ms / MS_PER_S);
    case QUEUE_ATTRIBUTE_MODIFIED:
        return arena_format(arena, "%" PRId64, queue->modified_ms / MS_PER_S);
    case QUEUE_ATTRIBUTE_KMS_REUSE:
        return stored(queue, attribute,
                      stored(queue, QUEUE_ATTRIBUTE_KMS_KEY, BYTES_NULL).at == NULL ? BYTES_NULL
                                                                                    : BYTES("300"));
    case QUEUE_ATTRIBUTE_MANAGED_ENCRYPTION:
        return stored(queue, attribute, boolean_text(false));
    case QUEUE_ATTRIBUTE_FIFO:
        return boolean_text(true);
    case QUEUE_ATTRIBUTE_CONTENT_DEDUPLICATION:
        return boolean_text(queue->content_deduplication);
    case QUEUE_ATTRIBUTE_DEDUPLICATION_SCOPE:
        return queue->deduplication_per_group ? SCOPE_GROUP : SCOPE_QUEUE;
    case QUEUE_ATTRIBUTE_THROUGHPUT_LIMIT:
        return stored(queue, attribute, PER_QUEUE);
    default:
        return stored(queue, attribute, BYTES_NULL);
    }
}

bool queue_attribute_equal(struct arena *arena, const struct sqs_queue_record *a,
                           const struct sqs_queue_record *b, enum queue_attribute attribute)
{
    struct bytes x = queue_attribute_text(arena, a, attribute);
    struct bytes y = queue_attribute_text(arena, b, attribute);

    if (attribute == QUEUE_ATTRIBUTE_REDRIVE_POLICY) {
        return bytes_equal(a->dead_letter_queue, b->dead_letter_queue) &&
               a->max_receive_count == b->max_receive_count;
    }
    if (attribute == QUEUE_ATTRIBUTE_POLICY || attribute == QUEUE_ATTRIBUTE_REDRIVE_ALLOW_POLICY) {
        return queue_policies_equal(arena, x, y);
    }
    return bytes_equal(x, y);
}
