/* broker/queues/sqs_letters.h: dead letters that go from one SQS queue to another, where each is a message again.
 *
 * Such a letter keeps the message's id and sent time. It loses the `weir-` headers that would delay, expire or filter it, or make it a
 * duplicate of another message. Any thread; no state.
 */
#pragma once

#include "broker/image/image.h"
#include "protocol/record.h"
#include "protocol/sqs_record.h"

/* Returns whether the letter keeps this header of a record of the queue `source`. */
bool sqs_letter_keeps(const struct image *image, struct bytes source,
                      const struct record_header *header);
/* Appends the headers that the letter needs in addition, and adds their number to *count. `original` may be NULL. If the target
 * `deduplicates`, a letter that is written twice is delivered once. May return ERR_LIMIT or ERR_NOMEM. */
enum err sqs_letter_identify(const struct record *original, const struct sqs_record_place *place,
                             bool deduplicates, struct buf *headers, int32_t *count);
