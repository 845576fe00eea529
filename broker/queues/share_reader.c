/* broker/queues/share_reader.c: reads batches from the log's cache, and records from the core's cache of open batches.
 *
 * An open batch keeps its decompressed records and two saved positions: where the current reader began, and where it last sought. So
 * when many fetches each take a few records of a large batch, the batch is decompressed once, and is not walked from its start each
 * time.
 */
#include "broker/queues/share_reader.h"

#include "broker/image/image.h"
#include "protocol/compression.h"
#include "storage/producers/transactions.h"

enum {
    READ_BYTES_FIRST = 4 << 10,
    READ_BYTES_MAX = 256 << 10,
    UNPACKED_BYTES_MAX = 1 << 30,
    BATCH_WORK = 4,
    WORK_BYTES = 1 << 10,
};

static void forget(struct share_reader *r)
{
    if (r->read_state != SHARE_READ_NONE) {
        partition_read_release(&r->source);
    }
    r->read_state = SHARE_READ_NONE;
    r->has_batch = false;
    r->open = NULL;
}

static void hold(struct share_reader *r)
{
    r->read_state = SHARE_READ_HELD;
    r->range = -1;
    r->rest = BYTES("");
    r->from = r->source.read.offset;
    r->work += (int64_t)(r->source.read.bytes / WORK_BYTES);
}

static void read_done(struct partition_read *source)
{
    struct share_reader *r = CONTAINER_OF(source, struct share_reader, source);

    hold(r);
    r->wake(r);
}

void share_reader_init(struct share_reader *r, struct partition *p,
                       void (*wake)(struct share_reader *r))
{
    *r = (struct share_reader){
        .partition = p, .shared = p->core->share_core, .wake = wake, .bytes_max = READ_BYTES_FIRST};
}

void share_reader_release(struct share_reader *r)
{
    if (r->read_state == SHARE_READ_HELD) {
        forget(r);
    }
    r->bytes_max = READ_BYTES_FIRST;
}

void share_reader_lend(struct share_reader *r)
{
    r->open = NULL;
}

void share_reader_close(struct share_reader *r)
{
    forget(r);
}

/* ---- batches ---- */

static enum err read_from(struct share_reader *r, int64_t offset)
{
    bool continues = r->read_state == SHARE_READ_HELD && offset == r->source.read.next_offset;

    forget(r);
    r->bytes_max = continues ? MIN(2 * r->bytes_max, (size_t)READ_BYTES_MAX) : READ_BYTES_FIRST;
    r->stable_end = partition_last_stable(r->partition);
    r->source =
        (struct partition_read){.read = {.offset = offset,
                                         .offset_end = partition_high_watermark(r->partition),
                                         .bytes_max = r->bytes_max,
                                         .first_whole = true,
                                         .may_jump = !continues},
                                .committed = true,
                                .waits = true,
                                .done = read_done};
    r->work += BATCH_WORK;
    if (!partition_read_start(r->partition, &r->source)) {
        r->read_state = SHARE_READ_PENDING;
        return ERR_AGAIN;
    }
    hold(r);
    return OK;
}

/* Moves to the first batch in the reader's memory that ends after `offset`. Returns false if there is none. */
static bool skip_to(struct share_reader *r, int64_t offset)
{
    while (!r->has_batch || batch_next_offset(&r->batch.header) <= offset) {
        r->from = r->has_batch ? batch_next_offset(&r->batch.header) : r->from;
        r->open = NULL;
        r->work += BATCH_WORK;
        if (r->rest.len == 0 && r->range + 1 < r->source.read.range_count) {
            r->rest = r->source.read.ranges[++r->range].at;
        }
        r->has_batch = batch_next(&r->rest, &r->batch) == OK;
        if (!r->has_batch) {
            return false;
        }
    }
    return true;
}

enum err share_reader_batch(struct share_reader *r, int64_t offset, int64_t *next)
{
    r->offset = offset;
    *next = partition_log_start_min(r->partition);
    if (offset < *next) {
        return ERR_NOT_FOUND;
    }
    if (r->read_state == SHARE_READ_PENDING) {
        return ERR_AGAIN;
    }
    /* The read lists only the transactions that were aborted when it began. */
    bool is_stale = offset >= r->stable_end && offset < partition_last_stable(r->partition);
    bool is_held =
        r->read_state == SHARE_READ_HELD && !is_stale &&
        (r->source.read.err != OK ? offset == r->source.read.offset
                                  : offset >= r->from && offset < r->source.read.next_offset);

    if (!is_held) {
        TRY(read_from(r, offset));
    }
    enum err e = r->source.read.err;

    /* The offset is neither below the start nor above the end, unless the log has just lost records. */
    if (e != OK || r->source.read.next_offset <= offset) {
        forget(r);
        return e == OK || e == ERR_NOT_FOUND || e == ERR_AGAIN ? ERR_LIMIT : e;
    }
    *next = skip_to(r, offset) ? r->batch.header.base_offset : r->source.read.next_offset;
    return *next > offset ? ERR_NOT_FOUND : OK;
}

enum err share_reader_is_deliverable(const struct share_reader *r, bool read_committed, bool *out)
{
    const struct batch_header *h = &r->batch.header;

    *out = !batch_is_control(h) && h->record_count > 0;
    if (!*out || !read_committed || !batch_is_transactional(h)) {
        return OK;
    }
    *out = !aborted_has(&r->source.aborted, h->producer_id, h->base_offset);
    return OK;
}

/* ---- records ---- */

static enum err unpack(struct share_reader *r, struct buf *out)
{
    struct core *c = r->partition->core;

    if (c->compression == NULL) {
        TRY(compression_new(&c->compression));
    }
    buf_deinit(out);
    buf_init(out, UNPACKED_BYTES_MAX);
    enum err e = codec_known(batch_codec(&r->batch.header))
                     ? compression_unpack(c->compression, (enum codec)batch_codec(&r->batch.header),
                                          batch_records(r->batch.bytes), out)
                     : ERR_CORRUPT;

    r->work += (int64_t)(4 * out->len / WORK_BYTES);
    return e == OK || e == ERR_NOMEM ? e : ERR_CORRUPT;
}

static enum err open_batch(struct share_reader *r, int32_t offset_delta)
{
    const struct batch_header *h = &r->batch.header;
    struct share_open_batch *open =
        share_open_batch(r->shared, r->partition->log, h->base_offset, h->crc);

    r->records = batch_records(r->batch.bytes);
    if (batch_codec(h) != CODEC_NONE) {
        if (open->unpacked.len == 0) {
            TRY(unpack(r, &open->unpacked));
        }
        r->records = buf_view(&open->unpacked);
    }
    if (open->marks[1].offset_delta <= offset_delta) {
        open->marks[0] = open->marks[1];
    }
    r->open = open;
    return OK;
}

enum err share_reader_seek(struct share_reader *r, int64_t offset)
{
    const struct batch_header *h = &r->batch.header;
    int32_t delta = (int32_t)(offset - h->base_offset);
    struct share_mark at = {0};
    struct record record;

    if (r->open == NULL) {
        TRY(open_batch(r, delta));
    }
    for (size_t i = 0; i < COUNT_OF(r->open->marks); i++) {
        const struct share_mark *mark = &r->open->marks[i];

        at = mark->offset_delta <= delta && mark->index > at.index ? *mark : at;
    }
    record_reader_init(&r->cursor, bytes_slice(r->records, at.position, SIZE_MAX),
                       h->record_count - at.index);
    for (struct record_reader ahead = r->cursor; ahead.left > 0; r->cursor = ahead) {
        if (record_next(&ahead, &record) != OK) {
            return ERR_CORRUPT;
        }
        r->work++;
        if (record.offset_delta >= delta) {
            r->open->marks[1] =
                (struct share_mark){.offset_delta = record.offset_delta,
                                    .index = h->record_count - r->cursor.left,
                                    .position = (size_t)(r->cursor.at - r->records.at)};
            break;
        }
    }
    return OK;
}

enum err share_reader_next(struct share_reader *r, struct share_record *out)
{
    const struct batch_header *h = &r->batch.header;

    if (r->cursor.left == 0) {
        return ERR_NOT_FOUND;
    }
    if (record_next(&r->cursor, &out->record) != OK) {
        return ERR_CORRUPT;
    }
    r->work++;
    out->offset = h->base_offset + out->record.offset_delta;
    out->timestamp_ms =
        (h->attributes & BATCH_LOG_APPEND_TIME) != 0
            ? h->max_timestamp
            : (int64_t)((uint64_t)h->base_timestamp + (uint64_t)out->record.timestamp_delta);
    return OK;
}

/* ---- copies ---- */

/* Copies the records of `range` to at + *len, and advances *len. Returns false if the records are unreadable, or if the copy would be
 * no smaller than the whole batch. */
static bool copy_records(struct share_reader *r, struct share_range range, uint8_t *at, size_t *len)
{
    struct share_record record;

    if (share_reader_seek(r, range.first) != OK) {
        return false;
    }
    const uint8_t *from = r->cursor.at;

    for (int64_t offset = range.first; offset <= range.last; offset++) {
        if (share_reader_next(r, &record) != OK || record.offset != offset) {
            return false;
        }
    }
    size_t bytes = (size_t)(r->cursor.at - from);

    if (*len + bytes >= r->batch.bytes.len) {
        return false;
    }
    memcpy(at + *len, from, bytes);
    *len += bytes;
    return true;
}

void share_reader_copy(struct share_reader *r, const struct share_range *ranges, size_t count,
                       struct buf *out)
{
    struct batch_header h = r->batch.header;
    uint8_t *at = out->at + out->len;
    size_t len = BATCH_HEADER_BYTES;
    int64_t records = 0;

    ASSERT(out->cap - out->len >= r->batch.bytes.len);
    for (size_t i = 0; i < count; i++) {
        records += ranges[i].last - ranges[i].first + 1;
    }
    bool is_cut = 2 * records < h.record_count;

    for (size_t i = 0; i < count && is_cut; i++) {
        is_cut = copy_records(r, ranges[i], at, &len);
    }
    if (!is_cut) {
        memcpy(at, r->batch.bytes.at, r->batch.bytes.len);
        out->len += r->batch.bytes.len;
        return;
    }
    /* The partial batch keeps its offsets and timestamps, like a compacted batch. */
    h.length = (int32_t)(len - BATCH_OVERHEAD_BYTES);
    h.attributes &= (uint16_t)~BATCH_CODEC_MASK;
    h.record_count = (int32_t)records;
    batch_header_write(at, &h);
    h.crc = batch_crc((struct bytes){at, len});
    batch_header_write(at, &h);
    out->len += len;
}

int64_t share_reader_stored_bytes(const struct share_reader *r, const struct record *record)
{
    enum { FRAMING_BYTES_MIN = 7 };
    const size_t own =
        record->key.len + record->value.len + record->headers.len + FRAMING_BYTES_MIN;

    return (int64_t)MAX(own * r->batch.bytes.len / MAX(r->records.len, own), (size_t)1);
}
