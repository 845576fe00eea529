/* broker/coordinators/groups/streams/sticky_standby.c: places the standby copies.
 *
 * Existing copies are kept where they are still allowed, and missing ones are added. Then a copy moves only to a member whose load is
 * lower by at least two. Each move improves the balance, so a result is unchanged when it is assigned again, even if the rule of one
 * copy per process makes equal loads impossible.
 */
#include "broker/coordinators/groups/streams/sticky_internal.h"

/* Balancing normally ends after two or three passes. */
enum { LEVELLING_PASSES_MAX = 16 };

struct placement {
    struct sticky *sticky;
    int32_t low, high; /* the average load, rounded down and up */
    /* The processes that hold the task being placed: a mark for each process, and a sorted list. */
    bool *excluded;
    int32_t *holders, holder_count;
};

static int32_t *copies_of(const struct sticky *s, int32_t task)
{
    return &s->standbys[(size_t)task * (size_t)s->copies];
}

static void exclude(struct placement *p, int32_t slot)
{
    int32_t process = p->sticky->slots[slot].process, at = p->holder_count++;

    for (; at > 0 && p->holders[at - 1] > process; at--) {
        p->holders[at] = p->holders[at - 1];
    }
    p->holders[at] = process;
    p->excluded[process] = true;
}

/* Excludes the processes of the task's owner and of its copies other than `except`, and no others. */
static void exclude_holders(struct placement *p, int32_t task, const int32_t *except)
{
    const int32_t *copies = copies_of(p->sticky, task);

    while (p->holder_count > 0) {
        p->excluded[p->holders[--p->holder_count]] = false;
    }
    exclude(p, p->sticky->tasks[task].owner);
    for (int32_t i = 0; i < p->sticky->copies; i++) {
        if (copies[i] != STICKY_NONE && &copies[i] != except) {
            exclude(p, copies[i]);
        }
    }
}

static int32_t lightest_allowed(const struct placement *p)
{
    const struct sticky *s = p->sticky;
    int32_t best = STICKY_NONE, first = 0;

    for (int32_t i = 0; i <= p->holder_count; i++) {
        int32_t end = i < p->holder_count ? p->holders[i] : s->process_count;

        best = sticky_lighter(s, best, sticky_lightest(s, first, end));
        first = end + 1;
    }
    return best;
}

static void put(struct sticky *s, int32_t *copy, int32_t slot)
{
    if (*copy != STICKY_NONE) {
        sticky_add_load(s, *copy, -1);
    }
    sticky_add_load(s, slot, 1);
    *copy = slot;
}

static void keep_existing(struct placement *p, int32_t task)
{
    struct sticky *s = p->sticky;
    int32_t kept = 0;

    exclude_holders(p, task, NULL);
    for (const struct sticky_state *state = s->tasks[task].states;
         state != NULL && kept < s->copies; state = state->next) {
        if (state->kind == STICKY_WAS_STANDBY && !p->excluded[s->slots[state->slot].process]) {
            put(s, &copies_of(s, task)[kept++], state->slot);
            exclude(p, state->slot);
        }
    }
}

/* The arguments of one pass over all copies. */
struct pass {
    bool needs_state; /* the new process must have the task's state */
    int32_t
        above; /* only members with a higher load give up copies; missing copies are always placed */
};

static bool improve(struct placement *p, int32_t task, int32_t *copy, struct pass pass)
{
    struct sticky *s = p->sticky;
    int32_t load = *copy == STICKY_NONE ? INT32_MAX : s->slots[*copy].load;

    if (load <= pass.above || s->slots[s->tree[1]].load >= load - 1) {
        return false;
    }
    exclude_holders(p, task, copy);
    int32_t slot = pass.needs_state ? sticky_best_with_state(s, &s->tasks[task],
                                                             MIN(load - 1, p->high), p->excluded)
                                    : lightest_allowed(p);
    if (slot == STICKY_NONE || s->slots[slot].load >= load - 1) {
        return false;
    }
    put(s, copy, slot);
    return true;
}

/* Returns true if a copy was placed or moved. */
static bool run_pass(struct placement *p, struct pass pass)
{
    struct sticky *s = p->sticky;
    bool changed = false;

    for (int32_t task = 0; task < s->task_count; task++) {
        for (int32_t i = 0; s->tasks[task].is_stateful && i < s->copies; i++) {
            changed |= improve(p, task, &copies_of(s, task)[i], pass);
        }
    }
    return changed;
}

enum err sticky_place_standbys(struct sticky *s)
{
    struct placement p = {.sticky = s,
                          .excluded = ARENA_ARRAY(s->arena, bool, s->process_count),
                          .holders = ARENA_ARRAY(s->arena, int32_t, s->copies + 1)};
    size_t cells = (size_t)s->task_count * (size_t)s->copies;
    int64_t total = s->task_count;

    s->standbys = ARENA_ARRAY(s->arena, int32_t, cells);
    if (s->arena->exhausted) {
        return ERR_NOMEM;
    }
    for (size_t i = 0; i < cells; i++) {
        s->standbys[i] = STICKY_NONE;
    }
    for (int32_t task = 0; s->copies > 0 && task < s->task_count; task++) {
        if (s->tasks[task].is_stateful) {
            keep_existing(&p, task);
            total += s->copies;
        }
    }
    p.low = (int32_t)(total / s->slot_count);
    p.high = p.low + (total % s->slot_count == 0 ? 0 : 1);
    /* The most loaded members give up standby copies first, so that no member gives up a copy and
     * then needs another. */
    run_pass(&p, (struct pass){.needs_state = true, .above = p.low});
    run_pass(&p, (struct pass){.above = INT32_MAX - 1});
    run_pass(&p, (struct pass){.above = p.high});
    run_pass(&p, (struct pass){.above = p.low});
    for (int i = 0; i < LEVELLING_PASSES_MAX; i++) {
        if (!run_pass(&p, (struct pass){.above = 0})) {
            break;
        }
    }
    return OK;
}
