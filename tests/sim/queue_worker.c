/* tests/sim/queue_worker.c: a share consumer of one partition.
 *
 * HOW      Fetch, work, acknowledge. Acknowledgements go with the next fetch or in a ShareAcknowledge, as in Java's client. Any
 *          session or partition error closes the connection, and the next broker gets a new session.
 */
#include "tests/sim/queue_clients.h"

#include "protocol/record.h"
#include "protocol/record_batch.h"
#include "schema/share_acknowledge.h"
#include "schema/share_fetch.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/sim_mem.h"

enum {
    PORT = 9092,
    VERSION = 2,
    RECORDS_MAX = 8, /* records per fetch, unless the broker rounds up to whole batches */
    STEP_US = 50 * 1000,
    WAIT_MS = 500,
    ABANDON_PPM = 40 * 1000,
    CLOSE_PPM = 30 * 1000,
    SLOW_PPM = 30 * 1000, /* the work takes longer than the lock lasts */
    REST_US_MAX = 2 * 1000 * 1000,
    NO_JOB = -1,
    MARKER = -2, /* a transaction marker; acknowledged as a gap, whose type equals JOB_ABANDON */
    MEMORY_BYTES = 1 << 20,
};

struct queue_worker {
    struct kafka_link link;
    struct env_thread *thread;
    struct queue_client_options options;
    struct sim_random random;
    struct arena arena;
    int32_t session_epoch, fetch_epoch;
    struct delivery held[2 * QUEUE_JOBS_MAX]; /* excludes the jobs that the worker abandons */
    int32_t held_count;
    uint64_t fetch_sent_us, busy_until_us;
    bool stopping;
};

/* ---- requests ---- */

static void note_verdicts_sent(struct queue_worker *w)
{
    for (int32_t i = 0; i < w->held_count; i++) {
        w->held[i].ack_sent_us = sim_now(w->options.ledger->sim);
        if (w->held[i].job != MARKER) {
            queue_ledger_ack_sent(w->options.ledger, &w->held[i]);
        }
    }
}

static struct int8_array verdict_of(struct queue_worker *w, const struct delivery *d)
{
    struct int8_array types = int8_array_new(&w->arena, 1);

    types.at[0] = (int8_t)d->ack_type;
    return types;
}

static void send_fetch(struct queue_worker *w)
{
    struct share_fetch_request rq;

    share_fetch_request_init(&rq);
    rq.group_id = BYTES(QUEUE_GROUP);
    rq.member_id = arena_format(&w->arena, "worker-%d-AAAAAAAAAAAAA", w->options.id);
    rq.share_session_epoch = w->session_epoch++;
    rq.max_wait_ms = WAIT_MS;
    rq.min_bytes = 1;
    rq.batch_size = rq.max_records = (int32_t)sim_random_range(&w->random, 1, RECORDS_MAX);
    rq.share_acquire_mode = (int8_t)sim_random_below(&w->random, 2);
    rq.topics = share_fetch_request_topics_new(&w->arena, 1);
    rq.topics.at[0].topic_id = w->options.topic_id;
    rq.topics.at[0].partitions = share_fetch_request_partitions_new(&w->arena, 1);
    struct share_fetch_request_partition *p = &rq.topics.at[0].partitions.at[0];

    p->partition_index = w->options.partition;
    p->acknowledgement_batches =
        share_fetch_request_acknowledgement_batches_new(&w->arena, w->held_count);
    for (int32_t i = 0; i < w->held_count; i++) {
        p->acknowledgement_batches.at[i] = (struct share_fetch_request_acknowledgement_batch){
            w->held[i].offset, w->held[i].offset, verdict_of(w, &w->held[i]), NULL};
    }
    w->fetch_sent_us = sim_now(w->options.ledger->sim);
    w->fetch_epoch = queue_ledger_epoch(w->options.ledger, w->options.partition);
    kafka_link_send(&w->link, API_SHARE_FETCH, VERSION, &rq, 0);
}

static void send_acknowledge(struct queue_worker *w)
{
    struct share_acknowledge_request rq;

    share_acknowledge_request_init(&rq);
    rq.group_id = BYTES(QUEUE_GROUP);
    rq.member_id = arena_format(&w->arena, "worker-%d-AAAAAAAAAAAAA", w->options.id);
    rq.share_session_epoch = w->session_epoch++;
    rq.topics = share_acknowledge_request_topics_new(&w->arena, 1);
    rq.topics.at[0].topic_id = w->options.topic_id;
    rq.topics.at[0].partitions = share_acknowledge_request_partitions_new(&w->arena, 1);
    struct share_acknowledge_request_partition *p = &rq.topics.at[0].partitions.at[0];

    p->partition_index = w->options.partition;
    p->acknowledgement_batches =
        share_acknowledge_request_acknowledgement_batches_new(&w->arena, w->held_count);
    for (int32_t i = 0; i < w->held_count; i++) {
        p->acknowledgement_batches.at[i] = (struct share_acknowledge_request_acknowledgement_batch){
            w->held[i].offset, w->held[i].offset, verdict_of(w, &w->held[i]), NULL};
    }
    kafka_link_send(&w->link, API_SHARE_ACKNOWLEDGE, VERSION, &rq, 0);
}

/* ---- responses ---- */

static void settle(struct queue_worker *w, enum kafka_error e)
{
    bool refused = e == KAFKA_INVALID_RECORD_STATE || e == KAFKA_SHARE_SESSION_NOT_FOUND ||
                   e == KAFKA_INVALID_SHARE_SESSION_EPOCH ||
                   e == KAFKA_TOPIC_AUTHORIZATION_FAILED || e == KAFKA_UNSUPPORTED_VERSION;

    SCENARIO_CHECK(e != KAFKA_INVALID_REQUEST, "a valid acknowledgement is called invalid");
    for (int32_t i = 0; i < w->held_count; i++) {
        if (w->held[i].job == MARKER) {
            continue;
        }
        if (e == KAFKA_NONE) {
            queue_ledger_ack_confirmed(w->options.ledger, &w->held[i]);
        } else if (refused) {
            queue_ledger_ack_refused(w->options.ledger, &w->held[i]);
        }
    }
    w->held_count = 0;
}

static enum job_ack_type judge(struct queue_worker *w, enum job_kind kind)
{
    if (sim_random_chance(&w->random, ABANDON_PPM)) {
        return JOB_ABANDON;
    }
    if (kind == JOB_POISON || (kind == JOB_FLAKY && sim_random_below(&w->random, 2) == 0)) {
        return JOB_RELEASE;
    }
    return kind == JOB_INVALID ? JOB_REJECT : JOB_ACCEPT;
}

static int64_t job_in(struct bytes records, int64_t offset)
{
    struct batch b;

    while (batch_next(&records, &b) == OK) {
        struct record_reader reader;
        struct record r;
        int64_t value = -1;

        SCENARIO_CHECK(batch_crc_ok(b.bytes), "a batch has a wrong checksum");
        record_reader_init(&reader, batch_records(b.bytes), b.header.record_count);
        while (record_next(&reader, &r) == OK) {
            if (b.header.base_offset + r.offset_delta == offset) {
                return batch_is_control(&b.header)           ? MARKER
                       : bytes_to_i64(r.value, &value) == OK ? value
                                                             : NO_JOB;
            }
        }
    }
    return NO_JOB;
}

static void take_records(struct queue_worker *w, const struct share_fetch_response_partition *p)
{
    struct queue_ledger *l = w->options.ledger;
    int64_t last = -1;

    for (int32_t i = 0; i < p->acquired_records.len; i++) {
        const struct share_fetch_response_acquired_record *range = &p->acquired_records.at[i];

        SCENARIO_CHECK(range->first_offset > last, "acquired ranges are out of order");
        last = range->last_offset;
        for (int64_t offset = range->first_offset; offset <= last; offset++) {
            struct delivery d = {.worker = w->options.id,
                                 .partition = w->options.partition,
                                 .count = range->delivery_count,
                                 .broker = kafka_link_broker(&w->link),
                                 .job = job_in(p->records, offset),
                                 .offset = offset,
                                 .fetch_sent_us = w->fetch_sent_us,
                                 .fetch_epoch = w->fetch_epoch};

            if (d.job == MARKER) {
                w->held[w->held_count++] = d;
                continue;
            }
            SCENARIO_CHECK(d.job >= 0, "no job was sent for the acquired offset %" PRId64, offset);
            queue_ledger_delivered(l, &d);
            d.ack_type = judge(w, l->jobs[d.partition][d.job].kind);
            w->held[w->held_count] = d;
            w->held_count += d.ack_type != JOB_ABANDON;
        }
    }
    if (last >= 0) {
        bool slow = sim_random_chance(&w->random, SLOW_PPM);

        w->busy_until_us = env_now_us(w->link.env) + (slow ? QUEUE_LOCK_MS * US_PER_MS : 0) +
                           sim_random_below(&w->random, w->options.pause_us_max);
    }
}

/* Returns the error that ends the connection. */
static enum kafka_error fetched(struct queue_worker *w, struct bytes body)
{
    struct share_fetch_response rs;

    ASSERT(share_fetch_response_read(&w->arena, body, VERSION, &rs) == OK);
    if (rs.error_code != KAFKA_NONE || rs.responses.len == 0) {
        SCENARIO_CHECK(rs.error_code != KAFKA_NONE || w->held_count == 0,
                       "an acknowledgement has no answer");
        settle(w, rs.error_code);
        return rs.error_code;
    }
    const struct share_fetch_response_partition *p = &rs.responses.at[0].partitions.at[0];

    settle(w, p->acknowledge_error_code);
    take_records(w, p);
    return p->error_code;
}

static enum kafka_error acknowledged(struct queue_worker *w, struct bytes body)
{
    struct share_acknowledge_response rs;

    ASSERT(share_acknowledge_response_read(&w->arena, body, VERSION, &rs) == OK);
    settle(w, rs.error_code != KAFKA_NONE ? rs.error_code
                                          : rs.responses.at[0].partitions.at[0].error_code);
    return rs.error_code;
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct queue_worker *w = context;
    enum kafka_error e = asked->api == API_SHARE_FETCH ? fetched(w, body) : acknowledged(w, body);

    SCENARIO_CHECK(e == KAFKA_NONE || kafka_error_info(e)->retriable ||
                       (e == KAFKA_UNSUPPORTED_VERSION && w->options.ledger->may_be_turned_off) ||
                       (e == KAFKA_TOPIC_AUTHORIZATION_FAILED && w->options.ledger->may_be_denied),
                   "a worker gets error %d, which Java's client does not retry", e);
    if (e != KAFKA_NONE) {
        kafka_link_drop(&w->link);
    }
}

/* ---- lifecycle ---- */

/* The broker releases every lock of the session, also of jobs that this worker has abandoned. */
static void forget_session(void *context)
{
    struct queue_worker *w = context;

    queue_ledger_session_ended(w->options.ledger, w->options.id);
    w->session_epoch = 0;
    w->held_count = 0;
}

static void go_on(struct queue_worker *w)
{
    arena_reset(&w->arena);
    if (w->held_count > 0 && sim_random_chance(&w->random, CLOSE_PPM)) {
        kafka_link_drop(&w->link);
        return;
    }
    if (w->held_count == 0 && sim_random_chance(&w->random, w->options.idle_ppm)) {
        w->busy_until_us = env_now_us(w->link.env) + sim_random_below(&w->random, REST_US_MAX);
        return;
    }
    note_verdicts_sent(w);
    if (w->held_count > 0 && sim_random_below(&w->random, 2) == 0) {
        send_acknowledge(w);
    } else {
        send_fetch(w);
    }
}

static bool step(void *context)
{
    struct queue_worker *w = context;

    kafka_link_poll(&w->link, STEP_US);
    if (w->link.connected && w->link.waiting_count == 0 &&
        env_now_us(w->link.env) >= w->busy_until_us) {
        go_on(w);
    }
    return !w->stopping;
}

struct queue_worker *queue_worker_new(struct env *e, const struct queue_client_options *o)
{
    struct queue_worker *w = sim_alloc(sizeof(*w));

    w->options = *o;
    w->random = sim_random_of(o->seed, (uint64_t)o->id);
    arena_init(&w->arena, MEMORY_BYTES);
    kafka_link_init(&w->link, e, "10.0.0.1", PORT);
    w->link.server_count = o->server_count;
    w->link.up = w->link.down = forget_session;
    w->link.answer = answer;
    w->link.context = w;
    ASSERT(env_thread_start(e, "worker", step, w, &w->thread) == OK);
    return w;
}

void queue_worker_free(struct queue_worker *w)
{
    w->stopping = true;
    env_wake(w->link.env, w->link.poller);
    env_thread_join(w->link.env, w->thread);
    kafka_link_deinit(&w->link);
    arena_deinit(&w->arena);
    sim_release(w);
}
