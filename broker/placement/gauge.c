/* broker/placement/gauge.c: the bands and costs of a gauge.
 *
 * Costs are doubles, because the square of a number of bytes does not fit in 64 bits.
 */
#include "broker/placement/gauge.h"

#define ROUNDING_ERROR 1e-4 /* a share this close to a whole number counts as that number */

void gauge_set_share(struct gauge *g, int node, double share, int64_t tolerance)
{
    struct gauge_node *n = &g->nodes[node];

    n->share = (int64_t)(share + 0.5 + ROUNDING_ERROR);
    n->low = (int64_t)(share + ROUNDING_ERROR) - tolerance;
    n->high = (int64_t)(share + 1 - ROUNDING_ERROR) + tolerance;
    gauge_add(g, node, 0);
}

void gauge_add(struct gauge *g, int node, int64_t amount)
{
    struct gauge_node *n = &g->nodes[node];
    uint64_t bit = node_bit(node);

    n->value += amount;
    g->below = n->value < n->low ? g->below | bit : g->below & ~bit;
    g->above = n->value > n->high ? g->above | bit : g->above & ~bit;
}

static inline double cost_of(int64_t value, int64_t low, int64_t high)
{
    double distance = (double)(value < low ? low - value : value > high ? value - high : 0);

    return distance * distance;
}

double gauge_add_cost(const struct gauge *g, int node, int64_t amount)
{
    const struct gauge_node *n = &g->nodes[node];

    return cost_of(n->value + amount, n->low, n->high) - cost_of(n->value, n->low, n->high);
}

double gauge_move_cost(const struct gauge *g, int from, int to, int64_t amount)
{
    return gauge_add_cost(g, from, -amount) + gauge_add_cost(g, to, amount);
}

bool gauge_move_helps(const struct gauge *g, int from, int to, int64_t amount)
{
    int64_t gap = gauge_excess(g, from) - gauge_excess(g, to);
    int64_t tolerance =
        MIN(g->nodes[from].high - g->nodes[from].share, g->nodes[to].high - g->nodes[to].share);

    /* Moving the whole gap would only exchange the two nodes' values. With this margin, the gap has to change by the whole tolerance
     * before the opposite move helps. */
    return amount > 0 && gap > tolerance && amount <= gap - tolerance / 2 &&
           gauge_move_cost(g, from, to, amount) < 0;
}

/* Like gauge_add_cost(), for a band of half the width. */
static double narrow_add_cost(const struct gauge_node *n, int64_t amount)
{
    int64_t low = (n->low + n->share) / 2, high = (n->high + n->share) / 2;

    return cost_of(n->value + amount, low, high) - cost_of(n->value, low, high);
}

bool gauge_move_harms(const struct gauge *g, int from, int to, int64_t amount)
{
    return gauge_move_cost(g, from, to, amount) > 0 ||
           narrow_add_cost(&g->nodes[from], -amount) + narrow_add_cost(&g->nodes[to], amount) > 0;
}
