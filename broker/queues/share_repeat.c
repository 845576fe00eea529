/* broker/queues/share_repeat.c: reads the records of an earlier receive again.
 *
 * The reply is complete or empty. If a batch must come from the disk, the receive waits and then starts again.
 */
#include "broker/queues/share_repeat.h"

#include "broker/queues/share_hidden.h"

/* Copies the records that lie in the batch of offsets[0], and sets *copied to their number. */
static enum err copy_batch(struct share_reader *reader, const int64_t *offsets, int count,
                           struct buf *out, int *copied)
{
    struct share_range ranges[SHARE_ATTEMPT_RECORDS_MAX];
    int64_t next = 0;
    int n = 0;

    TRY(share_reader_batch(reader, offsets[0], &next));
    TRY(buf_reserve(out, reader->batch.bytes.len));
    do {
        ranges[n] = (struct share_range){offsets[n], offsets[n]};
        n++;
    } while (n < count && offsets[n] < batch_next_offset(&reader->batch.header));
    share_reader_copy(reader, ranges, (size_t)n, out);
    *copied = n;
    return OK;
}

static enum err fill_reply(struct share_partition *sp, struct share_part *part,
                           const int64_t *offsets, int count)
{
    for (int i = 0, copied = 0; i < count; i += copied) {
        TRY(copy_batch(&sp->reader, offsets + i, count - i, &part->record_bytes, &copied));
    }
    for (int i = 0; i < count; i++) {
        const struct share_span *span = share_spans_from(&sp->state, offsets[i]);
        const struct share_acquired range = {offsets[i], offsets[i], span->delivery_count,
                                             span->first_received_ms};

        TRY(buf_add(&part->acquired_ranges,
                    (struct bytes){(const uint8_t *)&range, sizeof(range)}));
    }
    return OK;
}

bool share_repeat(struct share_partition *sp, struct share_part *part)
{
    const struct share_receive *receive = &part->call->receive;
    int64_t offsets[SHARE_ATTEMPT_RECORDS_MAX], now_ms = share_partition_time(sp).monotonic_ms;
    int count = share_hidden_attempt(&sp->state, receive->attempt_id, now_ms, offsets);

    if (count == 0) {
        return false;
    }
    enum err e = count > part->records_max ? ERR_NOT_FOUND : fill_reply(sp, part, offsets, count);

    share_reader_release(&sp->reader);
    if (e == OK) {
        share_hidden_repeat(&sp->state, receive->attempt_id, now_ms, receive->hide_ms);
        part->record_count = count;
        return true;
    }
    part->record_bytes.len = part->acquired_ranges.len = 0;
    if (e == ERR_NOT_FOUND) { /* retention has deleted a record, or the receive asks for fewer */
        share_hidden_forget(&sp->state, receive->attempt_id);
        return false;
    }
    part->is_busy = e == ERR_AGAIN;
    part->error = e == ERR_AGAIN ? KAFKA_NONE : KAFKA_STORAGE_ERROR;
    return true;
}
