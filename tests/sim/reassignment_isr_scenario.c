/* tests/sim/reassignment_isr_scenario.c: the voters and the ISR of a partition, usually of two replicas, while its reassignment waits.
 *
 * PROMISE  An original replica of two votes again after a restart, but not with a full disk, nor on a replaced disk below feature level 8.
 *          The ISR includes the leader and no learner, also after a restart and on a broker that misses two nodes.
 *          It is empty without a leader.
 */
#include "tests/sim/command.h"
#include "tests/sim/promotion_stage.h"

enum { FULL = 1, PAIR = 03, POLLS = 600 };

SCENARIO(a_replica_of_two_rejoins_a_stalled_reassignment_that_removes_it, SIM_FEW_SEEDS)
{
    enum { LEAVING = 1 };
    static const char *const targets[] = {"05", "35", "035"};
    struct promoting m;

    promotion_begin_at_level(&m, run, "01", run->seed % 2 != 0);
    promotion_move(&m, targets[run->seed % COUNT_OF(targets)]);
    for (int i = 0; i < 2; i++) {
        const int victim = i == 0 ? LEAVING : promotion_below(&m, 2);

        script_sleep(m.client, (uint64_t)promotion_below(&m, SETTLE_US));
        takeover_power_off(&m.stage, victim);
        promotion_await(&m, PAIR & ~(1U << victim));
        takeover_power_on(&m.stage, victim);
        promotion_await(&m, PAIR);
    }
    if (promotion_below(&m, 2) == 0) {
        promotion_move(&m, "");
    }
    promotion_end(&m);
}

/* No broker could list it in the ISR. */
SCENARIO(a_replaced_disk_of_two_gets_no_early_vote_below_level_8, SIM_FEW_SEEDS)
{
    struct promoting m;

    promotion_begin_at_level(&m, run, "01", true);
    promotion_move(&m, "15");
    cluster_stage_empty(&m.stage, 1);
    script_sleep(m.client, 4ULL * SETTLE_US);
    promotion_await(&m, 1U << 0);
    promotion_end(&m);
}

static bool has_both_voters(void *context)
{
    return promotion_voters(context) == PAIR;
}

/* A replaced disk does vote early if the reassignment removes no replica. */
SCENARIO(a_leader_on_a_replaced_disk_restores_the_pair_below_level_8, SIM_FEW_SEEDS)
{
    struct promoting m;

    promotion_begin_at_level(&m, run, "01", true);
    promotion_move(&m, "015");
    cluster_stage_empty(&m.stage, 1);
    script_sleep(m.client, 2ULL * SETTLE_US);
    SCENARIO_CHECK(sim_run_until(run->sim, has_both_voters, &m, TAKEOVER_PATIENCE_US), "no vote");
    script_sleep(m.client, SETTLE_US);
    promotion_move(&m, "15");
    script_sleep(m.client, SETTLE_US);
    takeover_power_off(&m.stage, 0);
    promotion_await(&m, 1U << 1);
    takeover_power_on(&m.stage, 0);
    promotion_await(&m, PAIR);
    promotion_end(&m);
}

/* Only broker 1 has a running replica. It lacks acknowledged records, and its broker has never received an ISR. */
static void begin_leaderless(struct promoting *m, struct scenario_run *run)
{
    promotion_begin(m, run, "01");
    takeover_power_off(&m->stage, 1);
    promotion_await(m, 1U << 0);
    takeover_power_off(&m->stage, 0);
    takeover_power_on(&m->stage, 1);
    script_sleep(m->client, 3ULL * SETTLE_US);
}

SCENARIO(a_drain_and_a_new_replication_factor_wait_for_a_partition_without_a_leader, SIM_FEW_SEEDS)
{
    enum { REQUESTS_MAX = 100 };
    const char *drain = "cluster drain 1 --yes", *new_factor = "topic alter " NODE_TOPIC " -r 3";
    const bool is_drain = run->seed % 2 == 0;
    const char *line = is_drain ? drain : new_factor;
    struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"),
                          .arena = run->arena,
                          .dies_at = REQUESTS_MAX};
    struct promoting m;

    begin_leaderless(&m, run);
    for (int i = 0; i < 3; i++) { /* in the end, only this partition is left */
        const struct command_result r = command_run(&how, "%s -b 10.0.0.3", line);

        SCENARIO_CHECK(r.status == COMMAND_KILLED, "the command ends with status %d: %s", r.status,
                       r.err);
    }
    const char *err = command_run(&how, "%s --dry-run -b 10.0.0.3", line).err;

    SCENARIO_CHECK(strstr(err, "no leader") != NULL, "the dry run says: %s", err);
    err = command_run(&how, "%s --dry-run -b 10.0.0.3", is_drain ? new_factor : drain).err;
    SCENARIO_CHECK(strstr(err, is_drain ? "added or removed" : "off node 1") != NULL,
                   "the dry run names another command's obstacle: %s", err);
    script_create(m.client, &(struct script_topic){"safe", 1, {2}, 1, {NULL}});
    err = command_run(&how, "topic alter safe -r 1 --dry-run -b 10.0.0.3").err;
    SCENARIO_CHECK(!is_drain || strstr(err, "already 1") != NULL,
                   "the drain blocks a goal that is reached: %s", err);
    err = command_run(&how, "cluster balance --force --dry-run -o json -b 10.0.0.3").err;
    SCENARIO_CHECK(strstr(err, "to node 0") == NULL, "a node that is down would lead: %s", err);
    const char *out = command_run(&how, "%s --dry-run -o json -b 10.0.0.3", line).out;

    SCENARIO_CHECK(out[0] == '[', "the dry run prints no JSON array: %s", out);
    takeover_power_on(&m.stage, 0);
    takeover_power_on(&m.stage, SLOW);
    how.dies_at = 0;
    SCENARIO_CHECK(command_run(&how, "%s -b 10.0.0.3", line).status == 0, "the command fails");
    takeover_power_off(&m.stage, SLOW);
    promotion_end(&m);
}

SCENARIO(a_partition_without_a_leader_has_an_empty_isr, SIM_FEW_SEEDS)
{
    struct promoting m;

    begin_leaderless(&m, run);
    const struct metadata_response_partition p = script_describe(m.client, 1, m.topic, 0);

    SCENARIO_CHECK(p.leader_id < 0 && p.isr_nodes.len == 0,
                   "the leader is %d, and the ISR has %d replicas", p.leader_id, p.isr_nodes.len);
    takeover_power_on(&m.stage, 0);
    promotion_end(&m);
}

/* The smaller replication factor limits min.insync.replicas during a reassignment. */
SCENARIO(health_reports_refused_writes_only_if_a_reassignment_keeps_the_minimum, SIM_FEW_SEEDS)
{
    const bool shrinks = run->seed % 2 == 0;
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    struct promoting m;

    promotion_begin(&m, run, "01");
    promotion_move(&m, shrinks ? "5" : "05");
    script_set_topic_config(m.client, m.topic, "min.insync.replicas", "2");
    takeover_power_off(&m.stage, 1);
    promotion_await(&m, 1U << 0);
    const char *out = command_run(&how, "cluster health -o jsonl -b 10.0.0.1").out;

    SCENARIO_CHECK((strstr(out, "acks=all is refused") == NULL) == shrinks, "%s", out);
    takeover_power_on(&m.stage, 1);
    promotion_end(&m);
}

SCENARIO(a_restarted_leader_lists_no_learner_in_the_isr, SIM_FEW_SEEDS)
{
    struct promoting m;

    promotion_begin(&m, run, "01");
    takeover_power_on(&m.stage, SLOW);
    takeover_power_off(&m.stage, 1);
    promotion_await(&m, 1U << 0);
    sim_net_cut_both(m.stage.brokers[0].machine, m.stage.brokers[1].machine);
    takeover_power_on(&m.stage, 1);
    takeover_power_off(&m.stage, 0);
    script_sleep(m.client, SETTLE_US);
    takeover_power_on(&m.stage, 0);
    takeover_wait_leader(&m.stage, 0);
    const struct partition *p = promotion_leader(&m);

    SCENARIO_CHECK(p != NULL && p->behind == 1U << 1, "the leader reports a learner as in sync");
    sim_net_heal_all(run->sim);
    promotion_await(&m, PAIR);
    takeover_power_off(&m.stage, SLOW);
    promotion_end(&m);
}

static bool has_left(void *context)
{
    const struct partition *p = promotion_leader(context);
    struct raft_view v = {.joint = true};

    if (p != NULL && p->replica.group->raft != NULL) {
        raft_view(p->replica.group->raft, &v);
    }
    return !v.joint && v.configuration_committed && (promotion_voters(context) & 1U << 0) == 0;
}

/* The other replica fails just before the reassignment is reported as complete. */
SCENARIO(a_new_replica_that_leads_is_in_sync, SIM_FEW_SEEDS)
{
    enum { STAYING = 1 };
    struct promoting m;

    promotion_begin(&m, run, "01");
    promotion_move(&m, "31");
    SCENARIO_CHECK(sim_run_until(run->sim, has_left, &m, TAKEOVER_PATIENCE_US), "no reassignment");
    takeover_power_off(&m.stage, STAYING);
    promotion_await(&m, 1U << FAST);
    takeover_power_on(&m.stage, STAYING);
    promotion_end(&m);
}

SCENARIO(new_replicas_are_in_sync_while_an_original_is_down, SIM_FEW_SEEDS)
{
    enum { STAYING = 1 };
    struct promoting m;

    promotion_begin(&m, run, "01");
    takeover_power_off(&m.stage, STAYING);
    promotion_await(&m, 1U << 0);
    promotion_move(&m, "0134");
    promotion_await(&m, 1U << 0 | 1U << FAST | 1U << OTHER);
    takeover_power_on(&m.stage, STAYING);
    promotion_end(&m);
}

/* Another program takes whatever the broker frees. */
static bool votes_while_full(void *context)
{
    enum { SCARCE_BYTES = 700 << 10 }; /* less than followers must leave free */
    const struct promoting *m = context;
    const struct sim *sim = m->stage.run->sim;
    struct sim_disk *disk = sim_node_disk(m->stage.brokers[FULL].machine);

    sim_disk_capacity_set(disk, sim_disk_used(disk) + SCARCE_BYTES);
    return sim_now(sim) >= m->demoted_by_us && (promotion_voters(m) >> FULL & 1) != 0;
}

SCENARIO(a_full_disk_of_two_gets_no_vote_during_a_stalled_reassignment, SIM_FEW_SEEDS)
{
    struct promoting m;

    promotion_begin(&m, run, "01");
    promotion_move(&m, run->seed % 3 == 0 ? "05" : "015");
    struct sim_disk *disk = sim_node_disk(m.stage.brokers[FULL].machine);

    /* The broker now needs a new journal file and a new reserve. */
    cluster_stage_power_cut(&m.stage, FULL);
    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_ALLOCATE,
                                                      .path_part = "/reserve-",
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .err = ERR_NOSPACE});
    /* Until its first report of the full disk arrives, the replica may become a voter once more. */
    m.demoted_by_us = sim_now(run->sim) + 2ULL * SETTLE_US;
    SCENARIO_CHECK(!sim_run_until(run->sim, votes_while_full, &m, 8ULL * SETTLE_US),
                   "a replica with a full disk is the second of two voters");
    SCENARIO_CHECK(promotion_voters(&m) == 1, "the other replica does not lead alone");
    sim_disk_faults_clear(disk);
    sim_disk_capacity_set(disk, sim_profile_of(run->sim)->capacity_bytes);
    promotion_await(&m, PAIR);
    promotion_end(&m);
}

/* script_client.c checks each response. */
static void poll_all(struct promoting *m, int rounds)
{
    enum { PAUSE_US = 2000 };

    for (int i = 0; i < rounds * BROKERS; i++) {
        if (m->stage.brokers[i % BROKERS].node != NULL) {
            (void)promotion_isr(m, i % BROKERS);
        }
        script_sleep(m->client, PAUSE_US);
    }
}

SCENARIO(the_isr_contains_the_leader_throughout_a_reassignment, SIM_FEW_SEEDS)
{
    struct promoting m;

    promotion_begin(&m, run, "01");
    promotion_move(&m, "34");
    poll_all(&m, POLLS);
    promotion_end(&m);
}

/* The broker reaches neither SLOW nor the leader, but most replicas. Only a pair depends on its leader for a majority. */
SCENARIO(a_broker_that_misses_two_nodes_names_a_leader_only_with_its_isr, SIM_FEW_SEEDS)
{
    const bool is_pair = run->seed % 2 == 0;
    struct promoting m;

    promotion_begin(&m, run, is_pair ? "01" : "012");
    if (is_pair) {
        promotion_move(&m, "345");
    }
    script_sleep(m.client, SETTLE_US);
    const int serving = script_serving(m.client, m.topic, 0);

    sim_net_cut_both(m.stage.brokers[OTHER].machine, m.stage.brokers[serving].machine);
    script_sleep(m.client, SETTLE_US);
    const int32_t named = script_describe(m.client, OTHER, m.topic, 0).leader_id;

    SCENARIO_CHECK(named == (is_pair ? -1 : serving), "broker %d is named as the leader", named);
    SCENARIO_CHECK(is_pair || promotion_isr(&m, OTHER) == ORIGINALS, "the ISR is %#x",
                   promotion_isr(&m, OTHER));
    sim_net_heal_all(run->sim);
    promotion_end(&m);
}
