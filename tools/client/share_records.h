/* tools/client/share_records.h: finds the acquired records in one partition of a ShareFetch response.
 *
 * A response may contain records that were not acquired; they are skipped. It may also acquire offsets that have no record, such as
 * transaction markers and compacted records. Those offsets are reported as gaps, which the consumer must acknowledge too.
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

/* Calls the reader's callbacks for one partition. Fails with ERR_CORRUPT if a batch has a wrong checksum. Other errors are
 * ERR_MALFORMED, ERR_LIMIT, ERR_NOMEM, and any error of a callback. */
enum err share_records_read(const struct share_records_reader *reader,
                            const struct share_fetch_response_partition *partition);
