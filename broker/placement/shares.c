/* broker/placement/shares.c: computes each node's fair share of replicas and leaders.
 *
 * Replicas are shared in proportion to the disks' sizes, and leaders equally, as far as the rules allow: a node has at most one replica
 * of a partition, racks get equal numbers of them, and a leader needs a replica. So the only node of one of three racks has a share of
 * all partitions with three replicas, and the planner does not try to relieve it.
 */
#include "broker/placement/layout.h"

enum { BISECTIONS = 48, COUNT_TOLERANCE_PERCENT = 4 };

/* How far a node's load may be from its share. Traffic fluctuates more than bytes do. */
struct tolerance {
    int64_t percent, at_least;
};
static const struct tolerance load_tolerances[ROLE_COUNT] = {
    [ROLE_REPLICA] = {8, 1 << 20}, [ROLE_LEADER] = {20, 64 << 10}};

struct claim {
    double weight, least, most;
};

/* Divides `total` among the claims of `nodes` in proportion to their weights, but within each claim's bounds. */
static void divide(double total, uint64_t nodes, const struct claim *claims, double *out)
{
    double low = 0, high = 0; /* bounds for the share of one unit of weight */

    for (uint64_t rest = nodes; rest != 0;) {
        const struct claim *c = &claims[node_take(&rest)];

        high = MAX(high, c->most / c->weight);
    }
    for (int i = 0; i < BISECTIONS; i++) {
        double middle = (low + high) / 2, sum = 0;

        for (uint64_t rest = nodes; rest != 0;) {
            int n = node_take(&rest);
            double share = MAX(middle * claims[n].weight, claims[n].least);

            out[n] = MIN(share, claims[n].most);
            sum += out[n];
        }
        low = sum < total ? middle : low;
        high = sum < total ? high : middle;
    }
}

/* A disk of unknown size counts as an average one. */
static void claim_by_capacity(const struct layout *l, struct claim *claims)
{
    double sum = 0;
    int known = 0;

    for (int n = 0; n < l->node_count; n++) {
        if (node_in(l->members, n) && l->nodes[n].capacity != PLANNER_UNKNOWN) {
            sum += (double)l->nodes[n].capacity;
            known++;
        }
    }
    for (uint64_t rest = l->members; rest != 0;) {
        int n = node_take(&rest);
        int64_t capacity = l->nodes[n].capacity;

        claims[n] = (struct claim){
            .weight = capacity == PLANNER_UNKNOWN ? 1 : (double)capacity * known / sum, .most = 1};
    }
}

/* Returns the number of a partition's replicas that every rack gets, if it has that many nodes. Some racks get one more. */
static int replicas_per_rack(const struct layout *l, uint64_t racks, int replicas)
{
    int level = 0;

    for (int placed = 0; level < replicas; level++) {
        for (uint64_t rest = racks; rest != 0;) {
            placed += layout_in_rack(l, l->members, node_take(&rest)) > level;
        }
        if (placed > replicas) {
            break;
        }
    }
    return level;
}

static void share_replicas(const struct layout *l, int replicas, double *out)
{
    struct claim nodes[NODE_SET_MAX] = {0}, of_racks[NODE_SET_MAX] = {0};
    double rack_shares[NODE_SET_MAX] = {0};
    uint64_t racks = 0; /* a rack is represented by its first node */

    claim_by_capacity(l, nodes);
    for (uint64_t rest = l->members; rest != 0;) {
        int n = node_take(&rest), rack = __builtin_ctzll(l->nodes[n].rack);

        racks |= node_bit(rack);
        of_racks[rack].weight += nodes[n].weight;
    }
    int level = replicas_per_rack(l, racks, replicas);

    for (uint64_t rest = racks; rest != 0;) {
        int rack = node_take(&rest), size = layout_in_rack(l, l->members, rack);

        of_racks[rack].least = MIN(size, level);
        of_racks[rack].most = MIN(size, level + 1);
    }
    divide(replicas, racks, of_racks, rack_shares);
    for (uint64_t rest = racks; rest != 0;) {
        int rack = node_take(&rest);

        divide(rack_shares[rack], l->members & l->nodes[rack].rack, nodes, out);
    }
}

static const struct shares *shares_of(struct layout *l, int replicas)
{
    struct shares *s = &l->shares[replicas];

    if (!s->computed) {
        struct claim leaders[NODE_SET_MAX] = {0};

        share_replicas(l, replicas, s->of[ROLE_REPLICA]);
        for (int n = 0; n < l->node_count; n++) {
            leaders[n] = (struct claim){.weight = 1, .most = s->of[ROLE_REPLICA][n]};
        }
        divide(1, l->members, leaders, s->of[ROLE_LEADER]);
        s->computed = true;
    }
    return s;
}

/* A sum over partitions, kept apart by their wanted number of replicas. */
struct amounts {
    double by_replicas[PARTITION_REPLICA_COUNT_MAX + 1];
};

static void set_bands(struct layout *l, enum role role, struct gauge *g, const struct amounts *a,
                      struct tolerance t)
{
    double sums[NODE_SET_MAX] = {0};

    for (int replicas = 1; replicas <= PARTITION_REPLICA_COUNT_MAX; replicas++) {
        const struct shares *s = a->by_replicas[replicas] > 0 ? shares_of(l, replicas) : NULL;

        for (int n = 0; s != NULL && n < l->node_count; n++) {
            sums[n] += a->by_replicas[replicas] * s->of[role][n];
        }
    }
    for (int n = 0; n < l->node_count; n++) {
        gauge_set_share(g, n, sums[n], MAX((int64_t)(sums[n] + 0.5) * t.percent / 100, t.at_least));
    }
}

void shares_set_totals(struct layout *l,
                       const int64_t other_partitions[PARTITION_REPLICA_COUNT_MAX + 1])
{
    struct amounts counts = {0}, loads[ROLE_COUNT] = {0};

    for (int i = 0; other_partitions != NULL && i <= PARTITION_REPLICA_COUNT_MAX; i++) {
        counts.by_replicas[i] = (double)other_partitions[i];
    }
    for (int32_t t = 0; t < l->in->topic_count; t++) {
        for (int32_t i = 0; i < l->topics[t].count; i++) {
            const struct layout_partition *p = &l->topics[t].partitions[i];

            counts.by_replicas[p->in->wanted]++;
            loads[ROLE_REPLICA].by_replicas[p->in->wanted] += (double)p->load[ROLE_REPLICA];
            loads[ROLE_LEADER].by_replicas[p->in->wanted] += (double)p->load[ROLE_LEADER];
        }
    }
    for (enum role role = 0; role < ROLE_COUNT; role++) {
        set_bands(l, role, &l->roles[role].total, &counts,
                  (struct tolerance){COUNT_TOLERANCE_PERCENT, 0});
        set_bands(l, role, &l->roles[role].load, &loads[role], load_tolerances[role]);
    }
}

void shares_set_topic(struct layout *l)
{
    struct amounts counts = {0};

    for (int32_t i = 0; i < l->open->count; i++) {
        counts.by_replicas[l->open->partitions[i].in->wanted]++;
    }
    for (enum role role = 0; role < ROLE_COUNT; role++) {
        set_bands(l, role, &l->roles[role].topic, &counts, (struct tolerance){0});
    }
}
