/* tests/sim/everything/everything_scenario.c: a cluster with a random subset of all features, under a random subset of all faults.
 *
 * PROMISE  Every feature keeps its guarantees. Once the faults have stopped and the clients are quiet, the cluster converges by
 *          itself within a bounded time. The features and faults are the rows of parts.c; this file only knows the phases.
 */
#include "base/log.h"
#include "tests/sim/everything/world.h"

enum {
    SCRATCH_BYTES = 256 << 20,
    ROUND_US_MAX = 400 * MS_US,
    PROBLEMS_EVERY_US = 100 * MS_US,
    PENDING_EVERY_US = SECOND_US,
    CONVERGE_SECONDS = 60,
    WRITE_US_MAX = 5 * SECOND_US, /* until a write is on all replicas */
};

static void starting(struct cluster_stage *s, int broker)
{
    struct world *w = CONTAINER_OF(s, struct world, cluster);

    WORLD_CALL(w, starting, broker);
}

static void free_space(struct cluster_stage *s, int broker)
{
    struct world *w = CONTAINER_OF(s, struct world, cluster);

    WORLD_CALL(w, free_space, broker);
}

static void watch(void *context)
{
    struct world *w = context;

    WORLD_CALL(w, watch);
}

static void follow_problems(void *context)
{
    struct world *w = context;

    world_find_problems(w);
    (void)sim_after(w->sim, PROBLEMS_EVERY_US, follow_problems, w);
}

static void begin(struct world *w)
{
    world_draw_parts(w);
    w->replicas = world_has(w, "two_replicas") ? 2 : 3;
    w->cluster = (struct cluster_stage){.run = w->run,
                                        .count = world_has(w, "four_nodes") ? 4 : 3,
                                        .replicas = w->replicas,
                                        .settings = w->settings,
                                        .user = world_user(w, WORLD_ADMIN),
                                        .starting = starting,
                                        .free_space = free_space};
    WORLD_CALL(w, draw);
    w->admin = script_client_begin(&w->cluster);
    script_client_arena_set(w->admin, &w->scratch);
    WORLD_CALL(w, set_up);
    WORLD_CALL(w, start);
    sim_after_each(w->sim, watch, w);
    follow_problems(w);
}

static void make_trouble(struct world *w)
{
    const uint64_t end_us =
        sim_now(w->sim) + (uint64_t)world_pick(w, "trouble_s", 8, 15, 25) * SECOND_US;
    const uint64_t gap_us = (uint64_t)world_pick(w, "nemesis_gap_ms", 500, 1500, 4000) * MS_US;
    const uint64_t last_us = (uint64_t)world_pick(w, "nemesis_last_ms", 1000, 4000, 12000) * MS_US;
    uint32_t kinds = 0;

    for (int i = 0; i < w->drawn_count; i++) {
        kinds |= w->drawn[i].row->nemesis;
    }
    w->nemesis = cluster_stage_nemesis_of(&w->cluster, kinds, gap_us, last_us);
    while (sim_now(w->sim) < end_us) {
        sim_run_for(w->sim, world_below(w, ROUND_US_MAX));
        arena_reset(&w->scratch);
        WORLD_CALL(w, act);
    }
}

static void end_trouble(struct world *w)
{
    const struct sim_profile calm = sim_profile_calm();

    sim_note(w->sim, "the faults stop");
    sim_profile_set(w->sim, &calm);
    sim_net_heal_all(w->sim);
    nemesis_calm(w->nemesis);
    nemesis_free(w->nemesis);
    w->nemesis = NULL;
    for (int i = 0; i < w->cluster.count; i++) {
        WORLD_CALL(w, free_space, i); /* an earlier part's calm() may wait for every broker */
    }
    WORLD_CALL(w, calm);
    WORLD_CALL(w, quiet);
}

struct convergence {
    uint64_t since_us;
    uint64_t done_us[WORLD_PARTS_MAX]; /* when each part last had nothing pending; 0: never */
    uint64_t working_us; /* when a part with a longer limit last had something pending */
};

/* While a queue drains, a part that has converged may be polled in the middle of one of the queue's writes. */
static bool is_disturbed(const struct world *w, const struct convergence *c, int part)
{
    return sim_now(w->sim) < MIN(c->done_us[part], c->working_us) + WRITE_US_MAX;
}

/* Polls all parts. Returns true if nothing is pending. */
static bool ask_parts(struct world *w, struct convergence *c)
{
    bool all_done = true;

    for (int i = 0; i < w->drawn_count; i++) {
        const struct part *p = w->drawn[i].row->part;
        const char *pending =
            p == NULL || p->pending == NULL ? NULL : p->pending(w, w->drawn[i].state);
        uint64_t seconds = (sim_now(w->sim) - c->since_us) / SECOND_US;

        if (pending == NULL) {
            c->done_us[i] = sim_now(w->sim);
            continue;
        }
        const uint32_t seconds_max =
            p->pending_seconds == NULL ? CONVERGE_SECONDS : p->pending_seconds(w->drawn[i].state);

        if (p->pending_seconds != NULL && seconds < seconds_max) {
            c->working_us = sim_now(w->sim);
        }
        sim_note(w->sim, "pending: %s", pending);
        SCENARIO_CHECK(seconds < seconds_max || is_disturbed(w, c, i),
                       "%s: no convergence after %" PRIu64 " s: %s", w->drawn[i].row->name, seconds,
                       pending);
        all_done = false;
    }
    return all_done;
}

static void converge(struct world *w)
{
    struct convergence c = {.since_us = sim_now(w->sim)};

    while (!ask_parts(w, &c)) {
        sim_run_for(w->sim, PENDING_EVERY_US);
        arena_reset(&w->scratch);
    }
    sim_note(w->sim, "the cluster has converged");
    WORLD_CALL(w, verify);
}

SCENARIO(everything_at_once_keeps_its_promises_and_converges, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    const struct sim_profile drawn = *sim_profile_of(run->sim);
    const enum log_level level = log_level();
    struct world *w = ARENA_NEW(run->arena, struct world);

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    *w = (struct world){.run = run, .sim = run->sim, .random = sim_random(run->sim)};
    arena_init(&w->scratch, SCRATCH_BYTES);
    begin(w);
    if (world_has(w, "slow_world")) {
        sim_profile_set(w->sim, &drawn);
    }
    make_trouble(w);
    end_trouble(w);
    converge(w);
    if (world_has(w, "blackout")) {
        cluster_stage_blackout(&w->cluster);
        converge(w);
    }
    sim_after_each(w->sim, NULL, NULL);
    WORLD_CALL(w, finish);
    while (w->drawn_count > 0) { /* freeing runs the simulation, which must not call a freed part */
        const struct drawn_part *last = &w->drawn[--w->drawn_count];

        if (last->row->part != NULL && last->row->part->free != NULL) {
            last->row->part->free(w, last->state);
        }
    }
    script_client_end(w->admin);
    arena_deinit(&w->scratch);
    log_level_set(level);
}
