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
#include "storage/producers/aborted.h"

enum {
    OPEN_BYTES_MAX = 32 << 20
}; /* limits how much of the log a restart must read again for the open block */

void band_table_init(struct band_table *t, struct band_files *files)
{
    *t = (struct band_table){.blocks = files->blocks,
                             .step_end = INT64_MAX,
                             .ids = files->ids,
                             .saved_ids = files->saved_ids};
    size_t count = band_table_count(t);

    /* With de-duplication, deleted records must be covered too. */
    const int64_t start = files->rules.window_ms > 0 ? 0 : files->log_start;

    t->from = count == 0 ? start : band_table_at(t, 0)->summary.after;
    t->end = t->sealed_end = count == 0 ? t->from : band_table_at(t, count - 1)->summary.end;
    buf_init(&files->blocks, t->blocks.max);
    files->ids = (struct band_ids){0};
    files->saved_ids = (struct band_saved_ids){0};
}

void band_table_forget_ids(struct band_table *t)
{
    band_ids_deinit(&t->ids);
    band_saved_ids_deinit(&t->saved_ids);
    band_lookup_deinit(&t->lookup);
}

void band_table_deinit(struct band_table *t)
{
    (void)band_table_drop_below(t, INT64_MAX);
    buf_deinit(&t->blocks);
    band_table_forget_ids(t);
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

enum err band_table_adopt(struct band_table *t, const struct band_block *b,
                          const struct band_id_rules *rules)
{
    ASSERT(!t->last_is_open && t->end >= b->summary.first && t->end < b->summary.end);
    /* Ids have no offsets, so some of those taken may be known already. */
    const uint32_t count = band_id_count(b->detail),
                   taken = MIN(count, (uint32_t)(b->summary.end - t->end));

    while (t->end < b->summary.end) {
        TRY(add_one(t, band_at(b->detail, t->end), band_key_at(b->detail, t->end).due_ms));
    }
    TRY(band_ids_reserve(&t->ids, taken, rules));
    for (uint32_t i = count - taken; i < count; i++) {
        const struct band_id *id = band_id_at(b->detail, i), *known = band_ids_find(&t->ids, id);

        if (known == NULL || known->timestamp_ms != id->timestamp_ms) {
            band_ids_add(&t->ids, id, rules);
            TRY(buf_add(&last_block(t)->detail->ids,
                        (struct bytes){(const uint8_t *)id, sizeof(*id)}));
            t->has_new_ids = true;
        }
    }
    band_table_seal(t);
    return OK;
}

/* Returns ERR_AGAIN if the id must be looked up in the files first. */
static enum err check_repeat(const struct band_table *t, const struct band_id *id,
                             const struct band_id_rules *rules, bool *is_repeat)
{
    const struct band_id *earlier = band_ids_find(&t->ids, id);

    if (earlier == NULL && t->saved_ids.spilled > 0 &&
        id->timestamp_ms - t->saved_ids.spilled_newest_ms < rules->window_ms) {
        earlier = band_ids_find(&t->lookup.wanted, id);
        if (earlier == NULL) {
            return ERR_AGAIN;
        }
        const uint64_t age = t->lookup.ages[earlier - t->lookup.wanted.ring];

        earlier = age > 0 && age + t->ids.count <= band_ids_max(rules) ? earlier : NULL;
    }
    *is_repeat = earlier != NULL &&
                 band_id_is_near(earlier->timestamp_ms, id->timestamp_ms, rules->window_ms);
    return OK;
}

/* What the index needs of a record. */
struct parsed_record {
    int64_t offset;
    struct queue_headers headers;
    bool has_id, is_aborted;
    struct band_id id;
};

struct record_walk {
    enum err (*visit)(struct band_table *t, const struct parsed_record *r,
                      const struct band_id_rules *rules);
    const struct band_id_rules *rules;
    struct compression *compression;
};

static enum err add_record(struct band_table *t, const struct parsed_record *r,
                           const struct band_id_rules *rules)
{
    bool is_repeat = false;

    TRY(fill_to(t, r->offset, 0));
    if (r->offset >= t->step_end) {
        return ERR_AGAIN;
    }
    if (!r->has_id) {
        return add_one(t, r->headers.priority, r->headers.due_ms);
    }
    TRY(r->is_aborted ? OK : check_repeat(t, &r->id, rules, &is_repeat));
    if (is_repeat || r->is_aborted) {
        return add_one(t, BAND_NONE, 0);
    }
    TRY(band_ids_reserve(&t->ids, 1, rules));
    TRY(add_one(t, r->headers.priority, r->headers.due_ms));
    band_ids_add(&t->ids, &r->id, rules);
    const enum err e = buf_add(&last_block(t)->detail->ids,
                               (struct bytes){(const uint8_t *)&r->id, sizeof(r->id)});

    t->has_new_ids = true;
    t->lacks_id = e != OK;
    return e;
}

static enum err collect_record(struct band_table *t, const struct parsed_record *r,
                               const struct band_id_rules *rules)
{
    if (r->has_id && r->offset < t->step_end) {
        TRY(band_ids_reserve(&t->lookup.wanted, 1, rules));
        band_ids_add(&t->lookup.wanted, &r->id, rules);
    }
    return OK;
}

/* An aborted record must not suppress its own retry, so the id of a transactional record counts only if its outcome is known. */
static enum err walk_records(struct band_table *t, const struct batch_header *h,
                             struct bytes records, const struct record_walk *w)
{
    struct record_reader reader;
    struct record record;
    struct parsed_record r = {.is_aborted =
                                  batch_is_transactional(h) && t->aborted != NULL &&
                                  aborted_has(t->aborted, h->producer_id, h->base_offset)};

    record_reader_init(&reader, records, h->record_count);
    while (record_next(&reader, &record) == OK) {
        if (record.offset_delta < t->end - h->base_offset ||
            record.offset_delta > h->last_offset_delta) {
            continue;
        }
        const int64_t timestamp_ms =
            (h->attributes & BATCH_LOG_APPEND_TIME) != 0
                ? h->max_timestamp
                : (int64_t)((uint64_t)h->base_timestamp + (uint64_t)record.timestamp_delta);

        (void)queue_headers_parse(&record, timestamp_ms, &r.headers);
        r.offset = h->base_offset + record.offset_delta;
        r.has_id = r.headers.id.len > 0 && w->rules->window_ms > 0 && timestamp_ms >= 0 &&
                   (!batch_is_transactional(h) || t->aborted != NULL);
        if (r.has_id) {
            r.id = band_id_of(r.headers.id, timestamp_ms);
        }
        TRY(w->visit(t, &r, w->rules));
    }
    return OK;
}

/* Visits the batch's records from t->end on. */
static enum err walk(struct band_table *t, const struct batch *b, const struct record_walk *w)
{
    const struct batch_header *h = &b->header;
    struct buf plain;

    if (batch_is_control(h) || !codec_known(batch_codec(h))) {
        return OK;
    }
    if (batch_codec(h) == CODEC_NONE) {
        return walk_records(t, h, batch_records(b->bytes), w);
    }
    buf_init(&plain, DECOMPRESSED_BYTES_MAX);
    enum err e = compression_unpack(w->compression, (enum codec)batch_codec(h),
                                    batch_records(b->bytes), &plain);
    if (e == OK) {
        e = walk_records(t, h, buf_view(&plain), w);
    } else if (e != ERR_NOMEM) {
        e = OK;
    }
    buf_deinit(&plain);
    return e;
}

enum err band_table_collect(struct band_table *t, const struct batch *b,
                            struct compression *compression)
{
    const struct band_id_rules keep_all = {.window_ms = INT64_MAX, .count_max = INT32_MAX};

    return batch_next_offset(&b->header) <= t->end || b->header.base_offset >= t->step_end
               ? OK
               : walk(t, b, &(struct record_walk){collect_record, &keep_all, compression});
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
    TRY(walk(t, b, &(struct record_walk){add_record, rules, compression}));
    t->open_bytes += b->bytes.len;
    return fill_to(t, batch_next_offset(h), batch_is_control(h) ? BAND_NONE : 0);
}
