/* tests/sim/transaction_node_scenario.c: transactions on one broker under kills, power loss, shutdowns, pauses and disk
 * faults.
 *
 * PROMISE  A transaction is atomic across its partitions and offsets, an acknowledged commit is durable, and no transaction
 *          stays open forever (tests/sim/ledger.h).
 */
#include "base/log.h"
#include "tests/sim/ledger_stage.h"
#include "tests/sim/node_trouble.h"

enum {
    PORT = 9092,
    TROUBLE_COUNT_MAX = 8,
    DISK_TROUBLE_COUNT_MAX = 12,
    TROUBLE_EVERY_US = 3000000,
    THROTTLE_US_MAX = 100000,
    SLOW_US_MAX = 300000,
    AHEAD_COUNT = 6,
};

static void set(struct scenario_run *run, struct node_stage *s, struct ledger_stage *l, bool steady)
{
    log_level_set(LOG_ERROR);
    node_stage_set(s);
    ledger_stage_set(l, &(struct ledger_stage_options){.sim = run->sim,
                                                       .seed = run->seed,
                                                       .port = PORT,
                                                       .server_count = 1,
                                                       .steady = steady,
                                                       .nodes = {&s->node},
                                                       .pause_us_max = (uint32_t)sim_random_below(
                                                           s->random, THROTTLE_US_MAX)});
}

static void check(struct node_stage *s, struct ledger_stage *l)
{
    ledger_stage_finish(l);
    ledger_stage_check(l);
    node_stage_kill(s);
    ledger_stage_check(l);
    node_stage_check(s);
    ledger_stage_teardown(l);
    node_stage_teardown(s);
}

/* Each core has its own journal, so a write may survive a crash while one that it depends on, in another journal, is lost. */
static void slow_down_one_journal(struct node_stage *s)
{
    static const char *const journals[] = {"-0-1.journal", "-1-1.journal"};
    struct sim_disk *disk = sim_node_disk(s->machine);

    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                       .path_part = journals[sim_random_below(s->random, 2)],
                                       .nth = 1,
                                       .for_ever = true,
                                       .slow_us = sim_random_range(s->random, 1, SLOW_US_MAX)});
}

static void cut_power_in_slow_sync(struct node_stage *s)
{
    slow_down_one_journal(s);
    sim_run_for(s->sim, sim_random_below(s->random, 2 * SLOW_US_MAX));
    node_stage_power_off(s);
    sim_disk_faults_clear(sim_node_disk(s->machine));
}

SCENARIO(transactions_at_a_node_are_whole_or_not_there, SIM_WITH_NET_ERRORS)
{
    struct node_stage s = {.sim = run->sim, .seed = run->seed, .writer_count = 1};
    struct ledger_stage l;

    set(run, &s, &l, false);
    for (int i = (int)sim_random_below(s.random, TROUBLE_COUNT_MAX + 1); i > 0; i--) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        ledger_stage_check_clients(&l);
        if (sim_random_below(s.random, 3) == 0) {
            cut_power_in_slow_sync(&s);
        } else {
            node_trouble(&s);
        }
    }
    sim_disk_crash_in(sim_node_disk(s.machine), 0);
    check(&s, &l);
}

SCENARIO(transactions_on_a_failing_disk_are_whole_or_not_there, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct node_stage s = {.sim = run->sim,
                           .seed = run->seed,
                           .writer_count = 1,
                           .start_may_fail = true,
                           .stop_may_fail = true};
    struct ledger_stage l;

    set(run, &s, &l, false);
    for (int i = (int)sim_random_range(s.random, 1, DISK_TROUBLE_COUNT_MAX); i > 0; i--) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        ledger_stage_check_clients(&l);
        node_trouble_disk(&s);
    }
    node_trouble_heal(&s);
    check(&s, &l);
}

SCENARIO(transactions_ahead_of_their_coordinator_survive_power_loss, SIM_FEW_SEEDS)
{
    struct node_stage s = {.sim = run->sim, .seed = run->seed, .writer_count = 1};
    struct ledger_stage l;

    set(run, &s, &l, true);
    for (int i = 0; i < AHEAD_COUNT; i++) {
        slow_down_one_journal(&s);
        (void)sim_run_until(s.sim, ledger_stage_is_ahead, &l, TROUBLE_EVERY_US);
        node_stage_power_off(&s);
        sim_disk_faults_clear(sim_node_disk(s.machine));
        ledger_stage_check_clients(&l);
    }
    check(&s, &l);
}

SCENARIO(transactions_with_relaxed_durability_survive_power_loss, 0)
{
    struct node_stage s = {.sim = run->sim, .seed = run->seed, .writer_count = 1};
    struct ledger_stage l;

    set(run, &s, &l, true);
    SCENARIO_CHECK(
        config_set(s.config, BYTES("weir.durability"), BYTES("relaxed"), CONFIG_FROM_SET) == OK,
        "setting");
    node_stage_kill(&s);
    for (int i = 0; i < AHEAD_COUNT; i++) {
        sim_run_for(s.sim, sim_random_below(s.random, SLOW_US_MAX));
        cut_power_in_slow_sync(&s);
        ledger_stage_check_clients(&l);
    }
    ledger_stage_finish(&l);
    ledger_stage_check(&l); /* the stage's own writer has no transactions, and may lose records */
    ledger_stage_teardown(&l);
    node_stage_teardown(&s);
}
