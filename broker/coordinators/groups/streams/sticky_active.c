/* broker/coordinators/groups/streams/sticky_active.c: places the active tasks.
 *
 * Stateful and stateless tasks are two kinds. Of each kind every member gets a quota, and some members get one extra task. As few
 * members as possible get the extra task of both kinds, so the totals are balanced too. Any partial assignment within these limits can
 * be completed, so no step has to undo an earlier one:
 *
 *   1. Members keep their tasks while they have room. The tasks that moved last come last, because after a restart those are the
 *      tasks of the returning member.
 *   2. The other tasks go to members with room whose process has their state.
 *   3. The rest is dealt to the least loaded members.
 */
#include "base/sort.h"
#include "broker/coordinators/groups/streams/sticky_internal.h"

#include <stdlib.h>

enum task_kind { STATEFUL, STATELESS, KIND_COUNT };

/* A member's load in one kind is TASK_LOAD for each task, plus 1 if it has the extra task of the other kind. */
enum { TASK_LOAD = 2 };

struct balance {
    struct sticky *sticky;
    int32_t *counts[KIND_COUNT]; /* number of tasks of each kind, indexed by slot */
    int32_t quota[KIND_COUNT], extras_left[KIND_COUNT];
    int32_t doubles_left; /* members that may still get both extra tasks */
};

/* A member's claim to a task that it has. */
struct claim {
    struct sticky_task *task;
    bool is_wanted; /* a process with too few tasks has this task's state */
    int32_t depth;  /* how many earlier tasks of the same subtopology the member has */
};

static enum task_kind kind_of(const struct sticky_task *task)
{
    return task->is_stateful ? STATEFUL : STATELESS;
}

/* ---- how many tasks a member may take ---- */

static bool has_other_extra(const struct balance *b, enum task_kind kind, int32_t slot)
{
    enum task_kind other = kind == STATEFUL ? STATELESS : STATEFUL;

    return b->counts[other][slot] > b->quota[other];
}

static int32_t load_of(const struct balance *b, enum task_kind kind, int32_t slot)
{
    return TASK_LOAD * b->counts[kind][slot] + (has_other_extra(b, kind, slot) ? 1 : 0);
}

/* Returns the load below which a member can take another task. */
static int32_t room_limit(const struct balance *b, enum task_kind kind)
{
    int32_t extra = b->doubles_left > 0 ? TASK_LOAD : 1;

    return TASK_LOAD * b->quota[kind] + (b->extras_left[kind] > 0 ? extra : 0);
}

static void take_room(struct balance *b, enum task_kind kind, int32_t slot)
{
    if (++b->counts[kind][slot] > b->quota[kind]) {
        b->extras_left[kind]--;
        b->doubles_left -= has_other_extra(b, kind, slot) ? 1 : 0;
    }
}

static void set_quotas(struct balance *b)
{
    const struct sticky *s = b->sticky;
    int32_t totals[KIND_COUNT] = {0};

    for (int32_t i = 0; i < s->task_count; i++) {
        totals[kind_of(&s->tasks[i])]++;
    }
    for (int kind = 0; kind < KIND_COUNT; kind++) {
        b->quota[kind] = totals[kind] / s->slot_count;
        b->extras_left[kind] = totals[kind] % s->slot_count;
    }
    b->doubles_left = MAX(b->extras_left[STATEFUL] + b->extras_left[STATELESS] - s->slot_count, 0);
}

/* ---- tasks that stay ---- */

/* Orders claims, strongest first: older assignments, then tasks that no other process wants, then one task of each subtopology in
 * turn. */
static int by_strength(const void *a, const void *b)
{
    const struct claim *x = a, *y = b;

    if (x->task->epoch != y->task->epoch) {
        return x->task->epoch < y->task->epoch ? -1 : 1;
    }
    if (x->is_wanted != y->is_wanted) {
        return y->is_wanted ? -1 : 1;
    }
    if (x->depth != y->depth) {
        return x->depth < y->depth ? -1 : 1;
    }
    if (x->task->id.partition != y->task->id.partition) {
        return x->task->id.partition > y->task->id.partition ? -1 : 1;
    }
    return COMPARE(x->task, y->task);
}

/* Returns the claims, strongest first, or NULL if the arena is exhausted. The slots still have the loads of the previous assignment. */
static struct claim *list_claims(const struct sticky *s, int32_t *count)
{
    struct claim *list = ARENA_ARRAY(s->arena, struct claim, s->task_count);
    const struct claim **last = ARENA_ARRAY(s->arena, const struct claim *, s->slot_count);
    int32_t share = MAX(s->task_count / s->slot_count, 1);

    if (list == NULL || last == NULL) {
        return NULL;
    }
    for (int32_t i = 0; i < s->task_count; i++) {
        struct sticky_task *task = &s->tasks[i];

        if (task->owner == STICKY_NONE) {
            continue;
        }
        const struct claim *before = last[task->owner];
        struct claim *c = &list[(*count)++];

        c->task = task;
        if (before != NULL && before->task->id.subtopology == task->id.subtopology) {
            c->depth = before->depth + 1;
        }
        c->is_wanted = s->slots[task->owner].load >= share &&
                       sticky_best_with_state(s, task, share, NULL) != STICKY_NONE;
        last[task->owner] = c;
    }
    qsort(list, (size_t)*count, sizeof(*list), by_strength);
    return list;
}

static void keep_or_release(struct balance *b, struct sticky_task *task)
{
    if (load_of(b, kind_of(task), task->owner) < room_limit(b, kind_of(task))) {
        take_room(b, kind_of(task), task->owner);
    } else {
        task->owner = STICKY_NONE;
    }
}

/* ---- tasks that move ---- */

/* Assigns the remaining tasks in task order, which spreads each subtopology over the members. */
static void deal(struct balance *b, enum task_kind kind, bool needs_state)
{
    struct sticky *s = b->sticky;

    for (int32_t i = 0; i < s->task_count; i++) {
        struct sticky_task *task = &s->tasks[i];

        if (task->owner != STICKY_NONE || kind_of(task) != kind) {
            continue;
        }
        task->owner = needs_state ? sticky_best_with_state(s, task, room_limit(b, kind), NULL)
                                  : sticky_lightest(s, 0, s->process_count);
        if (task->owner != STICKY_NONE) {
            take_room(b, kind, task->owner);
            sticky_add_load(s, task->owner, TASK_LOAD);
        }
    }
}

static void place_kind(struct balance *b, enum task_kind kind)
{
    for (int32_t i = 0; i < b->sticky->slot_count; i++) {
        b->sticky->slots[i].load = load_of(b, kind, i);
    }
    sticky_index_loads(b->sticky);
    deal(b, kind, true);
    deal(b, kind, false);
}

enum err sticky_place_active(struct sticky *s)
{
    struct balance b = {.sticky = s};
    int32_t count = 0;
    const struct claim *claims = list_claims(s, &count);

    b.counts[STATEFUL] = ARENA_ARRAY(s->arena, int32_t, s->slot_count);
    b.counts[STATELESS] = ARENA_ARRAY(s->arena, int32_t, s->slot_count);
    if (claims == NULL || b.counts[STATEFUL] == NULL || b.counts[STATELESS] == NULL) {
        return ERR_NOMEM;
    }
    set_quotas(&b);
    for (int32_t i = 0; i < count; i++) {
        keep_or_release(&b, claims[i].task);
    }
    place_kind(&b, STATEFUL);
    place_kind(&b, STATELESS);
    for (int32_t i = 0; i < s->slot_count; i++) {
        s->slots[i].load = b.counts[STATEFUL][i] + b.counts[STATELESS][i];
    }
    sticky_index_loads(s);
    return OK;
}
