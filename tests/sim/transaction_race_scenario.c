/* tests/sim/transaction_race_scenario.c: races between a transaction's coordinator and its partitions, which random faults rarely cause.
 *
 * PROMISE  A partition opens no transaction that the coordinator does not know, because nothing would ever end it. For the same
 *          reason, the coordinator completes a transaction only when its markers are durable.
 * HOW      A request has batches for the topics "t" and "slow". The first waits while the coordinator is asked about the second.
 */
#include "broker/replica/raft_group_internal.h"
#include "protocol/batch_builder.h"
#include "protocol/frame.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/produce.h"
#include "tests/sim/ledger_clients.h"
#include "tests/sim/script_client.h"

enum {
    BROKERS = 3,
    PORT = 9092,
    TRIES_MAX = 1000,
    STEP_US = 10 * 1000,
    SLOW_SYNC_US = 100 * 1000,
    CLOG_US = 300 * 1000, /* too short for a node to count as down */
    SETTLE_US = 2 * 1000 * 1000,
    TIMEOUT_MS = 60 * 1000,
    BATCH_BYTES_MAX = 1024,
    VERIFYING_VERSION =
        11, /* the last Produce version that does not add partitions to the transaction */
};

#define TRANSACTIONAL_ID BYTES("racer")

struct race {
    struct cluster_stage stage;
    struct script_client *client;
    struct ledger_late *background; /* connected to `broker` */
    int32_t coordinator, broker;
    int64_t producer_id;
    int16_t epoch;
};

static bool try_init_producer(struct race *r)
{
    struct find_coordinator_request find;
    struct find_coordinator_response found;
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;
    struct bytes id = TRANSACTIONAL_ID;

    find_coordinator_request_init(&find);
    find.key_type = 1;
    find.coordinator_keys.at = &id;
    find.coordinator_keys.len = 1;
    if (!script_call(r->client, 0, API_FIND_COORDINATOR, &find, &found) ||
        found.coordinators.at[0].error_code != KAFKA_NONE) {
        return false;
    }
    r->coordinator = found.coordinators.at[0].node_id;
    init_producer_id_request_init(&rq);
    rq.transactional_id = id;
    rq.transaction_timeout_ms = TIMEOUT_MS;
    if (!script_call(r->client, r->coordinator, API_INIT_PRODUCER_ID, &rq, &rs)) {
        return false;
    }
    r->producer_id = rs.producer_id;
    r->epoch = rs.producer_epoch;
    return rs.error_code == KAFKA_NONE;
}

/* Returns only when the previous transaction is complete. */
static void init_producer(struct race *r)
{
    for (int i = 0; !try_init_producer(r); i++) {
        SCENARIO_CHECK(i < TRIES_MAX, "the producer gets no id");
        script_sleep(r->client, STEP_US);
    }
}

/* "slow" is on `broker`, which is not the coordinator. "t" is there too, or else on the third broker. */
static void begin(struct race *r, struct scenario_run *run, bool is_together)
{
    static const char *const hosts[BROKERS] = {"10.0.0.1", "10.0.0.2", "10.0.0.3"};

    *r = (struct race){.stage = {.run = run, .count = BROKERS}};
    r->client = script_client_begin(&r->stage);
    init_producer(r);
    r->broker = (r->coordinator + 1) % BROKERS;
    r->background =
        ledger_late_new(sim_node_env(sim_node_add(run->sim, "10.0.9.9")), hosts[r->broker], PORT);
    script_create(r->client, &(struct script_topic){"slow", 1, {r->broker}, 1, {NULL}});
    script_create(r->client,
                  &(struct script_topic){
                      "t", 1, {is_together ? r->broker : (r->broker + 1) % BROKERS}, 1, {NULL}});
    script_sleep(r->client, SETTLE_US);
}

static void end(struct race *r)
{
    ledger_late_free(r->background);
    script_client_end(r->client);
}

/* One record for "t", and with `topics` 2 also one for "slow". */
static struct produce_request request_of(const struct race *r, int32_t topics, int32_t sequence)
{
    struct arena *arena = r->stage.run->arena;
    const struct batch_builder_record record = {.timestamp_ms = script_wall_ms(r->client)};
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder b;
    struct buf batch;
    struct produce_request rq;

    options.attributes = BATCH_TRANSACTIONAL;
    options.producer_id = r->producer_id;
    options.producer_epoch = r->epoch;
    options.base_sequence = sequence;
    batch_builder_init(&b, BATCH_BYTES_MAX);
    buf_init(&batch, BATCH_BYTES_MAX);
    SCENARIO_CHECK(batch_builder_add(&b, &record) == OK &&
                       batch_builder_finish(&b, &options, &batch) == OK,
                   "no batch");
    produce_request_init(&rq);
    rq.transactional_id = TRANSACTIONAL_ID;
    rq.acks = -1;
    rq.timeout_ms = TIMEOUT_MS;
    rq.topic_data = produce_request_topics_new(arena, topics);
    for (int32_t i = 0; i < topics; i++) {
        rq.topic_data.at[i].name = bytes_of(i == 0 ? "t" : "slow");
        rq.topic_data.at[i].partition_data = produce_request_partitions_new(arena, 1);
        rq.topic_data.at[i].partition_data.at[0].records = arena_copy(arena, buf_view(&batch));
    }
    buf_deinit(&batch);
    batch_builder_deinit(&b);
    return rq;
}

static enum kafka_error produce_first(const struct race *r)
{
    const struct produce_request rq = request_of(r, 1, 0);
    struct produce_response rs;

    SCENARIO_CHECK(script_call(r->client, r->broker, API_PRODUCE, &rq, &rs), "no response");
    return rs.responses.at[0].partition_responses.at[0].error_code;
}

/* Returns when the broker has checked the batch for "t", and has not appended it yet. */
static void produce_slowly(const struct race *r, int32_t sequence)
{
    const struct produce_request rq = request_of(r, 2, sequence);

    sim_net_clog(r->stage.brokers[r->broker].machine, r->stage.brokers[r->coordinator].machine,
                 CLOG_US);
    ledger_late_add(r->background, API_PRODUCE, VERIFYING_VERSION, &rq, 0);
    script_sleep(r->client, CLOG_US / 3);
}

/* Version 4 keeps the epoch, so that the epoch does not fence a late batch. */
static void commit(const struct race *r)
{
    const int16_t version = 4;
    uint8_t body[BATCH_BYTES_MAX];
    struct wire_writer w = wire_writer_of(body, sizeof(body));
    struct end_txn_request rq;

    end_txn_request_init(&rq);
    rq.transactional_id = TRANSACTIONAL_ID;
    rq.producer_id = r->producer_id;
    rq.producer_epoch = r->epoch;
    rq.committed = true;
    message_write(&w, api_find(API_END_TXN)->request, version, &rq);
    const struct script_request request = {
        API_END_TXN, version, {body, (size_t)(w.at - body)}, SETTLE_US};

    SCENARIO_CHECK(script_try_bytes(r->client, r->coordinator, request).at != NULL, "no response");
}

static const struct partition *replica(const struct race *r)
{
    return script_replica(r->client, r->broker, "t", 0);
}

static void slow_down_syncs(const struct race *r)
{
    sim_disk_fault_add(
        sim_node_disk(r->stage.brokers[r->broker].machine),
        &(struct sim_disk_fault){
            .op = SIM_DISK_SYNC, .nth = 1, .for_ever = true, .slow_us = SLOW_SYNC_US});
}

static void check_none_is_open(const struct race *r)
{
    script_sleep(r->client, SETTLE_US);
    SCENARIO_CHECK(transactions_begun_at(partition_transactions(replica(r)), r->producer_id) < 0,
                   "a transaction is open that the coordinator does not know");
}

SCENARIO(a_transaction_takes_no_batch_of_another_epoch, SIM_FEW_SEEDS)
{
    struct race r;

    begin(&r, run, true);
    SCENARIO_CHECK(produce_first(&r) == KAFKA_NONE, "the first batch fails");
    r.epoch++;
    enum kafka_error error = produce_first(&r);

    SCENARIO_CHECK(error == KAFKA_INVALID_PRODUCER_EPOCH, "an unknown epoch gives %d", error);
    end(&r);
}

SCENARIO(a_transaction_takes_no_batch_that_its_marker_overtook, SIM_FEW_SEEDS)
{
    struct race r;

    begin(&r, run, true);
    SCENARIO_CHECK(produce_first(&r) == KAFKA_NONE, "the first batch fails");
    produce_slowly(&r, 1);
    commit(&r);
    check_none_is_open(&r);
    end(&r);
}

static bool is_elected(void *race)
{
    const struct partition *p = replica(race);

    return p != NULL && p->replica.group != NULL && p->replica.group->leader == p->replica.id;
}

/* The batch arrives between the election and the new leader's first commit. */
SCENARIO(a_transaction_is_not_opened_unchecked_at_a_new_leader, SIM_FEW_SEEDS)
{
    struct race r;

    begin(&r, run, false);
    slow_down_syncs(&r);
    script_reassign(r.client, &(struct script_topic){"t", 1, {r.broker}, 1, {NULL}});
    SCENARIO_CHECK(sim_run_until(run->sim, is_elected, &r, 10 * SETTLE_US),
                   "leadership does not move");
    produce_slowly(&r, 0);
    check_none_is_open(&r);
    end(&r);
}

/* The sync of another producer's record ends while the marker waits for the next sync. */
SCENARIO(a_transaction_is_complete_only_when_its_marker_is_durable, SIM_FEW_SEEDS)
{
    struct race r;

    begin(&r, run, true);
    SCENARIO_CHECK(produce_first(&r) == KAFKA_NONE, "the first batch fails");
    slow_down_syncs(&r);
    SCENARIO_CHECK(
        script_produce(r.client, r.broker, &(struct script_batch){"t", 0, 1, 1, 1}).error ==
            KAFKA_NONE,
        "acks=1 fails");
    commit(&r);
    init_producer(&r);
    SCENARIO_CHECK(plog_durable_end(replica(&r)->log) == plog_end(replica(&r)->log),
                   "the marker is not durable");
    check_none_is_open(&r);
    end(&r);
}
