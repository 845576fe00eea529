/* tests/sim/sim_keyed.c: random records with keys, and what a reader must find of them.
 *
 * HOW      Values follow from offsets, so the model needs to remember no bytes. Codecs change from batch to batch, and half of
 *          the batches come from one idempotent producer.
 */
#include "tests/sim/sim_keyed.h"

#include "base/mem.h"
#include "protocol/batch_builder.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>
#include <stdlib.h>

enum { TRANSACTIONAL_ID = 100 }; /* the first transactional producer's id */
enum { TEXT_BYTES = 4096, BATCH_BYTES_MAX = 8 << 20, SETTLE_MAX = 100000, TOMBSTONE_PERCENT = 15 };

void keyed_log_init(struct keyed_log *k, struct storage_host *h, int log, int keys)
{
    *k = (struct keyed_log){.host = h, .log = log, .keys = keys};
    h->logs[log].damaged = true; /* disables the host's model for this log */
    STORAGE_CHECK(compression_new(&k->compression) == OK, "no compression");
}

void keyed_log_deinit(struct keyed_log *k)
{
    sim_release(k->records);
    compression_free(k->compression);
}

static struct bytes key_of(int key, char text[TEXT_BYTES])
{
    return (struct bytes){(uint8_t *)text, (size_t)snprintf(text, TEXT_BYTES, "key-%d", key)};
}

static struct bytes value_of(int64_t offset, int bytes, char text[TEXT_BYTES])
{
    int len = snprintf(text, TEXT_BYTES, "%" PRId64 ":%*s", offset, MIN(bytes, TEXT_BYTES / 2), "");

    return (struct bytes){(uint8_t *)text, (size_t)len};
}

static void remember(struct keyed_log *k, const struct keyed_record *r)
{
    if (k->count == k->cap) {
        k->cap = MAX(k->cap * 2, 1024);
        k->records = sim_resize(k->records, (size_t)k->cap * sizeof(*k->records));
    }
    k->records[k->count++] = *r;
}

static void add_record(struct keyed_log *k, struct batch_builder *b, int producer, int value_bytes)
{
    struct sim_random *random = sim_random(k->host->sim);
    char key[TEXT_BYTES], value[TEXT_BYTES];
    struct keyed_record r = {.key = (int)sim_random_below(random, (uint64_t)k->keys),
                             .producer = producer,
                             .tombstone = sim_random_below(random, 100) < TOMBSTONE_PERCENT,
                             .timestamp = 1000000 + k->count * 10};

    STORAGE_CHECK(
        batch_builder_add(
            b,
            &(struct batch_builder_record){
                .timestamp_ms = r.timestamp,
                .key = key_of(r.key, key),
                .value = r.tombstone ? BYTES_NULL : value_of(k->count, value_bytes, value)}) == OK,
        "builder");
    remember(k, &r);
}

/* Chooses the producer of the next batch, and sets its fields in `o`. Returns its next sequence
 * number, or NULL for a batch without a producer. */
static int32_t *choose_producer(struct keyed_log *k, struct batch_builder_options *o, int *producer)
{
    struct sim_random *random = sim_random(k->host->sim);
    int32_t *sequence = &k->sequence;

    *producer = -1;
    if (sim_random_below(random, 2) != 0) {
        return NULL;
    }
    o->producer_id = 77;
    o->producer_epoch = 0;
    if (k->transactions) {
        *producer = (int)sim_random_below(random, KEYED_TRANSACTIONAL);
        sequence = &k->sequences[*producer];
        o->producer_id = TRANSACTIONAL_ID + *producer;
        o->attributes = BATCH_TRANSACTIONAL;
    }
    o->base_sequence = *sequence;
    return sequence;
}

enum err keyed_log_append(struct keyed_log *k, int records, int value_bytes)
{
    struct plog *l = k->host->logs[k->log].log;
    struct batch_builder_options o = batch_builder_options_default();
    int64_t before = k->count;
    int producer;
    struct batch_builder b;
    struct plog_appended at;
    struct buf out;

    o.codec = (enum codec)sim_random_below(sim_random(k->host->sim), CODEC_COUNT);
    o.level = codec_level_default(o.codec);
    o.compression = k->compression;
    int32_t *sequence = choose_producer(k, &o, &producer);
    buf_init(&out, BATCH_BYTES_MAX);
    batch_builder_init(&b, BATCH_BYTES_MAX);
    for (int i = 0; i < records; i++) {
        add_record(k, &b, producer, value_bytes);
    }
    STORAGE_CHECK(batch_builder_finish(&b, &o, &out) == OK, "builder");
    enum err e = plog_append(l, buf_view(&out), 0, env_wall_ms(k->host->env), &at);
    if (e == OK) {
        STORAGE_CHECK(at.base_offset == before, "offset %" PRId64, at.base_offset);
        *(sequence == NULL ? &(int32_t){0} : sequence) += records;
    } else {
        k->count = before;
    }
    batch_builder_deinit(&b);
    buf_deinit(&out);
    return e;
}

enum err keyed_log_end(struct keyed_log *k)
{
    struct sim_random *random = sim_random(k->host->sim);
    int producer = (int)sim_random_below(random, KEYED_TRANSACTIONAL);
    struct batch_end_transaction end = {.commit = sim_random_below(random, 2) == 0,
                                        .producer_id = TRANSACTIONAL_ID + producer,
                                        .timestamp_ms = 1000000 + k->count * 10};
    struct plog_appended at;
    struct buf out;

    buf_init(&out, BATCH_BYTES_MAX);
    STORAGE_CHECK(batch_end_transaction_build(&out, &end) == OK, "builder");
    enum err e =
        plog_append(k->host->logs[k->log].log, buf_view(&out), 0, env_wall_ms(k->host->env), &at);
    if (e == OK) {
        remember(k,
                 &(struct keyed_record){.key = -1, .producer = producer, .committed = end.commit});
    }
    buf_deinit(&out);
    return e;
}

int64_t keyed_log_limit(const struct keyed_log *k)
{
    struct plog *l = k->host->logs[k->log].log;

    return transactions_stable_end(producers_transactions(plog_producers(l)), plog_durable_end(l));
}

void keyed_log_reopened(struct keyed_log *k)
{
    const struct plog *l = k->host->logs[k->log].log;

    STORAGE_CHECK(plog_state(l) == OK, "opened as %s", err_name(plog_state(l)));
    STORAGE_CHECK(plog_end(l) >= k->acked && plog_end(l) <= k->count,
                  "the log ends at %" PRId64 ", not between %" PRId64 " and %" PRId64, plog_end(l),
                  k->acked, k->count);
    k->count = k->acked = plog_end(l);
}

/* -- reading -- */

struct looking {
    struct keyed_log *keyed;
    bool aborted[KEYED_TRANSACTIONAL]; /* the producer's records are being skipped */
    struct buf list;                   /* struct aborted_transaction, by first offset */
    int64_t *newest;                   /* the offset found for each key, or -1 */
    int64_t next, found, end;
};

static void check_record(struct looking *x, const struct batch_header *h, const struct record *r)
{
    int64_t offset = h->base_offset + r->offset_delta;
    const struct keyed_record *want = &x->keyed->records[offset];
    char key[TEXT_BYTES], value[TEXT_BYTES];

    STORAGE_CHECK(offset >= x->next && offset < x->keyed->count, "offset %" PRId64, offset);
    STORAGE_CHECK(bytes_equal(r->key, key_of(want->key, key)), "another key at %" PRId64, offset);
    STORAGE_CHECK((r->value.at == NULL) == want->tombstone, "another value at %" PRId64, offset);
    if (!want->tombstone) {
        (void)value_of(offset, 0, value);
        STORAGE_CHECK(r->value.len >= strlen(value) &&
                          memcmp(r->value.at, value, strlen(value)) == 0,
                      "another value at %" PRId64, offset);
    }
    STORAGE_CHECK(h->base_timestamp + r->timestamp_delta == want->timestamp,
                  "another time at %" PRId64, offset);
    x->newest[want->key] = offset;
    if (want->tombstone) {
        x->keyed->tombstones++;
        x->keyed->first_tombstone = MIN(x->keyed->first_tombstone, offset);
    }
    x->next = offset + 1;
    x->found++;
}

static int by_first_offset(const void *a, const void *b)
{
    int64_t x = ((const struct aborted_transaction *)a)->first_offset;
    int64_t y = ((const struct aborted_transaction *)b)->first_offset;

    return x < y ? -1 : x > y;
}

/* Gets the aborted transactions that a fetch from `from` to `end` would return. */
static void take_list(struct looking *x, int64_t from, int64_t end)
{
    struct plog *l = x->keyed->host->logs[x->keyed->log].log;

    memset(x->aborted, 0, sizeof(x->aborted));
    buf_reset(&x->list);
    STORAGE_CHECK(
        transactions_aborted(producers_transactions(plog_producers(l)), from, end, &x->list) == OK,
        "aborted transactions");
    if (x->list.len > 0) {
        qsort(x->list.at, x->list.len / sizeof(struct aborted_transaction),
              sizeof(struct aborted_transaction), by_first_offset);
    }
}

/* Skips markers and aborted batches, as Java's consumer does. */
static bool is_passed_over(struct looking *x, const struct batch *b)
{
    struct batch_end_transaction end;
    struct aborted_transaction a;

    while (x->list.len > 0) {
        memcpy(&a, x->list.at, sizeof(a));
        if (a.first_offset > batch_last_offset(&b->header)) {
            break;
        }
        x->aborted[a.producer_id - TRANSACTIONAL_ID] = true;
        x->list.len -= sizeof(a);
        memmove(x->list.at, x->list.at + sizeof(a), x->list.len);
    }
    if (!batch_is_transactional(&b->header)) {
        return false;
    }
    bool *aborted = &x->aborted[b->header.producer_id - TRANSACTIONAL_ID];
    if (batch_end_transaction_parse(b, &end) == OK) {
        *aborted = *aborted && end.commit;
        return true;
    }
    return *aborted;
}

static void check_batch(struct looking *x, const struct batch *b)
{
    struct bytes records = batch_records(b->bytes);
    struct record_reader reader;
    struct record r;
    struct buf plain;
    enum err e = ERR_NOT_FOUND;

    buf_init(&plain, BATCH_BYTES_MAX);
    STORAGE_CHECK(batch_crc_ok(b->bytes), "a checksum at %" PRId64, b->header.base_offset);
    if (b->header.record_count > 0 && batch_codec(&b->header) != CODEC_NONE) {
        STORAGE_CHECK(compression_unpack(x->keyed->compression, (enum codec)batch_codec(&b->header),
                                         records, &plain) == OK,
                      "a batch that does not unpack");
        records = buf_view(&plain);
    }
    record_reader_init(&reader, records, b->header.record_count);
    while ((e = record_next(&reader, &r)) == OK) {
        check_record(x, &b->header, &r);
    }
    STORAGE_CHECK(e == ERR_NOT_FOUND, "records do not parse");
    buf_deinit(&plain);
}

static void read_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

static void read_from(struct looking *x, int64_t *at)
{
    struct storage_host *h = x->keyed->host;
    bool done = false, after_records = false;
    struct plog_read r = {.log = h->logs[x->keyed->log].log,
                          .offset = *at,
                          .offset_end = x->end,
                          .bytes_max = 100000,
                          .first_whole = true,
                          .done = read_done,
                          .context = &done};

    done = plog_read_start(&r);
    for (int i = 0; i < SETTLE_MAX && !done; i++) {
        (void)storage_turn(h);
        sim_run_for(h->sim, 500);
    }
    STORAGE_CHECK(done && r.err == OK, "offset %" PRId64 " reads as %s: %s", *at, err_name(r.err),
                  err_crumb());
    STORAGE_CHECK(r.next_offset > *at, "nothing at %" PRId64, *at);
    take_list(x, *at, r.next_offset);
    for (int i = 0; i < r.range_count; i++) {
        struct bytes rest = r.ranges[i].at;
        struct batch b;

        while (batch_next(&rest, &b) == OK) {
            STORAGE_CHECK(b.header.base_offset <= *at || !after_records, "a gap before %" PRId64,
                          b.header.base_offset);
            STORAGE_CHECK(b.header.record_count > 0 || after_records,
                          "the empty batch at %" PRId64 " follows no records",
                          b.header.base_offset);
            after_records = b.header.record_count > 0;
            *at = batch_next_offset(&b.header);
            if (!is_passed_over(x, &b)) {
                check_batch(x, &b);
            }
        }
    }
    STORAGE_CHECK(*at == r.next_offset || (!after_records && r.bytes > 0), "next offset %" PRId64,
                  r.next_offset);
    plog_read_release(&r);
}

/* Checks that each key's newest record before `end` was found, unless that record was aborted. */
static void check_newest(struct looking *x, int64_t start)
{
    bool committed[KEYED_TRANSACTIONAL] = {false}; /* according to the producer's next marker */

    for (int64_t i = x->keyed->count - 1; i >= start; i--) {
        const struct keyed_record *r = &x->keyed->records[i];

        if (r->key < 0) {
            committed[r->producer] = r->committed;
        }
        if (r->key < 0 || i >= x->end) {
            continue;
        }
        if (r->producer >= 0 && !committed[r->producer]) {
            STORAGE_CHECK(x->newest[r->key] != i, "aborted: %" PRId64, i);
            continue;
        }
        int64_t newest = x->newest[r->key];

        /* A tombstone may have been removed, together with all older records of its key. */
        STORAGE_CHECK(newest == i || newest == -2 || (r->tombstone && newest == -1),
                      "key %d has its value of %" PRId64 ", not of %" PRId64, r->key, newest, i);
        x->newest[r->key] = -2; /* older records of this key are optional */
    }
}

int64_t keyed_log_check(struct keyed_log *k)
{
    struct looking x = {.keyed = k, .newest = sim_alloc((size_t)k->keys * sizeof(int64_t))};
    struct plog *l = k->host->logs[k->log].log;
    int64_t start = plog_start(l), at = start;

    k->tombstones = 0;
    k->first_tombstone = INT64_MAX;
    STORAGE_CHECK(plog_end(l) == k->count, "it ends at %" PRId64, plog_end(l));
    for (int i = 0; i < k->keys; i++) {
        x.newest[i] = -1;
    }
    x.end =
        MAX(transactions_stable_end(producers_transactions(plog_producers(l)), plog_end(l)), start);
    buf_init(&x.list, BATCH_BYTES_MAX);
    while (at < x.end) {
        read_from(&x, &at);
    }
    check_newest(&x, start);
    buf_deinit(&x.list);
    sim_release(x.newest);
    return x.found;
}

void keyed_log_settle(struct keyed_log *k)
{
    struct storage_host *h = k->host;

    for (int i = 0; i < SETTLE_MAX && sim_node_up(h->node) && !sim_node_crashed(h->node) &&
                    store_is_compacting(h->stores[h->logs[k->log].core]);
         i++) {
        (void)storage_turn(h);
        sim_run_for(h->sim, 1000);
    }
    storage_settle(h);
}
