/* broker/coordinators/groups/streams/sticky_load.c: finds lightly loaded members in logarithmic time.
 *
 * The members of a process are adjacent in the tree, so one range query serves a process or the whole group.
 */
#include "base/sort.h"
#include "broker/coordinators/groups/streams/sticky_internal.h"

int32_t sticky_lighter(const struct sticky *s, int32_t a, int32_t b)
{
    if (a == STICKY_NONE || b == STICKY_NONE) {
        return a == STICKY_NONE ? b : a;
    }
    const struct sticky_slot *x = &s->slots[a], *y = &s->slots[b];
    if (x->load != y->load) {
        return x->load < y->load ? a : b;
    }
    if (x->thread != y->thread) {
        return x->thread < y->thread ? a : b;
    }
    return MIN(a, b);
}

static void update_node(struct sticky *s, size_t node)
{
    s->tree[node] = sticky_lighter(s, s->tree[2 * node], s->tree[2 * node + 1]);
}

void sticky_index_loads(struct sticky *s)
{
    for (int32_t i = 0; i < s->slot_count; i++) {
        s->tree[s->slot_count + i] = i;
    }
    for (int32_t node = s->slot_count - 1; node > 0; node--) {
        update_node(s, (size_t)node);
    }
}

void sticky_add_load(struct sticky *s, int32_t slot, int32_t change)
{
    s->slots[slot].load += change;
    for (int32_t node = (s->slot_count + slot) / 2; node > 0; node /= 2) {
        update_node(s, (size_t)node);
    }
}

int32_t sticky_lightest(const struct sticky *s, int32_t first, int32_t end)
{
    int32_t low = s->slot_count + s->process_start[first];
    int32_t high = s->slot_count + s->process_start[end];
    int32_t best = STICKY_NONE;

    for (; low < high; low /= 2, high /= 2) {
        if (low % 2 == 1) {
            best = sticky_lighter(s, best, s->tree[low++]);
        }
        if (high % 2 == 1) {
            best = sticky_lighter(s, best, s->tree[--high]);
        }
    }
    return best;
}

/* Positive if a is the better state, negative if b is. */
static int compare_states(const struct sticky_state *a, const struct sticky_state *b)
{
    if (a->kind != b->kind) {
        return a->kind < b->kind ? 1 : -1;
    }
    return COMPARE(a->offset, b->offset);
}

int32_t sticky_best_with_state(const struct sticky *s, const struct sticky_task *task,
                               int32_t limit, const bool *excluded)
{
    const struct sticky_state *best = NULL;
    int32_t best_slot = STICKY_NONE;

    for (const struct sticky_state *state = task->states; state != NULL; state = state->next) {
        int32_t process = s->slots[state->slot].process, slot = state->slot;
        int order = best == NULL ? 1 : compare_states(state, best);

        if (order < 0 || (excluded != NULL && excluded[process])) {
            continue;
        }
        /* The members of a process share its state directory. A member that runs the task also has its stores open. */
        if (state->kind == STICKY_REPORTED || s->slots[slot].load >= limit) {
            slot = sticky_lightest(s, process, process + 1);
        }
        if (s->slots[slot].load < limit) {
            best_slot = order > 0 ? slot : sticky_lighter(s, best_slot, slot);
            best = state;
        }
    }
    return best_slot;
}
