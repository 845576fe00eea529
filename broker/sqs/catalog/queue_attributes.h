/* broker/sqs/catalog/queue_attributes.h: the attributes of a queue: their names, Amazon's rules for their values, and their text.
 *
 * Any thread; no state.
 */
#pragma once

#include "broker/sqs/catalog/queue_draft.h"

enum queue_attribute {
    /* The queue's record does not store these attributes, so the caller supplies their text. */
    QUEUE_ATTRIBUTE_ARN,
    QUEUE_ATTRIBUTE_MESSAGES,
    QUEUE_ATTRIBUTE_MESSAGES_NOT_VISIBLE,
    QUEUE_ATTRIBUTE_MESSAGES_DELAYED,
    /* Read-only. */
    QUEUE_ATTRIBUTE_CREATED,
    QUEUE_ATTRIBUTE_MODIFIED,

    QUEUE_ATTRIBUTE_VISIBILITY,
    QUEUE_ATTRIBUTE_MAX_MESSAGE_SIZE,
    QUEUE_ATTRIBUTE_RETENTION,
    QUEUE_ATTRIBUTE_DELAY,
    QUEUE_ATTRIBUTE_WAIT,
    QUEUE_ATTRIBUTE_POLICY,
    QUEUE_ATTRIBUTE_REDRIVE_POLICY,
    QUEUE_ATTRIBUTE_REDRIVE_ALLOW_POLICY,
    QUEUE_ATTRIBUTE_KMS_KEY,
    QUEUE_ATTRIBUTE_KMS_REUSE,
    QUEUE_ATTRIBUTE_MANAGED_ENCRYPTION,
    /* Only FIFO queues have these. */
    QUEUE_ATTRIBUTE_FIFO,
    QUEUE_ATTRIBUTE_CONTENT_DEDUPLICATION,
    QUEUE_ATTRIBUTE_DEDUPLICATION_SCOPE,
    QUEUE_ATTRIBUTE_THROUGHPUT_LIMIT,
    QUEUE_ATTRIBUTE_COUNT,
};

/* A set of attributes is a uint32_t of these bits. */
#define QUEUE_ATTRIBUTE_BIT(attribute) ((uint32_t)1 << (attribute))

const char *queue_attribute_name(enum queue_attribute attribute);
/* Ignores blanks around the name. Returns QUEUE_ATTRIBUTE_COUNT for an unknown name. */
enum queue_attribute queue_attribute_find(struct bytes name);
/* Returns true if this value would protect the queue at Amazon, but has no effect here. */
bool queue_attribute_is_unenforced(enum queue_attribute attribute, struct bytes text);

/* Returns false if it has refused the change. Call queue_attributes_check() after the last attribute. */
bool queue_attribute_set(struct queue_draft *d, enum queue_attribute attribute, struct bytes text);
/* Checks the rules that concern several attributes. */
bool queue_attributes_check(struct queue_draft *d);

/* Returns the text, which lives as long as the arena and the record, or null if the queue does not have the attribute. */
struct bytes queue_attribute_text(struct arena *arena, const struct sqs_queue_record *queue,
                                  enum queue_attribute attribute);
/* Returns true if the attribute means the same in both queues. */
bool queue_attribute_equal(struct arena *arena, const struct sqs_queue_record *a,
                           const struct sqs_queue_record *b, enum queue_attribute attribute);
