/* broker/queues/bands/band_block.c: a block of the band index, in memory and on disk.
 *
 * FORMAT   Numbers are big-endian.
 *
 *          | bytes   | field                                                              |
 *          | ------- | ------------------------------------------------------------------ |
 *          | 4       | CRC-32C of the rest of the block                                   |
 *          | 4       | size of the block                                                  |
 *          | 1       | version, 0                                                         |
 *          | 8, 8    | `after` and `first`                                                |
 *          | 2, 2, 2 | number of offsets, of due times and of ids                         |
 *          | 1 each  | the band of each offset                                            |
 *          | 10 each | offset - first (2) and due time (8), by band, due time and offset  |
 *          | 24 each | hash (16) and timestamp (8) of an id                               |
 */
#include "broker/queues/bands/band_block.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/sort.h"
#include "protocol/wire.h"

enum { VERSION = 0, CRC_BYTES = 4, TIMED_BYTES = 10, ID_BYTES = 24, CAPACITY_FIRST = 16 };

#define DUE_MS_MAX (INT64_MAX >> 8)

struct band_detail *band_detail_new(int64_t first)
{
    struct band_detail *d = mem_zalloc(1, sizeof(*d));

    if (d != NULL) {
        d->first = first;
        buf_init(&d->ids, BAND_BLOCK_RECORDS * sizeof(struct band_id));
    }
    return d;
}

void band_detail_free(struct band_detail *d)
{
    if (d != NULL) {
        mem_free(d->entries);
        mem_free(d->order);
        buf_deinit(&d->ids);
        mem_free(d);
    }
}

static enum err reserve(struct band_detail *d, uint32_t capacity)
{
    uint64_t *entries = mem_realloc(d->entries, capacity * sizeof(*entries));

    d->entries = entries == NULL ? d->entries : entries;
    uint16_t *order = entries == NULL ? NULL : mem_realloc(d->order, capacity * sizeof(*order));
    if (order == NULL) {
        return fail(ERR_NOMEM, "out of memory for the index of a queue");
    }
    d->order = order;
    d->capacity = capacity;
    return OK;
}

static bool is_before(const struct band_detail *d, uint32_t place, int band, struct band_key key)
{
    int64_t offset = band_ordered(d, place);

    return band_at(d, offset) != band ? band_at(d, offset) < band
                                      : band_key_less(band_key_at(d, offset), key);
}

uint32_t band_detail_search(const struct band_detail *d, int band, struct band_key key)
{
    return LOWER_BOUND(i, d->timed_count, is_before(d, i, band, key));
}

static void count_timed(struct band_summary *s, int band, int64_t due_ms)
{
    s->timed[band]++;
    s->due_min = s->due_min == 0 ? due_ms : MIN(s->due_min, due_ms);
    s->due_max = MAX(s->due_max, due_ms);
}

enum err band_block_add(struct band_summary *s, struct band_detail *d, int band, int64_t due_ms)
{
    ASSERT(d->count < BAND_BLOCK_RECORDS && due_ms >= 0 && due_ms <= DUE_MS_MAX);
    ASSERT(band < BAND_COUNT || (band == BAND_NONE && due_ms == 0));
    if (d->count == d->capacity) {
        TRY(reserve(d, MAX(2 * d->capacity, (uint32_t)CAPACITY_FIRST)));
    }
    if (due_ms != 0) {
        uint32_t place = band_detail_search(d, band, (struct band_key){due_ms, s->end});

        memmove(&d->order[place + 1], &d->order[place],
                (d->timed_count - place) * sizeof(*d->order));
        d->order[place] = (uint16_t)d->count;
        d->timed_count++;
        count_timed(s, band, due_ms);
    }
    if (band != BAND_NONE) {
        s->records[band]++;
    }
    d->entries[d->count++] = (uint64_t)due_ms << 8 | (uint64_t)band;
    s->end++;
    return OK;
}

/* ---- encoding and decoding ---- */

static size_t size_of(size_t count, size_t timed_count, size_t id_count)
{
    return BAND_BLOCK_HEAD_BYTES + count + timed_count * TIMED_BYTES + id_count * ID_BYTES;
}

enum err band_block_encode(const struct band_summary *s, const struct band_detail *d,
                           struct buf *out)
{
    const struct band_id *ids = (const struct band_id *)(const void *)d->ids.at;
    size_t id_count = d->ids.len / sizeof(*ids), size = size_of(d->count, d->timed_count, id_count);

    TRY(buf_reserve(out, size));
    uint8_t *at = out->at + out->len;
    struct wire_writer w = wire_writer_of(at + CRC_BYTES, size - CRC_BYTES);

    wire_put_u32(&w, (uint32_t)size);
    wire_put_u8(&w, VERSION);
    wire_put_u64(&w, (uint64_t)s->after);
    wire_put_u64(&w, (uint64_t)s->first);
    wire_put_u16(&w, (uint16_t)d->count);
    wire_put_u16(&w, (uint16_t)d->timed_count);
    wire_put_u16(&w, (uint16_t)id_count);
    for (int64_t offset = s->first; offset < s->end; offset++) {
        wire_put_u8(&w, (uint8_t)band_at(d, offset));
    }
    for (uint32_t i = 0; i < d->timed_count; i++) {
        wire_put_u16(&w, d->order[i]);
        wire_put_u64(&w, (uint64_t)band_key_at(d, band_ordered(d, i)).due_ms);
    }
    for (size_t i = 0; i < id_count; i++) {
        wire_put_u64(&w, ids[i].hash[0]);
        wire_put_u64(&w, ids[i].hash[1]);
        wire_put_u64(&w, (uint64_t)ids[i].timestamp_ms);
    }
    ASSERT(w.at == w.end);
    wire_store_u32(at, crc32c(0, (struct bytes){at + CRC_BYTES, size - CRC_BYTES}));
    out->len += size;
    return OK;
}

size_t band_block_size(const uint8_t *head)
{
    size_t size = wire_load_u32(head + CRC_BYTES);

    return size > BAND_BLOCK_HEAD_BYTES && size <= BAND_BLOCK_BYTES_MAX ? size : 0;
}

static enum err corrupt(void)
{
    return fail(ERR_CORRUPT, "a block of the queue index is corrupt");
}

static enum err take_bands(struct wire_reader *r, struct band_summary *s, struct band_detail *d)
{
    for (uint32_t i = 0; i < d->count; i++) {
        uint8_t band = wire_u8(r);

        if (band < BAND_COUNT) {
            s->records[band]++;
        } else if (band != BAND_NONE) {
            return corrupt();
        }
        d->entries[i] = band;
    }
    return OK;
}

static enum err take_due_times(struct wire_reader *r, struct band_summary *s, struct band_detail *d)
{
    for (uint32_t i = 0; i < d->timed_count; i++) {
        uint16_t at = wire_u16(r);
        int64_t due_ms = wire_i64(r);

        if (at >= d->count || d->entries[at] >= BAND_COUNT || due_ms <= 0 || due_ms > DUE_MS_MAX) {
            return corrupt();
        }
        int band = (int)d->entries[at];
        if (i > 0 && !is_before(d, i - 1, band, (struct band_key){due_ms, d->first + at})) {
            return corrupt();
        }
        d->order[i] = at;
        d->entries[at] |= (uint64_t)due_ms << 8;
        count_timed(s, band, due_ms);
    }
    return OK;
}

static enum err take_ids(struct wire_reader *r, struct band_detail *d)
{
    while (wire_left(r) >= ID_BYTES) {
        struct band_id id;

        id.hash[0] = wire_u64(r);
        id.hash[1] = wire_u64(r);
        id.timestamp_ms = wire_i64(r);
        TRY(id.timestamp_ms < 0 ? corrupt() : OK);
        TRY(buf_add(&d->ids, (struct bytes){(const uint8_t *)&id, sizeof(id)}));
    }
    return OK;
}

static enum err take_body(struct wire_reader *r, struct band_summary *s, struct band_detail *d)
{
    TRY(reserve(d, d->count));
    TRY(take_bands(r, s, d));
    TRY(take_due_times(r, s, d));
    return take_ids(r, d);
}

enum err band_block_decode(struct bytes in, struct band_summary *s, struct band_detail **out)
{
    if (in.len < BAND_BLOCK_HEAD_BYTES || band_block_size(in.at) != in.len ||
        wire_load_u32(in.at) != crc32c(0, bytes_slice(in, CRC_BYTES, in.len))) {
        return corrupt();
    }
    struct wire_reader r = wire_reader_of(bytes_slice(in, CRC_BYTES + sizeof(uint32_t), in.len));
    uint8_t version = wire_u8(&r);

    *s = (struct band_summary){.after = wire_i64(&r)};
    s->first = wire_i64(&r);
    uint16_t count = wire_u16(&r), timed_count = wire_u16(&r), id_count = wire_u16(&r);
    if (version != VERSION || s->after < 0 || s->first < s->after || s->first > INT64_MAX - count ||
        count == 0 || count > BAND_BLOCK_RECORDS || timed_count > count || id_count > count ||
        size_of(count, timed_count, id_count) != in.len) {
        return corrupt();
    }
    s->end = s->first + count;
    struct band_detail *d = band_detail_new(s->first);
    if (d == NULL) {
        return fail(ERR_NOMEM, "out of memory for the index of a queue");
    }
    d->count = count;
    d->timed_count = timed_count;
    enum err e = take_body(&r, s, d);
    if (e != OK) {
        band_detail_free(d);
        return e;
    }
    *out = d;
    return OK;
}
