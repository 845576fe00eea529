/* protocol/batch_search.c: walks the records of one batch.
 *
 * Timestamps need not rise within a batch, so the search is linear.
 */
#include "protocol/batch_search.h"

#include "protocol/compression.h"
#include "protocol/record.h"

enum { DECOMPRESSED_MAX = 512 << 20 };

static enum err search_records(struct batch_search *s, const struct batch_header *h,
                               struct bytes records)
{
    struct record_reader reader;
    struct record r;
    enum err e;

    record_reader_init(&reader, records, h->record_count);
    while ((e = record_next(&reader, &r)) == OK) {
        int64_t offset = h->base_offset + r.offset_delta;
        int64_t timestamp =
            (h->attributes & BATCH_LOG_APPEND_TIME) != 0
                ? h->max_timestamp
                : (int64_t)((uint64_t)h->base_timestamp + (uint64_t)r.timestamp_delta);

        if (timestamp >= s->timestamp_min && offset >= s->offset_min) {
            s->found = true;
            s->offset = offset;
            s->timestamp = timestamp;
            return OK;
        }
    }
    return e == ERR_NOT_FOUND ? OK : fail(ERR_CORRUPT, "a batch has malformed records");
}

enum err batch_search(struct batch_search *s)
{
    struct compression *c;
    struct batch_header h;
    struct buf plain;

    s->found = false;
    TRY(batch_header_read(s->batch, &h));
    if (batch_codec(&h) == CODEC_NONE) {
        return search_records(s, &h, batch_records(s->batch));
    }
    if (!codec_known(batch_codec(&h))) {
        return fail(ERR_CORRUPT, "a batch has unknown compression type %d", batch_codec(&h));
    }
    TRY(compression_new(&c));
    buf_init(&plain, DECOMPRESSED_MAX);
    enum err e =
        compression_unpack(c, (enum codec)batch_codec(&h), batch_records(s->batch), &plain);
    compression_free(c);
    if (e == OK) {
        e = search_records(s, &h, buf_view(&plain));
    } else if (e == ERR_MALFORMED) {
        e = ERR_CORRUPT;
    }
    buf_deinit(&plain);
    return e;
}
