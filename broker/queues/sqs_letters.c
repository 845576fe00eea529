/* broker/queues/sqs_letters.c: the headers of a dead letter for an SQS queue.
 *
 * A record from a Kafka producer has neither id nor sent time in its headers. Both derive from its offset and timestamp, which differ in the dead letter.
 */
#include "broker/queues/sqs_letters.h"

#include "broker/image/sqs_catalog.h"
#include "protocol/queue_headers.h"

#include <inttypes.h>
#include <stdio.h>

enum { NUMBER_BYTES = 24 };

bool sqs_letter_keeps(const struct image *image, struct bytes source,
                      const struct record_header *header)
{
    if (bytes_equal(header->key, BYTES(SQS_HEADER_SENDER))) {
        const struct sqs_queue_record *queue = image_sqs_queue(image, source);

        return queue != NULL && !queue->adopted; /* an adopted topic may have unchecked senders */
    }
    return !bytes_starts_with(header->key, BYTES(QUEUE_HEADER_PREFIX));
}

static enum err add_header(struct buf *headers, int32_t *count, struct bytes key, const char *text)
{
    (*count)++;
    return record_headers_write(headers, &(struct record_header){key, bytes_of(text)}, 1);
}

enum err sqs_letter_identify(const struct record *original, const struct sqs_record_place *place,
                             bool deduplicates, struct buf *headers, int32_t *count)
{
    struct bytes rest = original == NULL ? BYTES_NULL : original->headers;
    bool has_id = false, has_time = original == NULL;
    char derived[UUID_DASHED_BYTES + 1], time_text[NUMBER_BYTES];
    struct record_header h;
    struct uuid id;

    while (record_header_next(&rest, &h)) {
        has_id =
            has_id || (bytes_equal(h.key, BYTES(SQS_HEADER_ID)) && uuid_dashed_parse(h.value, &id));
        has_time = has_time || bytes_equal(h.key, BYTES(SQS_HEADER_SENT));
    }
    TRY(sqs_derived_id(place, &id));
    (void)uuid_dashed_text(id, derived);
    snprintf(time_text, sizeof(time_text), "%" PRId64, place->timestamp_ms);
    if (!has_id) {
        TRY(add_header(headers, count, BYTES(SQS_HEADER_ID), derived));
    }
    if (!has_time) {
        TRY(add_header(headers, count, BYTES(SQS_HEADER_SENT), time_text));
    }
    /* The message's own id would make a message that is redriven and fails again look like a duplicate. */
    return deduplicates ? add_header(headers, count, BYTES(QUEUE_HEADER_ID), derived) : OK;
}
