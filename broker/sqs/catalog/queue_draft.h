/* broker/sqs/catalog/queue_draft.h: a queue's record while a request changes it, and the reason if the change is refused.
 *
 * ERRORS   A refusal has a Kafka error code, because it travels in a Kafka response. The codes stand for Amazon's errors:
 *          UNKNOWN_TOPIC_OR_PARTITION   QueueDoesNotExist          TOPIC_ALREADY_EXISTS   QueueNameExists
 *          RESOURCE_NOT_FOUND           InvalidAttributeName       INVALID_CONFIG         InvalidAttributeValue
 *          INVALID_REQUEST              InvalidParameterValue      POLICY_VIOLATION       OverLimit
 * MEMORY   The record points into the arena, the request and the image that it was copied from. The functions never write to the
 *          image. If the arena is exhausted, they refuse the change.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/sqs_catalog.h"
#include "schema/errors.h"

enum { QUEUE_TAGS_MAX = 50, QUEUE_TAG_NAME_CHARACTERS_MAX = 128, QUEUE_TAG_CHARACTERS_MAX = 256 };

struct queue_draft {
    struct arena *arena;
    struct sqs_queue_record record;
    enum kafka_error error;
    struct bytes message;
};

/* A queue with Amazon's defaults. The name must be valid, and decides whether the queue is FIFO. */
struct sqs_queue_record queue_draft_defaults(struct bytes name);

/* Sets the error and its message. Returns false. */
bool queue_draft_refuse(struct queue_draft *d, enum kafka_error error, const char *format, ...)
    PRINTF_LIKE(3, 4);
bool queue_draft_refuse_memory(struct queue_draft *d);

/* These return false if they have refused the change. A null text removes the attribute or tag. */
bool queue_draft_store(struct queue_draft *d, struct bytes attribute, struct bytes text);
bool queue_draft_tag(struct queue_draft *d, struct bytes name, struct bytes text);
