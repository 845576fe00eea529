/* broker/coordinators/groups/epochs/epoch_reconcile.c: moves a member from its current assignment to its target.
 *
 * This file has the rule that gives each part one owner: a part is added only if no other member blocks it, and a member holds a part
 * until it reports that it has revoked it, or until it leaves.
 *
 * A heartbeat takes one step. Parts to revoke are removed from the assignment, which the member sees in the response. When the member
 * no longer reports them, it moves to the target's epoch and gets its new parts.
 */
#include "broker/coordinators/groups/epochs/epoch_group.h"

/* The differences between a member's assignment and its target. */
struct step {
    struct group_parts target;
    struct group_parts kept, revoked, added;
    struct group_parts promoted; /* standby copies that the parts in `added` replace */
    struct group_parts demoted;  /* standby copies that replace parts in `revoked` */
    bool waits;                  /* the target has parts that other members still hold */
};

/* Keeps only the parts that the member subscribes to, because the target may be older than the
 * subscription. */
static struct group_parts subscribed(struct groups *g, const struct epoch_member *m,
                                     struct group_parts parts)
{
    const struct epoch_protocol *p = m->home->protocol;

    return p->subscribed == NULL ? parts : p->subscribed(g, m, parts);
}

/* Returns true if `part` is a standby copy of a part in `set`, and sets *active to that part. */
static bool stands_by_for(const struct epoch_member *m, struct group_part part,
                          struct group_parts set, struct group_part *active)
{
    const struct epoch_protocol *p = m->home->protocol;

    return p->active_of != NULL && p->active_of(part, active) && group_parts_have(set, *active);
}

/* Returns true if the member may still own a part in `revoked`. A member that reports nothing is assumed to own them. `kept` is the
 * rest of the assignment. A reported standby task that is not in `kept` counts as the active task, because the member has missed
 * that task's promotion. */
static bool owns_any(const struct epoch_member *m, struct epoch_owned owned,
                     struct group_parts revoked, struct group_parts kept)
{
    struct group_part active;

    for (int32_t i = 0; i < owned.parts.len; i++) {
        struct group_part p = owned.parts.at[i];

        if (group_parts_have(revoked, p) ||
            (stands_by_for(m, p, revoked, &active) && !group_parts_have(kept, p))) {
            return true;
        }
    }
    return !owned.given;
}

/* An empty set with room for `len` parts. */
static struct group_parts room(struct arena *a, int32_t len)
{
    return (struct group_parts){group_parts_new(a, len).at, 0};
}

static void append(struct group_parts *set, struct group_part part)
{
    set->at[set->len++] = part;
}

/* Returns false if the scratch arena is exhausted. */
static bool step_compute(struct groups *g, const struct epoch_member *m, struct step *s)
{
    const struct epoch_protocol *protocol = m->home->protocol;
    struct arena *a = &g->base.scratch;
    bool has_standbys = protocol->active_of != NULL;
    struct group_part active;

    *s = (struct step){.target = subscribed(g, m, m->target),
                       .kept = room(a, m->assigned.len),
                       .revoked = room(a, m->assigned.len),
                       .added = room(a, m->target.len),
                       .promoted = room(a, has_standbys ? m->assigned.len : 0),
                       .demoted = room(a, has_standbys ? m->target.len : 0)};
    if (a->exhausted) {
        return false;
    }
    for (int32_t i = 0; i < m->assigned.len; i++) {
        struct group_part p = m->assigned.at[i];

        if (group_parts_have(s->target, p)) {
            append(&s->kept, p);
        } else if (stands_by_for(m, p, s->target, &active)) {
            append(protocol->is_blocked(m, active) ? &s->kept : &s->promoted, p);
        } else {
            append(&s->revoked, p);
        }
    }
    for (int32_t i = 0; i < s->target.len; i++) {
        struct group_part p = s->target.at[i];

        p.epoch = m->home->target_epoch;
        if (group_parts_have(m->assigned, p)) {
            continue;
        }
        if (protocol->is_blocked(m, p)) {
            s->waits = true;
        } else {
            append(stands_by_for(m, p, m->assigned, &active) ? &s->demoted : &s->added, p);
        }
    }
    return true;
}

static void advance(struct groups *g, struct epoch_member *m, struct epoch_owned owned)
{
    struct epoch_current next = {.previous_epoch = m->epoch};
    struct arena *a = &g->base.scratch;
    struct step s;

    if (!step_compute(g, m, &s)) {
        groups_break(g);
        return;
    }
    struct group_parts kept = s.demoted.len == 0 ? s.kept : group_parts_join(a, s.kept, s.demoted);
    if (s.revoked.len > 0 && owns_any(m, owned, s.revoked, kept)) {
        next.state = MEMBER_UNREVOKED;
        next.epoch = m->epoch;
        next.assigned = group_parts_join(a, kept, s.promoted);
        next.revoking = s.revoked;
    } else {
        next.state = s.waits ? MEMBER_UNRELEASED : MEMBER_STABLE;
        next.epoch = m->home->target_epoch;
        next.assigned = group_parts_join(a, kept, s.added);
    }
    if (a->exhausted) {
        groups_break(g);
        return;
    }
    if (next.epoch == m->epoch && next.previous_epoch == m->previous_epoch &&
        next.state == m->state && group_parts_equal(next.assigned, m->assigned) &&
        group_parts_equal(next.revoking, m->revoking)) {
        return;
    }
    m->home->protocol->put_current(g, m, &next);
    /* Each revocation gets the whole rebalance timeout. */
    if (next.state == MEMBER_UNREVOKED) {
        coordinator_timer_stop(&g->base, &m->rebalance);
    }
}

/* Takes away only the parts that the member no longer subscribes to. */
static void shrink(struct groups *g, struct epoch_member *m, struct epoch_owned owned)
{
    struct epoch_current next = {.epoch = m->epoch,
                                 .previous_epoch = m->epoch,
                                 .state = m->state,
                                 .assigned = subscribed(g, m, m->assigned),
                                 .revoking = m->revoking};
    struct group_parts gone = room(&g->base.scratch, m->assigned.len);

    if (g->base.scratch.exhausted) {
        groups_break(g);
        return;
    }
    for (int32_t i = 0; i < m->assigned.len; i++) {
        if (!group_parts_have(next.assigned, m->assigned.at[i])) {
            append(&gone, m->assigned.at[i]);
        }
    }
    if (gone.len == 0) {
        return;
    }
    struct group_parts revoking = group_parts_join(&g->base.scratch, m->revoking, gone);
    if (owns_any(m, owned, revoking, next.assigned)) {
        next.state = MEMBER_UNREVOKED;
        next.revoking = revoking;
    }
    m->home->protocol->put_current(g, m, &next);
    coordinator_timer_stop(&g->base, &m->rebalance);
}

void epoch_reconcile(struct groups *g, struct epoch_member *m, struct epoch_owned owned,
                     bool resubscribed)
{
    bool at_target = m->state == MEMBER_STABLE && m->epoch == m->home->target_epoch;
    bool revokes = m->state == MEMBER_UNREVOKED && owns_any(m, owned, m->revoking, m->assigned);

    if (g->base.broken || (at_target && !resubscribed)) {
        return;
    }
    if (!at_target && !revokes) {
        advance(g, m, owned);
    } else if (resubscribed) {
        shrink(g, m, owned);
    }
    if (!g->base.broken) {
        epoch_rebalance_watch(g, m);
    }
}
