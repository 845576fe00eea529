/* tools/admin/move_plan.c: a greedy planner that moves one replica at a time to the least loaded eligible node.
 *
 * WHY      Each step reduces the imbalance, so planning terminates and makes no needless moves. Preferred leaders are
 *          balanced last, because reordering the same replicas copies no data.
 * OWNER    No state; all memory is from the caller's arena.
 */
#include "tools/admin/move_plan.h"
#include "tools/admin/nodes.h"

static struct plan_node *node_of(const struct plan_world *w, int32_t id)
{
    for (int32_t i = 0; i < w->node_count; i++) {
        if (w->nodes[i].id == id) {
            return &w->nodes[i];
        }
    }
    return NULL;
}

static bool may_get(const struct plan_world *w, const struct plan_node *n)
{
    return n->takes && (w->only == NULL || w->only == n);
}

/* Whether any replica other than the one at index `but` is in this rack. */
static bool has_rack(const struct plan_world *w, const struct int32_array *replicas, int32_t but,
                     struct bytes rack)
{
    for (int32_t i = 0; i < replicas->len; i++) {
        const struct plan_node *n = node_of(w, replicas->at[i]);
        if (i != but && n != NULL && bytes_equal(n->rack, rack)) {
            return true;
        }
    }
    return false;
}

/* Returns the least loaded eligible node for the replica at index `at`, preferring a rack without other replicas, or NULL. */
static struct plan_node *place_for(const struct plan_world *w, const struct int32_array *replicas,
                                   int32_t at)
{
    const struct plan_node *now = node_of(w, replicas->at[at]);
    bool alone = now != NULL && !has_rack(w, replicas, at, now->rack);
    struct plan_node *best = NULL;
    bool best_alone = false;

    for (int32_t i = 0; i < w->node_count; i++) {
        struct plan_node *n = &w->nodes[i];
        if (!may_get(w, n) || numbers_have(replicas, n->id)) {
            continue;
        }
        bool own = !has_rack(w, replicas, at, n->rack);
        if (best == NULL || own > best_alone ||
            (own == best_alone && n->replicas < best->replicas)) {
            best = n;
            best_alone = own;
        }
    }
    return best != NULL && now != NULL && now->takes && alone && !best_alone ? NULL : best;
}

/* ---- steps for one partition ---- */

/* Creates a move with `to` equal to `from`, and adds its replicas to the nodes' counts. */
static struct move move_of(struct plan_world *w, struct bytes topic,
                           const struct metadata_response_partition *p)
{
    struct int32_array to = int32_array_new(w->arena, p->replica_nodes.len);

    for (int32_t r = 0; r < to.len; r++) {
        struct plan_node *n = node_of(w, p->replica_nodes.at[r]);
        to.at[r] = p->replica_nodes.at[r];
        if (n != NULL) {
            n->replicas++;
            n->firsts += r == 0;
        }
    }
    return (struct move){topic, p->partition_index, p->replica_nodes, to};
}

static struct move *moves_of_all(struct plan_world *w, int32_t *count)
{
    int32_t all = 0;

    for (int32_t i = 0; i < w->topics->len; i++) {
        all += w->topics->at[i].partitions.len;
    }
    struct move *moves = ARENA_ARRAY(w->arena, struct move, all);
    *count = 0;
    for (int32_t i = 0; moves != NULL && i < w->topics->len; i++) {
        const struct metadata_response_topic *t = &w->topics->at[i];
        for (int32_t k = 0; k < t->partitions.len; k++) {
            moves[(*count)++] = move_of(w, t->name, &t->partitions.at[k]);
        }
    }
    return moves;
}

static void replace(const struct plan_world *w, struct move *m, int32_t at, struct plan_node *to)
{
    struct plan_node *from = node_of(w, m->to.at[at]);

    if (from != NULL) {
        from->replicas--;
        from->firsts -= at == 0;
    }
    to->replicas++;
    to->firsts += at == 0;
    m->to.at[at] = to->id;
}

static bool is_internal(const struct plan_world *w, struct bytes topic)
{
    for (int32_t i = 0; i < w->topics->len; i++) {
        if (bytes_equal(w->topics->at[i].name, topic)) {
            return w->topics->at[i].is_internal;
        }
    }
    return false;
}

/* Whether at least one node will remain, and every remaining node already has a replica of the partition. */
static bool is_on_all_that_stay(const struct plan_world *w, const struct move *m)
{
    int32_t staying = 0;

    for (int32_t i = 0; i < w->node_count; i++) {
        if (!w->nodes[i].leaves && !numbers_have(&m->to, w->nodes[i].id)) {
            return false;
        }
        staying += !w->nodes[i].leaves;
    }
    return staying > 0;
}

static int32_t leave_nodes(const struct plan_world *w, struct move *m)
{
    int32_t stuck = 0;

    for (int32_t r = 0; r < m->to.len; r++) {
        const struct plan_node *n = node_of(w, m->to.at[r]);
        if (n != NULL && n->takes) {
            continue;
        }
        struct plan_node *to = place_for(w, &m->to, r);
        if (to != NULL) {
            replace(w, m, r, to);
        } else if (n != NULL && n->leaves && is_on_all_that_stay(w, m) &&
                   is_internal(w, m->topic)) {
            m->to.len--;
            memmove(&m->to.at[r], &m->to.at[r + 1], (size_t)(m->to.len - r) * sizeof(m->to.at[0]));
            r--;
        } else {
            stuck++;
        }
    }
    return stuck;
}

/* If several replicas share a rack, moves the one on the most loaded node to a rack without a replica of this partition. */
static bool spread_over_racks(const struct plan_world *w, struct move *m)
{
    const struct plan_node *fullest = NULL;
    struct plan_node *target = NULL;
    int32_t at = 0;

    for (int32_t r = 0; r < m->to.len; r++) {
        const struct plan_node *n = node_of(w, m->to.at[r]);
        struct plan_node *to = place_for(w, &m->to, r);

        if (n != NULL && to != NULL && has_rack(w, &m->to, r, n->rack) &&
            !has_rack(w, &m->to, r, to->rack) &&
            (fullest == NULL || n->replicas >= fullest->replicas)) {
            fullest = n;
            target = to;
            at = r;
        }
    }
    if (target != NULL) {
        replace(w, m, at, target);
    }
    return target != NULL;
}

static bool even_out(const struct plan_world *w, struct move *m)
{
    bool moved = false;

    for (int32_t r = 0; r < m->to.len; r++) {
        const struct plan_node *n = node_of(w, m->to.at[r]);
        struct plan_node *to = place_for(w, &m->to, r);
        if (n != NULL && to != NULL && to->replicas + 1 < n->replicas) {
            replace(w, m, r, to);
            moved = true;
        }
    }
    return moved;
}

/* Makes another replica the preferred leader if its node has at least two fewer preferred leaderships. */
static bool change_first(const struct plan_world *w, struct move *m)
{
    struct plan_node *first = m->to.len == 0 ? NULL : node_of(w, m->to.at[0]);

    for (int32_t r = 1; first != NULL && r < m->to.len; r++) {
        struct plan_node *other = node_of(w, m->to.at[r]);
        if (other != NULL && other->takes && other->firsts + 1 < first->firsts) {
            first->firsts--;
            other->firsts++;
            m->to.at[r] = first->id;
            m->to.at[0] = other->id;
            return true;
        }
    }
    return false;
}

/* Drops the moves that change nothing, and returns how many remain. */
static int32_t keep_changed(struct move *moves, int32_t count)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < count; i++) {
        const struct move *m = &moves[i];
        if (m->to.len > 0 &&
            (m->to.len != m->from.len ||
             memcmp(m->from.at, m->to.at, (size_t)m->to.len * sizeof(m->to.at[0])) != 0)) {
            moves[kept++] = *m;
        }
    }
    return kept;
}

/* ---- plans ---- */

struct move_plan plan_drain(struct plan_world *w)
{
    struct move_plan plan = {0};
    int32_t count;

    plan.at = moves_of_all(w, &count);
    for (int32_t i = 0; i < count; i++) {
        plan.stuck += leave_nodes(w, &plan.at[i]);
    }
    plan.count = keep_changed(plan.at, count);
    return plan;
}

struct move_plan plan_balance(struct plan_world *w)
{
    struct move_plan plan = {0};
    int32_t count;
    bool moved = true;

    plan.at = moves_of_all(w, &count);
    while (moved) {
        moved = false;
        for (int32_t i = 0; i < count; i++) {
            moved = spread_over_racks(w, &plan.at[i]) || moved;
        }
    }
    for (moved = true; moved;) {
        moved = false;
        for (int32_t i = 0; i < count; i++) {
            moved = even_out(w, &plan.at[i]) || moved;
        }
    }
    for (moved = true; moved;) {
        moved = false;
        for (int32_t i = 0; i < count; i++) {
            moved = change_first(w, &plan.at[i]) || moved;
        }
    }
    plan.count = keep_changed(plan.at, count);
    return plan;
}
