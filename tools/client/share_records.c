/* tools/client/share_records.c: merges the batches of a response with its acquired ranges.
 *
 * Batches and ranges are both in ascending offset order. No gap is reported after an error: its offsets may have unread records, and
 * the broker never again delivers offsets that are acknowledged as a gap.
 */
#include "tools/client/share_records.h"

#include "protocol/record_batch.h"

struct walk {
    const struct share_records_reader *reader;
    int32_t partition;
    const struct share_fetch_response_acquired_record *range, *end;
    int64_t next; /* lower offsets have been reported or skipped */
};

static enum err check_ranges(const struct share_fetch_response_acquired_records *ranges)
{
    int64_t next = 0;

    for (int32_t i = 0; i < ranges->len; i++) {
        const struct share_fetch_response_acquired_record *r = &ranges->at[i];
        if (r->first_offset < next || r->last_offset < r->first_offset ||
            r->last_offset == INT64_MAX) {
            return fail(ERR_MALFORMED, "the acquired offsets are not in ascending order");
        }
        next = r->last_offset + 1;
    }
    return OK;
}

/* Reports the acquired offsets below `offset` as gaps, and moves to the first range that reaches it. */
static enum err skip_to(struct walk *w, int64_t offset)
{
    for (; w->range < w->end; w->range++) {
        int64_t first = MAX(w->next, w->range->first_offset),
                last = MIN(offset - 1, w->range->last_offset);
        if (first <= last) {
            TRY(w->reader->on_gap(w->reader->context, w->partition, first, last));
        }
        if (w->range->last_offset >= offset) {
            break;
        }
    }
    w->next = offset;
    return OK;
}

static enum err take_record(struct walk *w, const struct batch_header *h, const struct record *r)
{
    bool append_time = (h->attributes & BATCH_LOG_APPEND_TIME) != 0;
    struct consumed record = {.partition = w->partition,
                              .timestamp_ms = append_time ? h->max_timestamp
                                                          : (int64_t)((uint64_t)h->base_timestamp +
                                                                      (uint64_t)r->timestamp_delta),
                              .key = r->key,
                              .value = r->value,
                              .headers = r->headers,
                              .header_count = r->header_count,
                              .batch = h};

    if (__builtin_add_overflow(h->base_offset, r->offset_delta, &record.offset) ||
        record.offset < w->next || record.offset == INT64_MAX) {
        return fail(ERR_MALFORMED, "the records of partition %d are not in ascending order",
                    w->partition);
    }
    TRY(skip_to(w, record.offset));
    w->next = record.offset + 1;
    if (w->range == w->end || record.offset < w->range->first_offset) {
        return OK;
    }
    return w->reader->on_record(w->reader->context, &record, w->range->delivery_count);
}

static enum err take_batch(struct walk *w, const struct batch *b)
{
    struct bytes records = batch_records(b->bytes);
    int codec = batch_codec(&b->header);
    struct record_reader reader;
    struct record r;
    enum err e;

    if (!batch_crc_ok(b->bytes) || !codec_known(codec)) {
        return fail(ERR_CORRUPT, "partition %d: the batch at offset %" PRId64 " is corrupt",
                    w->partition, b->header.base_offset);
    }
    if (batch_is_control(&b->header)) {
        return OK;
    }
    if (codec != CODEC_NONE) {
        buf_reset(w->reader->unpacked);
        TRY(compression_unpack(w->reader->compression, (enum codec)codec, records,
                               w->reader->unpacked));
        records = buf_view(w->reader->unpacked);
    }
    record_reader_init(&reader, records, b->header.record_count);
    while ((e = record_next(&reader, &r)) == OK) {
        TRY(take_record(w, &b->header, &r));
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err share_records_read(const struct share_records_reader *reader,
                            const struct share_fetch_response_partition *partition)
{
    const struct share_fetch_response_acquired_records *ranges = &partition->acquired_records;
    struct bytes batches = partition->records;
    struct batch b;
    enum err e = OK;

    if (ranges->len <= 0) {
        return OK;
    }
    TRY(check_ranges(ranges));
    struct walk w = {reader, partition->partition_index, ranges->at, ranges->at + ranges->len, 0};
    while (w.next <= w.end[-1].last_offset && (e = batch_next(&batches, &b)) == OK) {
        TRY(take_batch(&w, &b));
    }
    if (e == ERR_AGAIN) {
        return OK; /* truncated last batch: the locks of its acquired records will expire */
    }
    return e == OK || e == ERR_NOT_FOUND ? skip_to(&w, INT64_MAX) : e;
}
