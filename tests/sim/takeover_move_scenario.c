/* tests/sim/takeover_move_scenario.c: replicas fail while a partition is reassigned from or to two replicas.
 *
 * PROMISE  One failure at any moment leaves the partition available, and no number of failures loses a committed entry.
 */
#include "broker/partition/partition.h"
#include "broker/replica/replica_id.h"
#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

#include <stdio.h>

enum {
    ROUNDS = 6,
    FAULTS = 4,
    PAUSE_US_MAX = 1500 * 1000,
    CHANGE_US = 3 * 1000 * 1000,
    DELAY_BITS_MAX = 15, /* a fault follows the joint configuration by up to 2^n microseconds */
    CLOG_US_MAX = 100 * 1000,
    FAULT_US_MAX = 4 * 1000 * 1000,
    FAILOVER_US = 20 * 1000 * 1000,
    SETTLE_US = 5 * 1000 * 1000,
};

struct moving {
    struct cluster_stage stage;
    int32_t brokers[CLUSTER_BROKERS_MAX], count; /* the target of partition 0 */
    struct raft_configuration joint;
    uint64_t joint_index;
    int victim;
};

static void end_stalls(struct scenario_run *run)
{
    struct sim_profile p = *sim_profile_of(run->sim);

    p.tail_ppm = p.slow_ppm = 0;
    sim_profile_set(run->sim, &p);
}

static int below(struct moving *m, int limit)
{
    return (int)sim_random_below(m->stage.random, (uint64_t)limit);
}

static bool view_of(const struct moving *m, int broker, struct raft_view *out)
{
    const struct raft_group *g = broker < 0 ? NULL : takeover_group(&m->stage, broker, 0);

    if (g == NULL || g->raft == NULL) {
        return false;
    }
    raft_view(g->raft, out);
    return true;
}

/* On failure, prints the state of every replica. */
static void expect(const struct moving *m, bool holds, const char *problem)
{
    struct raft_peer_view p;
    struct raft_view v;

    for (int i = 0; !holds && i < m->stage.count; i++) {
        if (!view_of(m, i, &v)) {
            continue;
        }
        fprintf(stderr,
                "broker %d: %s term=%u last=%" PRIu64 " commit=%" PRIu64 " round=%" PRIu64
                " changing=%d\n",
                i, raft_role_name(v.role), v.term, v.last.index, v.commit, v.round, v.changing);
        for (uint32_t k = 0; raft_peer_get(takeover_group(&m->stage, i, 0)->raft, k, &p); k++) {
            fprintf(stderr, "  peer %d: roles=%d match=%" PRIu64 " round=%" PRIu64 "\n",
                    replica_node(p.replica_id), p.roles, p.match, p.round);
        }
    }
    SCENARIO_CHECK(holds, "%s; the target is %d brokers from %d on", problem, m->count,
                   m->brokers[0]);
}

static bool has_new_joint(void *context)
{
    struct moving *m = context;
    int leader = takeover_leader(&m->stage, 0);
    struct raft_view v;

    if (!view_of(m, leader, &v) || !v.joint || v.configuration_index == m->joint_index) {
        return false;
    }
    m->joint_index = v.configuration_index;
    raft_configuration_get(takeover_group(&m->stage, leader, 0)->raft, &m->joint);
    return true;
}

static bool commits_without_victim(void *context)
{
    const struct moving *m = context;
    int leader = takeover_leader(&m->stage, 0);
    struct raft_view v;

    return leader != m->victim && view_of(m, leader, &v) && !v.joint && v.commit == v.last.index;
}

static bool is_requested(void *context)
{
    struct moving *m = context;

    return cluster_stage_try_move_first(&m->stage, m->brokers, m->count);
}

static int any_member(struct moving *m)
{
    return replica_node(m->joint.members[below(m, (int)m->joint.count)].replica_id);
}

static struct sim_node *machine_of(const struct moving *m, int broker)
{
    return m->stage.brokers[broker].machine;
}

/* Starts a reassignment, and runs until the leader has one of its joint configurations. Returns false if it had none. */
static bool move_until_joint(struct moving *m)
{
    struct sim *sim = m->stage.run->sim;
    int first = below(m, m->stage.count);

    m->count = m->count == 3 || below(m, 3) == 0 ? 2 : 3;
    for (int i = 0; i < m->count; i++) {
        m->brokers[i] = (first + i) % m->stage.count;
    }
    SCENARIO_CHECK(sim_run_until(sim, is_requested, m, TAKEOVER_PATIENCE_US), "no controller");
    if (!sim_run_until(sim, has_new_joint, m, CHANGE_US) ||
        (below(m, 4) == 0 && !sim_run_until(sim, has_new_joint, m, CHANGE_US))) {
        return false;
    }
    return true;
}

static void let_logs_differ(struct moving *m)
{
    struct sim *sim = m->stage.run->sim;

    for (int i = 0; i < 2; i++) {
        int from = any_member(m), to = any_member(m);

        if (from != to) {
            sim_net_clog(machine_of(m, from), machine_of(m, to), (uint64_t)below(m, CLOG_US_MAX));
        }
        sim_run_for(sim, (uint64_t)below(m, 1 << below(m, DELAY_BITS_MAX)));
    }
}

static void heal(struct moving *m)
{
    sim_net_heal_all(m->stage.run->sim);
    for (int i = 0; i < m->stage.count; i++) {
        if (m->stage.brokers[i].node == NULL) {
            takeover_power_on(&m->stage, i);
        }
    }
    sim_run_for(m->stage.run->sim, CHANGE_US);
    expect(m, cluster_stage_wait(&m->stage, cluster_stage_is_settled, TAKEOVER_PATIENCE_US),
           "a reassignment does not finish");
    sim_run_for(m->stage.run->sim, PAUSE_US_MAX);
}

static void move_with_faults(struct scenario_run *run, int brokers, void (*fault)(struct moving *m))
{
    struct moving m = {
        .stage = {.run = run, .count = brokers, .replicas = 2, .pause_us_max = PAUSE_US_MAX}};
    int followers[CLUSTER_BROKERS_MAX];

    end_stalls(run);
    cluster_stage_set(&m.stage);
    (void)takeover_wait_whole(&m.stage, followers);
    for (int i = 0; i < ROUNDS; i++) {
        if (move_until_joint(&m)) {
            fault(&m);
        }
        heal(&m);
    }
    cluster_stage_read_again(&m.stage);
    cluster_stage_check(&m.stage);
    cluster_stage_teardown(&m.stage);
}

static void fail_one(struct moving *m)
{
    let_logs_differ(m);
    m->victim = any_member(m);
    if (below(m, 3) == 0) {
        takeover_isolate(&m->stage, m->victim);
    } else {
        takeover_power_off(&m->stage, m->victim);
    }
    sim_run_for(m->stage.run->sim, CHANGE_US);
    expect(m, sim_run_until(m->stage.run->sim, commits_without_victim, m, FAILOVER_US),
           "the partition is offline after one failure");
}

SCENARIO(a_reassignment_of_two_replicas_survives_one_failure, SIM_FEW_SEEDS)
{
    move_with_faults(run, run->seed % 3 == 0 ? 4 : 3, fail_one);
}

static bool victim_has_synced_joint(void *context)
{
    const struct moving *m = context;
    struct raft_view v;

    return view_of(m, m->victim, &v) && v.durable >= m->joint_index;
}

/* One replica loses the others but may still reach the controller, so both sides request a grant. */
static void split_repeatedly(struct moving *m)
{
    int leader = takeover_leader(&m->stage, 0);

    /* The victim acknowledges the joint configuration, but does not receive the next one. */
    m->victim = any_member(m);
    if (m->victim == leader) {
        let_logs_differ(m);
    } else if (sim_run_until(m->stage.run->sim, victim_has_synced_joint, m, CHANGE_US)) {
        sim_net_clog(machine_of(m, leader), machine_of(m, m->victim), FAULT_US_MAX);
        sim_run_for(m->stage.run->sim, (uint64_t)below(m, CLOG_US_MAX));
    }
    for (int i = 0; i < FAULTS; i++) {
        int alone = i == 0 ? m->victim : any_member(m);

        for (uint32_t k = 0; k < m->joint.count; k++) {
            int other = replica_node(m->joint.members[k].replica_id);

            if (other != alone && below(m, 5) != 0) {
                sim_net_cut_both(machine_of(m, alone), machine_of(m, other));
            }
        }
        sim_run_for(m->stage.run->sim, (uint64_t)below(m, FAULT_US_MAX));
        if (below(m, 3) == 0) {
            cluster_stage_power_cut(&m->stage, any_member(m));
        }
        sim_net_heal_all(m->stage.run->sim);
    }
}

SCENARIO(a_reassignment_of_two_replicas_loses_nothing_in_splits, SIM_FEW_SEEDS)
{
    move_with_faults(run, CLUSTER_VOTERS_MAX, split_repeatedly);
}

/* ---- a log that starts again below the term of the last grant ---- */

static void fail_over(struct cluster_stage *s, struct script_client *c, int from, int to)
{
    takeover_power_off(s, from);
    script_sleep(c, 2 * SETTLE_US);
    SCENARIO_CHECK(script_serving(c, "t", 0) == to, "no failover from broker %d", from);
    takeover_power_on(s, from);
    script_sleep(c, SETTLE_US);
}

/* Uses a new client, because restarts have broken the connections of older ones. */
static void reassign(struct cluster_stage *s, const char *host, const struct script_topic *t)
{
    struct script_client *c = script_client_new(s, host, NULL);

    script_reassign(c, t);
    script_client_free(c);
}

SCENARIO(failover_works_after_the_only_replica_has_lost_its_disk, SIM_FEW_SEEDS)
{
    /* At the newest level, the new log begins at a higher term anyway. */
    static const char *const old_level[] = {"weir.feature.level.max", "4", NULL};
    struct cluster_stage s = {
        .run = run, .count = 3, .settings = run->seed % 4 < 2 ? old_level : NULL};
    const int kept = (int)(run->seed % 2); /* broker 0 holds the last grant */

    end_stalls(run);
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){"t", 1, {0, 1}, 2, {NULL}});
    script_sleep(c, SETTLE_US);
    for (int i = 0; i < ROUNDS; i++) {
        fail_over(&s, c, i % 2, 1 - i % 2);
    }
    reassign(&s, "10.0.9.1", &(struct script_topic){"t", 1, {kept}, 1, {NULL}});
    script_sleep(c, SETTLE_US);
    cluster_stage_empty(&s, kept);
    promises_forget(s.promises, &(struct plog_key){script_topic_id(c, "t"), 0});
    script_sleep(c, FAILOVER_US);
    reassign(&s, "10.0.9.2", &(struct script_topic){"t", 1, {kept, 2}, 2, {NULL}});
    script_sleep(c, SETTLE_US);
    fail_over(&s, c, kept, 2);
    fail_over(&s, c, 2, kept);
    script_client_end(c);
}
