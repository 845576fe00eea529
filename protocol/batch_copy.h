/* protocol/batch_copy.h: validates and converts batches from another cluster, for mirror topics.
 *
 * A topic's limits for producers do not apply, because the other cluster has accepted these records. Only what would harm the log or its
 * readers is refused. Any thread.
 */
#pragma once

#include "protocol/compression.h"
#include "protocol/record.h"
#include "protocol/record_batch.h"

/* Limit on the decompressed records of one batch. */
enum { BATCH_COPY_UNPACKED_BYTES_MAX = 256 << 20 };

/* Checks the checksum, the header and every record. Markers, batches without records and missing offsets inside a batch are valid.
 * Adds the size of the uncompressed records to *bytes. Can fail with ERR_MALFORMED or ERR_NOMEM. */
enum err batch_copy_check(const struct batch *b, struct compression *compression, size_t *bytes);

struct batch_copy_visitor {
    void (*visit)(struct batch_copy_visitor *visitor, const struct record *record);
    /* After a larger compressed record the visitor may get no more records. */
    size_t record_bytes_max;
};

/* Like batch_copy_check(), and also passes each record to `visitor` unless that is NULL. The batch is decompressed only once. */
enum err batch_copy_visit(const struct batch *b, struct compression *compression, size_t *bytes,
                          struct batch_copy_visitor *visitor);

/* True if `entries` begins with a message of the formats before Kafka 0.11 (magic 0 and 1), which brokers before 4.0 may still have. */
bool batch_copy_is_legacy(struct bytes entries);
/* Removes a legacy message from *entries, and appends it to `out` as a batch with the same offsets, timestamps and
 * codec, and leader epoch -1. Consecutive uncompressed messages share a batch, so that the copy is not larger than
 * the original. The ceiling of `out` also limits the decompressed message. Returns ERR_AGAIN if the message is
 * incomplete. Can fail with ERR_MALFORMED, ERR_LIMIT or ERR_NOMEM. After an error both arguments are as before. */
enum err batch_copy_convert(struct bytes *entries, struct compression *compression,
                            struct buf *out);
