/* tests/unit/spare_memory_test.c: a core returns spare memory to the system once, when it becomes idle. */
#include "broker/core/spare_memory.h"

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/node_life.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

enum { MS_US = 1000, SECOND_US = 1000 * MS_US };

struct work {
    struct core_chore chore;
    uint64_t until_us;
};

static uint64_t work_on(struct core *c, struct core_chore *chore)
{
    return c->now_us < CONTAINER_OF(chore, struct work, chore)->until_us ? MS_US : UINT64_MAX;
}

static void work_begin(struct core *c, struct work *w, uint64_t us)
{
    *w = (struct work){.chore.run = work_on, .until_us = env_now_us(c->env) + us};
    core_chore_add(c, &w->chore);
    env_wake(c->env, c->poller);
}

static struct node *node_on(struct sim *sim, struct config **config)
{
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct node *n;

    log_level_set(LOG_ERROR);
    CHECK_OK(config_new(config));
    CHECK_OK(config_set(*config, BYTES("listeners"), BYTES("PLAINTEXT://10.0.0.1:9092"),
                        CONFIG_FROM_SET));
    CHECK_OK(node_new(&(struct node_options){.env = sim_node_env(machine),
                                             .config = *config,
                                             .data_dir = BYTES("/data"),
                                             .core_count = 2,
                                             .memory_bytes = 64 << 20},
                      &n));
    CHECK_OK(node_start(n));
    return n;
}

TEST(memory_goes_back_when_a_core_has_fallen_quiet)
{
    struct sim *sim = sim_new(1, NULL);
    struct config *config;
    struct node *n = node_on(sim, &config);
    struct work work;
    struct core *c = node_core(n, 0);
    for (uint64_t times = 1; times <= 2; times++) {
        work_begin(c, &work, 8 * SECOND_US);
        sim_run_for(sim, 7 * SECOND_US);
        CHECK_EQ(c->stats.memory_returns, times - 1);
        sim_run_for(sim, 60 * (uint64_t)SECOND_US);
        CHECK_EQ(c->stats.memory_returns, times);
    }
    CHECK_EQ(node_core(n, 1)->stats.memory_returns, 0); /* core 1 had no work */
    node_stop_begin(n);
    sim_run_for(sim, SECOND_US);
    CHECK_OK(node_stop(n));
    node_free(n);
    config_free(config);
    sim_free(sim);
}

static bool gives(void *core)
{
    return ((const struct core *)core)->spare.giving;
}

TEST(a_node_may_stop_while_memory_goes_back)
{
    struct sim_profile profile = sim_profile_calm();
    struct config *config;
    struct work work;

    profile.job_delay_us_max = SECOND_US;
    struct sim *sim = sim_new(1, &profile);
    struct node *n = node_on(sim, &config);
    struct core *c = node_core(n, 0);
    work_begin(c, &work, 8 * SECOND_US);
    CHECK(sim_run_until(sim, gives, c, 60 * (uint64_t)SECOND_US));
    CHECK_OK(node_stop(n));
    node_free(n);
    config_free(config);
    sim_free(sim);
}
