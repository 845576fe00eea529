/* tests/sim/ledger_reader.c: a read_committed consumer that works like Kafka's clients.
 *
 * HOW      The broker sends all batches below the last stable offset, with a list of aborted transactions. The consumer skips
 *          their records from the first offset to the abort marker. The position also advances over markers.
 * ERRORS   Everything that node_reader.c rejects; a batch past the last stable offset; a last stable offset or high watermark
 *          that decreases on one connection, or is below what was read from a leader.
 */
#include "protocol/batch_builder.h"
#include "protocol/record.h"
#include "schema/fetch.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/ledger_clients.h"
#include "tests/sim/sim_mem.h"
#include "tests/sim/sim_random.h"

enum {
    STEP_US = 100000,
    ARENA_BYTES = 64 << 20,
    NOTHING_NEW_US = 50000,
    STREAM = 700, /* the random number stream */
    WAIT_MS_MAX = 800,
    BYTES_MAX = 20000,
    FROM_ANY_REPLICA = 11, /* the first Fetch version that followers serve */
};

struct ledger_reader {
    struct kafka_link link;
    struct env_thread *thread;
    struct ledger_reader_options options;
    struct sim_random random;
    struct arena arena;
    struct ledger_reading got;
    int16_t fetch_version;
    bool asked, stopping;
    int64_t next, last_stable, high_watermark;
    uint64_t ask_us; /* send no fetch before this time */
};

/* An aborted transaction in one response. It lasts from its first batch to its marker. */
struct aborted {
    int64_t producer_id, first_offset;
    bool begun, ended;
};
struct aborted_list {
    struct aborted *at;
    int32_t count;
};

static void is_wrong(const struct ledger_reader *r, const char *what, int64_t a, int64_t b)
{
    ledger_wrong(r->options.ledger, what, a, b);
}

static void ask(struct ledger_reader *r)
{
    struct fetch_request rq;

    arena_reset(&r->arena);
    fetch_request_init(&rq);
    rq.max_wait_ms = (int32_t)sim_random_below(&r->random, WAIT_MS_MAX);
    rq.min_bytes = (int32_t)sim_random_range(&r->random, 0, 2);
    rq.max_bytes = (int32_t)sim_random_range(&r->random, 1, BYTES_MAX);
    rq.isolation_level = 1;
    rq.session_epoch = -1;
    rq.topics = fetch_request_topics_new(&r->arena, 1);
    rq.topics.at[0].topic = BYTES(LEDGER_TOPIC);
    rq.topics.at[0].partitions = fetch_request_partitions_new(&r->arena, 1);
    rq.topics.at[0].partitions.at[0].partition = r->options.partition;
    rq.topics.at[0].partitions.at[0].fetch_offset = r->next;
    rq.topics.at[0].partitions.at[0].partition_max_bytes =
        (int32_t)sim_random_range(&r->random, 1, BYTES_MAX);
    kafka_link_send(&r->link, API_FETCH, r->fetch_version, &rq, 0);
    r->asked = true;
}

static void take_value(struct ledger_reader *r, int64_t offset, struct bytes value)
{
    ptrdiff_t colon = bytes_find(value, ':');
    struct bytes rest = bytes_slice(value, (size_t)(colon + 1), value.len);
    ptrdiff_t second = bytes_find(rest, ':');
    int64_t number, n;

    if (colon < 0 || second < 0 ||
        bytes_to_i64(bytes_slice(value, 0, (size_t)colon), &number) != OK ||
        bytes_to_i64(bytes_slice(rest, 0, (size_t)second), &n) != OK) {
        is_wrong(r, "a value that nobody wrote: partition, offset", r->options.partition, offset);
        return;
    }
    ledger_read(r->options.ledger, &r->got, (int32_t)number, (int32_t)n);
}

/* True if this batch's records must be skipped. */
static bool is_aborted(const struct batch *b, struct aborted_list *all)
{
    struct batch_end_transaction end;
    bool found = false;

    for (int32_t i = 0; i < all->count; i++) {
        struct aborted *a = &all->at[i];

        a->begun = a->begun || a->first_offset <= batch_last_offset(&b->header);
        found = found || (a->begun && !a->ended && a->producer_id == b->header.producer_id);
    }
    if (!batch_is_control(&b->header)) {
        return found && batch_is_transactional(&b->header);
    }
    if (batch_end_transaction_parse(b, &end) == OK && !end.commit) {
        for (int32_t i = 0; i < all->count; i++) {
            struct aborted *a = &all->at[i];

            a->ended = a->ended || (a->begun && a->producer_id == b->header.producer_id);
        }
    }
    return true;
}

static void take_batch(struct ledger_reader *r, const struct batch *b, struct aborted_list *aborted)
{
    struct record_reader reader;
    struct record record;
    enum err e;

    if (!batch_crc_ok(b->bytes) || b->header.base_offset > r->next) {
        is_wrong(r, "a bad checksum, or a gap: batch, expected", b->header.base_offset, r->next);
        return;
    }
    if (batch_next_offset(&b->header) > r->last_stable) {
        is_wrong(r, "a batch behind the last stable offset", b->header.base_offset, r->last_stable);
    }
    if (!is_aborted(b, aborted)) {
        record_reader_init(&reader, batch_records(b->bytes), b->header.record_count);
        while ((e = record_next(&reader, &record)) == OK) {
            int64_t offset = b->header.base_offset + record.offset_delta;
            if (offset >= r->next) {
                take_value(r, offset, record.value);
            }
        }
        if (e != ERR_NOT_FOUND) {
            is_wrong(r, "records that do not parse at", b->header.base_offset, 0);
        }
    }
    r->next = MAX(r->next, batch_next_offset(&b->header));
}

static struct aborted_list list_aborted(struct ledger_reader *r,
                                        const struct fetch_response_partition *p)
{
    struct aborted_list all = {.count = MAX(p->aborted_transactions.len, 0)};

    all.at = ARENA_ARRAY(&r->arena, struct aborted, all.count);
    for (int32_t i = 0; i < all.count; i++) {
        all.at[i] = (struct aborted){.producer_id = p->aborted_transactions.at[i].producer_id,
                                     .first_offset = p->aborted_transactions.at[i].first_offset};
    }
    return all;
}

static void take_partition(struct ledger_reader *r, const struct fetch_response_partition *p)
{
    struct aborted_list aborted = list_aborted(r, p);
    struct bytes records = p->records;
    struct batch b;
    enum err e = OK;

    /* A partition may be reassigned away and back during one connection. A new follower then responds, and it may lag. */
    bool same_replica = !r->options.ledger->moves || r->fetch_version < FROM_ANY_REPLICA;
    if (same_replica &&
        (p->last_stable_offset < r->last_stable || p->high_watermark < r->high_watermark)) {
        is_wrong(r, "an end that goes back: last stable offset, before", p->last_stable_offset,
                 r->last_stable);
    }
    r->last_stable = p->last_stable_offset;
    r->high_watermark = p->high_watermark;
    while (r->options.ledger->wrong == NULL && (e = batch_next(&records, &b)) == OK) {
        take_batch(r, &b, &aborted);
    }
    if (e != OK && e != ERR_NOT_FOUND) {
        is_wrong(r, "batches that do not parse after", r->next, 0);
    }
    /* A follower may not have the marker yet that let the reader advance on another broker. Neither may a leader that was
     * paused and replaced. */
    bool behind = r->last_stable < r->next && r->fetch_version < FROM_ANY_REPLICA &&
                  r->options.ledger->faults_ended;
    if (behind || r->high_watermark < r->last_stable) {
        is_wrong(r, "ends that do not fit: last stable offset, position", r->last_stable, r->next);
    }
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct ledger_reader *r = context;
    struct fetch_response rs;

    arena_reset(&r->arena);
    r->asked = false;
    ASSERT(fetch_response_read(&r->arena, body, asked->version, &rs) == OK);
    if (rs.error_code == KAFKA_NONE && rs.throttle_time_ms > 0 && rs.responses.len == 0) {
        return; /* throttled by a quota */
    }
    if (rs.error_code != KAFKA_NONE || rs.responses.len != 1 ||
        rs.responses.at[0].partitions.len != 1) {
        is_wrong(r, "an answer of another form: error, topics", rs.error_code, rs.responses.len);
        return;
    }
    const struct fetch_response_partition *p = &rs.responses.at[0].partitions.at[0];
    if (p->error_code == KAFKA_OFFSET_OUT_OF_RANGE) {
        is_wrong(r, "out of range: what was read is gone", r->next, p->high_watermark);
    }
    if (p->error_code != KAFKA_NONE || p->records.len == 0) {
        r->ask_us = env_now_us(r->link.env) + NOTHING_NEW_US;
    }
    if (p->error_code == KAFKA_NONE) {
        take_partition(r, p);
    } else if (r->options.server_count > 1) {
        kafka_link_drop(&r->link); /* try another broker */
    }
}

/* Resets the state for a new connection, which may go to another broker. */
static void anew(void *context)
{
    struct ledger_reader *r = context;

    r->asked = false;
    r->last_stable = r->high_watermark = -1;
}

static bool step(void *context)
{
    struct ledger_reader *r = context;

    kafka_link_poll(&r->link, STEP_US);
    if (r->link.connected && !r->asked && r->options.ledger->wrong == NULL &&
        env_now_us(r->link.env) >= r->ask_us) {
        ask(r);
    }
    return !r->stopping;
}

struct ledger_reader *ledger_reader_new(struct env *e, const struct ledger_reader_options *options)
{
    struct ledger_reader *r = sim_alloc(sizeof(*r));

    r->options = *options;
    r->got.partition = options->partition;
    r->random = sim_random_of(options->seed, (uint64_t)options->partition + STREAM);
    /* These versions all identify topics by name. */
    r->fetch_version = (int16_t)sim_random_range(
        &r->random, 4, options->from_leader ? FROM_ANY_REPLICA - 1 : FROM_ANY_REPLICA + 1);
    arena_init(&r->arena, ARENA_BYTES);
    kafka_link_init(&r->link, e, options->server, options->port);
    r->link.server_count = options->server_count;
    r->link.up = anew;
    r->link.down = anew;
    r->link.answer = answer;
    r->link.context = r;
    anew(r);
    ASSERT(env_thread_start(e, "reader", step, r, &r->thread) == OK);
    return r;
}

void ledger_reader_free(struct ledger_reader *r)
{
    r->stopping = true;
    env_wake(r->link.env, r->link.poller);
    env_thread_join(r->link.env, r->thread);
    kafka_link_deinit(&r->link);
    arena_deinit(&r->arena);
    sim_release(r);
}

const struct ledger_reading *ledger_reader_got(const struct ledger_reader *r)
{
    return &r->got;
}

bool ledger_reader_at_end(const struct ledger_reader *r)
{
    return r->high_watermark >= 0 && r->next == r->high_watermark;
}

void ledger_reader_where(const struct ledger_reader *r, int64_t out[3])
{
    out[0] = r->next;
    out[1] = r->last_stable;
    out[2] = r->high_watermark;
}
