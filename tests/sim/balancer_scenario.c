/* tests/sim/balancer_scenario.c: the balancer on five brokers: intents, automatic mode, and moves that go wrong.
 *
 * The topic starts pinned to the brokers 0, 1 and 2. balancer_model.h checks every move.
 */
#include "base/log.h"
#include "broker/controller/reassignment.h"
#include "broker/core/node.h"
#include "schema/delete_topics.h"
#include "schema/describe_balancer.h"
#include "schema/unregister_broker.h"
#include "tests/sim/balancer_model.h"

#define TOPIC "orders"

enum {
    BROKERS = 5,
    PARTITIONS = 10,
    VALUE_BYTES = 2000,
    BATCHES = 5,
    SLOW_RATE = 2000, /* bytes per second */
    SECOND_US = 1000 * 1000,
    DOWN_SECONDS = 10,
    POLL_US = 100 * 1000,
    POLLS_MAX = 900,
};

struct stage {
    struct cluster_stage cluster;
    struct script_client *client;
    struct balancer_model model;
    enum log_level log_level;
};

#define AWAIT(s, condition)                                                            \
    for (int polls_ = 0; !(condition); polls_++, script_sleep((s)->client, POLL_US)) { \
        SCENARIO_CHECK(polls_ < POLLS_MAX, "never: %s; %.*s", #condition,              \
                       BYTES_ARG(status(s).obstacle));                                 \
    }

/* ---- the stage ---- */

static struct stage *begin(struct scenario_run *run, const char *key, const char *value)
{
    /* clang-format off */
    const char *const settings[] = {
        "weir.balancer.interval.ms", "1000", "weir.balancer.node.down.ms", "10000", "weir.balancer.moves.per.node", "1",
        "broker.session.timeout.ms", "1000", "weir.fill.rate", "0", key, value, NULL};
    /* clang-format on */
    struct stage *s = ARENA_NEW(run->arena, struct stage);

    s->log_level = log_level();
    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    s->cluster =
        (struct cluster_stage){.run = run, .count = BROKERS, .replicas = 3, .settings = settings};
    s->client = script_client_begin(&s->cluster);
    s->cluster.settings = NULL;
    s->model = (struct balancer_model){.stage = &s->cluster, .report_age_us = SECOND_US};
    for (int i = 0; i < BROKERS; i++) {
        balancer_model_fill(&s->model, i, MODEL_EMPTY_PERCENT);
    }
    sim_after_each(run->sim, balancer_model_watch, &s->model);
    script_create(s->client, &(struct script_topic){TOPIC, PARTITIONS, {0, 1, 2}, 3, {NULL}});
    for (int i = 0; i < PARTITIONS * BATCHES; i++) {
        const struct script_batch batch = {TOPIC, i % PARTITIONS, -1, VALUE_BYTES, 1};
        const int leader = script_leader(s->client, TOPIC, batch.partition);

        SCENARIO_CHECK(script_produce(s->client, leader, &batch).error == KAFKA_NONE, "produce");
    }
    script_sleep(s->client, 5 * (uint64_t)SECOND_US); /* a broker that joined late gets its share */
    return s;
}

static void end(struct stage *s)
{
    for (int i = 0; i < PARTITIONS && image_topic_by_name(s->model.image, BYTES(TOPIC)) != NULL;
         i++) {
        const struct partition *p =
            script_replica(s->client, script_leader(s->client, TOPIC, i), TOPIC, i);

        SCENARIO_CHECK(plog_start(p->log) == 0 && plog_end(p->log) == BATCHES, "records are lost");
    }
    sim_after_each(s->cluster.run->sim, NULL, NULL);
    balancer_model_free(&s->model);
    script_client_end(s->client);
    log_level_set(s->log_level);
}

static void stop(struct stage *s, int broker)
{
    sim_node_power_off(s->cluster.brokers[broker].machine);
    cluster_stage_down(&s->cluster, broker);
}

static void start(struct stage *s, int broker)
{
    (void)sim_node_restart(s->cluster.brokers[broker].machine);
    (void)cluster_stage_up(&s->cluster, broker);
}

static void call(struct stage *s, int16_t api, const void *in, void *out,
                 const enum kafka_error *error)
{
    for (int i = 0; i < POLLS_MAX; i++) {
        const int broker = (int)sim_random_below(s->cluster.random, BROKERS);

        if (s->cluster.brokers[broker].node != NULL &&
            script_call(s->client, broker, api, in, out) &&
            (error == NULL || *error != KAFKA_NOT_CONTROLLER)) {
            return;
        }
        script_sleep(s->client, POLL_US);
    }
    SCENARIO_CHECK(false, "no response to API %d", api);
}

static struct describe_balancer_response status(struct stage *s)
{
    struct describe_balancer_request in;
    struct describe_balancer_response out = {0};

    describe_balancer_request_init(&in);
    call(s, API_DESCRIBE_BALANCER, &in, &out, &out.error_code);
    return out;
}

static struct alter_balancer_response alter(struct stage *s, struct alter_balancer_request in,
                                            enum kafka_error expected)
{
    struct alter_balancer_response out = {0};
    struct bytes topic = BYTES(TOPIC);

    if (in.action == BALANCER_SET_FACTOR || in.action == BALANCER_UNPIN) {
        in.topics = (struct string_array){&topic, 1};
    }
    call(s, API_ALTER_BALANCER, &in, &out, &out.error_code);
    SCENARIO_CHECK(out.error_code == expected, "action %d: error %d: %.*s", in.action,
                   out.error_code, BYTES_ARG(out.error_message));
    return out;
}

#define REFUSED(s, error, action_, node, ...)                                                     \
    alter(s,                                                                                      \
          (struct alter_balancer_request){.action = (action_), .node_id = (node), ##__VA_ARGS__}, \
          error)
#define ALTER(s, ...) REFUSED(s, KAFKA_NONE, __VA_ARGS__)

/* Counts the topic's replicas on the broker, including unfinished ones. */
static int held(const struct stage *s, int broker)
{
    const struct image_topic *t = image_topic_by_name(s->model.image, BYTES(TOPIC));
    int count = 0;

    for (const struct image_partition *p = t->partitions; p < t->partitions + PARTITIONS; p++) {
        for (int32_t i = 0; i < p->replica_count; i++) {
            count += p->replicas[i] == broker;
        }
    }
    return count;
}

static int led(const struct stage *s, int broker)
{
    int count = 0;

    for (int i = 0; i < PARTITIONS; i++) {
        count += script_serving(s->client, TOPIC, i) == broker;
    }
    return count;
}

static bool is_idle(struct stage *s)
{
    return balancer_model_is_idle(&s->model);
}

static bool is_even(struct stage *s)
{
    for (int i = 0; i < BROKERS; i++) {
        if (held(s, i) != 3 * PARTITIONS / BROKERS || led(s, i) != PARTITIONS / BROKERS) {
            return false;
        }
    }
    return is_idle(s);
}

static void expect_no_copy(struct stage *s, uint64_t seconds, const char *when)
{
    const int copies = s->model.copies;

    script_sleep(s->client, seconds * SECOND_US);
    SCENARIO_CHECK(s->model.copies == copies, "replicas are copied %s", when);
}

/* ---- intents ---- */

SCENARIO(balancer_finishes_a_drain_across_controllers_and_blackouts, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.balancer.enable", "false");
    const struct alter_balancer_response plan = ALTER(s, BALANCER_DRAIN, 2, .validate_only = true);

    SCENARIO_CHECK(plan.nodes.at[2].bytes_before >= (int64_t)PARTITIONS * BATCHES * VALUE_BYTES &&
                       plan.nodes.at[2].bytes_after == 0 &&
                       plan.move_bytes == plan.nodes.at[2].bytes_before && is_idle(s),
                   "the dry run is wrong");
    ALTER(s, BALANCER_DRAIN, 2, .throttle = SLOW_RATE);
    AWAIT(s, status(s).time_left_ms > 0);
    cluster_stage_power_cut(&s->cluster, script_controller(s->client));
    ALTER(s, BALANCER_DRAIN, 2, .throttle = SLOW_RATE);
    cluster_stage_blackout(&s->cluster);
    AWAIT(s, status(s).moves.len > 0);
    SCENARIO_CHECK(bytes_equal(status(s).moves.at[0].reason, BYTES("node 2 is leaving")),
                   "the reason is lost");
    AWAIT(s, is_idle(s));
    SCENARIO_CHECK(balancer_model_replicas(&s->model, 2) == 0 && status(s).nodes.at[2].is_cordoned,
                   "not drained");
    ALTER(s, BALANCER_ADD, 2);
    ALTER(s, BALANCER_BALANCE, -1);
    AWAIT(s, is_even(s));
    SCENARIO_CHECK(ALTER(s, BALANCER_BALANCE, -1).move_bytes == 0, "a balanced cluster copies");
    end(s);
}

SCENARIO(balancer_refuses_what_is_invalid_or_does_not_fit, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.balancer.enable", "false");

    REFUSED(s, KAFKA_INVALID_REQUEST, BALANCER_ACTION_COUNT, -1);
    REFUSED(s, KAFKA_INVALID_REQUEST, -1, -1);
    REFUSED(s, KAFKA_INVALID_REQUEST, BALANCER_DRAIN, -1);
    REFUSED(s, KAFKA_INVALID_REQUEST, BALANCER_DRAIN, 1, .throttle = -1);
    REFUSED(s, KAFKA_BROKER_ID_NOT_REGISTERED, BALANCER_DRAIN, BROKERS);
    REFUSED(s, KAFKA_INVALID_REPLICATION_FACTOR, BALANCER_SET_FACTOR, -1);
    REFUSED(s, KAFKA_POLICY_VIOLATION, BALANCER_SET_FACTOR, -1, .replication_factor = BROKERS + 1);
    balancer_model_fill(&s->model, 3, MODEL_TIGHT_PERCENT);
    balancer_model_fill(&s->model, 4, MODEL_TIGHT_PERCENT);
    REFUSED(s, KAFKA_POLICY_VIOLATION, BALANCER_DRAIN, 0);
    REFUSED(s, KAFKA_POLICY_VIOLATION, BALANCER_SET_FACTOR, -1, .replication_factor = 4);
    SCENARIO_CHECK(is_idle(s) && !status(s).nodes.at[0].is_cordoned, "a refusal has an effect");
    ALTER(s, BALANCER_SET_FACTOR, -1, .replication_factor = 4, .force = true);
    AWAIT(s, status(s).state == BALANCER_STALLED && status(s).obstacle.len > 0);
    balancer_model_fill(&s->model, 4, MODEL_EMPTY_PERCENT);
    AWAIT(s, is_idle(s) && held(s, 4) == PARTITIONS);
    stop(s, 1);
    ALTER(s, BALANCER_SET_FACTOR, -1, .replication_factor = 3);
    AWAIT(s, is_idle(s) && held(s, 1) == 0);
    start(s, 1);
    end(s);
}

SCENARIO(balancer_pauses_cancels_and_yields_to_manual_moves, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, NULL, NULL);
    struct delete_topics_request deletion;
    struct delete_topics_response deleted;

    ALTER(s, BALANCER_PAUSE, -1);
    SCENARIO_CHECK(
        ALTER(s, BALANCER_SET_FACTOR, -1, .replication_factor = 5, .throttle = 1).is_paused,
        "not paused");
    expect_no_copy(s, 3, "during a pause");
    ALTER(s, BALANCER_RESUME, -1);
    AWAIT(s, status(s).state == BALANCER_STALLED);
    SCENARIO_CHECK(held(s, 3) == 8 && status(s).moves_waiting == 2, "the moves are not limited");
    SCENARIO_CHECK(ALTER(s, BALANCER_CANCEL, -1).cancel_count == 1, "nothing is cancelled");
    AWAIT(s, is_idle(s) && held(s, 3) == 0);
    ALTER(s, BALANCER_DRAIN, 0, .throttle = 1);
    AWAIT(s, held(s, 3) > 0);
    ALTER(s, BALANCER_CANCEL, 0);
    AWAIT(s, is_idle(s) && led(s, 0) == PARTITIONS && !status(s).nodes.at[0].is_cordoned);
    ALTER(s, BALANCER_DRAIN, 0, .throttle = 1);
    AWAIT(s, held(s, 3) > 0);
    script_reassign(s->client, &(struct script_topic){TOPIC, PARTITIONS, {4, 1, 2}, 3, {NULL}});
    ALTER(s, BALANCER_CANCEL, -1);
    AWAIT(s, is_idle(s) && held(s, 4) == PARTITIONS && held(s, 0) == 0);
    ALTER(s, BALANCER_SET_FACTOR, -1, .replication_factor = 5, .throttle = 1);
    AWAIT(s, held(s, 0) > 0);
    delete_topics_request_init(&deletion);
    deletion.topics = delete_topics_request_topics_new(run->arena, 1);
    deletion.topics.at[0].name = BYTES(TOPIC);
    call(s, API_DELETE_TOPICS, &deletion, &deleted, NULL);
    AWAIT(s, is_idle(s) && image_record_count(s->model.image, RECORDS_PINS) == 0);
    REFUSED(s, KAFKA_UNKNOWN_TOPIC_OR_PARTITION, BALANCER_UNPIN, -1);
    end(s);
}

SCENARIO(balancer_replaces_a_target_that_dies_or_fills, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.balancer.enable", "false");

    ALTER(s, BALANCER_DRAIN, 2, .throttle = 1);
    AWAIT(s, held(s, 3) > 0);
    balancer_model_fill(&s->model, 3, MODEL_FULL_PERCENT);
    AWAIT(s, held(s, 3) == 0);
    balancer_model_fill(&s->model, 3, MODEL_EMPTY_PERCENT);
    stop(s, 4);
    ALTER(s, BALANCER_DRAIN, 2);
    AWAIT(s, held(s, 2) == 0 && held(s, 3) == PARTITIONS);
    start(s, 4);
    AWAIT(s, is_idle(s));
    end(s);
}

SCENARIO(balancer_checks_the_disk_again_before_a_waiting_move_starts, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.balancer.enable", "false");

    balancer_model_fill(&s->model, 3, 82); /* only a repair may use it */
    ALTER(s, BALANCER_SET_FACTOR, -1, .replication_factor = 5, .throttle = 5 * SLOW_RATE);
    AWAIT(s, held(s, 3) > 0);
    balancer_model_fill(&s->model, 3, MODEL_TIGHT_PERCENT);
    AWAIT(s, status(s).state == BALANCER_STALLED);
    end(s);
}

SCENARIO(balancer_names_no_time_left_while_it_is_stalled, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.balancer.enable", "false");

    ALTER(s, BALANCER_SET_FACTOR, -1, .replication_factor = 5, .throttle = SLOW_RATE);
    AWAIT(s, status(s).time_left_ms > 0);
    stop(s, 3);
    stop(s, 4);
    AWAIT(s, status(s).state == BALANCER_STALLED);
    SCENARIO_CHECK(status(s).time_left_ms == -1, "stalled work has a time left");
    start(s, 3);
    start(s, 4);
    end(s);
}

/* ---- automatic mode ---- */

SCENARIO(balancer_rebuilds_a_lost_broker_and_fills_it_when_it_joins, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, NULL, NULL);
    struct unregister_broker_response unregistered;

    stop(s, 1);
    expect_no_copy(s, DOWN_SECONDS / 2, "after a short absence");
    SCENARIO_CHECK(status(s).nodes.at[1].bytes == -1, "unknown bytes are shown as a number");
    if (run->seed % 2 == 0) {
        call(s, API_UNREGISTER_BROKER, &(struct unregister_broker_request){.broker_id = 1},
             &unregistered, &unregistered.error_code);
    }
    expect_no_copy(s, DOWN_SECONDS / 3, "after a short absence");
    AWAIT(s, balancer_model_replicas(&s->model, 1) == 0 && is_idle(s));
    ALTER(s, BALANCER_UNPIN, -1);
    start(s, 1);
    AWAIT(s, held(s, 1) >= 3 * PARTITIONS / BROKERS && led(s, 1) > 0 && is_idle(s));
    end(s);
}

SCENARIO(balancer_stands_still_during_an_outage_and_for_maintenance, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, NULL, NULL);

    ALTER(s, BALANCER_MAINTENANCE, 0);
    AWAIT(s, led(s, 0) == 0);
    stop(s, 0);
    expect_no_copy(s, 2 * (uint64_t)DOWN_SECONDS, "during maintenance");
    start(s, 0);
    expect_no_copy(s, DOWN_SECONDS / 2, "during maintenance");
    SCENARIO_CHECK(led(s, 0) == 0, "a broker in maintenance leads");
    ALTER(s, BALANCER_END_MAINTENANCE, 0);
    AWAIT(s, led(s, 0) == PARTITIONS);
    ALTER(s, BALANCER_BALANCE, -1);
    AWAIT(s, is_even(s));
    stop(s, 2);
    stop(s, 3);
    expect_no_copy(s, 2 * (uint64_t)DOWN_SECONDS, "during an outage");
    SCENARIO_CHECK(status(s).state == BALANCER_STALLED, "the outage is not reported");
    start(s, 2);
    expect_no_copy(s, DOWN_SECONDS - 1, "just after an outage");
    AWAIT(s, held(s, 3) == 0);
    start(s, 3);
    end(s);
}

SCENARIO(balancer_corrects_lasting_skew_and_full_disks_but_not_pins, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.balancer.skew.ms", "6000");

    script_sleep(s->client, 2 * (uint64_t)DOWN_SECONDS * SECOND_US);
    SCENARIO_CHECK(held(s, 3) + held(s, 4) == 0 && led(s, 0) == PARTITIONS, "pinned replicas move");
    ALTER(s, BALANCER_UNPIN, -1);
    expect_no_copy(s, 4, "before the skew has lasted");
    AWAIT(s, is_even(s));
    expect_no_copy(s, 2 * (uint64_t)DOWN_SECONDS, "in a balanced cluster");
    script_set_broker_config(s->client, script_controller(s->client), "weir.balancer.skew.ms",
                             "-1");
    balancer_model_fill(&s->model, 4, MODEL_TIGHT_PERCENT);
    AWAIT(s, held(s, 4) == 0 && status(s).state == BALANCER_IDLE);
    end(s);
}

SCENARIO(balancer_is_not_automatic_after_an_upgrade_until_it_is_enabled, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, "weir.feature.level.max", run->seed % 2 == 0 ? "4" : "5");

    REFUSED(s, KAFKA_UNSUPPORTED_VERSION, BALANCER_BALANCE, -1);
    for (int i = 0; i < BROKERS; i++) {
        SCENARIO_CHECK(status(s).error_code == KAFKA_UNSUPPORTED_VERSION, "it runs too early");
        stop(s, i);
        cluster_stage_configure(&s->cluster, i, "weir.feature.level.max", "-1");
        start(s, i);
    }
    AWAIT(s, status(s).error_code == KAFKA_NONE);
    stop(s, 1);
    expect_no_copy(s, 2 * (uint64_t)DOWN_SECONDS, "in an upgraded cluster");
    script_set_broker_config(s->client, script_controller(s->client), "weir.balancer.enable",
                             "true");
    AWAIT(s, held(s, 1) == 0);
    start(s, 1);
    end(s);
}
