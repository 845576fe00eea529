/* tests/sim/throttle_scenario.c: reassignments under a throttle.
 *
 * PROMISE  Copying is neither faster nor much slower than the rate, however many partitions and leaders there are.
 */
#include "broker/core/node.h"
#include "tests/sim/script_client.h"

enum {
    BROKERS = 3,
    TARGET = 2,
    TOPICS = 2,
    RATE = 100 * 1000,
    TOPIC_BYTES = 300 * 1000,
    BATCH_BYTES = 10 * 1000,
    BATCHES = TOPIC_BYTES / BATCH_BYTES,
    POLL_US = 100 * 1000,
    SLACK_US = 3 * 1000 * 1000,
};

static const char *const names[TOPICS] = {"a", "b"};

/* Bytes of records on the new replicas. */
static int64_t copied(const struct script_client *c, int32_t partitions)
{
    int64_t bytes = 0;

    for (int t = 0; t < TOPICS; t++) {
        for (int32_t i = 0; i < partitions; i++) {
            const struct partition *p = script_replica(c, TARGET, names[t], i);

            bytes += p == NULL ? 0 : plog_end(p->log) * BATCH_BYTES;
        }
    }
    return bytes;
}

SCENARIO(the_throttle_holds_for_any_number_of_partitions, SIM_FEW_SEEDS)
{
    static const int32_t partition_counts[] = {15, 1, 5};
    int32_t partitions = partition_counts[run->seed % COUNT_OF(partition_counts)];
    bool by_follower =
        run->seed % 2 ==
        0; /* a follower throttle copies from two leaders, a leader throttle from one */
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    struct script_topic topics[TOPICS];

    script_set_broker_config(c, by_follower ? TARGET : 0,
                             by_follower ? "follower.replication.throttled.rate"
                                         : "leader.replication.throttled.rate",
                             "100000");
    for (int t = 0; t < TOPICS; t++) {
        topics[t] = (struct script_topic){names[t],
                                          partitions,
                                          {by_follower ? t : 0, TARGET},
                                          1,
                                          {by_follower ? "follower.replication.throttled.replicas"
                                                       : "leader.replication.throttled.replicas",
                                           "*"}};
        script_create(c, &topics[t]);
        for (int32_t i = 0; i < BATCHES; i++) {
            const struct script_batch b = {names[t], i % partitions, 1, BATCH_BYTES, 1};

            SCENARIO_CHECK(script_produce(c, topics[t].brokers[0], &b).error == KAFKA_NONE,
                           "no record");
        }
    }
    uint64_t begun_us = sim_now(run->sim);

    for (int t = 0; t < TOPICS; t++) {
        topics[t].replicas = 2;
        script_reassign(c, &topics[t]);
    }
    for (int64_t bytes = 0; bytes < (int64_t)TOPICS * TOPIC_BYTES;) {
        sim_run_for(run->sim, POLL_US);
        bytes = copied(c, partitions);
        int64_t passed_us = (int64_t)(sim_now(run->sim) - begun_us);

        /* Each leader may be one second's worth ahead. */
        SCENARIO_CHECK(bytes <= passed_us * RATE / (int64_t)US_PER_S + (int64_t)TOPICS * RATE +
                                    BATCH_BYTES,
                       "%" PRId64 " bytes after %" PRId64 " us", bytes, passed_us);
        SCENARIO_CHECK(passed_us <= bytes * (int64_t)US_PER_S / RATE + SLACK_US,
                       "only %" PRId64 " bytes after %" PRId64 " us", bytes, passed_us);
    }
    script_client_end(c);
}

SCENARIO(a_rate_of_one_byte_pauses_the_move_of_a_small_partition, SIM_FEW_SEEDS)
{
    enum { SMALL_BATCH_BYTES = 100 };
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    struct script_topic topic = {
        names[0], 1, {0, TARGET}, 1, {"leader.replication.throttled.replicas", "*"}};
    const struct script_batch b = {names[0], 0, 1, SMALL_BATCH_BYTES, 1};

    script_set_broker_config(c, 0, "leader.replication.throttled.rate", "1");
    script_create(c, &topic);
    for (int32_t i = 0; i < BATCHES; i++) {
        SCENARIO_CHECK(script_produce(c, 0, &b).error == KAFKA_NONE, "no record");
    }
    topic.replicas = 2;
    script_reassign(c, &topic);
    sim_run_for(run->sim, SLACK_US);
    const struct partition *p = script_replica(c, TARGET, names[0], 0);
    SCENARIO_CHECK(p != NULL && plog_end(p->log) <= 1, "more than one batch was copied");

    script_set_broker_config(c, 0, "leader.replication.throttled.rate", "100000");
    sim_run_for(run->sim, SLACK_US);
    p = script_replica(c, TARGET, names[0], 0);
    SCENARIO_CHECK(p != NULL && plog_end(p->log) == BATCHES, "the move did not resume");
    script_client_end(c);
}

/* ---- the default rate ---- */

static void produce(struct script_client *c, int topic, int batches)
{
    const struct script_batch b = {names[topic], 0, 1, BATCH_BYTES, 1};

    for (int i = 0; i < batches; i++) {
        SCENARIO_CHECK(script_produce(c, script_leader(c, b.topic, 0), &b).error == KAFKA_NONE,
                       "no record");
    }
}

SCENARIO(the_default_throttle_limits_a_target_and_lets_busy_moves_end, SIM_FEW_SEEDS)
{
    enum { POLLS_MAX = 150 };
    static const char *const settings[] = {"weir.fill.rate", "100000", NULL};
    struct cluster_stage s = {.run = run, .count = BROKERS, .settings = settings};
    struct script_client *c = script_client_begin(&s);

    for (int t = 0; t < TOPICS; t++) {
        script_create(c, &(struct script_topic){names[t], 1, {t}, 1, {NULL}});
        produce(c, t, 2 * BATCHES);
    }
    for (int t = 0; t < TOPICS; t++) {
        script_reassign(c, &(struct script_topic){names[t], 1, {t, TARGET}, 2, {NULL}});
    }
    sim_run_for(run->sim, 5 * US_PER_S);
    SCENARIO_CHECK(copied(c, 1) <= (int64_t)(5 + TOPICS) * RATE, "%" PRId64 " bytes were copied",
                   copied(c, 1));
    for (int i = 0; script_describe(c, 0, names[0], 0).isr_nodes.len < 2; i++) {
        SCENARIO_CHECK(i < POLLS_MAX, "the move does not end");
        produce(c, 0, 3); /* three times the rate */
        sim_run_for(run->sim, POLL_US);
    }
    script_client_end(c);
}

/* Of two replicas, the follower returns as a learner, because the leader has continued without it. */
SCENARIO(the_default_throttle_does_not_slow_a_follower_that_returns, SIM_FEW_SEEDS)
{
    enum { TAKEOVER_US = 20 * 1000 * 1000 };
    static const char *const settings[] = {"weir.fill.rate", "1000", NULL};
    struct cluster_stage s = {.run = run, .count = BROKERS, .settings = settings};
    struct script_client *c = script_client_begin(&s);

    for (int t = 0; t < TOPICS; t++) {
        script_create(c, &(struct script_topic){names[t], 1, {0, TARGET, 1}, 2 + t, {NULL}});
    }
    sim_node_kill(s.brokers[TARGET].machine);
    cluster_stage_down(&s, TARGET);
    sim_run_for(run->sim, TAKEOVER_US);
    for (int t = 0; t < TOPICS; t++) {
        produce(c, t, BATCHES);
        /* A new order puts a configuration entry after the records, which makes them count as old. */
        script_reassign(c, &(struct script_topic){names[t], 1, {TARGET, 0, 1}, 2 + t, {NULL}});
    }
    sim_run_for(run->sim, SLACK_US);
    (void)sim_node_restart(s.brokers[TARGET].machine);
    SCENARIO_CHECK(cluster_stage_up(&s, TARGET), "no startup");
    sim_run_for(run->sim, SLACK_US);
    SCENARIO_CHECK(copied(c, 1) == (int64_t)TOPICS * TOPIC_BYTES,
                   "only %" PRId64 " bytes were copied", copied(c, 1));
    script_client_end(c);
}
