/* broker/placement/new_replicas.c: gives every partition its leader, then its successor, and then its other replicas.
 *
 * The early choices have the most freedom, so leaders and successors come out even. The balancing steps then correct what the last
 * choices left uneven, which costs nothing while the partitions do not exist.
 */
#include "broker/placement/new_replicas.h"

#include "broker/placement/layout.h"

/* Replaces the layout's sums, which cover one topic, with those of the cluster. */
static void read_tallies(struct layout *l, const struct new_replicas *r)
{
    int64_t others[PARTITION_REPLICA_COUNT_MAX + 1] = {0};

    l->roles[ROLE_REPLICA].total = l->roles[ROLE_LEADER].total = (struct gauge){0};
    for (int n = 0; n < l->node_count; n++) {
        memset(l->nodes[n].successors, 0, sizeof(l->nodes[n].successors));
    }
    for (const struct replica_tally *t = r->tallies; t != NULL && t < r->tallies + r->tally_count;
         t++) {
        int node = layout_find(l, t->node), successor = layout_find(l, t->successor);

        others[MIN(t->factor, (int32_t)PARTITION_REPLICA_COUNT_MAX)] += t->leaders;
        if (node != NO_NODE) {
            gauge_add(&l->roles[ROLE_REPLICA].total, node, t->replicas);
            gauge_add(&l->roles[ROLE_LEADER].total, node, t->leaders);
        }
        if (node != NO_NODE && successor != NO_NODE) {
            l->nodes[node].successors[successor] += t->leaders;
        }
    }
    for (int32_t i = 0; i < l->topics->count; i++) {
        others[l->topics->partitions[i].count]--;
    }
    shares_set_totals(l, others);
}

/* Breaks ties between leaders. The leaders of a small topic are not its followers. If the same nodes always led a topic together, they
 * would never be each other's successors. A small cluster keeps the order of the ids, which is easier to read. */
static uint32_t shuffled(const struct layout *l, const struct layout_partition *p, int node)
{
    const uint8_t key = (uint8_t)node;
    uint64_t round = (uint64_t)l->roles[ROLE_LEADER].total.nodes[node].value;

    return p->in->wanted > 1 && l->node_count > 2 * p->in->wanted && l->open->count < l->node_count
               ? (uint32_t)bytes_hash((struct bytes){&key, 1}, round)
               : 0;
}

static int choose_leader(const struct layout *l, const struct layout_partition *p)
{
    const struct role_gauges *g = &l->roles[ROLE_LEADER];
    struct rank best = RANK_WORST;
    int chosen = NO_NODE;

    for (uint64_t rest = l->members & l->up; rest != 0;) {
        int n = node_take(&rest);
        const struct rank r = {{
            !layout_fits(l, p, n, LEVEL_LIMIT),
            gauge_add_cost(&g->topic, n, 1),
            (double)gauge_excess(&g->total, n),
            (double)gauge_excess(&l->roles[ROLE_REPLICA].total, n),
            shuffled(l, p, n),
        }};

        chosen = rank_improves(&best, &r) ? n : chosen;
    }
    return chosen;
}

static int choose_follower(const struct layout *l, const struct layout_partition *p)
{
    uint64_t all = layout_candidates(p, l->members), up = all & l->up;
    bool keeps_majority = node_count_of(p->holders & ~l->up) < (p->in->wanted - 1) / 2;

    return choose_target(l, p, NO_NODE, p->stored == 0 && (keeps_majority || up == 0) ? all : up);
}

static void add_replicas_at(struct layout *l, int position)
{
    for (int32_t i = 0; i < l->open->count; i++) {
        struct layout_partition *p = &l->open->partitions[i];

        if (p->count != position || position >= p->in->wanted) {
            continue;
        }
        int node = position == 0 ? choose_leader(l, p) : choose_follower(l, p);
        if (node != NO_NODE) {
            layout_move(l, p, NO_NODE, node, (struct cause){PLANNER_REASON_REPLICA_COUNT, NO_NODE});
        }
    }
}

static void report(const struct layout *l, const struct layout_partition *p,
                   const struct new_replicas *r)
{
    int32_t ids[PARTITION_REPLICA_COUNT_MAX], front = 0, back = p->count;

    for (int i = 0; i < p->count; i++) {
        ids[node_in(l->up | p->stored, p->nodes[i]) ? front++ : --back] = l->nodes[p->nodes[i]].id;
    }
    r->placed(r->context, (int32_t)(p->in - l->open->in->partitions), ids, p->count);
}

bool new_replicas_place(const struct new_replicas *r, struct arena *scratch)
{
    struct layout *l = layout_new(&r->input, scratch);

    if (l == NULL) {
        return false;
    }
    ASSERT(r->input.topic_count == 1);
    read_tallies(l, r);
    layout_open(l, l->topics);
    for (int position = 0; position < PARTITION_REPLICA_COUNT_MAX; position++) {
        add_replicas_at(l, position);
    }
    spread_role(l, ROLE_REPLICA);
    spread_role(l, ROLE_LEADER);
    spread_successors(l);
    for (int32_t i = 0; i < l->open->count; i++) {
        if (l->open->partitions[i].changed) {
            report(l, &l->open->partitions[i], r);
        }
    }
    return true;
}
