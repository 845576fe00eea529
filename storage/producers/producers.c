/* storage/producers/producers.c: the last batches of each idempotent producer of a partition.
 *
 * WHY      A producer that did not hear an answer sends the batch again. Five batches may be in flight
 *          (Kafka's max.in.flight.requests.per.connection of an idempotent producer), so whatever is sent again is among
 *          the last five. Five more are kept for when the last five are cut off (producers.h).
 * RULES    In this order, as Kafka 4.4 (KIP-98, KIP-360):
 *              no producer id                               append
 *              no sequence known, an earlier batch refused  out of order (refused.h)
 *              an id not known here                         append
 *              same epoch and the sequences of a kept batch duplicate
 *              epoch below the known one                    fenced
 *              epoch above the known one                    append from sequence 0, else out of order
 *              first sequence follows the last one          append (2147483647 is followed by 0)
 *              anything else                                out of order
 *          The marker of a transaction may bring a new epoch: then it stands among the batches, as one whose last sequence
 *          is -1, so that 0 follows. That of an unknown producer says nothing of its sequences: -2, any may follow.
 * SHAPE    A hash map of ids, and a list of the same entries with the one idle longest first. An entry
 *          keeps its batches oldest first, each with its own epoch: the rules look only at those of the
 *          newest epoch, and cutting the log's end back finds the older epoch again.
 *          `whole` says that nothing fell off the front, hence that an entry whose batches are all cut
 *          off had not been there before them.
 *
 * SNAPSHOT Numbers big-endian; producers in order of idleness, longest first.
 *
 *          | at    | size | field                                                    |
 *          | 0     | 4    | magic "WPRD"                                             |
 *          | 4     | 2    | version: 2 with transactions or markers, else 1          |
 *          | 6     | 2    | how many of the first producers stand for spill files    |
 *          | 8     | 4    | producers that follow                                    |
 *          | 12    | 4    | CRC-32C of bytes 0..11 and of all from 16 on             |
 *          | 16    |      | producers, each:                                         |
 *          | +0    | 8    | producer id, >= 0                                        |
 *          | +8    | 8    | broker's clock at its last append, ms                    |
 *          | +16   | 1    | batches kept, 1..10                                      |
 *          | +17   | 1    | 1: these are all it ever had here (`whole`), else 0      |
 *          | +18   |      | batches, oldest first, each:                             |
 *          | ++0   | 2    | epoch, >= 0, not below the one before                    |
 *          | ++2   | 4    | last sequence, >= 0; version 2: -1, -2 of a marker       |
 *          | ++6   | 4    | last offset - base offset, >= 0                          |
 *          | ++10  | 8    | last offset, above the one before                        |
 *          | ++18  | 8    | its largest timestamp                                    |
 *          |       |      | version 2:                                               |
 *          | ...   | 4    | each producer again: newest coordinator epoch, -1: none  |
 *          | ...   |      | transactions (transactions.c)                            |
 *
 *          A spill file (spill_file.h) has the form of a producer, so that a release without such files can read the snapshot after a
 *          rollback. The id is the file's number, and the timestamps of five batches hold its other fields.
 *
 *          Valid if and only if magic, version and CRC match, every field is as said, ids are unique and
 *          the bytes end there.
 */
#include "storage/producers/producers.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/sort.h"
#include "protocol/batch_copy_range.h"
#include "protocol/wire.h"
#include "storage/producers/producers_internal.h"

#include <stdlib.h>

enum {
    SNAPSHOT_VERSION = 1,
    SNAPSHOT_VERSION_TRANSACTIONS = 2,
    SNAPSHOT_HEADER_BYTES = 16,
    SNAPSHOT_CRC_AT = 12,
    SNAPSHOT_PRODUCER_BYTES = 18,
    SNAPSHOT_BATCH_BYTES = 26,
    SNAPSHOT_OLD_READER_MAX = 10000,
    SNAPSHOT_FILE_FIELDS = 5,
    SNAPSHOT_FILE_BYTES = SNAPSHOT_PRODUCER_BYTES + SNAPSHOT_FILE_FIELDS * SNAPSHOT_BATCH_BYTES,
};

/* The last sequence of a marker, when it is not known whether its epoch is new. */
enum { ANY_FOLLOWS = -2 };

static const uint8_t snapshot_magic[4] = {'W', 'P', 'R', 'D'};

enum err producers_new(uint64_t seed, struct producers **out)
{
    struct producers *p = mem_zalloc(1, sizeof(*p));

    if (p == NULL) {
        return fail(ERR_NOMEM, "out of memory for the producer state of a partition");
    }
    enum err e = transactions_new(seed, &p->transactions);
    if (e != OK) {
        mem_free(p);
        return e;
    }
    list_init(&p->by_age);
    p->seed = seed;
    *out = p;
    return OK;
}

void producers_free(struct producers *p)
{
    if (p == NULL) {
        return;
    }
    producers_clear(p);
    transactions_free(p->transactions);
    map_deinit(&p->by_id);
    mem_free(p->files.at);
    mem_free(p->absent.at);
    mem_free(p);
}

static bool has_id(const struct map_link *link, const void *id)
{
    return CONTAINER_OF(link, const struct producer_entry, by_id)->id == *(const int64_t *)id;
}

struct producer_entry *producer_find(const struct producers *p, int64_t id)
{
    struct map_link *link = map_find(&p->by_id, map_hash_u64((uint64_t)id, p->seed), has_id, &id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct producer_entry, by_id);
}

void producer_forget(struct producers *p, struct producer_entry *one)
{
    map_remove(&p->by_id, &one->by_id);
    list_remove(&p->by_age, &one->by_age);
    mem_free(one);
}

struct producer_entry *producer_remember(struct producers *p, int64_t id)
{
    struct producer_entry *one = mem_zalloc(1, sizeof(*one));

    if (one == NULL) {
        return NULL;
    }
    one->id = id;
    one->coordinator_epoch = -1;
    one->last_end = -1;
    one->whole = true;
    spill_note_new(p, one);
    map_add(&p->by_id, map_hash_u64((uint64_t)id, p->seed), &one->by_id);
    list_add_last(&p->by_age, &one->by_age);
    return one;
}

/* Index of the kept batch with these sequences in the newest epoch, -1 when there is none. */
static int find_duplicate(const struct producer_entry *one, const struct batch_header *header)
{
    int newest = one->count - 1;
    int32_t last_sequence = batch_last_sequence(header);

    if (header->producer_epoch != one->epochs[newest]) {
        return -1;
    }
    int first = MAX(0, one->count - PRODUCER_BATCHES_SENT);

    for (int i = newest; i >= first && one->epochs[i] == one->epochs[newest]; i--) {
        if (one->batches[i].last_sequence == last_sequence &&
            one->batches[i].offset_delta == header->last_offset_delta) {
            return i;
        }
    }
    return -1;
}

static bool has_sequence(const struct producer_entry *one)
{
    return one != NULL && one->batches[one->count - 1].last_sequence != ANY_FOLLOWS;
}

bool producers_know_sequence(const struct producers *p, int64_t producer_id)
{
    return has_sequence(producer_find(p, producer_id));
}

void producers_refused(struct producers *p, const struct batch_header *header, int64_t now_ms)
{
    if (batch_has_producer(header) && !producers_know_sequence(p, header->producer_id)) {
        refused_add(&p->refused, header, now_ms);
    }
}

static enum producer_verdict check_range(const struct producer_entry *one,
                                         const struct batch_header *header,
                                         struct producer_duplicate *duplicate)
{
    const struct kept_batch *newest = &one->batches[one->count - 1];
    const int16_t copied = one->epochs[one->count - 1];

    if (header->producer_epoch <= copied) {
        *duplicate = (struct producer_duplicate){-1, newest->last_offset, newest->timestamp};
        return PRODUCER_DUPLICATE;
    }
    return copy_range_first(one->id, header->base_sequence) > copied ? PRODUCER_APPEND
                                                                     : PRODUCER_OUT_OF_ORDER;
}

enum producer_verdict producers_check(const struct producers *p, const struct batch_header *header,
                                      struct producer_duplicate *duplicate)
{
    const struct producer_entry *one =
        batch_has_producer(header) ? producer_find(p, header->producer_id) : NULL;

    if (!has_sequence(one) && refused_before(&p->refused, header) &&
        copy_range_first(header->producer_id, header->base_sequence) < 0) {
        return PRODUCER_OUT_OF_ORDER;
    }
    if (one == NULL) {
        return PRODUCER_APPEND;
    }

    int found = find_duplicate(one, header);

    if (found >= 0) {
        const struct kept_batch *b = &one->batches[found];

        *duplicate = (struct producer_duplicate){
            .base_offset = b->last_offset - b->offset_delta,
            .last_offset = b->last_offset,
            .timestamp = b->timestamp,
        };
        return PRODUCER_DUPLICATE;
    }
    if (copy_range_first(one->id, header->base_sequence) >= 0) {
        return check_range(one, header, duplicate);
    }

    int16_t epoch = one->epochs[one->count - 1];
    int32_t expected = 0; /* of a new epoch */

    if (header->producer_epoch < epoch) {
        return PRODUCER_FENCED;
    }
    if (header->producer_epoch == epoch) {
        if (one->batches[one->count - 1].last_sequence == ANY_FOLLOWS) {
            return PRODUCER_APPEND;
        }
        expected = batch_sequence_add(one->batches[one->count - 1].last_sequence, 1);
    }
    return header->base_sequence == expected ? PRODUCER_APPEND : PRODUCER_OUT_OF_ORDER;
}

/* Behind the others; the oldest falls off when there is no room. */
void producer_keep_batch(struct producer_entry *one, const struct kept_batch *b, int16_t epoch)
{
    if (one->count == PRODUCER_BATCHES_KEPT) {
        memmove(&one->batches[0], &one->batches[1], sizeof(one->batches) - sizeof(one->batches[0]));
        memmove(&one->epochs[0], &one->epochs[1], sizeof(one->epochs) - sizeof(one->epochs[0]));
        one->count--;
        one->whole = false;
    }
    one->batches[one->count] = *b;
    one->epochs[one->count] = epoch;
    one->count++;
}

/* Of what has no sequence: markers, and what coordinators write for a producer. It stands among the batches if its epoch is new. */
static void keep_epoch(struct producer_entry *one, const struct batch_header *header)
{
    if (one->count == 0 || header->producer_epoch > one->epochs[one->count - 1]) {
        producer_keep_batch(one,
                            &(struct kept_batch){
                                .last_offset = batch_last_offset(header),
                                .timestamp = header->max_timestamp,
                                .last_sequence = one->count == 0 ? ANY_FOLLOWS : BATCH_NO_SEQUENCE},
                            header->producer_epoch);
    }
}

/* The producer's entry, now the youngest, for what stands in the log at this header. NULL: there was no memory, or (*known)
 * it is not new. */
static struct producer_entry *touch(struct producers *p, const struct batch_header *header,
                                    int64_t append_time_ms, bool *known)
{
    struct producer_entry *one = producer_find(p, header->producer_id);

    *known = one != NULL && batch_last_offset(header) <= one->batches[one->count - 1].last_offset;
    if (*known) {
        return NULL; /* from the snapshot */
    }
    if (one == NULL) {
        one = producer_remember(p, header->producer_id);
    } else {
        list_remove(&p->by_age, &one->by_age);
        list_add_last(&p->by_age, &one->by_age);
    }
    if (one != NULL) {
        one->is_spilling = false;
        one->append_time_ms = append_time_ms;
        one->last_timestamp = header->max_timestamp;
    }
    return one;
}

enum err producers_add(struct producers *p, const struct batch_header *header,
                       int64_t append_time_ms)
{
    bool known;

    if (!batch_has_producer(header) || batch_is_control(header)) {
        return OK;
    }
    if (batch_is_transactional(header)) {
        TRY(transactions_add(p->transactions, header));
    }
    if (header->base_sequence < 0 && !batch_is_transactional(header)) {
        return OK; /* a coordinator's, which sends nothing twice */
    }
    struct producer_entry *one = touch(p, header, append_time_ms, &known);
    if (one == NULL) {
        return known
                   ? OK
                   : fail(ERR_NOMEM, "out of memory for producer id %" PRId64, header->producer_id);
    }
    if (header->base_sequence < 0) {
        keep_epoch(one, header);
        return OK;
    }
    refused_remove(&p->refused, header->producer_id);
    if (one->count > 0 && header->producer_epoch < one->epochs[one->count - 1]) {
        /* Only a damaged log holds that; what comes last counts. */
        one->count = 0;
        one->whole = false;
    }
    producer_keep_batch(one,
                        &(struct kept_batch){
                            .last_offset = batch_last_offset(header),
                            .timestamp = header->max_timestamp,
                            .last_sequence = batch_last_sequence(header),
                            .offset_delta = header->last_offset_delta,
                        },
                        header->producer_epoch);
    return OK;
}

enum err producers_end(struct producers *p, const struct batch_header *header,
                       const struct batch_end_transaction *marker, int64_t append_time_ms)
{
    bool known;

    if (!batch_has_producer(header)) {
        return OK;
    }
    TRY(transactions_end(p->transactions, header, marker->commit));
    struct producer_entry *one = touch(p, header, append_time_ms, &known);
    if (one == NULL) {
        return known
                   ? OK
                   : fail(ERR_NOMEM, "out of memory for producer id %" PRId64, header->producer_id);
    }
    one->coordinator_epoch = MAX(one->coordinator_epoch, marker->coordinator_epoch);
    one->last_end = header->base_offset;
    keep_epoch(one, header);
    return OK;
}

enum err producers_note(struct producers *p, const struct batch *b, int64_t append_time_ms)
{
    struct batch_end_transaction marker;

    if (!batch_is_control(&b->header)) {
        return producers_add(p, &b->header, append_time_ms);
    }
    enum err e = batch_end_transaction_parse(b, &marker);
    TRY(e == ERR_NOT_FOUND ? OK : e);
    return e == OK ? producers_end(p, &b->header, &marker, append_time_ms) : OK;
}

enum producer_verdict producers_check_end(const struct producers *p,
                                          const struct batch_end_transaction *marker)
{
    const struct producer_entry *one = producer_find(p, marker->producer_id);

    return one != NULL && marker->producer_epoch < one->epochs[one->count - 1] ? PRODUCER_FENCED
                                                                               : PRODUCER_APPEND;
}

int32_t producers_coordinator_epoch(const struct producers *p, int64_t producer_id)
{
    const struct producer_entry *one = producer_find(p, producer_id);

    return one == NULL ? -1 : one->coordinator_epoch;
}

int64_t producers_last_end(const struct producers *p, int64_t producer_id)
{
    const struct producer_entry *one = producer_find(p, producer_id);

    return one == NULL ? -1 : one->last_end;
}

int16_t producers_epoch(const struct producers *p, int64_t producer_id)
{
    const struct producer_entry *one = producer_find(p, producer_id);

    return one == NULL ? -1 : one->epochs[one->count - 1];
}

void producers_visit(const struct producers *p,
                     void (*each)(void *context, const struct producer_view *one), void *context)
{
    list_for_each (&p->by_age, link) {
        const struct producer_entry *one = CONTAINER_OF(link, const struct producer_entry, by_age);
        const struct kept_batch *last = &one->batches[one->count - 1];

        each(context, &(struct producer_view){
                          .producer_id = one->id,
                          .epoch = one->epochs[one->count - 1],
                          .last_sequence = MAX(last->last_sequence, BATCH_NO_SEQUENCE),
                          .last_timestamp = one->last_timestamp,
                          .coordinator_epoch = one->coordinator_epoch,
                          .begun_at = transactions_begun_at(p->transactions, one->id),
                          .last_offset = last->last_offset,
                      });
    }
}

enum err producers_last_batches(const struct producers *p, int64_t end, struct buf *out)
{
    list_for_each (&p->by_age, link) {
        const struct producer_entry *one = CONTAINER_OF(link, const struct producer_entry, by_age);

        if (one->coordinator_epoch >= 0 || transactions_begun_at(p->transactions, one->id) >= 0) {
            continue;
        }
        for (int i = one->count - 1, left = PRODUCER_BATCHES_SENT; i >= 0 && left > 0; i--) {
            const struct kept_batch *b = &one->batches[i];

            if (b->last_offset < end && b->last_sequence >= 0) {
                const struct producer_batch batch = {
                    .producer_id = one->id,
                    .base_offset = b->last_offset - b->offset_delta,
                    .base_sequence = (b->last_sequence - b->offset_delta) & INT32_MAX,
                    .last_offset_delta = b->offset_delta,
                    .epoch = one->epochs[i]};

                TRY(buf_add(out, (struct bytes){(const uint8_t *)&batch, sizeof(batch)}));
                left--;
            }
        }
    }
    return OK;
}

int64_t producers_open_since_ms(const struct producers *p)
{
    int64_t oldest = transactions_oldest(p->transactions);
    const struct producer_entry *one = oldest < 0 ? NULL : producer_find(p, oldest);

    return one == NULL ? INT64_MAX : one->append_time_ms;
}

struct transactions *producers_transactions(const struct producers *p)
{
    return p->transactions;
}

bool producers_truncate(struct producers *p, int64_t end)
{
    bool known = true;

    spill_truncate(p, end);
    transactions_truncate(p->transactions, end);
    list_for_each (&p->by_age, link) {
        struct producer_entry *one = CONTAINER_OF(link, struct producer_entry, by_age);

        while (one->count > 0 && one->batches[one->count - 1].last_offset >= end) {
            one->count--;
            one->is_partial = p->files.len > 0;
        }
        one->spilled_end = MIN(one->spilled_end, end);
        /* The next marker may stand where the lost one stood, and is another. */
        one->last_end = one->last_end >= end ? -1 : one->last_end;
        if (one->count == 0) {
            known = known && one->whole;
            producer_forget(p, one);
        }
    }
    return known;
}

void producers_expire(struct producers *p, int64_t before_ms, int max)
{
    refused_expire(&p->refused, before_ms);
    spill_expire(p, before_ms);
    list_for_each (&p->by_age, link) {
        struct producer_entry *one = CONTAINER_OF(link, struct producer_entry, by_age);
        const bool is_recent_copy = one->count > 0 && one->id >= COPY_RANGE_PRODUCER_MIN &&
                                    one->append_time_ms + COPY_RANGE_KEPT_MS >= before_ms;

        if (is_recent_copy || transactions_begun_at(p->transactions, one->id) >= 0) {
            continue;
        }
        if (max-- <= 0 || one->append_time_ms >= before_ms) {
            break;
        }
        producer_forget(p, one);
    }
    producers_shrink(p);
}

void producers_clear(struct producers *p)
{
    transactions_clear(p->transactions);
    refused_clear(&p->refused);
    producers_forget_sequences(p);
}

void producers_forget_sequences(struct producers *p)
{
    producers_forget_files(p);
    list_for_each (&p->by_age, link) {
        producer_forget(p, CONTAINER_OF(link, struct producer_entry, by_age));
    }
}

size_t producers_count(const struct producers *p)
{
    return p->by_age.len;
}

size_t producers_bytes(const struct producers *p)
{
    return p->by_age.len * (sizeof(struct producer_entry) + sizeof(struct map_link *)) +
           (size_t)p->files.len * sizeof(struct spill_file) + transactions_bytes(p->transactions);
}

static uint32_t snapshot_crc(struct bytes snapshot)
{
    uint32_t crc = crc32c(0, bytes_slice(snapshot, 0, SNAPSHOT_CRC_AT));

    return crc32c(crc, bytes_slice(snapshot, SNAPSHOT_HEADER_BYTES, snapshot.len));
}

static uint8_t *write_producer(uint8_t *to, const struct producer_entry *one)
{
    wire_store_u64(to, (uint64_t)one->id);
    wire_store_u64(to + 8, (uint64_t)one->append_time_ms);
    to[16] = one->count;
    to[17] = one->whole ? 1 : 0;
    to += SNAPSHOT_PRODUCER_BYTES;
    for (int i = 0; i < one->count; i++) {
        wire_store_u16(to, (uint16_t)one->epochs[i]);
        wire_store_u32(to + 2, (uint32_t)one->batches[i].last_sequence);
        wire_store_u32(to + 6, (uint32_t)one->batches[i].offset_delta);
        wire_store_u64(to + 10, (uint64_t)one->batches[i].last_offset);
        wire_store_u64(to + 18, (uint64_t)one->batches[i].timestamp);
        to += SNAPSHOT_BATCH_BYTES;
    }
    return to;
}

static uint8_t *write_file(uint8_t *to, const struct spill_file *f)
{
    const int64_t fields[SNAPSHOT_FILE_FIELDS] = {f->count, f->id_min, f->id_max, f->end,
                                                  f->expired_before_ms};
    struct producer_entry as = {.id = f->number, .append_time_ms = f->newest_ms};

    for (int i = 0; i < SNAPSHOT_FILE_FIELDS; i++) {
        producer_keep_batch(&as, &(struct kept_batch){.last_offset = i, .timestamp = fields[i]}, 0);
    }
    return write_producer(to, &as);
}

enum err producers_remembered(const struct producers *p, struct buf *out)
{
    size_t from = out->len;

    list_for_each (&p->by_age, link) {
        const struct producer_entry *one = CONTAINER_OF(link, const struct producer_entry, by_age);

        for (int i = 0; i < one->count; i++) {
            TRY(buf_add(out, (struct bytes){(const uint8_t *)&one->batches[i].last_offset,
                                            sizeof(one->batches[i].last_offset)}));
        }
    }
    if (out->len > from) {
        qsort(out->at + from, (out->len - from) / sizeof(int64_t), sizeof(int64_t),
              sort_compare_i64);
    }
    return OK;
}

/* Builds from before there were transactions read the snapshots of logs without any. */
static bool has_markers(const struct producers *p)
{
    list_for_each (&p->by_age, link) {
        if (CONTAINER_OF(link, const struct producer_entry, by_age)->coordinator_epoch >= 0) {
            return true;
        }
    }
    return !transactions_is_empty(p->transactions);
}

/* Release 0.2.0 keeps only the last producers of a large snapshot, so a second pass writes those with an open transaction. */
static int pass_of(const struct producers *p, const struct producer_entry *one)
{
    return p->by_age.len > SNAPSHOT_OLD_READER_MAX &&
           transactions_begun_at(p->transactions, one->id) >= 0;
}

static enum err write_transactions(const struct producers *p, struct buf *out)
{
    for (int32_t i = 0; i < p->files.len; i++) {
        TRY(buf_add(out, BYTES("\xff\xff\xff\xff"))); /* no coordinator epoch */
    }
    for (int pass = 0; pass <= (p->by_age.len > SNAPSHOT_OLD_READER_MAX); pass++) {
        list_for_each (&p->by_age, link) {
            const struct producer_entry *one =
                CONTAINER_OF(link, const struct producer_entry, by_age);
            uint8_t epoch[sizeof(uint32_t)];

            wire_store_u32(epoch, (uint32_t)one->coordinator_epoch);
            TRY(pass_of(p, one) == pass ? buf_add(out, (struct bytes){epoch, sizeof(epoch)}) : OK);
        }
    }
    return transactions_write(p->transactions, out);
}

enum err producers_snapshot(const struct producers *p, struct buf *out)
{
    size_t bytes = SNAPSHOT_HEADER_BYTES + (size_t)p->files.len * SNAPSHOT_FILE_BYTES;
    size_t from = out->len;
    bool markers = has_markers(p);

    list_for_each (&p->by_age, link) {
        const struct producer_entry *one = CONTAINER_OF(link, const struct producer_entry, by_age);

        bytes += SNAPSHOT_PRODUCER_BYTES + (size_t)one->count * SNAPSHOT_BATCH_BYTES;
    }
    TRY(buf_reserve(out, bytes));

    uint8_t *begin = out->at + out->len;
    uint8_t *to = begin + SNAPSHOT_HEADER_BYTES;

    memcpy(begin, snapshot_magic, sizeof(snapshot_magic));
    wire_store_u16(begin + 4, markers ? SNAPSHOT_VERSION_TRANSACTIONS : SNAPSHOT_VERSION);
    wire_store_u16(begin + 6, (uint16_t)p->files.len);
    wire_store_u32(begin + 8, (uint32_t)p->files.len + (uint32_t)p->by_age.len);
    for (int32_t i = 0; i < p->files.len; i++) {
        to = write_file(to, &p->files.at[i]);
    }
    for (int pass = 0; pass <= (p->by_age.len > SNAPSHOT_OLD_READER_MAX); pass++) {
        list_for_each (&p->by_age, link) {
            const struct producer_entry *one =
                CONTAINER_OF(link, const struct producer_entry, by_age);

            to = pass_of(p, one) == pass ? write_producer(to, one) : to;
        }
    }
    ASSERT(to == begin + bytes);
    out->len += bytes;
    enum err e = markers ? write_transactions(p, out) : OK;
    if (e != OK) {
        out->len = from;
        return e;
    }
    struct bytes all = bytes_slice(buf_view(out), from, SIZE_MAX);
    wire_store_u32(out->at + from + SNAPSHOT_CRC_AT, snapshot_crc(all));
    return OK;
}

/* One batch into `one`, whose earlier ones are there; false: it cannot be true. */
static bool read_batch(struct producer_entry *one, const uint8_t *at, int32_t sequence_min)
{
    int i = one->count;
    int16_t epoch = (int16_t)wire_load_u16(at);
    struct kept_batch b = {
        .last_sequence = (int32_t)wire_load_u32(at + 2),
        .offset_delta = (int32_t)wire_load_u32(at + 6),
        .last_offset = (int64_t)wire_load_u64(at + 10),
        .timestamp = (int64_t)wire_load_u64(at + 18),
    };
    bool fits = epoch >= 0 && b.last_sequence >= sequence_min && b.offset_delta >= 0 &&
                b.last_offset >= b.offset_delta;

    if (fits && i > 0) {
        fits = epoch >= one->epochs[i - 1] && b.last_offset > one->batches[i - 1].last_offset;
    }
    if (fits) {
        producer_keep_batch(one, &b, epoch);
    }
    return fits;
}

/* The next producer of the snapshot. */
static enum err read_producer(struct producers *p, struct bytes *rest, int32_t sequence_min)
{
    if (rest->len < SNAPSHOT_PRODUCER_BYTES) {
        return fail(ERR_CORRUPT, "producer snapshot is truncated");
    }

    const uint8_t *at = rest->at;
    int64_t id = (int64_t)wire_load_u64(at);
    size_t count = at[16];
    size_t bytes = SNAPSHOT_PRODUCER_BYTES + count * SNAPSHOT_BATCH_BYTES;

    if (count < 1 || count > PRODUCER_BATCHES_KEPT || at[17] > 1 || rest->len < bytes || id < 0 ||
        producer_find(p, id) != NULL) {
        return fail(ERR_CORRUPT, "producer snapshot: invalid entry for producer id %" PRId64, id);
    }

    struct producer_entry *one = producer_remember(p, id);

    if (one == NULL) {
        return fail(ERR_NOMEM, "out of memory for producer id %" PRId64, id);
    }
    one->append_time_ms = (int64_t)wire_load_u64(at + 8);
    for (size_t i = 0; i < count; i++) {
        if (!read_batch(one, at + SNAPSHOT_PRODUCER_BYTES + i * SNAPSHOT_BATCH_BYTES,
                        sequence_min)) {
            return fail(ERR_CORRUPT, "producer snapshot: invalid batch for producer id %" PRId64,
                        id);
        }
    }
    one->whole = at[17] == 1;
    one->last_timestamp = one->batches[one->count - 1].timestamp;
    *rest = bytes_slice(*rest, bytes, rest->len);
    return OK;
}

/* Turns the producer that was just read into the spill file that it stands for. */
static enum err take_file(struct producers *p)
{
    struct producer_entry *as = CONTAINER_OF(list_last(&p->by_age), struct producer_entry, by_age);
    const struct spill_file f = {.number = as->id,
                                 .newest_ms = as->append_time_ms,
                                 .count = as->batches[0].timestamp,
                                 .id_min = as->batches[1].timestamp,
                                 .id_max = as->batches[2].timestamp,
                                 .end = as->batches[3].timestamp,
                                 .expired_before_ms = as->batches[4].timestamp};

    if (as->count != SNAPSHOT_FILE_FIELDS || f.count < 1 || f.count > INT32_MAX ||
        p->files.len == SPILL_FILES_MAX) {
        return fail(ERR_CORRUPT, "producer snapshot: invalid spill file");
    }
    producer_forget(p, as);
    return ARRAY_APPEND(ARRAY_HEAP, p->files.at, p->files.len, p->files.capacity, f)
               ? OK
               : fail(ERR_NOMEM, "out of memory for the list of spill files");
}

/* `count` is the number of spill files and producers. */
static enum err read_transactions(struct producers *p, struct bytes rest, uint32_t count)
{
    size_t epochs = (size_t)count * sizeof(uint32_t);
    size_t from = epochs - p->by_age.len * sizeof(uint32_t);

    if (rest.len < epochs) {
        return fail(ERR_CORRUPT, "producer snapshot is truncated");
    }
    list_for_each (&p->by_age, link) {
        struct producer_entry *one = CONTAINER_OF(link, struct producer_entry, by_age);

        one->coordinator_epoch = (int32_t)wire_load_u32(rest.at + from);
        from += sizeof(uint32_t);
    }
    return transactions_read(p->transactions, bytes_slice(rest, epochs, SIZE_MAX));
}

static enum err read_snapshot(struct producers *p, struct bytes snapshot)
{
    if (snapshot.len < SNAPSHOT_HEADER_BYTES ||
        memcmp(snapshot.at, snapshot_magic, sizeof(snapshot_magic)) != 0) {
        return fail(ERR_CORRUPT, "not a producer snapshot");
    }
    if (wire_load_u32(snapshot.at + SNAPSHOT_CRC_AT) != snapshot_crc(snapshot)) {
        return fail(ERR_CORRUPT, "producer snapshot does not match its checksum");
    }
    int version = wire_load_u16(snapshot.at + 4);
    if (version != SNAPSHOT_VERSION && version != SNAPSHOT_VERSION_TRANSACTIONS) {
        return fail(ERR_UNSUPPORTED, "producer snapshot has unsupported version %d", version);
    }

    uint32_t count = wire_load_u32(snapshot.at + 8);
    struct bytes rest = bytes_slice(snapshot, SNAPSHOT_HEADER_BYTES, snapshot.len);

    for (uint32_t i = 0; i < count; i++) {
        TRY(read_producer(p, &rest, version == SNAPSHOT_VERSION ? 0 : ANY_FOLLOWS));
        TRY(i < wire_load_u16(snapshot.at + 6) ? take_file(p) : OK);
    }
    if (version == SNAPSHOT_VERSION_TRANSACTIONS) {
        return read_transactions(p, rest, count);
    }
    return rest.len == 0 ? OK : fail(ERR_CORRUPT, "producer snapshot has trailing bytes");
}

enum err producers_restore(struct producers *p, struct bytes snapshot)
{
    producers_clear(p);

    enum err e = read_snapshot(p, snapshot);

    if (e != OK) {
        producers_clear(p);
    }
    return e;
}
