/* broker/coordinators/groups/streams/sticky_active.c: places the active tasks.
 *
 * Every member ends with `quota` tasks, and `extra` members end with one more. A task moves only if its owner has more than it can
 * end with, so the number of moves is the smallest that balance allows. Which tasks move, and where, is decided in three steps:
 *
 *   1. Tasks that may move go to members with room whose process has their state.
 *   2. Members that still have too many release tasks.
 *   3. Tasks without an owner are dealt to the least loaded members.
 *
 * Steps 1 and 2 run first for the tasks that moved last, because after a restart those are the tasks of the returning member.
 */
#include "broker/coordinators/groups/streams/sticky_internal.h"

#include <stdlib.h>

struct balance {
    struct sticky *sticky;
    int32_t quota, extra;
    int32_t above; /* members that now have more than `quota` */
};

/* A task with the keys that decide how early it moves. */
struct candidate {
    int32_t task;
    int32_t epoch; /* INT32_MAX without an owner */
    int32_t depth; /* how many earlier tasks of its subtopology its owner has */
    int32_t partition;
};

/* Newest first. Then an owner's most frequent subtopology, then one task of each subtopology in turn. */
static int by_readiness_to_move(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;

    if (x->epoch != y->epoch) {
        return x->epoch > y->epoch ? -1 : 1;
    }
    if (x->depth != y->depth) {
        return x->depth > y->depth ? -1 : 1;
    }
    if (x->partition != y->partition) {
        return x->partition < y->partition ? -1 : 1;
    }
    return (x->task > y->task) - (x->task < y->task);
}

/* A member has room if its load is below this. */
static int32_t room_limit(const struct balance *b)
{
    return b->quota + (b->above < b->extra ? 1 : 0);
}

static bool may_move(const struct balance *b, const struct sticky_task *task)
{
    return task->owner == STICKY_NONE ||
           b->sticky->slots[task->owner].load > b->quota + (b->above > b->extra ? 0 : 1);
}

static void change_load(struct balance *b, int32_t slot, int32_t change)
{
    if (slot != STICKY_NONE) {
        b->above -= b->sticky->slots[slot].load > b->quota ? 1 : 0;
        sticky_add_load(b->sticky, slot, change);
        b->above += b->sticky->slots[slot].load > b->quota ? 1 : 0;
    }
}

static void move(struct balance *b, struct sticky_task *task, int32_t slot)
{
    change_load(b, task->owner, -1);
    change_load(b, slot, 1);
    task->owner = slot;
}

/* The tasks that may move, in the order in which they should. NULL if the arena is exhausted. */
static struct candidate *list_candidates(const struct balance *b, int32_t *count)
{
    const struct sticky *s = b->sticky;
    struct candidate *list = ARENA_ARRAY(s->arena, struct candidate, s->task_count);
    const struct candidate **last = ARENA_ARRAY(s->arena, const struct candidate *, s->slot_count);

    if (list == NULL || last == NULL) {
        return NULL;
    }
    for (int32_t i = 0; i < s->task_count; i++) {
        const struct sticky_task *task = &s->tasks[i];

        if (!may_move(b, task)) {
            continue;
        }
        struct candidate *c = &list[(*count)++];
        *c = (struct candidate){.task = i, .epoch = INT32_MAX, .partition = task->id.partition};
        if (task->owner != STICKY_NONE) {
            const struct candidate *before = last[task->owner];

            if (before != NULL && s->tasks[before->task].id.subtopology == task->id.subtopology) {
                c->depth = before->depth + 1;
            }
            c->epoch = task->epoch;
            last[task->owner] = c;
        }
    }
    qsort(list, (size_t)*count, sizeof(*list), by_readiness_to_move);
    return list;
}

/* The number of candidates that have no owner or the highest epoch. */
static int32_t count_newest(const struct candidate *candidates, int32_t count)
{
    int32_t end = MIN(count, 1);

    while (end < count && (candidates[end - 1].epoch == INT32_MAX ||
                           candidates[end - 1].epoch == candidates[end].epoch)) {
        end++;
    }
    return end;
}

static void move_or_release(struct balance *b, const struct candidate *candidates, int32_t count)
{
    struct sticky *s = b->sticky;

    for (int32_t i = 0; i < count; i++) {
        struct sticky_task *task = &s->tasks[candidates[i].task];
        int32_t slot =
            may_move(b, task) ? sticky_best_with_state(s, task, room_limit(b), NULL) : STICKY_NONE;

        if (slot != STICKY_NONE) {
            move(b, task, slot);
        }
    }
    for (int32_t i = 0; i < count; i++) {
        if (may_move(b, &s->tasks[candidates[i].task])) {
            move(b, &s->tasks[candidates[i].task], STICKY_NONE);
        }
    }
}

/* Dealing in the order of the tasks spreads each subtopology over the members. */
static void deal(struct balance *b, bool stateful)
{
    struct sticky *s = b->sticky;

    for (int32_t i = 0; i < s->task_count; i++) {
        if (s->tasks[i].owner == STICKY_NONE && s->tasks[i].is_stateful == stateful) {
            move(b, &s->tasks[i], sticky_lightest(s, 0, s->process_count));
        }
    }
}

enum err sticky_place_active(struct sticky *s)
{
    struct balance b = {s, s->task_count / s->slot_count, s->task_count % s->slot_count, 0};
    int32_t count = 0;

    for (int32_t i = 0; i < s->slot_count; i++) {
        b.above += s->slots[i].load > b.quota ? 1 : 0;
    }
    const struct candidate *candidates = list_candidates(&b, &count);
    if (candidates == NULL) {
        return ERR_NOMEM;
    }
    int32_t newest = count_newest(candidates, count);
    move_or_release(&b, candidates, newest);
    move_or_release(&b, candidates + newest, count - newest);
    deal(&b, true);
    deal(&b, false);
    return OK;
}
