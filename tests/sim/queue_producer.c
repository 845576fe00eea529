/* tests/sim/queue_producer.c: sends the jobs of one partition with their queue headers.
 *
 * HOW      One batch is in flight. It is built once and sent until it is acknowledged, so a retry has the same due times.
 *          A transaction has one batch and never times out, so its outcome is the one that the producer asks for.
 */
#include "tests/sim/queue_clients.h"

#include "protocol/batch_builder.h"
#include "schema/end_txn.h"
#include "schema/init_producer_id.h"
#include "schema/produce.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/sim_mem.h"

enum {
    PORT = 9092,
    PRODUCE_VERSION = 12,
    TRANSACTION_VERSION = 5, /* the version of InitProducerId and EndTxn */
    TRANSACTION_MS = 900 * 1000,
    PRODUCER_ID = 1 << 30,
    BATCH_JOBS_MAX = 6,
    HEADERS_MAX = 5,
    STEP_US = 50 * 1000,
    TIMEOUT_MS = 5000,
    MEMORY_BYTES = 1 << 20,
};

enum step { STEP_INIT, STEP_BATCH, STEP_END, STEP_COUNT };

struct queue_producer {
    struct kafka_link link;
    struct env_thread *thread;
    struct queue_client_options options;
    struct sim_random random;
    struct arena arena;
    struct buf batch;
    enum step step;
    struct env_endpoint servers[STEP_COUNT];
    bool is_transactional;
    int64_t producer_id;
    int16_t epoch;
    int32_t sequence;
    /* The producer's first unacknowledged job, and its first job not yet in a batch. */
    int32_t acked, built;
    uint64_t pause_until_us;
    bool stopping;
};

static void add_job(struct queue_producer *p, struct batch_builder *b, int32_t n)
{
    struct queue_ledger *l = p->options.ledger;
    struct job *j = &l->jobs[p->options.partition][n];
    struct arena *a = &p->arena;
    int64_t now_ms = env_wall_ms(p->link.env);
    struct record_header headers[HEADERS_MAX] = {
        {BYTES("route"), j->kind == JOB_FILTERED ? BYTES("elsewhere") : BYTES("here")}};
    int32_t count = 1;

    if ((l->features & QUEUE_IDS) != 0) {
        headers[count++] = (struct record_header){BYTES("weir-id"), arena_format(a, "%d", j->id)};
    }
    if ((l->features & QUEUE_PRIORITIES) != 0) {
        headers[count++] =
            (struct record_header){BYTES("weir-priority"), arena_format(a, "%d", j->priority)};
    }
    j->due_us = sim_now(l->sim) + (uint64_t)j->delay_ms * US_PER_MS;
    if (j->delay_ms > 0) {
        j->due_ms = now_ms + j->delay_ms;
        headers[count++] =
            (struct record_header){BYTES("weir-due"), arena_format(a, "%" PRId64, j->due_ms)};
    }
    if (j->kind == JOB_EXPIRED) {
        headers[count++] = (struct record_header){BYTES("weir-expires"),
                                                  arena_format(a, "%" PRId64, now_ms - TIMEOUT_MS)};
    }
    ASSERT(batch_builder_add(b, &(struct batch_builder_record){.timestamp_ms = now_ms,
                                                               .key = arena_format(a, "%d", j->key),
                                                               .value = arena_format(a, "%d", n),
                                                               .headers = headers,
                                                               .header_count = count}) == OK);
}

static struct job *jobs_of(const struct queue_producer *p)
{
    return p->options.ledger->jobs[p->options.partition];
}

/* Returns the producer's first job at or after `n`, or the number of jobs if there is none. */
static int32_t own_job_from(const struct queue_producer *p, int32_t n)
{
    while (n < p->options.ledger->job_count &&
           jobs_of(p)[n].producer != p->options.id / QUEUE_PARTITIONS) {
        n++;
    }
    return n;
}

static void build_batch(struct queue_producer *p)
{
    struct batch_builder_options o = batch_builder_options_default();
    int32_t count = (int32_t)sim_random_range(&p->random, 1, BATCH_JOBS_MAX);
    struct batch_builder b;

    o.producer_id = p->producer_id;
    o.producer_epoch = p->epoch;
    o.base_sequence = p->sequence;
    o.attributes = p->is_transactional ? BATCH_TRANSACTIONAL : 0;
    batch_builder_init(&b, MEMORY_BYTES);
    while (b.count < count && p->built < p->options.ledger->job_count &&
           jobs_of(p)[p->built].is_aborted == jobs_of(p)[p->acked].is_aborted) {
        add_job(p, &b, p->built);
        p->built = own_job_from(p, p->built + 1);
    }
    p->sequence += b.count;
    buf_reset(&p->batch);
    ASSERT(batch_builder_finish(&b, &o, &p->batch) == OK);
    batch_builder_deinit(&b);
}

static struct bytes transactional_id(struct queue_producer *p)
{
    return p->is_transactional ? arena_format(&p->arena, "jobs-%d", p->options.id) : BYTES_NULL;
}

static void send_init(struct queue_producer *p)
{
    struct init_producer_id_request rq;

    init_producer_id_request_init(&rq);
    rq.transactional_id = transactional_id(p);
    rq.transaction_timeout_ms = TRANSACTION_MS;
    kafka_link_send(&p->link, API_INIT_PRODUCER_ID, TRANSACTION_VERSION, &rq, 0);
}

static void send_batch(struct queue_producer *p)
{
    struct produce_request rq;

    if (p->built == p->acked) {
        build_batch(p);
    }
    produce_request_init(&rq);
    rq.transactional_id = transactional_id(p);
    rq.acks = -1;
    rq.timeout_ms = TIMEOUT_MS;
    rq.topic_data = produce_request_topics_new(&p->arena, 1);
    rq.topic_data.at[0].name = BYTES(QUEUE_TOPIC);
    rq.topic_data.at[0].partition_data = produce_request_partitions_new(&p->arena, 1);
    rq.topic_data.at[0].partition_data.at[0].index = p->options.partition;
    rq.topic_data.at[0].partition_data.at[0].records = buf_view(&p->batch);
    kafka_link_send(&p->link, API_PRODUCE, PRODUCE_VERSION, &rq, 0);
}

static void send_end(struct queue_producer *p)
{
    struct end_txn_request rq;

    end_txn_request_init(&rq);
    rq.transactional_id = transactional_id(p);
    rq.producer_id = p->producer_id;
    rq.producer_epoch = p->epoch;
    rq.committed = !jobs_of(p)[p->acked].is_aborted;
    for (int32_t n = p->acked; n < p->built; n = own_job_from(p, n + 1)) {
        jobs_of(p)[n].is_uncommitted = !rq.committed;
    }
    kafka_link_send(&p->link, API_END_TXN, TRANSACTION_VERSION, &rq, 0);
}

/* ---- responses ---- */

/* Each step starts at the broker that served it last. */
static void advance(struct queue_producer *p, enum step next)
{
    p->servers[p->step] = p->link.server;
    p->step = next;
    if (p->servers[next].port != 0) {
        kafka_link_go(&p->link, p->servers[next].host);
    }
    if (next == STEP_BATCH) {
        p->acked = p->built;
    }
    p->pause_until_us =
        env_now_us(p->link.env) +
        sim_random_below(&p->random, p->options.pause_us_max / (p->is_transactional ? 2 : 1));
}

static enum kafka_error initialized(struct queue_producer *p, struct bytes body)
{
    struct init_producer_id_response rs;

    ASSERT(init_producer_id_response_read(&p->arena, body, TRANSACTION_VERSION, &rs) == OK);
    p->producer_id = rs.producer_id;
    p->epoch = rs.producer_epoch;
    return rs.error_code;
}

static enum kafka_error produced(struct queue_producer *p, struct bytes body)
{
    struct produce_response rs;

    ASSERT(produce_response_read(&p->arena, body, PRODUCE_VERSION, &rs) == OK);
    enum kafka_error e = rs.responses.at[0].partition_responses.at[0].error_code;
    int64_t offset = rs.responses.at[0].partition_responses.at[0].base_offset;

    for (int32_t n = p->acked; e == KAFKA_NONE && n < p->built; n = own_job_from(p, n + 1)) {
        queue_ledger_stored(p->options.ledger, p->options.partition, n, offset++);
    }
    return e;
}

static enum kafka_error ended(struct queue_producer *p, struct bytes body)
{
    struct end_txn_response rs;

    ASSERT(end_txn_response_read(&p->arena, body, TRANSACTION_VERSION, &rs) == OK);
    if (rs.error_code == KAFKA_NONE) {
        p->producer_id = rs.producer_id;
        p->epoch = rs.producer_epoch;
        p->sequence = 0;
    }
    return rs.error_code;
}

static const struct {
    void (*send)(struct queue_producer *p);
    enum kafka_error (*take)(struct queue_producer *p, struct bytes body);
} steps[STEP_COUNT] = {[STEP_INIT] = {send_init, initialized},
                       [STEP_BATCH] = {send_batch, produced},
                       [STEP_END] = {send_end, ended}};

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct queue_producer *p = context;
    enum kafka_error e = steps[p->step].take(p, body);

    if (e == KAFKA_NONE) {
        advance(p, p->step == STEP_BATCH && p->is_transactional ? STEP_END : STEP_BATCH);
        return;
    }
    SCENARIO_CHECK(kafka_error_info(e)->retriable || e == KAFKA_CONCURRENT_TRANSACTIONS,
                   "a producer of jobs gets error %d from API %d", e, asked->api);
    kafka_link_drop(&p->link);
}

/* ---- lifecycle ---- */

bool queue_producer_is_ready(const struct queue_producer *p)
{
    return p->step != STEP_INIT;
}

bool queue_producer_is_done(const struct queue_producer *p)
{
    return p->acked == p->options.ledger->job_count;
}

static void ignore(void *context)
{
    (void)context;
}

static bool step(void *context)
{
    struct queue_producer *p = context;

    if (p->link.connected && p->link.waiting_count == 0 &&
        (env_now_us(p->link.env) >= p->pause_until_us || p->options.ledger->is_ending)) {
        arena_reset(&p->arena);
        steps[p->step].send(p);
    }
    kafka_link_poll(&p->link, STEP_US);
    return !queue_producer_is_done(p) && !p->stopping;
}

struct queue_producer *queue_producer_new(struct env *e, const struct queue_client_options *o)
{
    struct queue_producer *p = sim_alloc(sizeof(*p));

    p->options = *o;
    p->acked = p->built = own_job_from(p, 0);
    p->is_transactional = !queue_producer_is_done(p) && jobs_of(p)[p->acked].is_uncommitted;
    p->step = p->is_transactional ? STEP_INIT : STEP_BATCH;
    p->producer_id = PRODUCER_ID + o->id;
    p->random = sim_random_of(o->seed, (uint64_t)o->id);
    arena_init(&p->arena, MEMORY_BYTES);
    buf_init(&p->batch, MEMORY_BYTES);
    kafka_link_init(&p->link, e, "10.0.0.1", PORT);
    p->link.server_count = o->server_count;
    p->link.up = p->link.down = ignore;
    p->link.answer = answer;
    p->link.context = p;
    ASSERT(env_thread_start(e, "producer", step, p, &p->thread) == OK);
    return p;
}

void queue_producer_free(struct queue_producer *p)
{
    p->stopping = true;
    env_wake(p->link.env, p->link.poller);
    env_thread_join(p->link.env, p->thread);
    kafka_link_deinit(&p->link);
    arena_deinit(&p->arena);
    buf_deinit(&p->batch);
    sim_release(p);
}
