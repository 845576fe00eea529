/* tests/fuzz/queue_headers_fuzz.c: the `weir-` headers of a record, and batches on their way into the band index.
 *
 * INPUT    Headers, each as a byte that picks the name, a length and a value. The whole input is also read as the records of a batch.
 * PASSES   What is parsed is in range. The index has one entry for each offset of a batch, whatever its records are.
 */
#include "broker/queues/bands/band_table.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { BYTES_MAX = 1 << 20, OFFSETS = 5 };

static void index_records(struct bytes records, int32_t count)
{
    const struct batch_header h = {.last_offset_delta = OFFSETS - 1, .record_count = count};
    struct band_files files = {0};
    struct band_table table;
    struct buf batch;

    buf_init(&files.blocks, BYTES_MAX);
    band_table_init(&table, &files);
    buf_init(&batch, BATCH_HEADER_BYTES + records.len);
    ASSERT(buf_reserve(&batch, BATCH_HEADER_BYTES) == OK);
    batch.len = BATCH_HEADER_BYTES;
    ASSERT(buf_add(&batch, records) == OK);
    ASSERT(band_table_add(&table, &(struct batch){h, buf_view(&batch)},
                          &(struct band_id_rules){.window_ms = 10, .count_max = 2}, NULL) == OK);
    ASSERT(table.end == OFFSETS && band_table_at(&table, 0)->detail->count == OFFSETS);
    buf_deinit(&batch);
    band_table_deinit(&table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {
        QUEUE_HEADER_PRIORITY, QUEUE_HEADER_DUE,        QUEUE_HEADER_DELAY,   QUEUE_HEADER_EXPIRES,
        QUEUE_HEADER_ID,       QUEUE_HEADER_ONLY_GROUP, QUEUE_HEADER_HISTORY, QUEUE_HEADER_PREFIX};
    const struct bytes input =
        size == 0 ? BYTES("") : (struct bytes){data, MIN(size, (size_t)4096)};
    struct wire_reader r = wire_reader_of(input);
    int64_t timestamp_ms = wire_i64(&r);
    struct record record = {0};
    struct queue_headers parsed;
    struct buf headers, records;

    buf_init(&headers, BYTES_MAX);
    buf_init(&records, BYTES_MAX);
    while (r.err == OK && wire_left(&r) > 0) {
        struct record_header h = {.key = bytes_of(names[wire_u8(&r) % COUNT_OF(names)])};

        h.value = wire_bytes(&r, wire_u8(&r) % 24);
        ASSERT(record_headers_write(&headers, &h, 1) == OK);
        record.header_count++;
    }
    record.headers = buf_view(&headers);
    (void)queue_headers_parse(&record, timestamp_ms, &parsed);
    ASSERT(parsed.priority >= 0 && parsed.priority <= QUEUE_PRIORITY_MAX);
    ASSERT(parsed.due_ms >= 0 && parsed.expires_ms >= 0 && parsed.id.len <= QUEUE_ID_BYTES_MAX);
    record.timestamp_delta = timestamp_ms;
    for (; record.offset_delta < OFFSETS; record.offset_delta++) {
        ASSERT(record_write(&records, &record) == OK);
    }
    index_records(buf_view(&records), OFFSETS);
    index_records(input, OFFSETS);
    buf_deinit(&records);
    buf_deinit(&headers);
    return 0;
}
