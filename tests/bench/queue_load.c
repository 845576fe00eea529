/* tests/bench/queue_load.c: workers that send messages to a queue, or take them as members of a share group.
 *
 *     weir_queue_load HOST:PORT send|take NAME WORKERS BATCH MESSAGES
 *     weir_queue_load HOST:PORT schedule NAME WORKERS BATCH MESSAGES DELAY_MS SPREAD_MS KEYS
 *
 * NAME is the topic, with one partition, and the group. Each worker has its own connection, and repeats one round until MESSAGES
 * have been moved. It sends BATCH messages with acks=all; or it fetches at most BATCH and accepts them with a request of its own.
 * `schedule` sends tiny messages with one of KEYS keys each, which are due at random within SPREAD_MS after DELAY_MS from now.
 * Prints one line of JSON. The rate does not include joining the group.
 */
#include "base/hash_map.h"
#include "protocol/batch_builder.h"
#include "protocol/frame.h"
#include "protocol/queue_headers.h"
#include "schema/find_coordinator.h"
#include "schema/produce.h"
#include "schema/share_acknowledge.h"
#include "schema/share_fetch.h"
#include "schema/share_group_heartbeat.h"
#include "tests/bench/load_link.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    PRODUCE_VERSION = 11,
    FIND_VERSION = 3,
    HEARTBEAT_VERSION = 1,
    SHARE_VERSION = 2,
    ACCEPT = 1,
    ACQUIRE_RECORD_LIMIT = 1,
    MESSAGE_BYTES = 1000,
    WORKERS_MAX = 200,
    JOB_BYTES = 8,
    BATCH_MAX = 250,
    MESSAGES_MAX = 100 * 1000 * 1000,
    WAIT_MS = 50,
    TIMEOUT_MS = 30 * 1000,
    RETRY_US = 50 * 1000,
    HEARTBEAT_US = 5 * 1000 * 1000,
    RUN_US_MAX = 500 * 1000 * 1000,
};

struct worker {
    char id[UUID_TEXT_BYTES + 1];
    bool has_coordinator, is_assigned;
    int32_t member_epoch, session_epoch;
    uint64_t heartbeat_us;
    int64_t moving; /* messages of the request in flight */
};

struct run {
    struct load load;
    bool sends;
    struct bytes name;
    struct uuid topic_id;
    int batch, active;
    int64_t wanted, claimed, moved;
    int64_t first_due_ms, spread_ms, key_count; /* all zero if no messages are scheduled */
    uint64_t begin_us, end_us;
    struct buf records;
    struct worker workers[WORKERS_MAX];
};

static struct run *run_of(const struct load_link *l)
{
    return CONTAINER_OF(l->load, struct run, load);
}

static struct worker *worker_of(const struct load_link *l)
{
    return &run_of(l)->workers[l->index];
}

/* ---- requests ---- */

static enum err add_record(struct run *r, struct batch_builder *builder, int64_t number)
{
    uint8_t value[MESSAGE_BYTES];
    char key[24], due[24];
    struct record_header header = {.key = BYTES(QUEUE_HEADER_DUE)};
    struct batch_builder_record record = {.timestamp_ms = env_wall_ms(r->load.env),
                                          .value = {value, sizeof(value)}};

    if (r->spread_ms > 0) {
        uint64_t random = map_hash_u64((uint64_t)number, 1);

        (void)snprintf(key, sizeof(key), "%" PRId64, number % r->key_count);
        (void)snprintf(due, sizeof(due), "%" PRId64,
                       r->first_due_ms + (int64_t)(random % (uint64_t)r->spread_ms));
        header.value = bytes_of(due);
        record.key = bytes_of(key);
        record.value.len = JOB_BYTES;
        record.headers = &header;
        record.header_count = 1;
    }
    memset(value, 'm', record.value.len);
    return batch_builder_add(builder, &record);
}

static void make_records(struct run *r)
{
    struct batch_builder builder;
    struct batch_builder_options options = batch_builder_options_default();
    enum err e = OK;

    buf_reset(&r->records);
    batch_builder_init(&builder, r->records.max);
    for (int i = 0; i < r->batch && e == OK; i++) {
        e = add_record(r, &builder, r->claimed + i);
    }
    if (e != OK || batch_builder_finish(&builder, &options, &r->records) != OK) {
        load_fail("cannot build a batch: %s", err_crumb());
    }
    batch_builder_deinit(&builder);
}

static void send_produce(struct load_link *l)
{
    struct run *r = run_of(l);

    if (r->records.len == 0 || r->spread_ms > 0) {
        make_records(r);
    }
    struct produce_request_partition partition = {.records = buf_view(&r->records)};
    struct produce_request_topic topic = {.name = r->name, .partition_data = {&partition, 1}};
    struct produce_request rq = {.acks = -1, .timeout_ms = TIMEOUT_MS, .topic_data = {&topic, 1}};

    r->claimed += worker_of(l)->moving = r->batch;
    load_send(l, API_PRODUCE, PRODUCE_VERSION, &rq);
}

static void send_heartbeat(struct load_link *l)
{
    struct worker *w = worker_of(l);
    struct share_group_heartbeat_request rq;

    share_group_heartbeat_request_init(&rq);
    rq.group_id = run_of(l)->name;
    rq.member_id = bytes_of(w->id);
    rq.member_epoch = w->member_epoch;
    rq.subscribed_topic_names = (struct string_array){&run_of(l)->name, 1};
    w->heartbeat_us = l->load->now_us + HEARTBEAT_US;
    load_send(l, API_SHARE_GROUP_HEARTBEAT, HEARTBEAT_VERSION, &rq);
}

static void send_fetch(struct load_link *l)
{
    struct run *r = run_of(l);
    struct share_fetch_request_partition partition = {0};
    struct share_fetch_request_topic topic = {.topic_id = r->topic_id,
                                              .partitions = {&partition, 1}};
    /* Kafka scans every batch within max_bytes, so keep max_bytes close to what is needed. */
    struct share_fetch_request rq = {.group_id = r->name,
                                     .member_id = bytes_of(worker_of(l)->id),
                                     .share_session_epoch = worker_of(l)->session_epoch++,
                                     .max_wait_ms = WAIT_MS,
                                     .min_bytes = 1,
                                     .max_bytes = 2 * r->batch * MESSAGE_BYTES,
                                     .max_records = r->batch,
                                     .batch_size = r->batch,
                                     .share_acquire_mode = ACQUIRE_RECORD_LIMIT,
                                     .topics = {&topic, 1}};

    load_send(l, API_SHARE_FETCH, SHARE_VERSION, &rq);
}

static void send_acknowledge(struct load_link *l, struct share_fetch_response_acquired_records all)
{
    struct run *r = run_of(l);
    struct worker *w = worker_of(l);
    int8_t type = ACCEPT;
    struct share_acknowledge_request_acknowledgement_batch batches[BATCH_MAX];
    struct share_acknowledge_request_partition partition = {
        .acknowledgement_batches = {batches, all.len}};
    struct share_acknowledge_request_topic topic = {.topic_id = r->topic_id,
                                                    .partitions = {&partition, 1}};
    struct share_acknowledge_request rq = {.group_id = r->name,
                                           .member_id = bytes_of(w->id),
                                           .share_session_epoch = w->session_epoch++,
                                           .topics = {&topic, 1}};

    if (all.len > r->batch) {
        load_fail("the broker sent more records than were asked for");
    }
    for (int32_t i = 0; i < all.len; i++) {
        batches[i] = (struct share_acknowledge_request_acknowledgement_batch){
            .first_offset = all.at[i].first_offset,
            .last_offset = all.at[i].last_offset,
            .acknowledge_types = {&type, 1}};
        w->moving += all.at[i].last_offset - all.at[i].first_offset + 1;
    }
    r->claimed += w->moving;
    load_send(l, API_SHARE_ACKNOWLEDGE, SHARE_VERSION, &rq);
}

static void proceed(struct load_link *l)
{
    struct run *r = run_of(l);
    struct worker *w = worker_of(l);

    if (r->claimed >= r->wanted && w->member_epoch > 0) {
        w->member_epoch = -1; /* leaves the group */
        send_heartbeat(l);
    } else if (r->claimed >= r->wanted) {
        r->load.stop = --r->active == 0;
    } else if (r->sends) {
        send_produce(l);
    } else if (!w->has_coordinator) {
        load_send(l, API_FIND_COORDINATOR, FIND_VERSION,
                  &(struct find_coordinator_request){.key = r->name});
    } else if (!w->is_assigned || l->load->now_us >= w->heartbeat_us) {
        send_heartbeat(l);
    } else {
        send_fetch(l);
    }
}

/* ---- responses ---- */

/* Returns false if the topic or the coordinator is new, and the worker tries again later. */
static bool succeeded(struct load_link *l, int16_t api, enum kafka_error error)
{
    if (error == KAFKA_NONE) {
        return true;
    }
    if (run_of(l)->moved > 0 || !kafka_error_info(error)->retriable) {
        load_fail("%s: %s", api_find(api)->name, kafka_error_info(error)->name);
    }
    l->wake_us = l->load->now_us + RETRY_US;
    return false;
}

static void take_heartbeat(struct load_link *l, const struct share_group_heartbeat_response *rs)
{
    struct worker *w = worker_of(l);

    w->member_epoch = rs->member_epoch;
    if (rs->assignment != NULL && rs->assignment->topic_partitions.len > 0) {
        run_of(l)->topic_id = rs->assignment->topic_partitions.at[0].topic_id;
        w->is_assigned = true;
    }
    if (w->is_assigned) {
        proceed(l);
    } else {
        l->wake_us = l->load->now_us + RETRY_US;
    }
}

static void take_fetch(struct load_link *l, const struct share_fetch_response *rs)
{
    const struct share_fetch_response_partition *p =
        rs->responses.len == 0 ? NULL : &rs->responses.at[0].partitions.at[0];

    if (rs->error_code != KAFKA_NONE) {
        load_fail("ShareFetch: %s", kafka_error_info(rs->error_code)->name);
    }
    if (p != NULL && p->acquired_records.len > 0) {
        send_acknowledge(l, p->acquired_records);
    } else if (p == NULL || succeeded(l, API_SHARE_FETCH, p->error_code)) {
        proceed(l);
    }
}

static void take_confirmation(struct load_link *l, int16_t api, enum kafka_error error)
{
    struct run *r = run_of(l);
    int64_t count = worker_of(l)->moving;

    worker_of(l)->moving = 0;
    if (!succeeded(l, api, error)) {
        r->claimed -= count;
        return;
    }
    r->begin_us = r->moved == 0 ? l->load->now_us : r->begin_us;
    r->end_us = l->load->now_us;
    r->moved += count;
    proceed(l);
}

static void answer(struct load_link *l, int16_t api, const void *response)
{
    if (api == API_PRODUCE) {
        const struct produce_response *rs = response;

        take_confirmation(l, api, rs->responses.at[0].partition_responses.at[0].error_code);
    } else if (api == API_SHARE_ACKNOWLEDGE) {
        const struct share_acknowledge_response *rs = response;

        take_confirmation(l, api,
                          rs->error_code != KAFKA_NONE
                              ? rs->error_code
                              : rs->responses.at[0].partitions.at[0].error_code);
    } else if (api == API_SHARE_FETCH) {
        take_fetch(l, response);
    } else if (api == API_SHARE_GROUP_HEARTBEAT) {
        const struct share_group_heartbeat_response *rs = response;

        if (succeeded(l, api, rs->error_code)) {
            take_heartbeat(l, rs);
        }
    } else if (succeeded(l, api,
                         ((const struct find_coordinator_response *)response)->error_code)) {
        worker_of(l)->has_coordinator = true;
        proceed(l);
    }
}

/* ---- the program ---- */

int main(int argc, char **argv)
{
    bool schedules = argc == 10 && strcmp(argv[2], "schedule") == 0;

    if (!schedules &&
        (argc != 7 || (strcmp(argv[2], "send") != 0 && strcmp(argv[2], "take") != 0))) {
        load_fail(
            "HOST:PORT send|take|schedule NAME WORKERS BATCH MESSAGES [DELAY_MS SPREAD_MS KEYS]");
    }
    struct run r = {.load = {.up = proceed, .answer = answer, .due = proceed},
                    .sends = strcmp(argv[2], "take") != 0,
                    .name = bytes_of(argv[3]),
                    .active = load_number(argv[4], WORKERS_MAX),
                    .batch = load_number(argv[5], BATCH_MAX),
                    .wanted = load_number(argv[6], MESSAGES_MAX)};

    load_open(&r.load, argv[1], r.active);
    buf_init(&r.records, (size_t)2 * BATCH_MAX * MESSAGE_BYTES);
    if (schedules) {
        r.first_due_ms = env_wall_ms(r.load.env) + load_number(argv[7], INT32_MAX);
        r.spread_ms = load_number(argv[8], INT32_MAX);
        r.key_count = load_number(argv[9], MESSAGES_MAX);
    }
    for (int i = 0; i < r.active; i++) {
        (void)snprintf(r.workers[i].id, sizeof(r.workers[i].id), "worker%016" PRIx64,
                       env_random(r.load.env));
    }
    if (!load_run(&r.load, env_now_us(r.load.env) + RUN_US_MAX)) {
        load_fail("only %" PRId64 " messages were moved in time", r.moved);
    }
    printf("{\"messages\": %" PRId64 ", \"messages_per_s\": %.1f}\n", r.moved,
           (double)r.moved * 1e6 / (double)MAX(r.end_us - r.begin_us, 1));
    load_close(&r.load);
    buf_deinit(&r.records);
    return 0;
}
