/* tools/admin/replica_plan.c: adds or removes one replica at a time until a partition has the requested number.
 *
 * OWNER    No state; results live in the arena of struct plan_world.
 */
#include "tools/admin/replica_plan.h"

#include "tools/admin/nodes.h"

/* Bit positions of the criteria in a node's score. A higher bit outweighs all lower bits, and the replica count in bits 0 to 31. */
enum { RANK_NOT_PREFERRED = 32, RANK_RACK = 33, RANK_UNHEALTHY = 34 };

static int64_t rank(bool holds, int bit)
{
    return holds ? INT64_C(1) << bit : 0;
}

static struct plan_node *node_of(const struct plan_world *w, int32_t id)
{
    for (int32_t i = 0; i < w->node_count; i++) {
        if (w->nodes[i].id == id) {
            return &w->nodes[i];
        }
    }
    return NULL;
}

static bool shares_rack(const struct plan_world *w, const struct int32_array *replicas,
                        const struct plan_node *node)
{
    for (int32_t i = 0; node->rack.len > 0 && i < replicas->len; i++) {
        const struct plan_node *other = node_of(w, replicas->at[i]);
        if (other != NULL && other != node && bytes_equal(other->rack, node->rack)) {
            return true;
        }
    }
    return false;
}

/* Returns false if no eligible node is left. */
static bool add_replica(struct plan_world *w, struct int32_array *replicas)
{
    struct plan_node *best = NULL;
    int64_t best_cost = INT64_MAX;

    for (int32_t i = 0; i < w->node_count; i++) {
        struct plan_node *n = &w->nodes[i];
        int64_t cost = rank(shares_rack(w, replicas, n), RANK_RACK) + n->replicas;
        if (n->takes && !numbers_have(replicas, n->id) && cost < best_cost) {
            best = n;
            best_cost = cost;
        }
    }
    if (best != NULL) {
        best->replicas++;
        replicas->at[replicas->len++] = best->id;
    }
    return best != NULL;
}

static void remove_replica(struct plan_world *w, const struct metadata_response_partition *p,
                           struct int32_array *replicas)
{
    int32_t worst = 0;
    int64_t worst_score = INT64_MIN;

    for (int32_t i = 0; i < replicas->len; i++) {
        const struct plan_node *n = node_of(w, replicas->at[i]);
        int64_t score =
            n == NULL ? INT64_MAX
                      : rank(!n->takes || !numbers_have(&p->isr_nodes, n->id), RANK_UNHEALTHY) +
                            rank(shares_rack(w, replicas, n), RANK_RACK) +
                            rank(i > 0, RANK_NOT_PREFERRED) + n->replicas;
        if (score > worst_score) {
            worst = i;
            worst_score = score;
        }
    }
    struct plan_node *removed = node_of(w, replicas->at[worst]);
    if (removed != NULL) {
        removed->replicas--;
    }
    replicas->len--;
    memmove(replicas->at + worst, replicas->at + worst + 1,
            (size_t)(replicas->len - worst) * sizeof(*replicas->at));
}

void plan_replication_factor(struct plan_world *w, const struct metadata_response_topic *topic,
                             int32_t factor, struct move_plan *plan)
{
    ASSERT(factor > 0);
    for (int32_t i = 0; i < topic->partitions.len; i++) {
        const struct metadata_response_partition *p = &topic->partitions.at[i];
        struct int32_array to = int32_array_new(w->arena, p->replica_nodes.len + w->node_count);
        if (p->replica_nodes.len == factor || to.len == 0) {
            continue;
        }
        for (to.len = 0; to.len < p->replica_nodes.len; to.len++) {
            to.at[to.len] = p->replica_nodes.at[to.len];
        }
        while (to.len > factor) {
            remove_replica(w, p, &to);
        }
        while (to.len < factor && add_replica(w, &to)) {
        }
        plan->stuck += to.len < factor;
        plan->at[plan->count++] =
            (struct move){topic->name, p->partition_index, p->replica_nodes, to};
    }
}
