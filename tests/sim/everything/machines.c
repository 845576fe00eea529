/* tests/sim/everything/machines.c: larger clusters and machines. Without these parts there are three or four nodes of 1 to 3 cores.
 *
 * A seed's time grows with the number of cores in the cluster, so only the first LARGE_NODES_MAX nodes get many, unless the option
 * all_large is drawn.
 */
#include "tests/sim/everything/world.h"

enum { LARGE_NODES_MAX = 4 };

static void draw_nodes(struct world *w, void *state)
{
    (void)state;
    w->cluster.count = (int)world_pick(w, "nodes", 5, 6, 8, CLUSTER_BROKERS_MAX);
}

const struct part many_nodes_part = {.draw = draw_nodes};

struct machines {
    int cores;
    bool is_mixed; /* each startup draws from 1 to `cores` */
    bool are_all_large;
};

static void draw_cores(struct world *w, void *state)
{
    struct machines *m = state;

    m->cores = (int)world_pick(w, "cores", 4, 6, 8, 17, 32);
    m->is_mixed = world_option(w, "mixed_cores", 60);
    m->are_all_large = world_option(w, "all_large", 20);
}

static void starting(struct world *w, void *state, int broker)
{
    const struct machines *m = state;

    if (broker < LARGE_NODES_MAX || m->are_all_large) {
        w->cluster.brokers[broker].cores =
            m->is_mixed ? 1 + (int)world_below(w, (uint64_t)m->cores) : m->cores;
    }
}

const struct part many_cores_part = {
    .state_bytes = sizeof(struct machines), .draw = draw_cores, .starting = starting};
