/* storage/compaction/clean.c: decides which records compaction keeps, and writes them to new segment files.
 *
 * PASS     1. The key map collects the latest offset of every key from dirty_from on. clean_to is where the map became full.
 *          2. All segments before clean_to are rewritten, oldest first, without the records that the map shows to be outdated.
 *          If the keys do not all fit, the next pass continues at clean_to. So a map of fixed size handles any number of keys.
 * KEPT     The latest record of each key keeps its offset, and its batch keeps its first and last offset and sequence. A tombstone
 *          stays until delete.retention.ms after the pass that first saw it; that wall-clock time is stored in the batch, as in
 *          Kafka (the delete horizon). Records without a key are dropped. The last record that consumers can see is kept until
 *          there is a newer one, or they would never reach the end of the log.
 * HOLES    Batches that lose all records are replaced by one empty batch, which consumers skip. So offsets have no gaps, and a
 *          missing batch always means corruption. A batch that producer state refers to keeps its sequence numbers.
 * TRANSACTIONS  Aborted records are dropped, and later their markers (clean_transactions.h).
 * ORDER    Older segments come first, so that no older value of a key is left in any file when its tombstone is dropped.
 * CRASH    The new file is written under a temporary name, synced and renamed, and the directory is synced. From then on it replaces
 *          all its sources (struct segment_name). Before that, the next startup removes it.
 * SYNC     Output is synced in small pieces. Syncing a whole segment at once would delay the fsyncs that producers wait for.
 * CACHE    Large files use direct I/O. Filling the page cache costs more CPU time than all the rest, and evicts what consumers read.
 * LIMITS   A batch that decompresses to more than UNPACKED_BYTES_MAX is kept unchanged.
 */
#include "storage/compaction/clean.h"

#include "base/mem.h"
#include "base/sort.h"
#include "protocol/compression.h"
#include "protocol/record.h"
#include "storage/direct.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    BLOCK_BYTES = 4096,
    DIRECT_SYNC_BYTES = 8 << 20,
    OUT_BYTES_MAX = INT32_MAX,
    UNPACKED_BYTES_MAX = 32 << 20,
};

void clean_init(struct cleaning *c)
{
    *c = (struct cleaning){.out_file = -1, .scan = {.file = -1}};
    clean_transactions_init(&c->transactions);
    buf_init(&c->remembered, SIZE_MAX / 2);
    buf_init(&c->out, OUT_BYTES_MAX);
    buf_init(&c->plain, UNPACKED_BYTES_MAX);
    buf_init(&c->records, UNPACKED_BYTES_MAX * 2);
    buf_init(&c->rebased, UNPACKED_BYTES_MAX * 2);
}

void clean_trim(struct cleaning *c, int64_t offset)
{
    c->trims = c->mapped = true;
    c->clean_to = offset;
}

static void unfinished_path(const struct cleaning *c, char out[ENV_PATH_BYTES])
{
    segment_path(c->dir, &c->group.name, SEGMENT_UNFINISHED, out);
}

void clean_deinit(struct cleaning *c)
{
    char path[ENV_PATH_BYTES];

    if (c->scanning) {
        segment_scan_close(&c->scan);
    }
    if (c->writing) {
        unfinished_path(c, path);
        (void)env_close(c->env, c->out_file);
        (void)env_unlink(c->env, path);
    }
    key_map_deinit(&c->map);
    compression_free(c->compression);
    clean_transactions_deinit(&c->transactions);
    buf_deinit(&c->remembered);
    buf_deinit(&c->out);
    buf_deinit(&c->plain);
    buf_deinit(&c->records);
    buf_deinit(&c->rebased);
    mem_free(c->sources);
    epochs_free(&c->epochs);
    clean_spilled_deinit(&c->spilled);
    *c = (struct cleaning){.out_file = -1};
}

/* -- records -- */

/* Sets *out to the batch's records, decompressed. Returns ERR_LIMIT if they are too large. */
static enum err unpack(struct cleaning *c, const struct batch *b, struct bytes *out)
{
    int codec = batch_codec(&b->header);

    *out = batch_records(b->bytes);
    if (codec == CODEC_NONE) {
        return OK;
    }
    if (!codec_known(codec)) {
        return fail(ERR_CORRUPT, "a batch has unknown compression type %d", codec);
    }
    if (c->compression == NULL) {
        TRY(compression_new(&c->compression));
    }
    buf_reset(&c->plain);
    TRY(compression_unpack(c->compression, (enum codec)codec, *out, &c->plain));
    *out = buf_view(&c->plain);
    return OK;
}

/* Records are parsed several at a time, so that their map slots can be prefetched together. */
enum { LOOKED_MAX = 32 };

struct looked {
    struct record record;
    struct bytes raw; /* including the length prefix */
    struct key_place place;
    bool has_place;
};

/* Parses up to LOOKED_MAX records; *count is 0 at the end. With a map, also hashes their keys and prefetches the slots. */
static enum err look_at_next(const struct key_map *map, struct record_reader *reader,
                             struct looked out[LOOKED_MAX], int *count)
{
    enum err e = OK;

    for (*count = 0; *count < LOOKED_MAX; ++*count) {
        struct looked *l = &out[*count];
        const uint8_t *from = reader->at;

        e = record_next(reader, &l->record);
        if (e != OK) {
            break;
        }
        l->raw = (struct bytes){from, (size_t)(reader->at - from)};
        l->has_place = map != NULL && l->record.key.at != NULL;
        if (l->has_place) {
            l->place = key_map_place(map, l->record.key);
        }
    }
    for (int i = 0; i < *count; i++) {
        if (out[i].has_place) {
            key_map_fetch(map, &out[i].place);
        }
    }
    return e == OK || e == ERR_NOT_FOUND ? OK : fail(ERR_CORRUPT, "a batch has malformed records");
}

static enum err load_aborted(struct cleaning *c, const struct batch *b)
{
    return c->trims || !batch_is_transactional(&b->header)
               ? OK
               : clean_transactions_seek(&c->transactions, c->env, c->dir, &c->spilled.files,
                                         b->header.base_offset);
}

/* -- the map -- */

static enum err map_batch(struct cleaning *c, const struct batch *b, bool *full)
{
    struct looked looked[LOOKED_MAX];
    struct record_reader reader;
    struct bytes records;
    int count = 1;

    TRY(load_aborted(c, b));
    *full = false;
    if (batch_is_control(&b->header) || b->header.record_count == 0 ||
        clean_is_aborted(&c->transactions, &b->header)) {
        return OK;
    }
    enum err e = unpack(c, b, &records);
    if (e != OK) {
        return e == ERR_LIMIT ? OK : e;
    }
    record_reader_init(&reader, records, b->header.record_count);
    while (count > 0) {
        TRY(look_at_next(&c->map, &reader, looked, &count));
        for (int i = 0; i < count; i++) {
            const struct record *r = &looked[i].record;

            if (r->key.at != NULL &&
                !key_map_put(&c->map, &looked[i].place, b->header.base_offset + r->offset_delta)) {
                *full = true;
                return OK;
            }
        }
    }
    return OK;
}

static enum err open_source(struct cleaning *c)
{
    const struct clean_source *source = &c->sources[c->at];
    char path[ENV_PATH_BYTES];

    segment_path(c->dir, &source->name, ".log", path);
    TRY(source->bytes < c->direct_bytes
            ? segment_scan_open(&c->scan, c->env, path, 0, source->name.base)
            : segment_scan_open_direct(&c->scan, c->env, path, source->name.base));
    c->scanning = true;
    return OK;
}

/* Reads the next batch of the source segment. At the end of the segment, closes it and returns ERR_NOT_FOUND. A corrupt batch
 * fails the pass, because the new segment would count as intact and would never be repaired. */
static enum err next_batch(struct cleaning *c, struct batch *b)
{
    if (!c->scanning) {
        TRY(open_source(c));
    }
    if (c->scan.position >=
        c->sources[c->at]
            .bytes) { /* the file may be longer, if a truncation has not reached it yet */
        segment_scan_close(&c->scan);
        c->scanning = false;
        c->at++;
        return ERR_NOT_FOUND;
    }
    c->scan.read_bytes = c->piece_bytes;
    enum err e = segment_scan_next(&c->scan, b);
    TRY(e == ERR_NOT_FOUND ? fail(ERR_CORRUPT, "a segment is truncated") : e);
    if (!epochs_match(&c->epochs, &b->header)) {
        return fail(ERR_CORRUPT, "the batch at offset %" PRId64 " has a wrong leader epoch",
                    b->header.base_offset);
    }
    return OK;
}

static void map_ends(struct cleaning *c, int64_t at)
{
    if (c->scanning) {
        segment_scan_close(&c->scan);
        c->scanning = false;
    }
    c->clean_to = at;
    c->mapped = true;
    c->at = 0;
}

/* Doubles the key map and starts over. Needed when the first batch alone has more keys than fit, so that the pass could not progress. */
static enum err grow(struct cleaning *c)
{
    bool starved = c->map.starved;

    c->map_bytes_max = MAX(c->map_bytes_max, c->map.bytes) * 2;
    key_map_deinit(&c->map);
    segment_scan_close(&c->scan);
    c->scanning = false;
    return starved ? fail(ERR_NOMEM, "out of memory for the keys of a batch")
                   : key_map_init(&c->map, UINT64_MAX / 2, c->map_bytes_max, c->secret);
}

static enum err map_some(struct cleaning *c)
{
    uint64_t bytes = 0;
    struct batch b;
    bool full;

    if (c->map.bytes == 0) {
        uint64_t offsets = (uint64_t)(c->sources[c->count - 1].end - c->dirty_from);

        TRY(key_map_init(&c->map, offsets, c->map_bytes_max, c->secret));
        while (c->sources[c->at].end <= c->dirty_from) {
            c->at++;
        }
    }
    while (bytes < c->piece_bytes) {
        if (c->at == c->count) {
            map_ends(c, c->sources[c->count - 1].end);
            return OK;
        }
        enum err e = next_batch(c, &b);
        if (e == ERR_NOT_FOUND) {
            continue;
        }
        TRY(e);
        bytes += b.bytes.len;
        c->step_bytes += b.bytes.len;
        if (batch_next_offset(&b.header) <= c->dirty_from) {
            continue;
        }
        TRY(map_batch(c, &b, &full));
        if (full && b.header.base_offset > c->dirty_from) {
            map_ends(c, b.header.base_offset);
            return OK;
        }
        if (full) {
            return grow(c);
        }
    }
    return OK;
}

/* -- writing -- */

static enum err write_piece(struct cleaning *c, struct env_slice piece)
{
    bool direct = c->out_direct;
    char path[ENV_PATH_BYTES];

    unfinished_path(c, path);
    TRY(direct ? direct_write(c->env, path, c->out_file, piece, c->group.bytes)
               : env_write(c->env, c->out_file, &piece, 1, c->group.bytes));
    c->group.bytes += piece.len;
    c->step_bytes += piece.len;
    c->unsynced += piece.len;
    if (c->unsynced < (direct ? (size_t)DIRECT_SYNC_BYTES : c->piece_bytes)) {
        return OK;
    }
    c->unsynced = 0;
    return sync_once(env_sync(c->env, c->out_file));
}

/* Writes and removes the first `len` bytes of c->out. */
static enum err write_out(struct cleaning *c, size_t len)
{
    if (len == 0) {
        return OK;
    }
    for (size_t at = 0; at < len; at += c->piece_bytes) {
        TRY(write_piece(c, (struct env_slice){c->out.at + at, MIN(len - at, c->piece_bytes)}));
    }
    c->out.len -= len;
    memmove(c->out.at, c->out.at + len, c->out.len);
    return OK;
}

/* Call after a batch with this header was added to c->out. */
static enum err emitted(struct cleaning *c, const struct batch_header *h)
{
    if (!batch_is_internal(h) && h->max_timestamp > c->group.max_timestamp) {
        c->group.max_timestamp = h->max_timestamp;
        c->group.max_timestamp_offset = h->base_offset;
    }
    TRY(clean_kept(&c->transactions, h));
    return c->out.len < c->piece_bytes / 2 ? OK
                                           : write_out(c, c->out.len - c->out.len % BLOCK_BYTES);
}

static enum err emit(struct cleaning *c, const struct batch_header *h, struct bytes batch)
{
    ASSERT(c->group.bytes + c->out.len > 0 || batch_is_internal(h));
    TRY(buf_add(&c->out, batch));
    return emitted(c, h);
}

/* Emits a batch with this header and no records. */
static enum err emit_empty(struct cleaning *c, struct batch_header h)
{
    uint8_t at[BATCH_HEADER_BYTES];

    h.length = BATCH_HEADER_BYTES - BATCH_OVERHEAD_BYTES;
    h.attributes = (uint16_t)(h.attributes & (BATCH_LOG_APPEND_TIME | BATCH_TRANSACTIONAL));
    h.base_timestamp = BATCH_NO_TIMESTAMP;
    h.record_count = 0;
    batch_header_write(at, &h);
    h.crc = batch_crc((struct bytes){at, sizeof(at)});
    batch_header_write(at, &h);
    return emit(c, &h, (struct bytes){at, sizeof(at)});
}

static enum err close_hole(struct cleaning *c)
{
    int64_t base = c->hole.base, next = c->hole.next;

    c->hole.base = next;
    return base == next ? OK
                        : emit_empty(c, (struct batch_header){.base_offset = base,
                                                              .leader_epoch = c->hole.epoch,
                                                              .magic = BATCH_MAGIC,
                                                              .last_offset_delta =
                                                                  (int32_t)(next - base - 1),
                                                              .max_timestamp = BATCH_NO_TIMESTAMP,
                                                              .producer_id = BATCH_NO_PRODUCER_ID,
                                                              .producer_epoch = -1,
                                                              .base_sequence = BATCH_NO_SEQUENCE});
}

static enum err leave_hole(struct cleaning *c, const struct batch_header *h)
{
    int64_t next = batch_next_offset(h);

    if (c->hole.base == c->hole.next || c->hole.epoch != h->leader_epoch ||
        next - c->hole.base > INT32_MAX) {
        TRY(close_hole(c));
        c->hole.base = h->base_offset;
        c->hole.epoch = h->leader_epoch;
    }
    c->hole.next = next;
    return OK;
}

static enum err emit_whole(struct cleaning *c, const struct batch *b)
{
    TRY(close_hole(c));
    return emit(c, &b->header, b->bytes);
}

static bool is_remembered(const struct cleaning *c, const struct batch_header *h)
{
    const int64_t *offsets = (const void *)c->remembered.at;
    int64_t wanted = batch_last_offset(h);
    size_t count = c->remembered.len / sizeof(*offsets);
    size_t at = LOWER_BOUND(i, count, offsets[i] < wanted);

    return batch_has_producer(h) &&
           ((at < count && offsets[at] == wanted) || clean_spilled_has(&c->spilled, h));
}

/* -- which records stay -- */

/* Returns the batch's delete horizon: the time after which its tombstones may be removed. *set tells whether the batch already stores
 * that value. A stored horizon is replaced if it is later than a new one would be, or if it is not a wall-clock time. Formats 2 and 3
 * stored the age counter of whichever node compacted the batch. */
static int64_t horizon_of(const struct cleaning *c, const struct batch_header *h, bool *set)
{
    int64_t latest = c->now.latest_ms + MIN(c->delete_retention_ms, INT64_MAX - c->now.latest_ms);
    int64_t earliest = latest - MAX(c->now.latest_ms - EXPIRY_STAMP_MIN_MS, 0);

    *set = (h->attributes & BATCH_DELETE_HORIZON) != 0 && h->base_timestamp >= earliest &&
           h->base_timestamp <= latest;
    return *set ? h->base_timestamp : latest;
}

struct filter_result {
    int32_t kept;
    bool tombstones; /* the kept records include a tombstone */
    int64_t max_timestamp;
};

static bool stays(const struct cleaning *c, const struct looked *l, int64_t offset, bool expired)
{
    const struct record *r = &l->record;

    if (c->trims) {
        return offset >= c->clean_to;
    }
    if (offset == c->limit - 1) {
        return true;
    }
    if (r->key.at == NULL || (r->value.at == NULL && expired && !c->keeps_old)) {
        return false;
    }
    return l->has_place ? key_map_get(&c->map, &l->place) <= offset
                        : !key_map_is_outdated(&c->map, offset);
}

static int64_t time_of(const struct batch_header *h, const struct record *r)
{
    return (int64_t)((uint64_t)h->base_timestamp + (uint64_t)r->timestamp_delta);
}

/* Copies the records that are kept to c->records. Copies nothing if all of them are kept. */
static enum err filter(struct cleaning *c, const struct batch_header *h, struct bytes records,
                       struct filter_result *v)
{
    struct looked looked[LOOKED_MAX];
    const uint8_t *from = records.at; /* first byte that is not copied yet */
    struct record_reader reader;
    int count = 1;
    bool set;
    int64_t horizon = horizon_of(c, h, &set);
    bool marked = c->trims || (key_map_has_mark(&c->map, h->base_offset) &&
                               key_map_has_mark(&c->map, batch_last_offset(h)));

    *v = (struct filter_result){.max_timestamp = BATCH_NO_TIMESTAMP};
    buf_reset(&c->records);
    record_reader_init(&reader, records, h->record_count);
    while (count > 0) {
        TRY(look_at_next(marked ? NULL : &c->map, &reader, looked, &count));
        for (int i = 0; i < count; i++) {
            const struct looked *l = &looked[i];

            if (stays(c, l, h->base_offset + l->record.offset_delta,
                      set && horizon <= c->now.earliest_ms)) {
                v->kept++;
                v->tombstones = v->tombstones || (l->record.value.at == NULL && !c->trims);
                v->max_timestamp = MAX(v->max_timestamp, time_of(h, &l->record));
            } else {
                TRY(buf_add(&c->records, (struct bytes){from, (size_t)(l->raw.at - from)}));
                from = l->raw.at + l->raw.len;
            }
        }
    }
    return v->kept == h->record_count
               ? OK
               : buf_add(&c->records, (struct bytes){from, (size_t)(reader.end - from)});
}

/* Writes the records to c->rebased, with timestamp deltas relative to a new base timestamp. */
static enum err rebase(struct cleaning *c, const struct batch_header *h, int64_t base_timestamp,
                       struct bytes records, int32_t count)
{
    struct record_reader reader;
    struct record r;
    enum err e;

    buf_reset(&c->rebased);
    record_reader_init(&reader, records, count);
    while ((e = record_next(&reader, &r)) == OK) {
        r.timestamp_delta = (int64_t)((uint64_t)time_of(h, &r) - (uint64_t)base_timestamp);
        TRY(record_write(&c->rebased, &r));
    }
    ASSERT(e == ERR_NOT_FOUND);
    return OK;
}

/* Appends a batch to c->out, compressed with the codec in the header. */
static enum err build(struct cleaning *c, struct batch_header *h, struct bytes records)
{
    enum codec codec = (enum codec)batch_codec(h);
    size_t from = c->out.len;

    TRY(buf_reserve(&c->out, BATCH_HEADER_BYTES + records.len));
    c->out.len += BATCH_HEADER_BYTES;
    if (codec == CODEC_NONE) {
        TRY(buf_add(&c->out, records));
    } else {
        TRY(compression_pack(c->compression, codec, codec_level_default(codec), records, &c->out));
    }
    h->length = (int32_t)(c->out.len - from - BATCH_OVERHEAD_BYTES);
    batch_header_write(c->out.at + from, h);
    h->crc = batch_crc((struct bytes){c->out.at + from, c->out.len - from});
    batch_header_write(c->out.at + from, h);
    return OK;
}

/* Emits the batch with only the kept `records`, whose timestamp deltas are still relative to the old base. */
static enum err emit_rest(struct cleaning *c, const struct batch *b, const struct filter_result *v,
                          struct bytes records)
{
    struct batch_header h = b->header;
    bool set;

    h.attributes = (uint16_t)(h.attributes & ~BATCH_DELETE_HORIZON);
    if (v->tombstones) {
        h.attributes |= BATCH_DELETE_HORIZON;
        h.base_timestamp = horizon_of(c, &b->header, &set);
    }
    h.record_count = v->kept;
    if ((h.attributes & BATCH_LOG_APPEND_TIME) == 0) {
        h.max_timestamp = v->max_timestamp;
    }
    if (h.base_timestamp != b->header.base_timestamp) {
        TRY(rebase(c, &b->header, h.base_timestamp, records, v->kept));
        records = buf_view(&c->rebased);
    }
    TRY(close_hole(c));

    size_t before = c->out.len;
    enum err e = build(c, &h, records);
    if (e != OK) {
        c->out.len = before;
        return e;
    }
    return emitted(c, &h);
}

/* Keeps a batch unchanged. It may hold values that later tombstones delete, so the rest of the pass keeps all tombstones too. */
static enum err keep_old(struct cleaning *c, const struct batch *b)
{
    c->keeps_old = true;
    return emit_whole(c, b);
}

static enum err clean_records(struct cleaning *c, const struct batch *b)
{
    const struct batch_header *h = &b->header;
    struct bytes records = BYTES_NULL;
    struct filter_result v = {0};
    bool set;

    if (clean_is_aborted(&c->transactions, h)) {
        if (batch_next_offset(h) == c->limit) {
            return emit_whole(c, b);
        }
    } else if (h->record_count > 0) {
        enum err e = unpack(c, b, &records);
        if (e != OK) {
            return e == ERR_LIMIT ? keep_old(c, b) : e;
        }
        TRY(filter(c, h, records, &v));
    }
    if (v.kept == 0) {
        if (!is_remembered(c, h)) {
            return leave_hole(c, h);
        }
        TRY(close_hole(c));
        return emit_empty(c, *h);
    }
    (void)horizon_of(c, h, &set);
    if (v.kept == h->record_count && (!v.tombstones || set)) {
        return emit_whole(c, b);
    }
    enum err e = emit_rest(c, b, &v, v.kept == h->record_count ? records : buf_view(&c->records));
    return e == ERR_LIMIT ? keep_old(c, b) : e;
}

/* Compacts a control batch. Transaction markers expire like tombstones. A marker that producer state refers to is kept, because it
 * carries the producer's epoch. */
static enum err clean_control(struct cleaning *c, const struct batch *b)
{
    const struct batch_header *h = &b->header;
    struct filter_result v = {.kept = 1, .tombstones = true, .max_timestamp = h->max_timestamp};
    bool needed, set;

    if (c->trims || batch_is_internal(h) || !batch_is_transactional(h) || h->record_count != 1) {
        return emit_whole(c, b);
    }
    TRY(clean_marker(&c->transactions, h, &needed));
    if (needed || is_remembered(c, h) || h->base_offset == c->limit - 1) {
        return emit_whole(c, b);
    }
    int64_t horizon = horizon_of(c, h, &set);
    if (set) {
        return horizon <= c->now.earliest_ms ? leave_hole(c, h) : emit_whole(c, b);
    }
    return emit_rest(c, b, &v, batch_records(b->bytes));
}

static enum err clean_batch(struct cleaning *c, const struct batch *b)
{
    if (batch_is_internal(&b->header) && c->scan.position == b->bytes.len) { /* a segment header */
        return c->at == c->group.first ? emit_whole(c, b) : OK;
    }
    if (b->header.base_offset >= c->clean_to) {
        return emit_whole(c, b);
    }
    TRY(load_aborted(c, b));
    return batch_is_control(&b->header) ? clean_control(c, b) : clean_records(c, b);
}

/* -- groups -- */

/* Starts an output file for as many source segments as fit into group_bytes_max. */
static enum err begin_group(struct cleaning *c)
{
    struct clean_group *g = &c->group;
    uint64_t bytes = c->sources[c->at].bytes;
    char path[ENV_PATH_BYTES];

    *g =
        (struct clean_group){.first = c->at, .end = c->at + 1, .max_timestamp = BATCH_NO_TIMESTAMP};
    while (g->end < c->count && c->sources[g->end].name.base < c->clean_to &&
           bytes + c->sources[g->end].bytes <= c->group_bytes_max) {
        bytes += c->sources[g->end++].bytes;
    }
    g->name = (struct segment_name){.base = c->sources[g->first].name.base,
                                    .end = c->sources[g->end - 1].end};
    for (uint32_t i = g->first; i < g->end; i++) {
        g->name.generation = MAX(g->name.generation, c->sources[i].name.generation);
    }
    g->name.generation++;
    g->name.part = c->clean_to < g->name.end;
    c->hole.base = c->hole.next = 0;
    c->unsynced = 0;
    c->out_direct = bytes >= c->direct_bytes;
    buf_reset(&c->out);
    if (bytes >= MEM_HUGE_PAGE_BYTES &&
        c->out.cap < MEM_HUGE_PAGE_BYTES) { /* a huge page, so that direct writes are fast */
        mem_free(c->out.at);
        c->out.at = mem_table(MEM_HUGE_PAGE_BYTES);
        c->out.cap = c->out.at == NULL ? 0 : MEM_HUGE_PAGE_BYTES;
    }
    unfinished_path(c, path);
    TRY(env_open(c->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &c->out_file));
    c->writing = true;
    return env_truncate(c->env, c->out_file, 0);
}

static enum err end_group(struct cleaning *c)
{
    char from[ENV_PATH_BYTES], to[ENV_PATH_BYTES];

    TRY(close_hole(c));
    TRY(write_out(c, c->out.len));
    TRY(sync_once(env_sync(c->env, c->out_file)));
    c->writing = false;
    enum err e = env_close(c->env, c->out_file);
    unfinished_path(c, from);
    segment_path(c->dir, &c->group.name, ".log", to);
    e = e == OK ? env_rename(c->env, from, to) : e;
    return e == OK ? sync_once(env_sync_dir(c->env, c->dir)) : e;
}

static enum err write_some(struct cleaning *c, enum clean_next *next)
{
    uint64_t bytes = 0;
    struct batch b;

    if (!c->writing) {
        if (c->at == c->count || c->sources[c->at].name.base >= c->clean_to) {
            *next = CLEAN_DONE;
            return OK;
        }
        TRY(begin_group(c));
    }
    while (bytes < c->piece_bytes) {
        if (c->at == c->group.end) {
            *next = CLEAN_REPLACED;
            return end_group(c);
        }
        enum err e = next_batch(c, &b);
        if (e != ERR_NOT_FOUND) {
            TRY(e);
            TRY(clean_batch(c, &b));
            bytes += b.bytes.len;
            c->step_bytes += b.bytes.len;
        }
    }
    return OK;
}

enum err clean_step(struct cleaning *c, enum clean_next *next)
{
    *next = CLEAN_MORE;
    c->step_bytes = 0;
    if (c->spilled.read_count < c->spilled.files.len) {
        return clean_spilled_read(&c->spilled, c->env, c->dir);
    }
    return c->mapped ? write_some(c, next) : map_some(c);
}
