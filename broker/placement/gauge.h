/* broker/placement/gauge.h: measures how evenly one quantity, such as bytes or leaders, is spread over the nodes.
 *
 * Each node has a value, and a band around its fair share. The gauge's cost is the sum of the squared distances of the values from
 * their bands. It is 0 in a balanced cluster. If a node cannot reach its band, the cost is lowest when the others share the rest evenly.
 */
#pragma once

#include "base/base.h"

/* Nodes are indexes below NODE_SET_MAX. A set of nodes is a uint64_t with one bit for each. */
enum { NODE_SET_MAX = 64 };

static inline uint64_t node_bit(int node)
{
    return (uint64_t)1 << node;
}

static inline bool node_in(uint64_t set, int node)
{
    return (set & node_bit(node)) != 0;
}

static inline int node_count_of(uint64_t set)
{
    return set == 0 ? 0
                    : __builtin_popcountll(
                          set); /* a library call on some CPUs, and most sets are empty */
}

/* Removes the lowest node from a set that is not empty, and returns it. */
static inline int node_take(uint64_t *set)
{
    int node = __builtin_ctzll(*set);

    *set &= *set - 1;
    return node;
}

struct gauge {
    struct gauge_node {
        int64_t value, share;
        int64_t low, high; /* the band, inclusive */
    } nodes[NODE_SET_MAX];
    uint64_t below, above; /* the nodes that are outside their bands */
};

/* The band reaches `tolerance` beyond the whole numbers next to `share`. */
void gauge_set_share(struct gauge *g, int node, double share, int64_t tolerance);
void gauge_add(struct gauge *g, int node, int64_t amount);

static inline int64_t gauge_excess(const struct gauge *g, int node)
{
    return g->nodes[node].value - g->nodes[node].share;
}

/* These return the change of the cost, which is negative for an improvement. `amount` may be negative. */
double gauge_add_cost(const struct gauge *g, int node, int64_t amount);
double gauge_move_cost(const struct gauge *g, int from, int to, int64_t amount);

/* For measured quantities, which fluctuate. Both leave a margin, so that a small change does not reverse a move. */
bool gauge_move_helps(const struct gauge *g, int from, int to, int64_t amount);
bool gauge_move_harms(const struct gauge *g, int from, int to, int64_t amount);
