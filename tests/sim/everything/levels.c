/* tests/sim/everything/levels.c: one broker holds the feature level back, until it is restarted without that setting.
 *
 * CHECKED  The level never exceeds the limit, and reaches the highest that is allowed.
 */
#include "broker/core/node.h"
#include "tests/sim/everything/world.h"

enum { RAISE_PERCENT = 4 };

struct levels {
    int16_t limit; /* level limit of the broker that holds the level back, as of its last startup */
    int16_t next_limit;
    int holder;
    bool is_raised;
};

static void draw(struct world *w, void *state)
{
    struct levels *l = state;
    /* At level 1 only the search of the log finds a key's waiting jobs. At level 2 the schedule has them too. */
    const uint32_t level_1_percent = world_has(w, "cold_backlog") ? 60 : 25;

    l->next_limit = world_has(w, "level_0")                       ? FEATURE_LEVEL_0
                    : world_option(w, "level_1", level_1_percent) ? FEATURE_LEVEL_1
                    : world_option(w, "level_4", 15)              ? FEATURE_LEVEL_4
                                                                  : FEATURE_LEVEL_LATEST;
    l->is_raised = l->next_limit < FEATURE_LEVEL_LATEST && world_option(w, "level_raised", 75);
    /* Any other broker might join after the level has risen, and would be refused. */
    l->holder = world_any_broker(w) % CLUSTER_VOTERS_MAX;
}

static void starting(struct world *w, void *state, int broker)
{
    struct levels *l = state;

    if (broker == l->holder) {
        l->limit = l->next_limit;
        cluster_stage_configure(&w->cluster, broker, "weir.feature.level.max",
                                l->limit == FEATURE_LEVEL_LATEST ? "-1"
                                                                 : world_number(w, l->limit));
    }
}

static int16_t level_on(const struct world *w, int broker)
{
    return image_feature_level(node_core(w->cluster.brokers[broker].node, 0)->image);
}

static void act(struct world *w, void *state)
{
    struct levels *l = state;

    for (int i = 0; i < w->cluster.count; i++) {
        SCENARIO_CHECK(!world_is_up(w, i) || level_on(w, i) <= l->limit,
                       "broker %d is at level %d, above the limit", i, level_on(w, i));
    }
    if (l->is_raised && l->next_limit < FEATURE_LEVEL_LATEST && world_is_up(w, l->holder) &&
        world_chance(w, RAISE_PERCENT)) {
        l->next_limit = FEATURE_LEVEL_LATEST;
        world_restart(w, l->holder, SECOND_US);
    }
}

static const char *pending(struct world *w, void *state)
{
    const struct levels *l = state;

    for (int i = 0; i < w->cluster.count; i++) {
        if (level_on(w, i) != l->limit) {
            return world_text(w, "broker %d is at level %d instead of %d", i, level_on(w, i),
                              l->limit);
        }
    }
    return NULL;
}

const struct part levels_part = {.state_bytes = sizeof(struct levels),
                                 .draw = draw,
                                 .starting = starting,
                                 .act = act,
                                 .pending = pending};
