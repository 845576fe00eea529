/* tests/sim/acks_scenario.c: what an acknowledgement means.
 *
 * HOW      One request at a time. Each acknowledgement is checked against the brokers' logs at the moment it arrives.
 */
#include "protocol/batch_builder.h"
#include "schema/produce.h"
#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

enum {
    BROKERS = 3,
    ALL = -1,
    VALUE_BYTES = 10,
    BATCH_BYTES_MAX = 1024,
    ROUNDS = 20,
    SETTLE_US = 1000 * 1000,
    STALL_US = 1500 * 1000,
    SLOW_SYNC_US = 200 * 1000,
    ELECTION_US = 450 * 1000,
    ANSWER_US = 10 * 1000, /* time for a response to reach the client */
    CUT_ROUNDS_MAX = 5000,
};

static const struct script_batch acks_all = {"t", 0, ALL, VALUE_BYTES, 1};
static const struct script_batch acks_one = {"t", 0, 1, VALUE_BYTES, 1};

static int copies_of(const struct script_client *c, int brokers, int64_t offset)
{
    int copies = 0;

    for (int i = 0; i < brokers; i++) {
        copies += plog_durable_end(script_replica(c, i, "t", 0)->log) > offset;
    }
    return copies;
}

static void slow_down_syncs(struct cluster_stage *s, int broker)
{
    sim_disk_fault_add(
        sim_node_disk(s->brokers[broker].machine),
        &(struct sim_disk_fault){
            .op = SIM_DISK_SYNC, .nth = 1, .for_ever = true, .slow_us = SLOW_SYNC_US});
}

SCENARIO(acks_all_waits_for_min_insync_replicas, SIM_FEW_SEEDS)
{
    bool five = run->seed % 2 == 0; /* four of five, or three of three */
    int needed = five ? 4 : 3;
    struct cluster_stage s = {.run = run, .count = five ? CLUSTER_BROKERS_MAX : BROKERS};
    struct script_client *c = script_client_begin(&s);

    script_create(c,
                  &(struct script_topic){
                      "t", 1, {0, 1, 2, 3, 4}, s.count, {"min.insync.replicas", five ? "4" : "3"}});
    sim_run_for(run->sim, SETTLE_US);
    int leader = script_leader(c, "t", 0);

    for (int i = 1; i <= s.count - needed + 1; i++) {
        slow_down_syncs(&s, (leader + i) % s.count);
    }
    for (int i = 0; i < BROKERS; i++) {
        struct script_ack ack = script_produce(c, leader, &acks_all);

        SCENARIO_CHECK(ack.error == KAFKA_NONE, "slow disks give error %d", ack.error);
        SCENARIO_CHECK(copies_of(c, s.count, ack.offset) >= needed, "acknowledged with %d copies",
                       copies_of(c, s.count, ack.offset));
    }
    for (int i = 1; i <= s.count - needed + 1; i++) {
        sim_disk_faults_clear(sim_node_disk(s.brokers[(leader + i) % s.count].machine));
        sim_node_pause(s.brokers[(leader + i) % s.count].machine, 2 * (uint64_t)STALL_US);
    }
    enum kafka_error error = script_produce(c, leader, &acks_all).error;

    SCENARIO_CHECK(error == KAFKA_NOT_ENOUGH_REPLICAS_AFTER_APPEND, "a hung follower gives %d",
                   error);
    error = script_produce(c, leader, &acks_all).error;
    SCENARIO_CHECK(error == KAFKA_NOT_ENOUGH_REPLICAS, "the retry gives %d", error);
    SCENARIO_CHECK(script_produce(c, leader, &acks_one).error == KAFKA_NONE, "acks=1 is gated");
    sim_run_for(run->sim, 4 * (uint64_t)STALL_US);
    error = script_produce(c, script_leader(c, "t", 0), &acks_all).error;
    SCENARIO_CHECK(error == KAFKA_NONE, "after the followers are back: %d", error);
    script_client_end(c);
}

static int begin_with_acks_one(struct script_client *c, struct cluster_stage *s)
{
    script_create(c, &(struct script_topic){"t", 1, {0, 1, 2}, BROKERS, {NULL}});
    sim_run_for(s->run->sim, SETTLE_US + sim_random_below(s->random, SETTLE_US));
    int leader = script_leader(c, "t", 0);

    for (int i = 0; i < ROUNDS; i++) {
        SCENARIO_CHECK(script_produce(c, leader, &acks_one).error == KAFKA_NONE, "acks=1 fails");
    }
    return leader;
}

/* The followers' last replies reach the leader only after the stall, and news of the next leader later still. */
SCENARIO(a_stalled_leader_does_not_acknowledge_acks_one, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    int leader = begin_with_acks_one(c, &s);

    sim_node_pause(s.brokers[leader].machine, STALL_US);
    sim_run_for(run->sim, ANSWER_US);
    for (int i = 1; i < BROKERS; i++) {
        sim_net_clog(s.brokers[(leader + i) % BROKERS].machine, s.brokers[leader].machine,
                     STALL_US + SLOW_SYNC_US);
    }
    struct script_ack ack = script_produce(c, leader, &acks_one);

    SCENARIO_CHECK(ack.error == KAFKA_NOT_LEADER_OR_FOLLOWER,
                   "a replaced leader answers %d for offset %" PRId64, ack.error, ack.offset);
    script_client_end(c);
}

SCENARIO(a_leader_without_followers_acknowledges_for_one_election_timeout, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    int leader = begin_with_acks_one(c, &s), acknowledged = 0;
    uint64_t cut_us = sim_now(run->sim);

    for (int i = 1; i < BROKERS; i++) {
        sim_net_cut_both(s.brokers[(leader + i) % BROKERS].machine, s.brokers[leader].machine);
    }
    while (acknowledged < CUT_ROUNDS_MAX &&
           script_produce(c, leader, &acks_one).error == KAFKA_NONE) {
        SCENARIO_CHECK(sim_now(run->sim) - cut_us <= ELECTION_US + ANSWER_US,
                       "acknowledged %" PRIu64 " us after the cut", sim_now(run->sim) - cut_us);
        acknowledged++;
        sim_run_for(run->sim, ANSWER_US);
    }
    SCENARIO_CHECK(acknowledged > 0, "acks=1 waits for the followers from the start");
    script_client_end(c);
}

/* Sends one record of an idempotent producer. */
static enum kafka_error produce_sequence(struct script_client *c, int broker, int32_t sequence)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder b;
    struct buf batch;
    struct produce_request rq;
    struct produce_response rs;

    options.producer_id = 1;
    options.producer_epoch = 0;
    options.base_sequence = sequence;
    batch_builder_init(&b, BATCH_BYTES_MAX);
    buf_init(&batch, BATCH_BYTES_MAX);
    SCENARIO_CHECK(
        batch_builder_add(&b, &(struct batch_builder_record){.timestamp_ms = script_wall_ms(c)}) ==
                OK &&
            batch_builder_finish(&b, &options, &batch) == OK,
        "no batch");
    produce_request_init(&rq);
    rq.acks = ALL;
    rq.timeout_ms = STALL_US / 1000;
    rq.topic_data = produce_request_topics_new(script_client_arena(c), 1);
    rq.topic_data.at[0].name = BYTES("t");
    rq.topic_data.at[0].partition_data = produce_request_partitions_new(script_client_arena(c), 1);
    rq.topic_data.at[0].partition_data.at[0].records = buf_view(&batch);
    bool answered = script_call(c, broker, API_PRODUCE, &rq, &rs);

    buf_deinit(&batch);
    batch_builder_deinit(&b);
    return answered ? rs.responses.at[0].partition_responses.at[0].error_code
                    : KAFKA_NETWORK_EXCEPTION;
}

/* OUT_OF_ORDER_SEQUENCE_NUMBER is fatal for a producer. The clock of a suspended machine stands still, so its
 * replica resumes as a leader. */
SCENARIO(a_replaced_leader_calls_no_batch_out_of_order, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    int old = begin_with_acks_one(c, &s);

    SCENARIO_CHECK(produce_sequence(c, old, 0) == KAFKA_NONE, "the first batch fails");
    SCENARIO_CHECK(produce_sequence(c, old, 2) == KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER,
                   "a real gap is not reported");
    takeover_isolate(&s, old);
    sim_node_suspend(s.brokers[old].machine, 2 * STALL_US);
    sim_run_for(run->sim, 2 * STALL_US);
    SCENARIO_CHECK(produce_sequence(c, script_serving(c, "t", 0), 1) == KAFKA_NONE,
                   "the second batch fails");
    enum kafka_error error = produce_sequence(c, old, 2);

    SCENARIO_CHECK(error == KAFKA_NOT_LEADER_OR_FOLLOWER, "a replaced leader answers %d", error);
    script_client_end(c);
}

SCENARIO(flush_messages_bounds_what_is_acknowledged_before_the_sync, SIM_FEW_SEEDS)
{
    static const char *const limits[] = {"1", "2", "3"};
    int64_t limit = 1 + (int64_t)(run->seed % COUNT_OF(limits)), most = 0;
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);

    script_create(
        c,
        &(struct script_topic){
            "t", 1, {0}, 1, {"flush.messages", limits[limit - 1], "weir.durability", "relaxed"}});
    slow_down_syncs(&s, 0);
    for (int i = 0; i < ROUNDS; i++) {
        const struct script_batch b = {"t", 0, i % 2 == 0 ? 1 : ALL, VALUE_BYTES, 1 + i / 2 % 4};
        struct script_ack ack = script_produce(c, 0, &b);

        SCENARIO_CHECK(ack.error == KAFKA_NONE, "error %d", ack.error);
        most =
            MAX(most, ack.offset + b.records - plog_durable_end(script_replica(c, 0, "t", 0)->log));
    }
    SCENARIO_CHECK(most == limit - 1, "%" PRId64 " acknowledged records were not synced", most);
    script_client_end(c);
}
