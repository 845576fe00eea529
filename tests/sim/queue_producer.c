/* tests/sim/queue_producer.c: sends the jobs of one partition with their queue headers.
 *
 * HOW      One batch is in flight. It is built once and sent until it is acknowledged, so a retry has the same due times.
 */
#include "tests/sim/queue_clients.h"

#include "protocol/batch_builder.h"
#include "schema/produce.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/sim_mem.h"

enum {
    PORT = 9092,
    PRODUCE_VERSION = 12,
    PRODUCER_ID = 1 << 30,
    BATCH_JOBS_MAX = 6,
    HEADERS_MAX = 5,
    STEP_US = 50 * 1000,
    TIMEOUT_MS = 5000,
    MEMORY_BYTES = 1 << 20,
};

struct queue_producer {
    struct kafka_link link;
    struct env_thread *thread;
    struct queue_client_options options;
    struct sim_random random;
    struct arena arena;
    struct buf batch;
    int32_t acked, built; /* jobs */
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

    if ((l->features & QUEUE_HEADERS) != 0) {
        headers[count++] = (struct record_header){
            BYTES("weir-id"), arena_format(a, "%d", j->kind == JOB_DUPLICATE ? 0 : n)};
        headers[count++] =
            (struct record_header){BYTES("weir-priority"), arena_format(a, "%d", j->priority)};
    }
    if (j->delay_ms > 0) {
        j->due_us = sim_now(l->sim) + (uint64_t)j->delay_ms * US_PER_MS;
        headers[count++] = (struct record_header){
            BYTES("weir-due"), arena_format(a, "%" PRId64, now_ms + j->delay_ms)};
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

static void build_batch(struct queue_producer *p)
{
    struct batch_builder_options o = batch_builder_options_default();
    int32_t count = (int32_t)sim_random_range(&p->random, 1, BATCH_JOBS_MAX);
    struct batch_builder b;

    o.producer_id = PRODUCER_ID;
    o.producer_epoch = 0;
    o.base_sequence = p->acked;
    batch_builder_init(&b, MEMORY_BYTES);
    while (p->built < MIN(p->acked + count, (int32_t)QUEUE_JOBS)) {
        add_job(p, &b, p->built++);
    }
    buf_reset(&p->batch);
    ASSERT(batch_builder_finish(&b, &o, &p->batch) == OK);
    batch_builder_deinit(&b);
}

static void send_batch(struct queue_producer *p)
{
    struct produce_request rq;

    arena_reset(&p->arena);
    if (p->built == p->acked) {
        build_batch(p);
    }
    produce_request_init(&rq);
    rq.acks = -1;
    rq.timeout_ms = TIMEOUT_MS;
    rq.topic_data = produce_request_topics_new(&p->arena, 1);
    rq.topic_data.at[0].name = BYTES(QUEUE_TOPIC);
    rq.topic_data.at[0].partition_data = produce_request_partitions_new(&p->arena, 1);
    rq.topic_data.at[0].partition_data.at[0].index = p->options.partition;
    rq.topic_data.at[0].partition_data.at[0].records = buf_view(&p->batch);
    kafka_link_send(&p->link, API_PRODUCE, PRODUCE_VERSION, &rq, 0);
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct queue_producer *p = context;
    struct produce_response rs;

    ASSERT(produce_response_read(&p->arena, body, asked->version, &rs) == OK);
    enum kafka_error e = rs.responses.at[0].partition_responses.at[0].error_code;
    int64_t offset = rs.responses.at[0].partition_responses.at[0].base_offset;

    if (e != KAFKA_NONE) {
        SCENARIO_CHECK(kafka_error_info(e)->retriable, "jobs are refused with error %d", e);
        kafka_link_drop(&p->link);
        return;
    }
    SCENARIO_CHECK(offset == p->acked, "job %d has offset %" PRId64, p->acked, offset);
    p->acked = p->built;
    p->pause_until_us =
        env_now_us(p->link.env) + sim_random_below(&p->random, p->options.pause_us_max);
}

static void ignore(void *context)
{
    (void)context;
}

static bool step(void *context)
{
    struct queue_producer *p = context;

    if (p->link.connected && p->link.waiting_count == 0 &&
        env_now_us(p->link.env) >= p->pause_until_us) {
        send_batch(p);
    }
    kafka_link_poll(&p->link, STEP_US);
    return p->acked < QUEUE_JOBS && !p->stopping;
}

struct queue_producer *queue_producer_new(struct env *e, const struct queue_client_options *o)
{
    struct queue_producer *p = sim_alloc(sizeof(*p));

    p->options = *o;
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
