/* tests/sim/transaction_cluster_scenario.c: transactions in a cluster while machines, processes, links and clocks fail.
 *
 * PROMISE  The same as on one node (tests/sim/ledger.h). The transaction coordinator, the group coordinator and the partition
 *          leaders may be on any broker, and move often.
 */
#include "base/log.h"
#include "tests/sim/cluster_stage.h"
#include "tests/sim/ledger_stage.h"
#include "tests/sim/nemesis.h"

enum {
    PORT = 9092,
    BROKERS = 3,
    CALM_US_MAX = 3 * 1000 * 1000,
    TROUBLE_US = 30 * 1000 * 1000,
    GAP_US_MAX = 4 * 1000 * 1000,
    LAST_US_MAX = 4 * 1000 * 1000,
    PAUSE_US_MAX = 400 * 1000,
    THROTTLE_US_MAX = 100 * 1000,
    AHEAD_COUNT = 3,
    AHEAD_US_MAX = 6 * 1000 * 1000,
    SLOW_US = 100 * 1000,
    MOVE_US_MAX = 4 * 1000 * 1000,
    SETTLED_US = 120 * 1000 * 1000,
};

struct transaction_cluster {
    struct cluster_stage cluster;
    struct ledger_stage ledger;
    struct sim_node *machines[CLUSTER_BROKERS_MAX];
};

static void down(void *context, struct sim_node *machine)
{
    struct cluster_stage *s = context;

    cluster_stage_down(s, cluster_stage_number(s, machine));
}

static void up(void *context, struct sim_node *machine)
{
    struct cluster_stage *s = context;

    if (!cluster_stage_up(s, cluster_stage_number(s, machine))) {
        sim_node_fall(machine);
    }
}

static void set(struct transaction_cluster *t, struct scenario_run *run, bool steady)
{
    log_level_set(LOG_ERROR);
    t->cluster = (struct cluster_stage){.run = run, .count = BROKERS, .pause_us_max = PAUSE_US_MAX};
    cluster_stage_set(&t->cluster);
    for (int i = 0; i < BROKERS; i++) {
        t->machines[i] = t->cluster.brokers[i].machine;
    }
    ledger_stage_set(
        &t->ledger,
        &(struct ledger_stage_options){
            .sim = run->sim,
            .seed = run->seed,
            .port = PORT,
            .server_count = BROKERS,
            .steady = steady,
            .nodes = {&t->cluster.brokers[0].node, &t->cluster.brokers[1].node,
                      &t->cluster.brokers[2].node},
            .pause_us_max = (uint32_t)sim_random_below(t->cluster.random, THROTTLE_US_MAX)});
}

static void check(struct transaction_cluster *t)
{
    ledger_stage_finish(&t->ledger);
    ledger_stage_check(&t->ledger);
    cluster_stage_blackout(&t->cluster);
    ledger_stage_check(&t->ledger);
    cluster_stage_check(&t->cluster);
    ledger_stage_teardown(&t->ledger);
    cluster_stage_teardown(&t->cluster);
}

SCENARIO(transactions_in_a_cluster_are_whole_when_all_is_well, SIM_FEW_SEEDS)
{
    struct transaction_cluster t;

    set(&t, run, false);
    sim_run_for(run->sim, CALM_US_MAX);
    check(&t);
}

static struct nemesis *trouble_new(struct transaction_cluster *t)
{
    return nemesis_new(t->cluster.run->sim, &(struct nemesis_config){.kinds = NEMESIS_ALL,
                                                                     .gap_us_max = GAP_US_MAX,
                                                                     .last_us_max = LAST_US_MAX,
                                                                     .victims = t->machines,
                                                                     .victim_count = BROKERS,
                                                                     .down_max = BROKERS,
                                                                     .down = down,
                                                                     .up = up,
                                                                     .context = &t->cluster});
}

SCENARIO(transactions_in_a_cluster_are_whole_or_not_there, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct transaction_cluster t;

    set(&t, run, false);
    sim_run_for(run->sim, sim_random_below(t.cluster.random, CALM_US_MAX));
    struct nemesis *m = trouble_new(&t);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    check(&t);
    nemesis_free(m);
}

static void move_again(void *context)
{
    struct cluster_stage *s = context;

    if (!s->at_rest) {
        cluster_stage_move(s);
        (void)sim_after(s->run->sim, 1 + sim_random_below(s->random, MOVE_US_MAX), move_again, s);
    }
}

SCENARIO(transactions_whose_partitions_move_are_whole_or_not_there,
         SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct transaction_cluster t;

    set(&t, run, false);
    sim_run_for(run->sim, sim_random_below(t.cluster.random, CALM_US_MAX));
    struct nemesis *m = trouble_new(&t);
    t.ledger.ledger->moves = true;
    move_again(&t.cluster);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    t.cluster.at_rest = true;
    SCENARIO_CHECK(sim_run_until(run->sim, cluster_stage_is_settled, &t.cluster, SETTLED_US),
                   "partitions do not get the replicas that they are to have");
    check(&t);
    nemesis_free(m);
}

/* One core's journal is slow on every broker, so a batch can be committed before the coordinator's record is on any disk. */
SCENARIO(transactions_ahead_of_their_coordinator_survive_a_blackout, SIM_FEW_SEEDS)
{
    struct transaction_cluster t;

    set(&t, run, true);
    for (int i = 0; i < AHEAD_COUNT; i++) {
        const char *journal =
            sim_random_below(t.cluster.random, 2) == 0 ? "-0-1.journal" : "-1-1.journal";

        for (int k = 0; k < BROKERS; k++) {
            sim_disk_fault_add(sim_node_disk(t.machines[k]),
                               &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                        .path_part = journal,
                                                        .nth = 1,
                                                        .for_ever = true,
                                                        .slow_us = SLOW_US});
        }
        (void)sim_run_until(run->sim, ledger_stage_is_ahead, &t.ledger, AHEAD_US_MAX);
        for (int k = 0; k < BROKERS; k++) {
            sim_disk_faults_clear(sim_node_disk(t.machines[k]));
        }
        cluster_stage_blackout(&t.cluster);
        ledger_stage_check_clients(&t.ledger);
    }
    check(&t);
}
