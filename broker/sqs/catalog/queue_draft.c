/* broker/sqs/catalog/queue_draft.c: edits the lists of a queue's record.
 *
 * Each edit copies the list, because the old one may belong to an image. A list has at most QUEUE_TAGS_MAX elements.
 */
#include "broker/sqs/catalog/queue_draft.h"

#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/sqs_message.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    DEFAULT_VISIBILITY_SECONDS = 30,
    DEFAULT_RETENTION_SECONDS = 4 * 24 * 3600,
    REFUSAL_BYTES_MAX = 2048,
};

struct sqs_queue_record queue_draft_defaults(struct bytes name)
{
    return (struct sqs_queue_record){.name = name,
                                     .fifo = sqs_name_is_fifo(name),
                                     .visibility_seconds = DEFAULT_VISIBILITY_SECONDS,
                                     .retention_seconds = DEFAULT_RETENTION_SECONDS,
                                     .max_message_bytes = SQS_MESSAGE_BYTES_MAX,
                                     .dead_letter_queue = BYTES("")};
}

bool queue_draft_refuse(struct queue_draft *d, enum kafka_error error, const char *format, ...)
{
    char text[REFUSAL_BYTES_MAX];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    d->error = error;
    d->message = arena_copy(d->arena, bytes_of(text));
    return false;
}

bool queue_draft_refuse_memory(struct queue_draft *d)
{
    d->error = KAFKA_UNKNOWN_SERVER_ERROR;
    d->message = BYTES("The controller is out of memory.");
    return false;
}

bool queue_draft_store(struct queue_draft *d, struct bytes attribute, struct bytes text)
{
    const struct sqs_queue_record_attributes old = d->record.attributes;
    struct sqs_queue_record_attributes next =
        sqs_queue_record_attributes_new(d->arena, old.len + 1);

    if (d->arena->exhausted) {
        return queue_draft_refuse_memory(d);
    }
    next.len = 0;
    for (int32_t i = 0; i < old.len; i++) {
        if (!bytes_equal(old.at[i].name, attribute)) {
            next.at[next.len++] = old.at[i];
        }
    }
    if (text.at != NULL) {
        next.at[next.len++] = (struct sqs_queue_record_attribute){.name = attribute, .value = text};
    }
    d->record.attributes = next;
    return true;
}

static bool check_tag(struct queue_draft *d, struct bytes name, struct bytes text)
{
    if (name.len == 0 || sqs_character_count(name) > QUEUE_TAG_NAME_CHARACTERS_MAX) {
        return queue_draft_refuse(d, KAFKA_INVALID_REQUEST,
                                  "Tag keys must be between 1 and %d characters in length.",
                                  QUEUE_TAG_NAME_CHARACTERS_MAX);
    }
    if (sqs_character_count(text) > QUEUE_TAG_CHARACTERS_MAX) {
        return queue_draft_refuse(d, KAFKA_INVALID_REQUEST,
                                  "Tag values must be between 0 and %d characters in length.",
                                  QUEUE_TAG_CHARACTERS_MAX);
    }
    return (sqs_is_text(name) && sqs_is_text(text)) ||
           queue_draft_refuse(d, KAFKA_INVALID_REQUEST, "A tag has an invalid character.");
}

bool queue_draft_tag(struct queue_draft *d, struct bytes name, struct bytes text)
{
    const struct sqs_queue_record_tags old = d->record.tags;
    struct sqs_queue_record_tags next = sqs_queue_record_tags_new(d->arena, old.len + 1);

    if (d->arena->exhausted) {
        return queue_draft_refuse_memory(d);
    }
    if (!check_tag(d, name, text)) {
        return false;
    }
    next.len = 0;
    for (int32_t i = 0; i < old.len; i++) {
        if (!bytes_equal(old.at[i].name, name)) {
            next.at[next.len++] = old.at[i];
        }
    }
    if (text.at != NULL) {
        next.at[next.len++] = (struct sqs_queue_record_tag){.name = name, .value = text};
    }
    if (next.len > QUEUE_TAGS_MAX) {
        return queue_draft_refuse(d, KAFKA_INVALID_REQUEST, "Too many tags added for queue %.*s.",
                                  BYTES_ARG(d->record.name));
    }
    d->record.tags = next;
    return true;
}
