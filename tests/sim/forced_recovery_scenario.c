/* tests/sim/forced_recovery_scenario.c: partitions lose their majority, and an unclean election brings them back.
 *
 * PROMISE  Nothing happens without a request or the topic's setting. The most complete replica that is running becomes the leader,
 *          in a higher epoch than any before, and keeps all that it had. Old replicas that come back, also as a majority with old
 *          metadata, change nothing and end up with the leader's log.
 */
#include "tests/sim/takeover_stage.h"

#include "broker/partition/partition.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"
#include "schema/elect_leaders.h"
#include "tests/sim/kafka_link.h"

enum {
    PORT = 9092,
    PAUSE_US_MAX = 300 * 1000,
    STEP_US = 50 * 1000,
    TIMEOUT_MS = 2000,
    SOME_VALUES = 20,
    OLD_MAJORITY_US = 4 * 1000 * 1000,
    INTERRUPT_US_MAX = 300 * 1000,
    CONTROLLER_US = 5 * 1000 * 1000,
};

/* ---- an operator ---- */

struct operator_call {
    struct kafka_link link;
    struct arena *arena;
    int8_t type;
    int32_t partition;
    int32_t survivor; /* the confirmed survivor; -1: any */
    bool asked, answered;
    struct elect_leaders_response_partition result;
};

static void ask(struct operator_call *o)
{
    struct elect_leaders_request rq;

    elect_leaders_request_init(&rq);
    rq.election_type = o->type;
    rq.timeout_ms = TIMEOUT_MS;
    rq.topic_partitions = elect_leaders_request_topic_partitions_new(o->arena, 1);
    rq.topic_partitions.at[0].topic = BYTES(NODE_TOPIC);
    rq.topic_partitions.at[0].partitions = (struct int32_array){&o->partition, 1};
    rq.topic_partitions.at[0].weir_survivors = (struct int32_array){&o->survivor, 1};
    kafka_link_send(&o->link, API_ELECT_LEADERS, 2, &rq, 0);
    o->asked = true;
}

static void take_answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct operator_call *o = context;
    struct elect_leaders_response rs;

    ASSERT(elect_leaders_response_read(o->arena, arena_copy(o->arena, body), asked->version, &rs) ==
           OK);
    o->asked = false;
    o->answered = rs.error_code == KAFKA_NONE;
    if (o->answered) {
        o->result = rs.replica_election_results.at[0].partition_result.at[0];
    }
}

static void link_changed(void *context)
{
    ((struct operator_call *)context)->asked = false;
}

static bool operator_step(void *context)
{
    struct operator_call *o = context;

    kafka_link_poll(&o->link, STEP_US);
    if (o->link.connected && !o->asked && !o->answered) {
        ask(o);
    }
    return !o->answered;
}

static bool is_answered(void *context)
{
    return ((const struct operator_call *)context)->answered;
}

/* ElectLeaders, sent to this broker. */
static struct elect_leaders_response_partition elect_partition(struct cluster_stage *s, int broker,
                                                               enum election_type type,
                                                               int32_t survivor, int32_t partition)
{
    struct operator_call o = {
        .arena = s->run->arena, .type = (int8_t)type, .partition = partition, .survivor = survivor};
    struct env *env = sim_node_env(s->reading);
    struct env_thread *thread;

    kafka_link_init(&o.link, env, s->voters[broker].at.host, PORT);
    o.link.up = o.link.down = link_changed;
    o.link.answer = take_answer;
    o.link.context = &o;
    ASSERT(env_thread_start(env, "operator", operator_step, &o, &thread) == OK);
    SCENARIO_CHECK(sim_run_until(s->run->sim, is_answered, &o, TAKEOVER_PATIENCE_US),
                   "ElectLeaders is not answered");
    env_thread_join(env, thread);
    kafka_link_deinit(&o.link);
    return o.result;
}

static void check_refused(struct cluster_stage *s, int broker, enum election_type type,
                          int32_t survivor, enum kafka_error expected)
{
    enum kafka_error error = elect_partition(s, broker, type, survivor, 0).error_code;

    SCENARIO_CHECK(error == expected, "election of type %d: error %d, expected %d", type, error,
                   expected);
}

/* ---- what must hold afterwards ---- */

/* The survivor's log, and the highest term anywhere, before the recovery. */
struct before {
    struct cluster_stage *stage;
    int64_t end;
    int32_t log_term;
    uint32_t term;
};

static bool is_read(void *context)
{
    const struct before *b = context;

    cluster_stage_check_clients(b->stage);
    return node_reader_end(b->stage->readers[0]) >= b->end;
}

static void check_recovered(struct cluster_stage *s, int survivor, struct before *b)
{
    takeover_wait_leader(s, survivor);
    const struct raft_group *g = takeover_group(s, survivor, 0);
    int32_t epoch;
    int64_t end;

    SCENARIO_CHECK(g->term > b->term, "the leader epoch went from %u to %u", b->term, g->term);
    SCENARIO_CHECK(offset_may_be_reused(g->config.key.topic_id, (int32_t)g->term),
                   "epoch %u does not show that offsets are reused", g->term);
    SCENARIO_CHECK(plog_end(g->log) == b->end, "the survivor had %lld records and has %lld",
                   (long long)b->end, (long long)plog_end(g->log));
    partition_epoch_end(partition_find(g->core, &g->config.key.topic_id, 0), (int32_t)b->term,
                        &epoch, &end);
    SCENARIO_CHECK(end == b->end && (epoch <= b->log_term || end == 0),
                   "a consumer of epoch %u is told to truncate to %lld in epoch %d", b->term,
                   (long long)end, epoch);
    cluster_stage_read_again(s);
}

static void check_resynchronised(struct cluster_stage *s, struct before *b)
{
    int followers[CLUSTER_BROKERS_MAX];

    (void)takeover_wait_whole(s, followers);
    for (int i = 0; i < s->count; i++) {
        const struct raft_group *g = takeover_group(s, i, 0);

        SCENARIO_CHECK(g == NULL || plog_end(g->log) == b->end, "broker %d has another log", i);
    }
    sim_net_heal_all(s->run->sim);
    takeover_power_off(s, takeover_leader(s, 0)); /* proves that the new copies can serve */
    cluster_stage_read_again(s);
    SCENARIO_CHECK(sim_run_until(s->run->sim, is_read, b, TAKEOVER_PATIENCE_US), "nothing is read");
    for (int32_t n = 0; n < b->end; n++) {
        SCENARIO_CHECK(node_reader_value(s->readers[0], n).n == n, "offset %d has changed", n);
    }
}

static struct before look_before(struct cluster_stage *s, int survivor)
{
    const struct raft_group *g = takeover_group(s, survivor, 0);
    struct before b = {s, plog_end(g->log), plog_bound_last(g->log).term, 0};

    for (int i = 0; i < s->count; i++) {
        g = takeover_group(s, i, 0);
        b.term = g == NULL ? b.term : MAX(b.term, g->term);
    }
    return b;
}

static void set_stage(struct cluster_stage *s)
{
    struct sim_profile p = *sim_profile_of(s->run->sim);

    p.tail_ppm = p.slow_ppm = 0; /* a replica that stalls is unreachable for a survey */
    sim_profile_set(s->run->sim, &p);
    s->pause_us_max = PAUSE_US_MAX;
    cluster_stage_set(s);
}

/* Until it has the new metadata, an old replica serves records that are lost. */
static void hide_from_readers(struct cluster_stage *s, int broker)
{
    sim_net_cut_both(s->reading, s->brokers[broker].machine);
}

static void heal(struct cluster_stage *s, int a, int b)
{
    sim_net_heal(s->brokers[a].machine, s->brokers[b].machine);
    sim_net_heal(s->brokers[b].machine, s->brokers[a].machine);
}

/* The old majority may have held any number of elections. */
static void check_ignores_later_term(struct cluster_stage *s, int survivor, int old)
{
    const struct raft_group *g = takeover_group(s, survivor, 0);
    const struct raft_message beat = {.kind = RAFT_APPEND,
                                      .term = g->term + 1,
                                      .from = replica_id_make(old, 0),
                                      .to = g->config.replica_id};
    uint8_t head[RAFT_WIRE_BYTES_MAX];
    size_t len = raft_wire_write(&beat, &(struct raft_wire_note){0}, head);

    (void)core_act_as(g->core);
    raft_groups_take(g->core, &(struct peer_message){.node = old,
                                                     .kind = PEER_RAFT,
                                                     .group = g->config.key.topic_id,
                                                     .head = {head, len}});
    (void)core_act_as(NULL);
    SCENARIO_CHECK(g->serving, "a replica that was replaced has deposed the survivor");
}

static void heal_brokers(struct cluster_stage *s)
{
    for (int a = 0; a < s->count; a++) {
        for (int b = 0; b < a; b++) {
            heal(s, a, b);
        }
    }
}

static bool all_is_written(void *stage)
{
    const struct cluster_stage *s = stage;

    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        if (node_writer_acked(s->writers[i]) < CLUSTER_VALUES_EACH) {
            return false;
        }
    }
    return true;
}

/* ---- scenarios ---- */

/* Two of three replicas are cut off together. They keep electing leaders, and later reach the survivor before the controller. */
SCENARIO(forced_recovery_fences_the_old_majority, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 5, .replicas = 3};
    int followers[CLUSTER_BROKERS_MAX];

    set_stage(&s);
    int leader = takeover_wait_whole(&s, followers), survivor = followers[0];
    const int old[2] = {leader, followers[1]};

    check_refused(&s, survivor, ELECTION_UNCLEAN, -1, KAFKA_ELECTION_NOT_NEEDED);
    takeover_wait_written(&s, SOME_VALUES);
    takeover_isolate(&s, old[0]);
    takeover_isolate(&s, old[1]);
    heal(&s, old[0], old[1]);
    takeover_wait_written(&s, CLUSTER_VALUES_EACH);
    for (int i = 0; i < 2; i++) {
        cluster_stage_power_cut(&s, old[i]);
        sim_run_for(run->sim, CONTROLLER_US / 2);
    }
    struct before b = look_before(&s, survivor);
    struct elect_leaders_response_partition plan =
        elect_partition(&s, survivor, ELECTION_UNCLEAN_PLAN, -1, 0);

    SCENARIO_CHECK(plan.error_code == KAFKA_NONE && plan.weir_survivor == survivor,
                   "the plan has error %d and survivor %d", plan.error_code, plan.weir_survivor);
    check_refused(&s, survivor, ELECTION_UNCLEAN_IF_ENABLED, -1,
                  KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE);
    check_refused(&s, survivor, ELECTION_UNCLEAN, old[0], KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE);
    SCENARIO_CHECK(!takeover_group(&s, survivor, 0)->serving, "a plan has changed something");
    hide_from_readers(&s, old[0]);
    hide_from_readers(&s, old[1]);
    check_refused(&s, survivor, ELECTION_UNCLEAN, survivor, KAFKA_NONE);
    check_recovered(&s, survivor, &b);
    check_ignores_later_term(&s, survivor, old[0]);
    heal(&s, survivor, old[0]);
    heal(&s, survivor, old[1]);
    sim_run_for(run->sim, OLD_MAJORITY_US);
    heal_brokers(&s);
    check_resynchronised(&s, &b);
    cluster_stage_teardown(&s);
}

/* Two of four replicas are lost, and one of the other two lags. */
SCENARIO(forced_recovery_keeps_the_most_complete_replica, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 5, .replicas = 4};
    int followers[CLUSTER_BROKERS_MAX];

    set_stage(&s);
    int leader = takeover_wait_whole(&s, followers);
    int behind = followers[run->seed % 2], survivor = followers[1 - run->seed % 2];

    takeover_power_off(&s, behind);
    takeover_wait_written(&s, CLUSTER_VALUES_EACH);
    takeover_power_off(&s, leader);
    takeover_power_off(&s, followers[2]);
    takeover_power_on(&s, behind);
    takeover_check_leaderless(&s);
    struct before b = look_before(&s, survivor);

    SCENARIO_CHECK(b.end == CLUSTER_VALUES_EACH, "the survivor lacks records");
    check_refused(&s, behind, ELECTION_UNCLEAN, -1, KAFKA_NONE);
    check_recovered(&s, survivor, &b);
    sim_run_for(run->sim, sim_random_below(s.random, INTERRUPT_US_MAX));
    cluster_stage_power_cut(&s, survivor);
    takeover_power_on(&s, leader);
    takeover_power_on(&s, followers[2]);
    check_resynchronised(&s, &b);
    cluster_stage_teardown(&s);
}

/* The replica that continued alone loses its disk. The one that was left out has old records, or is lost as well, or is being
 * reassigned away. */
SCENARIO(forced_recovery_follows_the_loss_of_the_only_copy, SIM_FEW_SEEDS)
{
    enum { HAS_OLD_RECORDS, IS_LOST_TOO, IS_LEAVING, CASES };
    uint64_t which = run->seed % CASES;
    struct cluster_stage s = {.run = run, .count = 5, .replicas = 2};
    int followers[CLUSTER_BROKERS_MAX];

    set_stage(&s);
    int holder = takeover_wait_whole(&s, followers), stale = followers[0];
    int32_t target[2] = {holder, 0};

    while (target[1] == holder || target[1] == stale) {
        target[1]++;
    }
    takeover_wait_written(&s, SOME_VALUES);
    takeover_power_off(&s, stale);
    SCENARIO_CHECK(cluster_stage_wait(&s, all_is_written, TAKEOVER_PATIENCE_US), "writes fail");
    uint32_t term = takeover_group(&s, holder, 0)->term;

    cluster_stage_empty(&s, holder);
    if (which != IS_LOST_TOO) {
        takeover_power_on(&s, stale);
    }
    sim_run_for(run->sim, CONTROLLER_US);
    if (which == IS_LEAVING) {
        cluster_stage_move_first(&s, target, 2);
    }
    takeover_check_leaderless(&s);
    int survivor = which == IS_LOST_TOO ? holder : stale;
    struct before b = look_before(&s, survivor);

    b.term = term;
    SCENARIO_CHECK((b.end == 0) == (which == IS_LOST_TOO), "the survivor has %lld records",
                   (long long)b.end);
    check_refused(&s, survivor,
                  which == IS_LOST_TOO ? ELECTION_UNCLEAN_EVEN_UNFILLED : ELECTION_UNCLEAN,
                  survivor, KAFKA_NONE);
    check_recovered(&s, which == IS_LEAVING ? target[0] : survivor, &b);
    if (which == IS_LOST_TOO) {
        takeover_power_on(&s, stale);
    }
    /* Other partitions may be on the same two brokers. Their election is refused until the stale one has registered. */
    for (int32_t p = 1; p < NODE_TOPIC_PARTITIONS; p++) {
        if (elect_partition(&s, survivor, ELECTION_UNCLEAN, -1, p).error_code ==
            KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE) {
            sim_run_for(run->sim, CONTROLLER_US);
            (void)elect_partition(&s, survivor, ELECTION_UNCLEAN, -1, p);
        }
    }
    cluster_stage_read_again(&s);
    check_resynchronised(&s, &b);
    cluster_stage_teardown(&s);
}

/* The replica that was left out is the only one that runs. */
SCENARIO(unclean_elections_follow_the_setting, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"unclean.leader.election.enable", "true", NULL};
    struct cluster_stage s = {.run = run, .count = 3, .replicas = 2, .settings = settings};
    int followers[CLUSTER_BROKERS_MAX];

    set_stage(&s);
    int leader = takeover_wait_whole(&s, followers), survivor = followers[0];

    takeover_wait_written(&s, SOME_VALUES);
    takeover_power_off(&s, survivor);
    /* The other partitions may lose records too, which a writer that is not done would notice. */
    SCENARIO_CHECK(cluster_stage_wait(&s, all_is_written, TAKEOVER_PATIENCE_US), "writes fail");
    uint32_t term = takeover_group(&s, leader, 0)->term;

    takeover_power_off(&s, leader);
    takeover_power_on(&s, survivor);
    struct before b = look_before(&s, survivor);

    b.term = term;
    check_recovered(&s, survivor, &b);
    sim_run_for(run->sim, CONTROLLER_US);
    cluster_stage_read_again(&s);
    hide_from_readers(&s, leader);
    takeover_power_on(&s, leader);
    sim_run_for(run->sim, OLD_MAJORITY_US);
    heal_brokers(&s);
    check_resynchronised(&s, &b);
    cluster_stage_teardown(&s);
}
