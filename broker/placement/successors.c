/* broker/placement/successors.c: goal 7, which spreads a node's leaderships over many nodes when it stops.
 *
 * A partition's second replica is its successor. Reordering the followers costs nothing, and is usually enough. Replicas are copied
 * only if a node shares its partitions with too few others. No change here raises the cost of a gauge.
 */
#include "broker/placement/layout.h"

enum {
    GAIN_PERCENT = 20,  /* a node may gain this many leaders when another stops */
    PARTNERS_MAX = 128, /* partitions that are considered for an exchange with one partition */
};

/* Returns how many of the leader's partitions may have one successor. In a small cluster, even a perfect spread gives more than
 * GAIN_PERCENT. A copy needs a clear excess over that spread. */
static int64_t limit_of(const struct layout *l, int leader, int successor, bool for_copy)
{
    const struct gauge *leaders = &l->roles[ROLE_LEADER].total;
    uint64_t other_racks = l->members & ~l->nodes[leader].rack;
    int64_t choices =
        MAX(node_count_of(other_racks != 0 ? other_racks : l->members & ~node_bit(leader)), 1);

    ASSERT(choices > 0);
    int64_t even = (leaders->nodes[leader].value + choices - 1) / choices;

    even += for_copy ? (even + 2) / 3 : 0;
    return MAX(even, leaders->nodes[successor].value * GAIN_PERCENT / 100);
}

/* Returns how many more of the leader's partitions may have this successor. It is negative if there are too many. */
static int64_t slack_of(const struct layout *l, int leader, int successor, bool for_copy)
{
    return limit_of(l, leader, successor, for_copy) - l->nodes[leader].successors[successor];
}

static struct cause cause_of(const struct layout_partition *p)
{
    return (struct cause){PLANNER_REASON_FAILOVER, p->nodes[0]};
}

static uint64_t overloading_leaders(const struct layout *l)
{
    uint64_t found = 0;

    for (int leader = 0; leader < l->node_count; leader++) {
        for (int n = 0; n < l->node_count; n++) {
            found |= l->nodes[leader].successors[n] > 1 && slack_of(l, leader, n, false) < 0
                         ? node_bit(leader)
                         : 0;
        }
    }
    return found;
}

static void reorder_followers(struct layout *l, struct layout_topic *t, struct layout_partition *p)
{
    int best = p->nodes[1];
    int64_t most = slack_of(l, p->nodes[0], best, true) + 1;

    for (int i = 2; i < p->count; i++) {
        int64_t slack = slack_of(l, p->nodes[0], p->nodes[i], true);

        if (slack > most && node_in(l->members, p->nodes[i])) {
            best = p->nodes[i];
            most = slack;
        }
    }
    if (best != p->nodes[1]) {
        layout_open(l, t);
        layout_reorder(l, p, best, 1, cause_of(p));
    }
}

static bool can_replace_follower(const struct layout *l, const struct layout_partition *p, int from,
                                 int to)
{
    return from != p->nodes[0] && node_in(layout_sources(l, p, ROLE_REPLICA), from) &&
           node_in(layout_targets(l, p, from), to) && layout_fits(l, p, to, LEVEL_BALANCE) &&
           (from != p->nodes[1] || slack_of(l, p->nodes[0], to, true) > 0);
}

/* Gives `p` one of `targets` as its successor, and another partition of the topic the old successor. All counts stay the same. */
static void exchange_successor(struct layout *l, struct layout_partition *p, uint64_t targets)
{
    struct layout_partition *partner = NULL;
    struct rank best = RANK_WORST;
    int from = p->nodes[1], best_to = NO_NODE;

    for (int32_t i = 0; targets != 0 && i < MIN(l->open->count, (int32_t)PARTNERS_MAX); i++) {
        struct layout_partition *q = layout_sample(l->open, p - l->open->partitions + i);

        for (uint64_t rest = q->holders & targets; rest != 0;) {
            int to = node_take(&rest);

            if (gauge_move_harms(&l->roles[ROLE_REPLICA].load, from, to,
                                 p->load[ROLE_REPLICA] - q->load[ROLE_REPLICA]) ||
                !can_replace_follower(l, q, to, from)) {
                continue;
            }
            bool helps_both = to == q->nodes[1] && slack_of(l, q->nodes[0], to, true) < 0;
            const struct rank r = {
                {!helps_both, l->nodes[p->nodes[0]].successors[to], (double)q->bytes}};
            if (rank_improves(&best, &r)) {
                partner = q;
                best_to = to;
            }
        }
    }
    if (partner != NULL) {
        layout_move(l, p, from, best_to, cause_of(p));
        layout_move(l, partner, best_to, from, cause_of(p));
    }
}

static void replace_successor(struct layout *l, struct layout_partition *p)
{
    const struct role_gauges *g = &l->roles[ROLE_REPLICA];
    int from = p->nodes[1];
    uint64_t targets = 0, harmless = 0;

    for (uint64_t rest = layout_targets(l, p, from); rest != 0;) {
        int to = node_take(&rest);

        targets |= can_replace_follower(l, p, from, to) ? node_bit(to) : 0;
        if (gauge_move_cost(&g->topic, from, to, 1) <= 0 &&
            gauge_move_cost(&g->total, from, to, 1) <= 0 &&
            !gauge_move_harms(&g->load, from, to, p->load[ROLE_REPLICA])) {
            harmless |= targets & node_bit(to);
        }
    }
    if (harmless != 0) {
        layout_move(l, p, from, choose_target(l, p, from, harmless), cause_of(p));
    } else {
        exchange_successor(l, p, targets);
    }
}

static void reorder_all(struct layout *l)
{
    uint64_t leaders = overloading_leaders(l);

    for (struct layout_topic *t = l->topics; t < l->topics + l->in->topic_count; t++) {
        for (struct layout_partition *p = t->partitions; p < t->partitions + t->count; p++) {
            if (p->count > 2 && (p->changed || node_in(leaders, p->nodes[0])) &&
                layout_sources(l, p, ROLE_LEADER) != 0) {
                reorder_followers(l, t, p);
            }
        }
    }
}

/* Small partitions go first, because they are the cheapest to copy. A cluster that is too small for two separate sets of replicas
 * has enough overlap anyway. */
static void replace_all(struct layout *l)
{
    for (int32_t t = l->in->topic_count - 1; t >= 0; t--) {
        for (int32_t i = l->topics[t].count - 1; i >= 0; i--) {
            struct layout_partition *p = &l->topics[t].partitions[i];

            if (p->count > 1 && node_count_of(l->members) >= 2 * p->count &&
                layout_sources(l, p, ROLE_REPLICA) != 0 &&
                slack_of(l, p->nodes[0], p->nodes[1], true) < 0) {
                layout_open(l, &l->topics[t]);
                replace_successor(l, p);
            }
        }
    }
}

void spread_successors(struct layout *l)
{
    int64_t before = -1;

    for (int pass = 0; pass < PASSES_MAX && before != l->changes; pass++) {
        before = l->changes;
        reorder_all(l);
        if (before == l->changes &&
            !l->has_running_moves) { /* those may only need a new order when they end */
            replace_all(l);
        }
    }
}
