/* protocol/batch_copy.h: makes the log entries of another cluster fit for this one's log, for mirror topics.
 *
 * A topic's limits for producers do not apply, because the other cluster has accepted these records. Only what would harm the log or its
 * readers is refused. Any thread.
 */
#pragma once

#include "protocol/compression.h"
#include "protocol/record.h"
#include "protocol/record_batch.h"

enum { BATCH_COPY_UNPACKED_BYTES_MAX = 256 << 20 }; /* of the records of one batch */

/* Checks the checksum, the header and every record. Markers, batches without records and missing offsets inside a batch are valid. Adds
 * the size of the uncompressed records to *bytes. ERR_MALFORMED, ERR_NOMEM. */
enum err batch_copy_check(const struct batch *b, struct compression *compression, size_t *bytes);

struct batch_copy_visitor {
    void (*visit)(struct batch_copy_visitor *visitor, const struct record *record);
    size_t record_bytes_max; /* a larger compressed record may end the visits, but not the check */
};

/* The same, and passes each record to `visitor`, if that is not NULL. The batch is decompressed once for both. */
enum err batch_copy_visit(const struct batch *b, struct compression *compression, size_t *bytes,
                          struct batch_copy_visitor *visitor);

/* True if `entries` begins with a message of the formats before Kafka 0.11 (magic 0 and 1), which brokers before 4.0 may still have. */
bool batch_copy_is_legacy(struct bytes entries);
/* Takes such a message off *entries, and appends it to `out` as a batch with the same offsets, timestamps and codec, and leader epoch -1.
 * Consecutive uncompressed messages share a batch, so that the copy is not larger than the original.
 * The ceiling of `out` also limits the decompressed message. ERR_AGAIN: the message is incomplete. ERR_MALFORMED, ERR_LIMIT, ERR_NOMEM.
 * After an error both arguments are as before. */
enum err batch_copy_convert(struct bytes *entries, struct compression *compression,
                            struct buf *out);
