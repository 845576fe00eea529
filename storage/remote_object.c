/* storage/remote_object.c: writes and parses the objects of tiered storage. Numbers are big-endian.
 *
 *     batches
 *     for each block:                end position u32, CRC-32C u32, end offset i64, largest timestamp i64
 *     for each aborted transaction:  the four i64 of struct aborted_transaction
 *     trailer:                       topic id, partition i32, leader epoch i32, base offset i64, end offset i64, highest producer id i64,
 *                                    block count u32, aborted count u32, version u32, CRC-32C of the index up to here u32, "WEIR"
 */
#include "storage/remote_object.h"

#include "base/crc32c.h"
#include "base/sort.h"
#include "protocol/batch_trim.h"
#include "protocol/wire.h"

enum {
    VERSION = 1,
    MAGIC = 0x57454952,
    BLOCK_ENTRY_BYTES = 24,
    ABORTED_ENTRY_BYTES = 32,
    TRAILER_BYTES = 68,
    UNCHECKED_BYTES = 8, /* the checksum itself and the magic number */
};

/* ---- writing ---- */

void remote_writer_init(struct remote_writer *w, struct uuid topic_id, int32_t partition,
                        int64_t base_offset, size_t data_bytes_max)
{
    *w = (struct remote_writer){.summary = {.base_offset = base_offset,
                                            .end_offset = base_offset,
                                            .max_timestamp = BATCH_NO_TIMESTAMP,
                                            .leader_epoch = -1},
                                .producer_id_max = BATCH_NO_PRODUCER_ID,
                                .topic_id = topic_id,
                                .partition = partition,
                                .data_bytes_max = data_bytes_max};
    buf_init(&w->bytes, REMOTE_OBJECT_BYTES_MAX);
    buf_init(&w->blocks, REMOTE_OBJECT_BYTES_MAX);
}

void remote_writer_deinit(struct remote_writer *w)
{
    buf_deinit(&w->bytes);
    buf_deinit(&w->blocks);
}

static size_t written_blocks(const struct remote_writer *w)
{
    return w->blocks.len / sizeof(struct remote_block);
}

static struct remote_block *written_block(const struct remote_writer *w, size_t i)
{
    return (struct remote_block *)(void *)w->blocks.at + i;
}

static enum err add_batch(struct remote_writer *w, const struct batch *b)
{
    size_t count = written_blocks(w);

    TRY(buf_reserve(&w->bytes, b->bytes.len));
    if (count == 0 ||
        w->bytes.len - written_block(w, count - 1)->position + b->bytes.len > REMOTE_BLOCK_BYTES) {
        struct remote_block fresh = {.position = (uint32_t)w->bytes.len,
                                     .max_timestamp = BATCH_NO_TIMESTAMP};

        TRY(buf_add(&w->blocks, (struct bytes){(const uint8_t *)&fresh, sizeof(fresh)}));
        count++;
    }
    struct remote_block *block = written_block(w, count - 1);

    block->crc = crc32c_copy(block->crc, w->bytes.at + w->bytes.len, b->bytes);
    w->bytes.len += b->bytes.len;
    block->end_position = w->summary.data_bytes = (uint32_t)w->bytes.len;
    block->end_offset = w->summary.end_offset = batch_next_offset(&b->header);
    block->max_timestamp = MAX(block->max_timestamp, b->header.max_timestamp);
    w->summary.max_timestamp = MAX(w->summary.max_timestamp, b->header.max_timestamp);
    w->summary.leader_epoch = b->header.leader_epoch;
    w->producer_id_max = MAX(w->producer_id_max, b->header.producer_id);
    return OK;
}

/* Like a local segment, an object keeps a batch whole if it cannot be decoded. */
static enum err add_trimmed(struct remote_writer *w, const struct batch *b)
{
    struct batch trimmed = *b;
    struct buf copy;

    buf_init(&copy, REMOTE_OBJECT_BYTES_MAX);
    enum err e = batch_trim(b, w->summary.base_offset, &copy);
    struct bytes rest = buf_view(&copy);

    if (e != ERR_NOMEM) {
        e = e == OK ? batch_next(&rest, &trimmed) : OK;
    }
    e = e == OK ? add_batch(w, &trimmed) : e;
    buf_deinit(&copy);
    return e;
}

enum err remote_writer_add(struct remote_writer *w, struct bytes batches)
{
    struct batch b;

    while (batches.len > 0 && !w->is_full) {
        bool is_first = w->bytes.len == 0;

        if (batch_next(&batches, &b) != OK || b.header.last_offset_delta < 0 ||
            batch_next_offset(&b.header) <= w->summary.end_offset ||
            (!is_first && b.header.base_offset < w->summary.end_offset)) {
            return fail(ERR_MALFORMED, "the batch after offset %" PRId64 " cannot be uploaded",
                        w->summary.end_offset);
        }
        w->is_full = !is_first && (w->bytes.len + b.bytes.len > w->data_bytes_max ||
                                   b.header.leader_epoch != w->summary.leader_epoch);
        if (!w->is_full) {
            TRY(b.header.base_offset < w->summary.base_offset && b.header.record_count > 0
                    ? add_trimmed(w, &b)
                    : add_batch(w, &b));
        }
    }
    return OK;
}

void remote_writer_skip_to(struct remote_writer *w, int64_t offset)
{
    if (!w->is_full) {
        w->summary.end_offset = MAX(w->summary.end_offset, offset);
    }
}

static void put_i64(struct wire_writer *out, int64_t v)
{
    wire_put_u64(out, (uint64_t)v);
}

enum err remote_writer_finish(struct remote_writer *w, const struct buf *aborted)
{
    struct remote_summary *s = &w->summary;
    size_t len = written_blocks(w) * BLOCK_ENTRY_BYTES +
                 aborted_count(aborted) * ABORTED_ENTRY_BYTES + TRAILER_BYTES;

    ASSERT(s->end_offset > s->base_offset && s->index_bytes == 0);
    TRY(buf_reserve(&w->bytes, len));
    uint8_t *at = w->bytes.at + w->bytes.len;
    struct wire_writer out = wire_writer_of(at, len);

    for (size_t i = 0; i < written_blocks(w); i++) {
        const struct remote_block *block = written_block(w, i);

        wire_put_u32(&out, block->end_position);
        wire_put_u32(&out, block->crc);
        put_i64(&out, block->end_offset);
        put_i64(&out, block->max_timestamp);
    }
    for (size_t i = 0; i < aborted_count(aborted); i++) {
        struct aborted_transaction a = aborted_at(aborted, i);

        put_i64(&out, a.producer_id);
        put_i64(&out, a.first_offset);
        put_i64(&out, a.last_offset);
        put_i64(&out, a.next_first);
    }
    wire_put_uuid(&out, w->topic_id);
    wire_put_i32(&out, w->partition);
    wire_put_i32(&out, s->leader_epoch);
    put_i64(&out, s->base_offset);
    put_i64(&out, s->end_offset);
    put_i64(&out, w->producer_id_max);
    wire_put_u32(&out, (uint32_t)written_blocks(w));
    wire_put_u32(&out, (uint32_t)aborted_count(aborted));
    wire_put_u32(&out, VERSION);
    s->index_bytes = (uint32_t)len;
    s->index_crc = crc32c(0, (struct bytes){at, len - UNCHECKED_BYTES});
    wire_put_u32(&out, s->index_crc);
    wire_put_u32(&out, MAGIC);
    w->bytes.len += len;
    w->is_full = true;
    return OK;
}

/* ---- reading ---- */

struct remote_block remote_index_block(const struct remote_index *x, uint32_t i)
{
    ASSERT(i < x->block_count);
    const uint8_t *at = x->blocks + (size_t)i * BLOCK_ENTRY_BYTES;

    return (struct remote_block){.position = i == 0 ? 0 : wire_load_u32(at - BLOCK_ENTRY_BYTES),
                                 .end_position = wire_load_u32(at),
                                 .crc = wire_load_u32(at + 4),
                                 .end_offset = (int64_t)wire_load_u64(at + 8),
                                 .max_timestamp = (int64_t)wire_load_u64(at + 16)};
}

struct aborted_transaction remote_index_aborted_at(const struct remote_index *x, uint32_t i)
{
    ASSERT(i < x->aborted_count);
    const uint8_t *at = x->aborted + (size_t)i * ABORTED_ENTRY_BYTES;

    return (struct aborted_transaction){.producer_id = (int64_t)wire_load_u64(at),
                                        .first_offset = (int64_t)wire_load_u64(at + 8),
                                        .last_offset = (int64_t)wire_load_u64(at + 16),
                                        .next_first = (int64_t)wire_load_u64(at + 24)};
}

/* Checks that the blocks are in order, and completes the summary from them. */
static enum err summarize_blocks(struct remote_index *x)
{
    struct remote_summary *s = &x->summary;
    int64_t offset = s->base_offset;

    s->max_timestamp = BATCH_NO_TIMESTAMP;
    for (uint32_t i = 0; i < x->block_count; i++) {
        struct remote_block b = remote_index_block(x, i);

        if (b.end_position <= b.position || b.end_position > REMOTE_OBJECT_BYTES_MAX ||
            b.end_offset <= offset || b.end_offset > s->end_offset) {
            return fail(ERR_CORRUPT, "block %u of the object's index is out of order", i);
        }
        offset = b.end_offset;
        s->data_bytes = b.end_position;
        s->max_timestamp = MAX(s->max_timestamp, b.max_timestamp);
    }
    return OK;
}

enum err remote_index_parse(struct bytes tail, struct remote_index *out)
{
    if (tail.len < TRAILER_BYTES || wire_load_u32(tail.at + tail.len - 4) != MAGIC) {
        return fail(ERR_CORRUPT, "the object does not end with an index");
    }
    struct wire_reader r = wire_reader_of(bytes_slice(tail, tail.len - TRAILER_BYTES, SIZE_MAX));
    struct remote_summary *s = &out->summary;

    *out = (struct remote_index){.topic_id = wire_uuid(&r)};
    out->partition = wire_i32(&r);
    s->leader_epoch = wire_i32(&r);
    s->base_offset = wire_i64(&r);
    s->end_offset = wire_i64(&r);
    out->producer_id_max = wire_i64(&r);
    out->block_count = wire_u32(&r);
    out->aborted_count = wire_u32(&r);
    uint32_t version = wire_u32(&r);
    uint64_t len = (uint64_t)out->block_count * BLOCK_ENTRY_BYTES +
                   (uint64_t)out->aborted_count * ABORTED_ENTRY_BYTES + TRAILER_BYTES;

    s->index_crc = wire_u32(&r);
    if (version != VERSION) {
        return fail(ERR_UNSUPPORTED, "the object has format %u, but this version reads only %d",
                    version, VERSION);
    }
    if (len > MIN(tail.len, (size_t)REMOTE_OBJECT_BYTES_MAX) ||
        crc32c(0, bytes_slice(tail, tail.len - len, len - UNCHECKED_BYTES)) != s->index_crc) {
        return fail(ERR_CORRUPT, "the object's index does not match its checksum");
    }
    if (s->base_offset < 0 || s->end_offset <= s->base_offset) {
        return fail(ERR_CORRUPT, "the object's index has an invalid offset range");
    }
    s->index_bytes = (uint32_t)len;
    out->blocks = tail.at + tail.len - len;
    out->aborted = out->blocks + (size_t)out->block_count * BLOCK_ENTRY_BYTES;
    return summarize_blocks(out);
}

bool remote_summary_equal(const struct remote_summary *a, const struct remote_summary *b)
{
    return a->base_offset == b->base_offset && a->end_offset == b->end_offset &&
           a->max_timestamp == b->max_timestamp && a->data_bytes == b->data_bytes &&
           a->index_bytes == b->index_bytes && a->index_crc == b->index_crc &&
           a->leader_epoch == b->leader_epoch;
}

uint32_t remote_index_find(const struct remote_index *x, int64_t offset)
{
    return LOWER_BOUND(i, x->block_count, remote_index_block(x, i).end_offset <= offset);
}

enum err remote_block_verify(const struct remote_index *x, uint32_t i, struct bytes block)
{
    struct remote_block expected = remote_index_block(x, i);
    int64_t offset = i == 0 ? x->summary.base_offset : remote_index_block(x, i - 1).end_offset;
    struct batch b;

    if (block.len != expected.end_position - expected.position ||
        crc32c(0, block) != expected.crc) {
        return fail(ERR_CORRUPT, "the block at byte %u does not match its checksum",
                    expected.position);
    }
    while (block.len > 0) {
        if (batch_next(&block, &b) != OK || b.header.last_offset_delta < 0 ||
            batch_next_offset(&b.header) <= offset) {
            return fail(ERR_CORRUPT, "the block at byte %u has an invalid batch",
                        expected.position);
        }
        offset = batch_next_offset(&b.header);
    }
    return offset == expected.end_offset
               ? OK
               : fail(ERR_CORRUPT, "the block at byte %u has other offsets than its index",
                      expected.position);
}

enum err remote_index_aborted(const struct remote_index *x, int64_t from, int64_t end,
                              struct buf *out)
{
    uint32_t first =
        LOWER_BOUND(i, x->aborted_count, remote_index_aborted_at(x, i).last_offset < from);

    for (uint32_t i = first; i < x->aborted_count; i++) {
        struct aborted_transaction a = remote_index_aborted_at(x, i);

        if (a.first_offset < end) {
            TRY(buf_add(out, (struct bytes){(const uint8_t *)&a, sizeof(a)}));
        }
        if (a.next_first >= end) {
            break;
        }
    }
    return OK;
}
