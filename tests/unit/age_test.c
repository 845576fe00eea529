/* tests/unit/age_test.c: the cluster's age counts what has passed while a broker ran, and nothing else. */
#include "broker/core/age.h"

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/core/small_file.h"
#include "broker/node_life.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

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

    log_level_set(LOG_OFF); /* a damaged file is what this is about */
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

/* As a core sees it that has just woken. */
static int64_t age_at(struct place *p, int core)
{
    struct core *c = node_core(p->node, core);

    c->now_us = env_now_us(c->env);
    return age_ms(c);
}

static void run(struct place *p, int64_t ms)
{
    sim_run_for(p->sim, (uint64_t)ms * US_PER_MS);
}

TEST(age_goes_on_after_a_clean_stop_and_does_not_look_at_the_wall)
{
    struct place p = place_new();

    CHECK_EQ(age_at(&p, 0), 0);
    run(&p, 5 * SECOND_MS);
    sim_node_wall_jump(p.machine, week_ms);
    CHECK_EQ(age_at(&p, 0), 5 * SECOND_MS);
    CHECK_EQ(age_at(&p, 1), 5 * SECOND_MS);
    stop_cleanly(&p);
    sim_node_wall_jump(p.machine, -3 * week_ms);
    run(&p, week_ms); /* nothing runs, nothing ages */
    up(&p);
    int64_t now = age_at(&p, 1);
    CHECK(now >= 5 * SECOND_MS && now <= 7 * SECOND_MS);
    place_free(&p);
}

TEST(a_crash_takes_no_more_than_what_passed_since_the_age_was_saved)
{
    struct place p = place_new();

    run(&p, 3 * AGE_SAVE_MS + AGE_SAVE_MS / 2);
    sim_node_power_off(p.machine);
    node_free(p.node);
    (void)sim_node_restart(p.machine);
    up(&p);
    int64_t now = age_at(&p, 0);
    CHECK(now >= 3 * AGE_SAVE_MS && now <= 3 * AGE_SAVE_MS + SECOND_MS);
    place_free(&p);
}

TEST(a_damaged_age_is_none)
{
    static const char *const texts[] = {"",
                                        "age.ms=5000",
                                        "age.ms=5000 crc32c=00000000\n",
                                        "age.ms=-1 crc32c=00000000\n",
                                        "\0\0\0\0",
                                        " ",
                                        "\n"};

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        struct place p = place_new();

        run(&p, 5 * SECOND_MS);
        stop_cleanly(&p);
        CHECK_OK(small_file_write(sim_node_env(p.machine), "/data", "age", bytes_of(texts[i])));
        up(&p);
        CHECK(age_at(&p, 0) < SECOND_MS);
        place_free(&p);
    }
}
