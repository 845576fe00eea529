/* tests/unit/clock_file_test.c: what a node's expiry clock remembers across restarts. */
#include "broker/core/clock_file.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/log.h"
#include "broker/config/config.h"
#include "broker/node_life.h"
#include "storage/store.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { SECOND_MS = 1000 };
static const int64_t week_ms = 7 * 24 * 3600 * 1000LL;

struct place {
    struct sim *sim;
    struct sim_node *machine;
    struct config *config;
    struct node *node;
};

static void up(struct place *p)
{
    struct node_options options = {.env = sim_node_env(p->machine),
                                   .config = p->config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = 2,
                                   .memory_bytes = 64 << 20};

    CHECK_OK(node_new(&options, &p->node));
    CHECK_OK(node_start(p->node));
}

static struct place place_new(void)
{
    struct place p = {.sim = sim_new(1, NULL)};

    log_level_set(LOG_OFF); /* these tests damage the file on purpose */
    p.machine = sim_node_add(p.sim, "10.0.0.1");
    CHECK_OK(config_new(&p.config));
    CHECK_OK(config_set(p.config, BYTES("listeners"), BYTES("PLAINTEXT://10.0.0.1:9092"),
                        CONFIG_FROM_SET));
    up(&p);
    return p;
}

static void stop_cleanly(struct place *p)
{
    node_stop_begin(p->node);
    sim_run_for(p->sim, SECOND_MS * US_PER_MS);
    CHECK(node_stopped(p->node));
    CHECK_OK(node_stop(p->node));
    node_free(p->node);
    sim_node_kill(p->machine);
    (void)sim_node_restart(p->machine);
}

static void place_free(struct place *p)
{
    sim_node_kill(p->machine);
    node_free(p->node);
    config_free(p->config);
    sim_free(p->sim);
}

/* By how much the expiry time of a core is behind the wall clock. */
static int64_t behind_ms(const struct place *p, int core)
{
    struct core *c = node_core(p->node, core);

    return env_wall_ms(c->env) - store_now(c->store).earliest_ms;
}

static void run(struct place *p, int64_t ms)
{
    sim_run_for(p->sim, (uint64_t)ms * US_PER_MS);
}

static void lose_power(struct place *p)
{
    sim_node_power_off(p->machine);
    node_free(p->node);
    (void)sim_node_restart(p->machine);
}

TEST(a_step_of_the_clock_across_restarts_has_to_hold_on_every_core)
{
    struct place p = place_new();

    run(&p, SECOND_MS);
    lose_power(&p);
    sim_node_wall_jump(p.machine, week_ms);
    for (int starts = 0; starts < 2; starts++) { /* a time that was not accepted is not saved */
        up(&p);
        run(&p, EXPIRY_FORWARD_HOLD_MS - 2 * SECOND_MS);
        CHECK(behind_ms(&p, 0) >= week_ms - SECOND_MS && behind_ms(&p, 1) >= week_ms - SECOND_MS);
        stop_cleanly(&p);
    }
    up(&p);
    run(&p, EXPIRY_FORWARD_HOLD_MS);
    CHECK(behind_ms(&p, 0) == 0 && behind_ms(&p, 1) == 0);
    place_free(&p);
}

TEST(a_crash_after_a_long_run_is_no_step_of_the_clock)
{
    struct place p = place_new();

    run(&p, 2LL * EXPIRY_STEP_MS);
    lose_power(&p);
    up(&p);
    CHECK_EQ(behind_ms(&p, 1), 0);
    place_free(&p);
}

TEST(after_a_damaged_clock_file_the_time_has_to_hold)
{
    static const char *const texts[] = {
        "",
        " ",
        "\n",
        "accepted.ms=5000",
        "accepted.ms=-1 ",
        "accepted.ms=1750000000000 upgrade.ms=1750000000000 age.ms=0 crc32c=00000000\n"};

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        struct place p = place_new();

        stop_cleanly(&p);
        CHECK_OK(small_file_write(sim_node_env(p.machine), "/data", "clock", bytes_of(texts[i])));
        up(&p);
        CHECK(behind_ms(&p, 0) > week_ms);
        run(&p, EXPIRY_FORWARD_HOLD_MS);
        CHECK_EQ(behind_ms(&p, 0), 0);
        place_free(&p);
    }
}

/* As if an earlier build had run on the directory. */
static void write_age(const struct place *p, const char *field)
{
    char line[64];

    (void)snprintf(line, sizeof(line), "%s crc32c=%08" PRIx32 "\n", field,
                   crc32c(0, bytes_of(field)));
    CHECK_OK(small_file_write(sim_node_env(p->machine), "/data", "age", bytes_of(line)));
}

TEST(the_time_of_an_upgrade_is_kept_until_an_earlier_build_runs_again)
{
    struct place p = place_new();

    stop_cleanly(&p);
    write_age(&p, "age.ms=5000");
    up(&p);
    struct expiry_upgrade first = p.node->clock.upgrade;
    CHECK(first.age_ms == 5000 && first.wall_ms == env_wall_ms(sim_node_env(p.machine)));
    stop_cleanly(&p);
    up(&p);
    CHECK_EQ(p.node->clock.upgrade.wall_ms, first.wall_ms);
    stop_cleanly(&p);
    write_age(&p, "age.ms=6000");
    up(&p);
    CHECK(p.node->clock.upgrade.age_ms == 6000 && p.node->clock.upgrade.wall_ms > first.wall_ms);
    place_free(&p);
}
