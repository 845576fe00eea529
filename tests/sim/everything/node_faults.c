/* tests/sim/everything/node_faults.c: faults that interrupt brokers and destroy nothing.
 *
 * The nemesis has similar ones, but aims at clients as well, and never shuts a broker down cleanly.
 */
#include "tests/sim/everything/world.h"

enum {
    STALL_PERCENT = 10,
    STALL_US_MIN = 300 * MS_US,
    STALL_US_MAX = 2500 * MS_US,
    SPLIT_PERCENT = 10,
    HEAL_PERCENT = 15,
    RESTART_PERCENT = 8,
    OUTAGE_PERCENT = 4,
    DOWN_US_MAX = 3 * SECOND_US,
};

/* Pauses a broker for about as long as the failure detection timeout. */
static void stall(struct world *w, void *state)
{
    const int broker = world_any_broker(w);

    (void)state;
    if (world_is_up(w, broker) && world_chance(w, STALL_PERCENT)) {
        sim_node_pause(w->cluster.brokers[broker].machine,
                       sim_random_range(w->random, STALL_US_MIN, STALL_US_MAX));
    }
}

/* A broker loses its links to one or all of the others. Its clients still reach it. */
static void split(struct world *w, void *state)
{
    (void)state;
    if (world_chance(w, HEAL_PERCENT)) {
        sim_net_heal_all(w->sim);
    } else if (world_chance(w, SPLIT_PERCENT)) {
        const int broker = world_any_broker(w),
                  links = world_chance(w, 30) ? 1 : w->cluster.count - 1;

        for (int i = 1; i <= links; i++) {
            sim_net_cut_both(w->cluster.brokers[broker].machine,
                             w->cluster.brokers[(broker + i) % w->cluster.count].machine);
        }
    }
}

static void restart(struct world *w, void *state)
{
    const int broker = world_any_broker(w);

    (void)state;
    if (world_is_up(w, broker) && world_chance(w, RESTART_PERCENT)) {
        world_restart(w, broker, DOWN_US_MAX);
    }
}

/* The next leader of every partition has only what is on its disk: no cache, and no index in memory. */
static void outage(struct world *w, void *state)
{
    (void)state;
    if (!world_chance(w, OUTAGE_PERCENT)) {
        return;
    }
    for (int i = 0; i < w->cluster.count; i++) {
        if (world_is_up(w, i)) {
            sim_node_power_off(w->cluster.brokers[i].machine);
            nemesis_restart(w->nemesis, (uint32_t)i, SECOND_US);
        }
    }
}

const struct part outages_part = {.act = outage};
const struct part stalls_part = {.act = stall};
const struct part splits_part = {.act = split};
const struct part restarts_part = {.act = restart};
