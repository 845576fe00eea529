/* broker/balancer/preview.c: turns a plan into the response of AlterBalancer.
 *
 * REFUSAL  An intent is refused if its own replicas lack nodes or space. Any other obstacle, such as an election, may pass by itself.
 *          It is reported as a message without an error. The intent's own obstacle is preferred, and a new replication factor gets no other.
 */
#include "broker/balancer/preview.h"

#include "base/array.h"
#include "base/sort.h"

#include <stdlib.h>

enum { LISTED_MOVES_MAX = 10000 };

/* In the order in which the message prefers them. */
enum relevance { OBSTACLE_OF_OTHERS, OBSTACLE_MAY_PASS, OBSTACLE_REFUSES };

static bool is_own(const struct proposal *p, const struct planner_refusal *r)
{
    if (r->reason == PLANNER_REASON_REPLICA_COUNT) {
        return p->action == BALANCER_SET_FACTOR;
    }
    return p->action == BALANCER_DRAIN && r->node == p->node &&
           r->reason != PLANNER_REASON_DISK_FULL;
}

static enum relevance relevance_of(const struct proposal *p, const struct planner_refusal *r)
{
    if (!is_own(p, r)) {
        return OBSTACLE_OF_OTHERS;
    }
    return r->obstacle == PLANNER_TOO_FEW_NODES || r->obstacle == PLANNER_NO_SPACE
               ? OBSTACLE_REFUSES
               : OBSTACLE_MAY_PASS;
}

static void name_obstacle(const struct proposal *p, const struct planner_plan *plan,
                          struct arena *arena, struct alter_balancer_response *out)
{
    const struct planner_refusal *best = NULL;

    for (int32_t i = 0; i < plan->refusal_count; i++) {
        if (best == NULL || relevance_of(p, &plan->refusals[i]) > relevance_of(p, best)) {
            best = &plan->refusals[i];
        }
    }
    /* A partition that blocks a drain may be listed under another node. */
    if (best != NULL && (p->action != BALANCER_SET_FACTOR || is_own(p, best))) {
        out->error_code =
            relevance_of(p, best) == OBSTACLE_REFUSES ? KAFKA_POLICY_VIOLATION : KAFKA_NONE;
        out->error_message = planner_refusal_text(best, arena);
    }
}

static int compare_moves(const void *a, const void *b)
{
    const struct planner_move *x = a, *y = b;

    return x->topic != y->topic ? COMPARE(x->topic, y->topic) : COMPARE(x->partition, y->partition);
}

/* `planned` is NULL for a running move that the plan does not change. */
static struct alter_balancer_response_move row_of(const struct snapshot *s, int32_t topic_at,
                                                  int32_t index, const struct planner_move *planned,
                                                  struct arena *arena)
{
    const struct image_topic *t = image_topic_at(s->seen->image, topic_at);
    const struct planner_partition *p = &s->partitions[topic_at][index];
    const struct int32_array now = nodes_copy(arena, p->replicas, p->replica_count);
    struct alter_balancer_response_move row = {
        .topic = t->name,
        .partition = index,
        .from = p->previous_count > 0 ? nodes_copy(arena, p->previous, p->previous_count) : now,
        .to = planned != NULL ? nodes_copy(arena, planned->replicas, planned->replica_count) : now,
        .reason = planned != NULL ? planner_reason_text(planned->reason, planned->node, arena)
                                  : move_reason(s->seen->image, t->id, index)};

    for (int32_t i = 0; i < row.to.len; i++) {
        if (!nodes_have(row.from.at, row.from.len, row.to.at[i])) {
            row.bytes = p->bytes < 0 ? PLANNER_UNKNOWN : row.bytes + p->bytes;
        }
    }
    return row;
}

static void list_moves(const struct snapshot *s, struct planner_plan *plan, struct arena *arena,
                       struct alter_balancer_response *out)
{
    int32_t next = 0, room = 0;

    if (plan->move_count > 0) {
        qsort(plan->moves, (size_t)plan->move_count, sizeof(plan->moves[0]), compare_moves);
    }
    for (int32_t at = 0; at < s->input.topic_count; at++) {
        for (int32_t i = 0; i < s->input.topics[at].partition_count; i++) {
            const bool is_planned = next < plan->move_count && plan->moves[next].topic == at &&
                                    plan->moves[next].partition == i;

            if (!is_planned && s->partitions[at][i].previous_count == 0) {
                continue;
            }
            const struct alter_balancer_response_move row =
                row_of(s, at, i, is_planned ? &plan->moves[next++] : NULL, arena);

            out->move_bytes = out->move_bytes < 0 || row.bytes < 0 ? PLANNER_UNKNOWN
                                                                   : out->move_bytes + row.bytes;
            if (out->move_count++ < LISTED_MOVES_MAX) {
                (void)ARRAY_APPEND(arena, out->moves.at, out->moves.len, room, row);
            }
        }
    }
}

static void list_nodes(const struct snapshot *s, const struct planner_plan *plan,
                       struct arena *arena, struct alter_balancer_response *out)
{
    out->nodes = alter_balancer_response_nodes_new(arena, s->input.node_count);
    for (int32_t i = 0; i < out->nodes.len; i++) {
        const bool is_known = !s->totals[i].lacks_sizes;

        out->nodes.at[i] = (struct alter_balancer_response_node){
            .node_id = s->nodes[i].id,
            .replicas_before = plan->before[i].replicas,
            .replicas_after = plan->after[i].replicas,
            .bytes_before = is_known ? plan->before[i].bytes : PLANNER_UNKNOWN,
            .bytes_after = is_known ? plan->after[i].bytes : PLANNER_UNKNOWN,
            .disk_bytes = s->seen->reports[i].is_current ? s->nodes[i].capacity : -1,
            .disk_free_bytes = s->seen->reports[i].is_current ? s->nodes[i].free : -1};
    }
}

const struct alter_balancer_response *
preview_new(const struct observation *seen, const struct proposal *proposal, struct arena *arena)
{
    struct alter_balancer_response *out = ARENA_NEW(arena, struct alter_balancer_response);
    const struct snapshot *s = snapshot_new(seen, proposal, arena);
    struct planner_plan plan;

    if (s == NULL || !planner_plan(&s->input, arena, &plan)) {
        return NULL;
    }
    alter_balancer_response_init(out);
    name_obstacle(proposal, &plan, arena, out);
    list_moves(s, &plan, arena, out);
    list_nodes(s, &plan, arena, out);
    return arena->exhausted ? NULL : out;
}

void preview_copy(const struct alter_balancer_response *from, struct arena *arena,
                  struct alter_balancer_response *out)
{
    *out = *from;
    out->error_message = arena_copy(arena, from->error_message);
    out->nodes = alter_balancer_response_nodes_new(arena, from->nodes.len);
    for (int32_t i = 0; i < out->nodes.len; i++) {
        out->nodes.at[i] = from->nodes.at[i];
    }
    out->moves = alter_balancer_response_moves_new(arena, from->moves.len);
    for (int32_t i = 0; i < out->moves.len; i++) {
        struct alter_balancer_response_move *m = &out->moves.at[i];

        *m = from->moves.at[i];
        m->topic = arena_copy(arena, m->topic);
        m->from = nodes_copy(arena, m->from.at, m->from.len);
        m->to = nodes_copy(arena, m->to.at, m->to.len);
        m->reason = arena_copy(arena, m->reason);
    }
}
