/* broker/placement/planner.c: runs the steps on a layout, and reports how the result differs from the snapshot.
 *
 * The first moves of a plan are a fair sample of all. So a caller that plans again midway does not have to correct them.
 */
#include "broker/placement/planner.h"

#include "base/sort.h"
#include "broker/placement/layout.h"

#include <stdlib.h>

enum {
    FIXED_BYTES = 2 << 20
}; /* the layout itself, the refusals, and unused parts of the arena's blocks */

/* A partition that differs from the snapshot. */
struct difference {
    const struct layout_topic *topic;
    const struct layout_partition *partition;
    double
        turn; /* from 0 to 1 within its topic. Topics take turns, so that a new node does not fill up with one busy topic */
};

size_t planner_bytes_max(int64_t topic_count, int64_t partition_count)
{
    size_t per_partition = sizeof(struct layout_partition) + sizeof(struct difference) +
                           sizeof(struct planner_move) +
                           PARTITION_REPLICA_COUNT_MAX * sizeof(int32_t);

    return (size_t)FIXED_BYTES + (size_t)topic_count * sizeof(struct layout_topic) +
           (size_t)partition_count * per_partition;
}

bool planner_pauses_copies(int64_t capacity, int64_t free_bytes, int32_t disk_limit_percent)
{
    int64_t free_min = MIN(capacity / 100 * (100 - PLANNER_PAUSE_PERCENT),
                           capacity / 200 * (100 - disk_limit_percent));

    return free_bytes >= 0 && free_bytes < free_min;
}

/* A later step can open a move for an earlier one, so the steps repeat until the layout is stable. */
static void run_steps(struct layout *l)
{
    int64_t before = -1;

    repair_replicas(l);
    for (int pass = 0; pass < PASSES_MAX && before != l->changes; pass++) {
        before = l->changes;
        if (l->in->scope >= PLANNER_PROTECT) {
            repair_racks(l);
            repair_disks(l);
        }
        if (l->in->scope == PLANNER_BALANCE) {
            spread_role(l, ROLE_REPLICA);
        }
        if (l->in->scope == PLANNER_BALANCE || l->changes > 0) {
            spread_role(l, ROLE_LEADER);
            spread_successors(l);
        }
    }
    if (l->in->scope >= PLANNER_PROTECT) {
        repair_report_disks(l);
    }
}

/* ---- moves ---- */

static bool differs(const struct layout *l, const struct layout_partition *p)
{
    bool same = p->count == p->in->replica_count;

    for (int i = 0; same && i < p->count; i++) {
        same = l->nodes[p->nodes[i]].id == p->in->replicas[i];
    }
    return !same;
}

static int compare_differences(const void *left, const void *right)
{
    const struct difference *a = left, *b = right;
    int order = COMPARE(a->partition->cause.reason, b->partition->cause.reason);

    order = order != 0 ? order : COMPARE(a->turn, b->turn);
    return order != 0 ? order : COMPARE(a->topic, b->topic);
}

static void list_differences(const struct layout *l, struct difference *out)
{
    int32_t count = 0;

    for (const struct layout_topic *t = l->topics; t < l->topics + l->in->topic_count; t++) {
        int32_t first = count;

        for (int32_t i = 0; i < t->count; i++) {
            const struct layout_partition *p = layout_sample(t, i);

            if (differs(l, p)) {
                out[count++] = (struct difference){.topic = t, .partition = p};
            }
        }
        for (int32_t i = first; i < count; i++) {
            out[i].turn = (i - first + 0.5) / (count - first);
        }
    }
    qsort(out, (size_t)count, sizeof(*out), compare_differences);
}

static struct planner_move move_of(const struct layout *l, const struct difference *d, int32_t *ids)
{
    const struct layout_partition *p = d->partition;
    int32_t copies = node_count_of(p->holders & ~p->stored);

    ASSERT(p->count >= MIN(p->in->wanted, p->in->replica_count) || d->topic->in->may_shrink);
    ASSERT((p->holders & ~p->stored & ~(l->members & l->up)) == 0);
    for (int i = 0; i < p->count; i++) {
        ids[i] = l->nodes[p->nodes[i]].id;
    }
    return (struct planner_move){.topic = (int32_t)(d->topic->in - l->in->topics),
                                 .partition = (int32_t)(p->in - d->topic->in->partitions),
                                 .replicas = ids,
                                 .replica_count = p->count,
                                 .copies = copies,
                                 .bytes = copies * p->bytes,
                                 .reason = p->cause.reason,
                                 .node = p->cause.node == NO_NODE ? PLANNER_NO_NODE
                                                                  : l->nodes[p->cause.node].id};
}

static bool report_moves(const struct layout *l, struct arena *arena, struct planner_plan *out)
{
    int32_t count = 0, replicas = 0;

    for (const struct layout_topic *t = l->topics; t < l->topics + l->in->topic_count; t++) {
        for (const struct layout_partition *p = t->partitions; p < t->partitions + t->count; p++) {
            if (differs(l, p)) {
                count++;
                replicas += p->count;
            }
        }
    }
    struct difference *differences = ARENA_ARRAY(arena, struct difference, count);
    int32_t *ids = ARENA_ARRAY(arena, int32_t, replicas);

    out->moves = ARENA_ARRAY(arena, struct planner_move, count);
    if (arena->exhausted) {
        return false;
    }
    list_differences(l, differences);
    for (int32_t i = 0; i < count; i++) {
        out->moves[out->move_count++] = move_of(l, &differences[i], ids);
        ids += out->moves[i].replica_count;
    }
    return true;
}

/* ---- loads ---- */

static void add_load(const struct layout *l, struct planner_load *loads, int node, bool leads,
                     int64_t bytes)
{
    if (node != NO_NODE && node < l->in->node_count) {
        loads[node].replicas++;
        loads[node].leaders += leads;
        loads[node].bytes += bytes;
    }
}

static void report_loads(const struct layout *l, struct planner_plan *out)
{
    for (const struct layout_topic *t = l->topics; t < l->topics + l->in->topic_count; t++) {
        for (const struct layout_partition *p = t->partitions; p < t->partitions + t->count; p++) {
            bool runs = p->in->previous_count > 0;
            const int32_t *ids = runs ? p->in->previous : p->in->replicas;

            for (int32_t i = 0; i < (runs ? p->in->previous_count : p->in->replica_count); i++) {
                add_load(l, out->before, layout_find(l, ids[i]), i == 0, p->bytes);
            }
            for (int i = 0; i < p->count; i++) {
                add_load(l, out->after, p->nodes[i], i == 0, p->bytes);
            }
        }
    }
    for (int32_t n = 0; n < l->in->node_count; n++) {
        bool known = l->nodes[n].capacity != PLANNER_UNKNOWN;
        int64_t growth = out->after[n].bytes - out->before[n].bytes;

        out->before[n].disk_used = known ? l->nodes[n].used - growth : PLANNER_UNKNOWN;
        out->after[n].disk_used = known ? MAX(l->nodes[n].used, 0) : PLANNER_UNKNOWN;
    }
}

bool planner_plan(const struct planner_input *in, struct arena *arena, struct planner_plan *out)
{
    struct layout *l = layout_new(in, arena);

    *out = (struct planner_plan){0};
    out->refusals = ARENA_ARRAY(arena, struct planner_refusal, REFUSALS_MAX);
    out->before = ARENA_ARRAY(arena, struct planner_load, in->node_count);
    out->after = ARENA_ARRAY(arena, struct planner_load, in->node_count);
    if (l == NULL || arena->exhausted) {
        return false;
    }
    l->refusals = out->refusals;
    shares_set_totals(l, NULL);
    run_steps(l);
    out->refusal_count = l->refusal_count;
    report_loads(l, out);
    return report_moves(l, arena, out);
}
