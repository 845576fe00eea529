/* broker/coordinators/groups/streams/sticky.c: converts the assignor's input to its working state, and that to the result.
 *
 * Claims and reported offsets become one list per task of the members that have its state.
 */
#include "broker/coordinators/groups/streams/sticky_internal.h"

#include <stdlib.h>

/* Kafka Streams' offset for a running task, whose state is current. */
enum { OFFSET_LATEST = -2 };

struct task_numbers {
    const struct sticky_group *group;
    int32_t *first; /* the number of each subtopology's task 0 */
};

static int by_process_and_member(const void *a, const void *b)
{
    const struct sticky_member *x = ((const struct sticky_slot *)a)->member;
    const struct sticky_member *y = ((const struct sticky_slot *)b)->member;
    int order = bytes_compare(x->process_id, y->process_id);

    return order != 0 ? order : bytes_compare(x->member_id, y->member_id);
}

static enum err number_members(struct sticky *s, struct sticky_group *g)
{
    s->slot_count = g->member_count;
    s->slots = ARENA_ARRAY(s->arena, struct sticky_slot, s->slot_count);
    s->process_start = ARENA_ARRAY(s->arena, int32_t, s->slot_count + 1);
    s->tree = ARENA_ARRAY(s->arena, int32_t, 2 * (size_t)s->slot_count);
    if (s->arena->exhausted) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < s->slot_count; i++) {
        s->slots[i].member = &g->members[i];
    }
    qsort(s->slots, (size_t)s->slot_count, sizeof(*s->slots), by_process_and_member);
    for (int32_t i = 0; i < s->slot_count; i++) {
        if (i == 0 || bytes_compare(s->slots[i].member->process_id,
                                    s->slots[i - 1].member->process_id) != 0) {
            s->process_start[s->process_count++] = i;
        }
        s->slots[i].process = s->process_count - 1;
        s->slots[i].thread = i - s->process_start[s->process_count - 1];
    }
    s->process_start[s->process_count] = s->slot_count;
    s->copies = MAX(0, MIN(g->standby_replicas, s->process_count - 1));
    return OK;
}

static enum err number_tasks(struct sticky *s, struct task_numbers *n)
{
    struct streams_group_topology_value_subtopologies all = n->group->topology->value.subtopologies;

    n->first = ARENA_ARRAY(s->arena, int32_t, all.len);
    for (int32_t i = 0; n->first != NULL && i < all.len; i++) {
        n->first[i] = s->task_count;
        s->task_count += n->group->task_counts[i];
    }
    s->tasks = ARENA_ARRAY(s->arena, struct sticky_task, s->task_count);
    if (n->first == NULL || s->tasks == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < all.len; i++) {
        for (int32_t partition = 0; partition < n->group->task_counts[i]; partition++) {
            s->tasks[n->first[i] + partition] =
                (struct sticky_task){.id = {i, partition},
                                     .owner = STICKY_NONE,
                                     .is_stateful = all.at[i].state_changelog_topics.len > 0};
        }
    }
    return OK;
}

/* Adds a member's state to the list of its task. Returns the task, or NULL if it does not exist. */
static struct sticky_task *add_state(struct sticky *s, const struct task_numbers *n,
                                     struct streams_task id, struct sticky_state *state)
{
    if (id.subtopology < 0 || id.subtopology >= n->group->topology->value.subtopologies.len ||
        id.partition < 0 || id.partition >= n->group->task_counts[id.subtopology]) {
        return NULL;
    }
    struct sticky_task *task = &s->tasks[n->first[id.subtopology] + id.partition];
    state->next = task->states;
    task->states = state;
    return task;
}

static enum err read_member(struct sticky *s, const struct task_numbers *n, int32_t slot)
{
    const struct sticky_member *m = s->slots[slot].member;
    struct sticky_state *state =
        ARENA_ARRAY(s->arena, struct sticky_state,
                    (size_t)m->active.len + (size_t)m->standby.len + (size_t)m->offset_count);

    if (state == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < m->active.len; i++, state++) {
        *state = (struct sticky_state){.slot = slot, .kind = STICKY_WAS_ACTIVE};
        struct sticky_task *task = add_state(s, n, m->active.at[i], state);
        if (task != NULL && task->owner == STICKY_NONE) {
            task->owner = slot;
            task->epoch = m->active_epochs == NULL ? 0 : m->active_epochs[i];
            s->slots[slot].load++;
        }
    }
    for (int32_t i = 0; i < m->standby.len; i++, state++) {
        *state = (struct sticky_state){.slot = slot, .kind = STICKY_WAS_STANDBY};
        add_state(s, n, m->standby.at[i], state);
    }
    for (int32_t i = 0; i < m->offset_count; i++, state++) {
        int64_t offset = m->offsets[i].offset;

        *state = (struct sticky_state){.slot = slot,
                                       .kind = STICKY_REPORTED,
                                       .offset = offset == OFFSET_LATEST ? INT64_MAX : offset};
        add_state(s, n, m->offsets[i].task, state);
    }
    return OK;
}

/* `slots` has `per_task` elements for each task. Returns each slot's tasks, or NULL if the arena is exhausted. */
static struct streams_tasks *group_by_slot(const struct sticky *s, const int32_t *slots,
                                           int32_t per_task)
{
    size_t cells = (size_t)s->task_count * (size_t)per_task;
    struct streams_tasks *lists = ARENA_ARRAY(s->arena, struct streams_tasks, s->slot_count);
    struct streams_task **ends = ARENA_ARRAY(s->arena, struct streams_task *, s->slot_count);
    struct streams_task *room = ARENA_ARRAY(s->arena, struct streams_task, cells);

    if (lists == NULL || ends == NULL || room == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < cells; i++) {
        if (slots[i] != STICKY_NONE) {
            lists[slots[i]].len++;
        }
    }
    for (int32_t i = 0; i < s->slot_count; i++) {
        lists[i].at = ends[i] = room;
        room += lists[i].len;
    }
    for (size_t i = 0; i < cells; i++) {
        if (slots[i] != STICKY_NONE) {
            *ends[slots[i]]++ = s->tasks[i / (size_t)per_task].id;
        }
    }
    return lists;
}

static enum err write_result(const struct sticky *s)
{
    int32_t *owners = ARENA_ARRAY(s->arena, int32_t, s->task_count);

    if (owners == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < s->task_count; i++) {
        owners[i] = s->tasks[i].owner;
    }
    const struct streams_tasks *active = group_by_slot(s, owners, 1);
    const struct streams_tasks *standby = group_by_slot(s, s->standbys, s->copies);
    if (active == NULL || standby == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < s->slot_count; i++) {
        s->slots[i].member->new_active = active[i];
        s->slots[i].member->new_standby = standby[i];
    }
    return OK;
}

enum err sticky_assign(struct sticky_group *g, struct arena *a)
{
    struct sticky s = {.arena = a};
    struct task_numbers numbers = {.group = g};

    if (g->member_count <= 0) {
        return OK;
    }
    TRY(number_members(&s, g));
    TRY(number_tasks(&s, &numbers));
    for (int32_t i = 0; i < s.slot_count; i++) {
        TRY(read_member(&s, &numbers, i));
    }
    sticky_index_loads(&s);
    TRY(sticky_place_active(&s));
    TRY(sticky_place_standbys(&s));
    return write_result(&s);
}
