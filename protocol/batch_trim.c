/* protocol/batch_trim.c: decompresses a batch, skips records, and compresses the rest.
 *
 * The base offset and the base timestamp stay, so the remaining records are copied as they are.
 */
#include "protocol/batch_trim.h"

#include "protocol/compression.h"
#include "protocol/record.h"

/* Removes the records before `offset` from *records, and updates the header. */
static enum err skip_records(struct batch_header *h, int64_t offset, struct bytes *records)
{
    struct record_reader reader;
    struct record r;
    int64_t max_timestamp = BATCH_NO_TIMESTAMP;
    enum err e;

    record_reader_init(&reader, *records, h->record_count);
    h->record_count = 0;
    while ((e = record_next(&reader, &r)) == OK) {
        if (h->record_count == 0 && r.offset_delta < offset - h->base_offset) {
            *records = (struct bytes){reader.at, (size_t)(reader.end - reader.at)};
        } else {
            h->record_count++;
            max_timestamp = MAX(max_timestamp, (int64_t)((uint64_t)h->base_timestamp +
                                                         (uint64_t)r.timestamp_delta));
        }
    }
    if ((h->attributes & BATCH_LOG_APPEND_TIME) == 0) {
        h->max_timestamp = max_timestamp;
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

static enum err rebuild(const struct batch *b, int64_t offset, struct compression *compression,
                        struct buf *plain, struct buf *out)
{
    struct batch_header h = b->header;
    size_t from = out->len;

    if (!codec_known(batch_codec(&h))) {
        return fail(ERR_MALFORMED, "a batch has an unknown compression type");
    }
    TRY(compression_unpack(compression, (enum codec)batch_codec(&h), batch_records(b->bytes),
                           plain));
    struct bytes records = buf_view(plain);

    TRY(skip_records(&h, offset, &records));
    h.attributes =
        h.record_count == 0 ? (uint16_t)(h.attributes & ~BATCH_CODEC_MASK) : h.attributes;
    enum codec codec = (enum codec)batch_codec(&h);

    TRY(buf_add(out, bytes_slice(b->bytes, 0, BATCH_HEADER_BYTES)));
    TRY(compression_pack(compression, codec, codec_level_default(codec), records, out));
    h.length = (int32_t)(out->len - from - BATCH_OVERHEAD_BYTES);
    batch_header_write(out->at + from, &h);
    h.crc = batch_crc((struct bytes){out->at + from, out->len - from});
    batch_header_write(out->at + from, &h);
    return OK;
}

enum err batch_trim(const struct batch *b, int64_t offset, struct buf *out)
{
    struct compression *compression;
    struct buf plain;

    TRY(compression_new(&compression));
    buf_init(&plain, MAX((size_t)BATCH_TRIM_UNPACKED_BYTES_MAX, b->bytes.len));
    enum err e = rebuild(b, offset, compression, &plain, out);

    buf_deinit(&plain);
    compression_free(compression);
    return e;
}
