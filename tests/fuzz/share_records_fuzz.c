/* tests/fuzz/share_records_fuzz.c: acquired ranges and batches, as a broker may send them to a share consumer.
 *
 * FORMAT   RANGES pairs of bytes: the distance to the range before, and a length. Then a byte of batch attributes, one for the
 *          base offset, one for the record count, and the records. The checksum is made right. Each record also passes
 *          through what `weir dlq` and `weir share push` make of its headers.
 */
#include "protocol/record_batch.h"
#include "tools/admin/dead_letters.h"
#include "tools/client/share_records.h"
#include "tools/commands/push_headers.h"

enum { RANGES = 3, HEAD = 2 * RANGES + 3, SMALL = 7, BYTES_MAX = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct seen {
    struct arena arena;
    int64_t next, count;
};

static enum err on_gap(void *context, int32_t partition, int64_t first, int64_t last)
{
    struct seen *s = context;

    ASSERT(partition == 0 && first >= s->next && last >= first);
    s->next = last + 1;
    s->count += last - first + 1;
    return OK;
}

static void check_headers(struct arena *arena, const struct consumed *record)
{
    struct push_message m = {
        .group = record->key, .topic = BYTES("t"), .record = record, .body = record->value};
    struct push_headers headers;
    struct dead_letter letter;

    (void)dead_letter_parse(record, &letter);
    enum err e = push_headers_make(arena, &m, &headers);
    for (uint32_t i = 0; e == OK && i < headers.len; i++) {
        ASSERT(http_header_is_valid(headers.at[i]));
    }
}

static enum err on_record(void *context, const struct consumed *record, int16_t delivery_count)
{
    (void)delivery_count;
    check_headers(&((struct seen *)context)->arena, record);
    return on_gap(context, record->partition, record->offset, record->offset);
}

/* Noise rarely parses as records, so an odd count asks for valid ones that have the input as key and header. */
static void add_records(struct buf *batch, struct bytes input, uint8_t count)
{
    struct buf headers;
    enum err e = count % 2 == 0 ? buf_add(batch, input) : OK;

    buf_init(&headers, BYTES_MAX);
    e = e == OK ? record_headers_write(&headers, &(struct record_header){input, input}, 1) : e;
    for (int32_t i = 0; e == OK && count % 2 == 1 && i < count; i++) {
        e = record_write(batch, &(struct record){.offset_delta = 2 * i,
                                                 .key = input,
                                                 .header_count = 1,
                                                 .headers = buf_view(&headers)});
    }
    buf_deinit(&headers);
    ASSERT(e == OK);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t no_header[BATCH_HEADER_BYTES];
    struct share_fetch_response_acquired_record ranges[RANGES] = {0};
    struct seen seen = {0};
    struct buf batch, unpacked;
    struct share_records_reader reader = {NULL, &unpacked, on_record, on_gap, &seen};
    int64_t acquired = 0;

    if (size < HEAD || compression_new(&reader.compression) != OK) {
        return 0;
    }
    for (int i = 0; i < RANGES; i++) {
        ranges[i].first_offset = (i == 0 ? 0 : ranges[i - 1].last_offset) + (data[2 * i] & SMALL);
        ranges[i].last_offset = ranges[i].first_offset + (data[2 * i + 1] & SMALL);
        acquired += ranges[i].last_offset - ranges[i].first_offset + 1;
    }
    arena_init(&seen.arena, BYTES_MAX);
    buf_init(&batch, BYTES_MAX);
    buf_init(&unpacked, BYTES_MAX);
    enum err e = buf_add(&batch, (struct bytes){no_header, sizeof(no_header)});
    ASSERT(e == OK);
    struct batch_header h = {.magic = BATCH_MAGIC,
                             .attributes = data[HEAD - 3],
                             .base_offset = data[HEAD - 2] & SMALL,
                             .record_count = data[HEAD - 1] & SMALL};
    add_records(&batch, (struct bytes){data + HEAD, size - HEAD}, (uint8_t)h.record_count);
    h.length = (int32_t)(batch.len - BATCH_OVERHEAD_BYTES);
    batch_header_write(batch.at, &h);
    h.crc = batch_crc(buf_view(&batch));
    batch_header_write(batch.at, &h);
    e = share_records_read(
        &reader, &(struct share_fetch_response_partition){.records = buf_view(&batch),
                                                          .acquired_records = {ranges, RANGES}});
    ASSERT(e != OK || seen.count == acquired); /* each acquired offset is reported once */
    compression_free(reader.compression);
    buf_deinit(&batch);
    buf_deinit(&unpacked);
    arena_deinit(&seen.arena);
    return 0;
}
