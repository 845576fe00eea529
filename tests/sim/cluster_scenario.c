/* tests/sim/cluster_scenario.c: clusters under load while machines, processes, links and clocks fail.
 *
 * PROMISE  Every acknowledged record exists exactly once, at its offset, whichever minority is down or partitioned, and also after
 *          all nodes lose power at once. Clients see only retriable errors.
 */
#include "tests/sim/cluster_stage.h"
#include "tests/sim/nemesis.h"

enum {
    REST_US = 6 * 1000 * 1000,
    POWER_CUTS = 6,
    TROUBLE_US = 30 * 1000 * 1000,
    GAP_US_MAX = 4 * 1000 * 1000,
    LAST_US_MAX = 4 * 1000 * 1000,
    PAUSE_US_MAX = 400 * 1000,
    LIGHT_US_MAX = 5 * 1000 * 1000, /* the longest time between two power failures of all nodes */
    MOVE_US_MAX = 3 * 1000 * 1000,
    STUCK_US = 2 * 1000 * 1000,
    SETTLED_US = 120 * 1000 * 1000,
};

/* Some seeds have two replicas of each partition, the others one on each broker. */
static int replicas_of(const struct scenario_run *run)
{
    return run->seed % 5 == 2 ? 2 : 0;
}

SCENARIO(clusters_serve_when_all_is_well, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = run->seed % 4 == 0 ? 5 : 3, .replicas = replicas_of(run)};

    cluster_stage_set(&s);
    cluster_stage_check(&s);
    for (int i = 0; i < POWER_CUTS;
         i++) { /* a broker that restarts often still learns the leaders */
        cluster_stage_power_cut(&s, 0);
        sim_run_for(run->sim, 1000 * 1000);
    }
    cluster_stage_check(&s);
    for (int i = 0; i < s.count; i++) { /* quiesced replicas must notice the failure too */
        sim_run_for(run->sim, REST_US);
        cluster_stage_power_cut(&s, i);
        cluster_stage_check(&s);
    }
    cluster_stage_teardown(&s);
}

SCENARIO(clusters_restart_one_by_one, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX / 2};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                   "there is no topic");
    sim_run_for(run->sim, 3000 * 1000);
    for (int i = 0; i < s.count; i++) {
        if (sim_random_below(s.random, 2) ==
            0) { /* the target of a leadership transfer may be paused */
            sim_node_pause(
                s.brokers[(i + 1 + (int)sim_random_below(s.random, 2)) % s.count].machine,
                STUCK_US);
        }
        cluster_stage_stop(&s, i);
        (void)sim_node_restart(s.brokers[i].machine);
        (void)cluster_stage_up(&s, i);
        sim_run_for(run->sim, 3000 * 1000);
    }
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

static void move_again(void *context)
{
    struct cluster_stage *s = context;

    if (!s->at_rest) {
        cluster_stage_move(s);
        (void)sim_after(s->run->sim, 1 + sim_random_below(s->random, MOVE_US_MAX), move_again, s);
    }
}

SCENARIO(partitions_move_in_trouble, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = 4, .replicas = replicas_of(run), .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    struct nemesis *m = cluster_stage_nemesis(&s, GAP_US_MAX, LAST_US_MAX);
    move_again(&s);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    s.at_rest = true;
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                   "partitions do not get the replicas that they are to have");
    cluster_stage_check(&s);
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    nemesis_free(m);
    cluster_stage_teardown(&s);
}

SCENARIO(clusters_fill_empty_disks_again, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run,
                              .count = 3,
                              .replicas = replicas_of(run),
                              .pause_us_max = PAUSE_US_MAX / 4,
                              .value_bytes_max = 2000};

    cluster_stage_set(&s);
    cluster_stage_check(&s);
    for (int i = 0; i < s.count; i++) { /* eventually replaces every original disk */
        cluster_stage_empty(&s, i);
        SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, SETTLED_US),
                       "broker %d does not get its replicas again", i);
    }
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

SCENARIO(clusters_lose_nothing_in_trouble, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run,
                              .count = run->seed % 4 == 0 ? 5 : 3,
                              .replicas = replicas_of(run),
                              .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    struct nemesis *m = cluster_stage_nemesis(&s, GAP_US_MAX, LAST_US_MAX);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    cluster_stage_blackout(&s);
    sim_run_for(run->sim, sim_random_below(s.random, LIGHT_US_MAX));
    cluster_stage_blackout(&s);
    cluster_stage_check(&s);
    nemesis_free(m);
    cluster_stage_teardown(&s);
}
