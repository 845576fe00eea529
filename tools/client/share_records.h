/* tools/client/share_records.h: finds the acquired records in one partition of a ShareFetch response.
 *
 * A response may hold records that were not acquired, and may acquire offsets that have no record (transaction markers,
 * compacted records). The first are skipped. The second are reported as gaps, which the consumer must acknowledge too.
 */
#pragma once

#include "protocol/compression.h"
#include "schema/share_fetch.h"
#include "tools/client/consumer.h"

struct share_records_reader {
    struct compression *compression;
    struct buf *unpacked;
    /* Called in offset order. The record's bytes are valid only during the call. */
    enum err (*on_record)(void *context, const struct consumed *record, int16_t delivery_count);
    enum err (*on_gap)(void *context, int32_t partition, int64_t first, int64_t last);
    void *context;
};

/* ERR_CORRUPT: a batch fails its checksum. ERR_MALFORMED, ERR_LIMIT, ERR_NOMEM, or the error of a callback. */
enum err share_records_read(const struct share_records_reader *reader,
                            const struct share_fetch_response_partition *partition);
