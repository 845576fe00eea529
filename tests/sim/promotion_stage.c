/* tests/sim/promotion_stage.c: a cluster of six brokers in which one partition is reassigned.
 *
 * Every poll of the ISR also checks that the slow broker is not in it, so that all scenarios test this.
 */
#include "tests/sim/promotion_stage.h"

#include "tests/sim/script_isr.h"

enum { POLLS = 600, POLL_US = 100 * 1000, PAUSE_US_MAX = 1000 * 1000 };

int promotion_below(struct promoting *m, int limit)
{
    return (int)sim_random_below(m->stage.random, (uint64_t)limit);
}

const struct partition *promotion_leader(const struct promoting *m)
{
    const int broker = script_serving(m->client, m->topic, 0);

    return broker < 0 ? NULL : script_replica(m->client, broker, m->topic, 0);
}

uint32_t promotion_voters(const struct promoting *m)
{
    return script_voters(m->client, m->topic, 0);
}

uint32_t promotion_isr(struct promoting *m, int broker)
{
    const uint32_t set = script_try_isr(m->client, broker, m->topic, 0);

    SCENARIO_CHECK(!m->is_slow || (set >> SLOW & 1) == 0, "broker %d has a learner in the ISR",
                   broker);
    return set;
}

void promotion_await(struct promoting *m, uint32_t set)
{
    int polls = 0;

    for (int i = 0; i < m->stage.count; i++) {
        while (m->stage.brokers[i].node != NULL &&
               (promotion_isr(m, i) != set || promotion_voters(m) != set)) {
            SCENARIO_CHECK(++polls < POLLS,
                           "wanted %#x: the voters are %#x, the ISR on broker %d is %#x", set,
                           promotion_voters(m), i, promotion_isr(m, i));
            script_sleep(m->client, POLL_US);
        }
    }
}

static bool is_requested(void *context)
{
    struct promoting *m = context;
    int32_t brokers[BROKERS], count = 0;

    for (; m->target[count] != 0; count++) {
        brokers[count] = m->target[count] - '0';
    }
    return cluster_stage_try_move_first(&m->stage, count == 0 ? NULL : brokers, count);
}

void promotion_move(struct promoting *m, const char *target)
{
    sim_note(m->stage.run->sim, "the target is '%s'", target);
    m->target = target;
    SCENARIO_CHECK(sim_run_until(m->stage.run->sim, is_requested, m, TAKEOVER_PATIENCE_US),
                   "no controller");
}

void promotion_begin_at_level(struct promoting *m, struct scenario_run *run, const char *originals,
                              bool is_level_7)
{
    static const char *const top_level[] = {"weir.balancer.enable", "false", NULL};
    static const char *const level_7[] = {"weir.balancer.enable", "false", "weir.feature.level.max",
                                          "7", NULL};
    struct sim_profile profile = *sim_profile_of(run->sim);
    int followers[CLUSTER_BROKERS_MAX];

    *m = (struct promoting){.stage = {.run = run,
                                      .count = BROKERS,
                                      .replicas = 3,
                                      .settings = is_level_7 ? level_7 : top_level,
                                      .pause_us_max = PAUSE_US_MAX},
                            .topic = NODE_TOPIC};
    profile.tail_ppm = profile.slow_ppm = 0;
    sim_profile_set(run->sim, &profile);
    cluster_stage_set(&m->stage);
    m->client = script_client_new(&m->stage, "10.0.9.1", NULL);
    (void)takeover_wait_whole(&m->stage, followers);
    script_sleep(m->client, SETTLE_US);
    promotion_move(m, originals);
    promotion_await(m, (1U << strlen(originals)) - 1);
    script_sleep(m->client, SETTLE_US);
    takeover_power_off(&m->stage, SLOW);
    m->is_slow = true;
}

void promotion_begin(struct promoting *m, struct scenario_run *run, const char *originals)
{
    promotion_begin_at_level(m, run, originals, false);
}

void promotion_end(struct promoting *m)
{
    takeover_power_on(&m->stage, SLOW);
    SCENARIO_CHECK(cluster_stage_wait(&m->stage, cluster_stage_is_settled, TAKEOVER_PATIENCE_US),
                   "the reassignment does not finish");
    script_client_free(m->client);
    cluster_stage_read_again(&m->stage);
    cluster_stage_check(&m->stage);
    cluster_stage_teardown(&m->stage);
}
