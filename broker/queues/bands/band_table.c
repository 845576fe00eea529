/* broker/queues/bands/band_table.c: sorts the records of batches into bands.
 *
 * The index never hides a record, so three odd cases are indexed as ordinary records of priority 0:
 * - a record with an invalid header, written before the topic became a queue,
 * - the records of a batch that cannot be decompressed,
 * - an offset that is missing from its batch.
 */
#include "broker/queues/bands/band_table.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/sort.h"

enum {
    OPEN_BYTES_MAX = 32 << 20
}; /* limits how much of the log a restart must read again for the open block */

void band_table_init(struct band_table *t, struct band_files *files)
{
    *t = (struct band_table){.blocks = files->blocks, .ids = files->ids};
    size_t count = band_table_count(t);

    t->from = count == 0 ? files->log_start : band_table_at(t, 0)->summary.after;
    t->end = t->sealed_end = count == 0 ? t->from : band_table_at(t, count - 1)->summary.end;
    buf_init(&files->blocks, t->blocks.max);
    files->ids = (struct band_ids){0};
}

void band_table_deinit(struct band_table *t)
{
    (void)band_table_drop_below(t, INT64_MAX);
    buf_deinit(&t->blocks);
    band_ids_deinit(&t->ids);
    *t = (struct band_table){0};
}

size_t band_table_find(const struct band_table *t, int64_t offset)
{
    return LOWER_BOUND(i, band_table_count(t), band_table_at(t, i)->summary.end <= offset);
}

static struct band_block *last_block(const struct band_table *t)
{
    return band_table_at(t, band_table_count(t) - 1);
}

void band_table_seal(struct band_table *t)
{
    if (t->last_is_open) {
        t->last_is_open = false;
        t->sealed_end = last_block(t)->summary.end;
        t->open_bytes = 0;
    }
}

void band_table_skip_to(struct band_table *t, int64_t offset)
{
    if (offset > t->end) {
        band_table_seal(t);
        t->end = offset;
    }
}

size_t band_table_drop_below(struct band_table *t, int64_t offset)
{
    size_t count = band_table_find(t, offset);

    if (count == 0) {
        return 0;
    }
    if (count == band_table_count(t)) {
        band_table_seal(t);
    }
    t->from = band_table_at(t, count - 1)->summary.end;
    for (size_t i = 0; i < count; i++) {
        band_detail_free(band_table_at(t, i)->detail);
    }
    t->blocks.len -= count * sizeof(struct band_block);
    memmove(t->blocks.at, band_table_at(t, count), t->blocks.len);
    return count;
}

/* ---- adding ---- */

/* Opens a new block with its first record, so that an open block is never empty. */
static enum err open_with(struct band_table *t, int band, int64_t due_ms)
{
    struct band_block b = {.summary = {.after = t->sealed_end, .first = t->end, .end = t->end},
                           .detail = band_detail_new(t->end)};
    enum err e = b.detail == NULL ? fail(ERR_NOMEM, "out of memory for the index of a queue")
                                  : band_block_add(&b.summary, b.detail, band, due_ms);

    e = e == OK ? buf_add(&t->blocks, (struct bytes){(const uint8_t *)&b, sizeof(b)}) : e;
    if (e != OK) {
        band_detail_free(b.detail);
        return e;
    }
    t->last_is_open = true;
    return OK;
}

/* Adds the offset t->end. */
static enum err add_one(struct band_table *t, int band, int64_t due_ms)
{
    if (t->last_is_open && last_block(t)->detail->count == BAND_BLOCK_RECORDS) {
        band_table_seal(t);
    }
    TRY(t->last_is_open
            ? band_block_add(&last_block(t)->summary, last_block(t)->detail, band, due_ms)
            : open_with(t, band, due_ms));
    t->end++;
    return OK;
}

static enum err fill_to(struct band_table *t, int64_t end, int band)
{
    while (t->end < end) {
        TRY(add_one(t, band, 0));
    }
    return OK;
}

/* Transactional records are exempt from de-duplication, because an aborted record would otherwise suppress its own retry. */
static enum err add_record(struct band_table *t, const struct batch_header *h,
                           const struct record *record, const struct band_id_rules *rules)
{
    int64_t timestamp_ms =
        (h->attributes & BATCH_LOG_APPEND_TIME) != 0
            ? h->max_timestamp
            : (int64_t)((uint64_t)h->base_timestamp + (uint64_t)record->timestamp_delta);
    struct queue_headers headers;

    (void)queue_headers_parse(record, timestamp_ms, &headers);
    if (headers.id.len == 0 || rules->window_ms == 0 || timestamp_ms < 0 ||
        batch_is_transactional(h)) {
        return add_one(t, headers.priority, headers.due_ms);
    }
    struct band_id id = band_id_of(headers.id, timestamp_ms);
    if (band_ids_repeat(&t->ids, &id, rules->window_ms)) {
        return add_one(t, BAND_NONE, 0);
    }
    TRY(band_ids_reserve(&t->ids, 1, rules));
    TRY(add_one(t, headers.priority, headers.due_ms));
    band_ids_add(&t->ids, &id, rules);
    return buf_add(&last_block(t)->detail->ids, (struct bytes){(const uint8_t *)&id, sizeof(id)});
}

static enum err add_records(struct band_table *t, const struct batch_header *h,
                            struct bytes records, const struct band_id_rules *rules)
{
    struct record_reader reader;
    struct record record;

    record_reader_init(&reader, records, h->record_count);
    while (record_next(&reader, &record) == OK) {
        if (record.offset_delta >= t->end - h->base_offset &&
            record.offset_delta <= h->last_offset_delta) {
            TRY(fill_to(t, h->base_offset + record.offset_delta, 0));
            TRY(add_record(t, h, &record, rules));
        }
    }
    return OK;
}

static enum err add_compressed(struct band_table *t, const struct batch *b,
                               const struct band_id_rules *rules, struct compression *compression)
{
    struct buf plain;

    buf_init(&plain, DECOMPRESSED_BYTES_MAX);
    enum err e = compression_unpack(compression, (enum codec)batch_codec(&b->header),
                                    batch_records(b->bytes), &plain);
    if (e == OK) {
        e = add_records(t, &b->header, buf_view(&plain), rules);
    } else if (e != ERR_NOMEM) {
        e = OK;
    }
    buf_deinit(&plain);
    return e;
}

enum err band_table_add(struct band_table *t, const struct batch *b,
                        const struct band_id_rules *rules, struct compression *compression)
{
    const struct batch_header *h = &b->header;

    band_table_skip_to(t, h->record_count == 0 ? batch_next_offset(h) : h->base_offset);
    if (t->end >= batch_next_offset(h)) {
        return OK;
    }
    if (t->open_bytes >= OPEN_BYTES_MAX) {
        band_table_seal(t);
    }
    if (!batch_is_control(h) && codec_known(batch_codec(h))) {
        TRY(batch_codec(h) == CODEC_NONE ? add_records(t, h, batch_records(b->bytes), rules)
                                         : add_compressed(t, b, rules, compression));
    }
    t->open_bytes += b->bytes.len;
    return fill_to(t, batch_next_offset(h), batch_is_control(h) ? BAND_NONE : 0);
}
