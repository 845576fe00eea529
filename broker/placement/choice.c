/* broker/placement/choice.c: ranks the nodes when a partition must gain or lose a replica.
 *
 * The criteria follow the order of the goals. A tie goes to the lowest node id.
 */
#include "broker/placement/layout.h"

/* Returns how often `node` is the successor of one of `others`. Preferring a low number gives each node many different partners. */
static int32_t partnerships(const struct layout *l, uint64_t others, int node)
{
    int32_t count = 0;

    while (others != 0) {
        count += l->nodes[node_take(&others)].successors[node];
    }
    return count;
}

int choose_target(const struct layout *l, const struct layout_partition *p, int from,
                  uint64_t candidates)
{
    const struct role_gauges *g = &l->roles[ROLE_REPLICA];
    uint64_t others = p->holders & ~l->lost & ~l->leaving & ~(from == NO_NODE ? 0 : node_bit(from));
    struct rank best = RANK_WORST;
    int chosen = NO_NODE;

    while (candidates != 0) {
        int n = node_take(&candidates);
        const struct rank r = {{
            layout_in_rack(l, others, n),
            !node_in(l->up, n),
            !node_in(p->stored, n),
            !layout_fits(l, p, n, LEVEL_LIMIT),
            gauge_add_cost(&g->topic, n, 1),
            p->load[ROLE_REPLICA] > 0 ? (double)gauge_excess(&g->load, n) : 0,
            (double)gauge_excess(&g->total, n),
            partnerships(l, others, n),
        }};

        chosen = rank_improves(&best, &r) ? n : chosen;
    }
    return chosen;
}

/* True if the node's replica is out of sync, or a running move is still copying it. */
static bool is_lagging(const struct planner_partition *in, int32_t id)
{
    bool is_new = in->previous_count > 0;

    for (int32_t i = 0; i < in->previous_count; i++) {
        is_new = is_new && in->previous[i] != id;
    }
    for (int32_t i = 0; i < in->replica_count; i++) {
        if (in->replicas[i] == id && (in->lagging >> i & 1) != 0) {
            return true;
        }
    }
    return is_new;
}

int choose_surplus(const struct layout *l, const struct layout_partition *p, uint64_t candidates)
{
    const struct role_gauges *g = &l->roles[ROLE_REPLICA];
    struct rank best = RANK_WORST;
    int chosen = NO_NODE;

    while (candidates != 0) {
        int n = node_take(&candidates);
        const struct layout_node *node = &l->nodes[n];
        const struct rank r = {{
            !node_in(l->lost, n),
            node_in(l->up, n) && !is_lagging(p->in, node->id),
            node_in(l->members, n),
            -layout_in_rack(l, p->holders, n),
            node->capacity == PLANNER_UNKNOWN || node->used <= node->levels[LEVEL_LIMIT],
            n == p->nodes[0],
            gauge_add_cost(&g->topic, n, -1),
            (double)-gauge_excess(&g->load, n),
            (double)-gauge_excess(&g->total, n),
        }};

        chosen = rank_improves(&best, &r) ? n : chosen;
    }
    return chosen;
}
