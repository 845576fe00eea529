/* broker/queues/share_reply.c: fills the acquired ranges and the record bytes of a share_part.
 *
 * The ranges of a batch are collected first, so that the batch is copied only once.
 */
#include "broker/queues/share_reply.h"

void share_reply_flush(struct share_reply *r)
{
    if (r->range_count > SHARE_REPLY_RANGES_MAX) {
        r->ranges[0] = (struct share_range){0, r->reader->batch.header.record_count};
        r->range_count = 1;
    }
    if (r->range_count > 0) {
        share_reader_copy(r->reader, r->ranges, r->range_count, &r->part->attempt.record_bytes);
    }
    r->range_count = 0;
}

bool share_reply_reserve(struct share_reply *r)
{
    struct share_part *part = r->part;
    size_t bytes = r->reader->batch.bytes.len;
    bool is_first = part->attempt.is_first && part->attempt.record_count == 0;

    if (r->range_count == 0 && !is_first &&
        part->attempt.record_bytes.len + bytes > part->attempt.bytes_max) {
        return false;
    }
    if (buf_reserve(&part->attempt.record_bytes, bytes) != OK ||
        buf_reserve(&part->attempt.acquired_ranges, sizeof(struct share_acquired)) != OK) {
        part->result.error = part->attempt.record_count == 0 ? KAFKA_STORAGE_ERROR : KAFKA_NONE;
        return false;
    }
    return true;
}

static struct share_acquired *last_acquired(const struct share_part *part)
{
    const struct buf *b = &part->attempt.acquired_ranges;

    ASSERT(b->len > 0);
    return (struct share_acquired *)(void *)(b->at + b->len) - 1;
}

bool share_reply_continues(const struct share_reply *r, int64_t first,
                           const struct share_span *span)
{
    if (r->part->attempt.record_count == 0) {
        return false;
    }
    const struct share_acquired *last = last_acquired(r->part);
    const struct share_call *call = r->part->call;

    return last->last_offset + 1 == first && last->delivery_count == span->delivery_count &&
           last->first_received_ms == span->first_received_ms &&
           (r->range_count > 0 || call->record_limit || call->batch_size <= 0 ||
            first - last->first_offset < call->batch_size);
}

void share_reply_add(struct share_reply *r, struct share_range range, const struct share_span *span)
{
    struct share_part *part = r->part;
    size_t count = r->range_count;

    if (!share_reply_continues(r, range.first, span)) {
        part->attempt.acquired_ranges.len += sizeof(struct share_acquired);
        *last_acquired(part) =
            (struct share_acquired){.first_offset = range.first,
                                    .delivery_count = span->delivery_count,
                                    .first_received_ms = span->first_received_ms};
    }
    last_acquired(part)->last_offset = range.last;
    if (count > 0 && count <= SHARE_REPLY_RANGES_MAX &&
        r->ranges[count - 1].last + 1 == range.first) {
        r->ranges[count - 1].last = range.last;
    } else if (r->range_count++ < SHARE_REPLY_RANGES_MAX) {
        r->ranges[count] = range;
    }
    part->attempt.record_count += (int32_t)(range.last - range.first + 1);
}
