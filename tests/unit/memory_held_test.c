/* tests/unit/memory_held_test.c: buffer budgets shrink to make room for the memory of partitions and groups. */
#include "broker/core/memory_held.h"

#include "base/log.h"
#include "broker/clients/connection.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/node_life.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

enum { MIB = 1 << 20, SECOND_US = 1000 * 1000 };

static void turn(struct sim *sim, struct core *c)
{
    env_wake(c->env, c->poller);
    sim_run_for(sim, SECOND_US);
}

TEST(buffers_shrink_by_what_is_held_and_grow_again)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct config *config;
    struct node *n;

    log_level_set(LOG_ERROR);
    CHECK_OK(config_new(&config));
    CHECK_OK(config_set(config, BYTES("listeners"), BYTES("PLAINTEXT://10.0.0.1:9092"),
                        CONFIG_FROM_SET));
    CHECK_OK(node_new(&(struct node_options){.env = sim_node_env(machine),
                                             .config = config,
                                             .data_dir = BYTES("/data"),
                                             .core_count = 1,
                                             .memory_bytes = 122 * MIB},
                      &n));
    CHECK_OK(node_start(n));
    struct core *c = node_core(n, 0);
    turn(sim, c);
    CHECK_EQ((c->connections->limits.budget_bytes + MIB / 2) / MIB, 20);
    c->memory[MEMORY_GROUPS].bytes += 50 * MIB;
    turn(sim, c);
    CHECK_EQ((c->connections->limits.budget_bytes + MIB / 2) / MIB, 10);
    c->memory[MEMORY_GROUPS].bytes += 50 * MIB;
    turn(sim, c);
    CHECK_EQ((c->connections->limits.budget_bytes + MIB / 2) / MIB, 1); /* overfull */
    c->memory[MEMORY_GROUPS].bytes -= 100 * MIB;
    turn(sim, c);
    CHECK_EQ((c->connections->limits.budget_bytes + MIB / 2) / MIB, 20);

    node_stop_begin(n);
    sim_run_for(sim, SECOND_US);
    CHECK_OK(node_stop(n));
    node_free(n);
    config_free(config);
    sim_free(sim);
}
