/* broker/sqs/route/send_batch.c: splits and completes batches.
 *
 * A split copies the records, because their offset and timestamp deltas change.
 */
#include "broker/sqs/route/send_batch.h"

#include "base/mem.h"

struct send_batch *send_batch_new(size_t bytes_max, uint64_t now_us)
{
    struct send_batch *b = mem_zalloc(1, sizeof(*b));

    if (b != NULL) {
        batch_builder_init(&b->records, bytes_max - MIN(bytes_max, (size_t)BATCH_HEADER_BYTES));
        b->created_us = now_us;
    }
    return b;
}

void send_batch_free(struct send_batch *b)
{
    if (b != NULL) {
        ASSERT(list_empty(&b->entries));
        batch_builder_deinit(&b->records);
        mem_free(b);
    }
}

void send_batch_attach(struct send_batch *b, struct queue_send_entry *entry, int32_t index)
{
    entry->batch = b;
    entry->index = index;
    list_add_last(&b->entries, &entry->link);
}

static enum err copy_records(const struct send_batch *b, struct send_batch *halves[2])
{
    struct record_reader reader;
    struct record record;

    record_reader_init(&reader, buf_view(&b->records.records), b->records.count);
    while (record_next(&reader, &record) == OK) {
        struct send_batch *half = halves[record.offset_delta >= b->records.count / 2];

        TRY(batch_builder_add_record(&half->records,
                                     b->records.base_timestamp + record.timestamp_delta, &record));
    }
    return OK;
}

enum err send_batch_split(struct send_batch *b, struct send_batch *halves[2])
{
    int32_t middle = b->records.count / 2;

    ASSERT(middle > 0);
    halves[0] = send_batch_new(INT32_MAX, b->created_us);
    halves[1] = send_batch_new(INT32_MAX, b->created_us);
    if (halves[0] == NULL || halves[1] == NULL || copy_records(b, halves) != OK) {
        send_batch_free(halves[0]);
        send_batch_free(halves[1]);
        return fail(ERR_NOMEM, "out of memory for a batch of messages");
    }
    halves[0]->is_closed = halves[1]->is_closed = true;
    while (!list_empty(&b->entries)) {
        struct queue_send_entry *entry =
            CONTAINER_OF(list_take(&b->entries), struct queue_send_entry, link);
        bool is_second = entry->index >= middle;

        send_batch_attach(halves[is_second], entry, entry->index - (is_second ? middle : 0));
    }
    return OK;
}

void send_batch_complete(struct send_batch *b, enum kafka_error error, int64_t base_offset)
{
    while (!list_empty(&b->entries)) {
        struct queue_send_entry *entry =
            CONTAINER_OF(list_take(&b->entries), struct queue_send_entry, link);
        struct queue_send *op = entry->send;

        entry->batch = NULL;
        entry->error = error;
        entry->offset = error == KAFKA_NONE ? base_offset + entry->index : -1;
        if (--op->pending == 0) {
            op->done(op);
        }
    }
    send_batch_free(b);
}
