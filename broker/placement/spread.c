/* broker/placement/spread.c: goals 4 to 6, which even out one role: replicas and their bytes, or leaders and their traffic.
 *
 * STABLE   Each change lowers the cost of one gauge, and does not raise that of a more important one. So no sequence of changes returns
 *          to an earlier layout, within one plan or over several.
 * DIRECT   The steps run twice. The first time, replicas are copied only from nodes that began above their share to the others.
 *          That is usually enough after a node has joined, and copies the least. The second time, all moves are allowed.
 */
#include "broker/placement/layout.h"

enum {
    PARTNERS_MAX = 128, /* partitions that are considered for an exchange with one partition */
    SMALL_BYTES = 1 << 20,
};

enum step {
    STEP_TOPIC,    /* even out the open topic */
    STEP_LOAD,     /* even out the load by single moves */
    STEP_EXCHANGE, /* even out the load by exchanging a large and a small partition of one topic */
    STEP_TOTAL,    /* even out the counts over all topics */
    STEP_COUNT,
};

struct spread {
    struct layout *layout;
    enum role role;
    const struct role_gauges *gauges;
    enum step step;
    bool direct;
    uint64_t receivers;
};

/* Returns the gauge that the current step improves. */
static const struct gauge *gauge_of(const struct spread *s)
{
    return s->step == STEP_TOPIC   ? &s->gauges->topic
           : s->step == STEP_TOTAL ? &s->gauges->total
                                   : &s->gauges->load;
}

static bool is_even(const struct spread *s)
{
    return ((gauge_of(s)->above | gauge_of(s)->below) & s->layout->members & s->layout->up) == 0;
}

static uint64_t targets_of(const struct spread *s, const struct layout_partition *p, int from)
{
    if (s->role == ROLE_LEADER) {
        return p->holders & s->layout->members & ~node_bit(from);
    }
    if (s->direct && node_in(s->receivers & p->stored, from)) {
        return 0;
    }
    return layout_targets(s->layout, p, from) & (s->receivers | p->stored);
}

/* A move can lower the cost only if one of its nodes is outside its band. */
static uint64_t useful_targets_of(const struct spread *s, const struct layout_partition *p,
                                  int from)
{
    uint64_t useful = node_in(gauge_of(s)->above, from) ? UINT64_MAX : gauge_of(s)->below;

    return useful == 0 ? 0 : useful & targets_of(s, p, from);
}

static bool fits(const struct spread *s, const struct layout_partition *p, int to)
{
    return s->role == ROLE_LEADER || layout_fits(s->layout, p, to, LEVEL_BALANCE);
}

/* Returns the number of copies that the move adds to the plan: -1, 0 or 1. */
static int added_copies(const struct spread *s, const struct layout_partition *p, int from, int to)
{
    return s->role == ROLE_LEADER ? 0 : node_in(p->stored, from) - node_in(p->stored, to);
}

/* `busier` is the node that the change relieves. */
static void apply(struct spread *s, struct layout_partition *p, int from, int to, int busier)
{
    bool by_load = gauge_of(s) == &s->gauges->load;

    if (s->role == ROLE_LEADER) {
        layout_reorder(
            s->layout, p, to, 0,
            (struct cause){by_load ? PLANNER_REASON_TRAFFIC : PLANNER_REASON_LEADERS, busier});
    } else {
        layout_move(
            s->layout, p, from, to,
            (struct cause){by_load ? PLANNER_REASON_BYTES : PLANNER_REASON_REPLICAS, busier});
    }
}

/* ---- single moves ---- */

static bool move_helps(const struct spread *s, const struct layout_partition *p, int from, int to)
{
    const struct role_gauges *g = s->gauges;
    const struct gauge_node *source = &gauge_of(s)->nodes[from], *target = &gauge_of(s)->nodes[to];
    int64_t load = p->load[s->role];

    if (s->direct && (source->value <= source->low || target->value >= target->high)) {
        return false;
    }
    if (s->step == STEP_TOPIC) {
        return gauge_move_cost(&g->topic, from, to, 1) < 0;
    }
    if (s->step == STEP_LOAD) {
        return gauge_move_helps(&g->load, from, to, load) &&
               gauge_move_cost(&g->topic, from, to, 1) <= 0;
    }
    /* A mere count is not worth copying a large replica. */
    return (s->role == ROLE_LEADER || load <= g->mean_load + SMALL_BYTES) &&
           gauge_move_cost(&g->total, from, to, 1) < 0 &&
           gauge_move_cost(&g->topic, from, to, 1) <= 0 &&
           !gauge_move_harms(&g->load, from, to, load);
}

static void move_best(struct spread *s, struct layout_partition *p)
{
    const struct role_gauges *g = s->gauges;
    struct rank best = RANK_WORST;
    int best_from = NO_NODE, best_to = NO_NODE;

    for (uint64_t sources = layout_sources(s->layout, p, s->role); sources != 0;) {
        int from = node_take(&sources);

        for (uint64_t targets = useful_targets_of(s, p, from); targets != 0;) {
            int to = node_take(&targets);

            if (!move_helps(s, p, from, to) || !fits(s, p, to)) {
                continue;
            }
            const struct rank r = {{
                gauge_move_cost(&g->topic, from, to, 1),
                added_copies(s, p, from, to),
                p->load[s->role] > 0
                    ? (double)(gauge_excess(&g->load, to) - gauge_excess(&g->load, from))
                    : 0,
                (double)(gauge_excess(&g->total, to) - gauge_excess(&g->total, from)),
                from == p->nodes[0],
                s->layout->nodes[p->nodes[0]].successors[to],
            }};
            if (rank_improves(&best, &r)) {
                best_from = from;
                best_to = to;
            }
        }
    }
    if (best_from != NO_NODE) {
        apply(s, p, best_from, best_to, best_from);
    }
}

/* ---- exchanges ---- */

/* Exchanges the role of `from` in the partition at `index` for that in a smaller partition. Returns false if none helps. */
static bool exchange_from(struct spread *s, int32_t index, int from)
{
    const struct gauge *g = &s->gauges->load;
    struct layout_partition *p = layout_sample(s->layout->open, index), *partner = NULL;
    uint64_t targets = gauge_excess(g, from) > 0 ? useful_targets_of(s, p, from) : 0;
    int32_t count = MIN(s->layout->open->count, (int32_t)PARTNERS_MAX);
    struct rank best = RANK_WORST;
    int best_to = NO_NODE;

    for (int32_t i = 1; targets != 0 && i < count; i++) {
        struct layout_partition *q = layout_sample(s->layout->open, index + i);
        int64_t gain = p->load[s->role] - q->load[s->role];

        /* Two partitions of nearly the same size are not worth two copies. */
        if ((q->holders & targets) == 0 || gain <= p->load[s->role] / 4) {
            continue;
        }
        for (uint64_t rest = layout_sources(s->layout, q, s->role) & targets; rest != 0;) {
            int to = node_take(&rest);

            if (!gauge_move_helps(g, from, to, gain) || !fits(s, p, to) || !fits(s, q, from) ||
                !node_in(targets_of(s, q, to), from)) {
                continue;
            }
            const struct rank r = {{added_copies(s, p, from, to) + added_copies(s, q, to, from),
                                    gauge_move_cost(g, from, to, gain)}};
            if (rank_improves(&best, &r)) {
                partner = q;
                best_to = to;
            }
        }
    }
    if (partner != NULL) {
        apply(s, p, from, best_to, from);
        apply(s, partner, best_to, from, from);
    }
    return partner != NULL;
}

static void exchange_best(struct spread *s, int32_t index)
{
    const struct layout_partition *p = layout_sample(s->layout->open, index);
    uint64_t sources = p->load[s->role] > 0 ? layout_sources(s->layout, p, s->role) : 0;

    for (bool done = false; sources != 0 && !done;) {
        done = exchange_from(s, index, node_take(&sources));
    }
}

/* ---- chains of leaders ---- */

/* A node that leads too much of a topic may share no partition with one that leads too little. Leaderships then pass along a chain of
 * nodes, which a breadth-first search finds. next[n] has the nodes that could take a leadership from n. */
static bool pass_along_chain(struct spread *s, int first, const uint64_t *next)
{
    int queue[NODE_SET_MAX] = {first}, before[NODE_SET_MAX] = {0}, count = 1, last = NO_NODE;
    uint64_t seen = node_bit(first);

    for (int i = 0; i < count && last == NO_NODE; i++) {
        for (uint64_t rest = next[queue[i]] & ~seen; rest != 0 && last == NO_NODE;) {
            int n = node_take(&rest);

            seen |= node_bit(n);
            before[n] = queue[i];
            queue[count++] = n;
            last = gauge_move_cost(&s->gauges->topic, first, n, 1) < 0 ? n : NO_NODE;
        }
    }
    for (int to = last; to != NO_NODE && to != first; to = before[to]) {
        struct layout_partition *p = s->layout->open->partitions;

        ASSERT(before[to] >= 0);
        while (!node_in(p->holders, to) ||
               !node_in(layout_sources(s->layout, p, ROLE_LEADER), before[to])) {
            p++;
        }
        apply(s, p, before[to], to, first);
    }
    return last != NO_NODE;
}

static bool find_chain(struct spread *s)
{
    const struct layout_topic *t = s->layout->open;
    uint64_t next[NODE_SET_MAX] = {0}, leaders = 0;
    bool found = false;

    for (const struct layout_partition *p = t->partitions; p < t->partitions + t->count; p++) {
        if (layout_sources(s->layout, p, ROLE_LEADER) != 0) {
            leaders |= node_bit(p->nodes[0]);
            next[p->nodes[0]] |= targets_of(s, p, p->nodes[0]);
        }
    }
    while (leaders != 0 && !found) {
        found = pass_along_chain(s, node_take(&leaders), next);
    }
    return found;
}

/* ---- the steps ---- */

static void visit_partitions(struct spread *s)
{
    for (int32_t i = 0; i < s->layout->open->count && !is_even(s); i++) {
        if (s->step == STEP_EXCHANGE) {
            exchange_best(s, i);
        } else {
            move_best(s, layout_sample(s->layout->open, i));
        }
    }
}

static void spread_topic(struct spread *s)
{
    int64_t before = -1;
    bool chains = s->role == ROLE_LEADER && !s->direct;

    for (int pass = 0; pass < PASSES_MAX && before != s->layout->changes; pass++) {
        before = s->layout->changes;
        visit_partitions(s);
    }
    for (int i = 0; chains && i < NODE_SET_MAX && !is_even(s); i++) {
        chains = find_chain(s);
    }
}

static void run_steps(struct spread *s)
{
    struct layout *l = s->layout;
    int64_t before = -1;

    s->step = STEP_TOPIC;
    for (int32_t t = 0; t < l->in->topic_count; t++) {
        layout_open(l, &l->topics[t]);
        spread_topic(s);
    }
    for (int pass = 0; pass < PASSES_MAX && before != l->changes; pass++) {
        before = l->changes;
        for (s->step = STEP_LOAD; s->step < STEP_COUNT; s->step++) {
            for (int32_t t = 0; t < l->in->topic_count && !is_even(s); t++) {
                layout_open(l, &l->topics[t]);
                visit_partitions(s);
            }
        }
    }
}

/* Returns the gauge by which nodes count as below their share for direct moves. Late in a node's growth, which replicas happen to have
 * moved first decides whether its bytes are above or below. Only the counts then still show the direction of the earlier plan. */
static const struct gauge *direction_of(const struct spread *s)
{
    bool by_load = s->role == ROLE_LEADER;

    for (int n = 0; n < s->layout->node_count; n++) {
        by_load = by_load || s->gauges->load.nodes[n].value < s->gauges->load.nodes[n].share / 2;
    }
    return by_load && s->gauges->mean_load > 0 ? &s->gauges->load : &s->gauges->total;
}

void spread_role(struct layout *l, enum role role)
{
    struct spread s = {.layout = l, .role = role, .gauges = &l->roles[role], .direct = true};
    const struct gauge *g = direction_of(&s);

    for (int n = 0; n < l->node_count; n++) {
        s.receivers |= gauge_excess(g, n) < 0 ? node_bit(n) : 0;
    }
    run_steps(&s);
    if (role == ROLE_REPLICA && l->has_running_moves) {
        return; /* when those end, their partitions may offer direct moves */
    }
    s.direct = false;
    s.receivers = UINT64_MAX;
    run_steps(&s);
}
