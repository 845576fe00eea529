/* tests/sim/everything/health.c: runs `weir cluster health`, and compares its result with the problems that the parts know.
 *
 * CHECKED  It never says "healthy" while a problem lasts whose grace had ended before the command began. It does say so in the end.
 */
#include "tests/sim/command.h"
#include "tests/sim/everything/world.h"

enum { CHECK_PERCENT = 8 };

struct health {
    struct command how;
};

static void set_up(struct world *w, void *state)
{
    ((struct health *)state)->how = (struct command){.machine = sim_node_add(w->sim, "10.0.6.1"),
                                                     .arena = &w->scratch,
                                                     .user = world_user(w, WORLD_ADMIN)};
}

/* Returns NULL if the cluster is healthy, and otherwise the command's output. */
static const char *run_command(struct world *w, const struct health *h)
{
    const int broker = world_any_broker(w);
    const struct command_result r = command_run(
        &h->how, "cluster health -o jsonl --timeout 1 -b %s", w->cluster.voters[broker].at.host);

    return r.status == 0 ? NULL
                         : world_text(w, "health at broker %d exits with status %d: %s%s", broker,
                                      r.status, r.out, r.err);
}

static const char *check(struct world *w, void *state)
{
    const uint64_t began_us = sim_now(w->sim);

    world_find_problems(w);
    const char *complaint = run_command(w, state);

    world_find_problems(w);
    const char *problem = world_overdue_problem(w, began_us);

    sim_note(w->sim, "%s", complaint == NULL ? "healthy" : complaint);
    SCENARIO_CHECK(complaint != NULL || problem == NULL, "health reports nothing, although %s",
                   problem);
    return complaint;
}

static void act(struct world *w, void *state)
{
    if (world_chance(w, CHECK_PERCENT)) {
        (void)check(w, state);
    }
}

const struct part health_part = {
    .state_bytes = sizeof(struct health), .set_up = set_up, .act = act, .pending = check};
