/* broker/replica/raft_group_restore.c: hides granted pre-votes from the Raft core until all voters have granted one.
 *
 * Grants of different rounds add up, because no log changes before there is a leader.
 */
#include "broker/replica/raft_group_restore.h"

#include "broker/core/node.h"
#include "broker/replica/raft_group_internal.h"

enum { PATIENCE_US = 60 * 1000 * 1000 };

static bool applies(const struct raft_group *g)
{
    const struct node *n = g->core->node;

    return n->is_restoring && !g->restore.is_over && !g->config.persists_commit && !g->fatal;
}

static bool is_awaited(const struct raft_group *g, uint32_t at, const struct raft_peer_view *p)
{
    return (p->roles & (RAFT_VOTER | RAFT_OUTGOING)) != 0 && (g->restore.granted >> at & 1) == 0 &&
           (g->orders.watcher == NULL ||
            g->orders.watcher->is_assigned(g->watcher_context, p->replica_id));
}

bool raft_group_restore_waits(struct raft_group *g)
{
    struct raft_group_restore *r = &g->restore;
    struct raft_peer_view p;
    bool awaits = false, all_up = true;

    r->is_over = r->is_over || g->leader != 0;
    if (!applies(g) || g->raft == NULL) {
        return applies(g);
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (is_awaited(g, i, &p)) {
            awaits = true;
            all_up = all_up && peers_is_alive(g->core, replica_node(p.replica_id));
        }
    }
    if (!all_up || r->all_up_us == 0) {
        r->all_up_us = all_up ? g->core->now_us : 0;
    }
    return awaits && (!all_up || g->core->now_us < r->all_up_us + PATIENCE_US);
}

bool raft_group_restore_drops(struct raft_group *g, const struct raft_message *m)
{
    struct raft_peer_view p;

    if (!applies(g)) {
        return false;
    }
    if (m->kind != RAFT_PRE_VOTE_REPLY || !m->vote_reply.granted) {
        g->restore.is_over = g->leader != 0 || (m->kind == RAFT_APPEND && m->term >= g->term);
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        g->restore.granted |= (uint64_t)(p.replica_id == m->from) << i;
    }
    return raft_group_restore_waits(g);
}

bool raft_groups_restore_continue(struct core *c)
{
    bool waits = false;

    map_for_each(&c->raft.groups, link)
    {
        struct raft_group *g = CONTAINER_OF(link, struct raft_group, link);

        if (raft_group_restore_waits(g)) {
            waits = true;
        } else {
            (void)raft_group_orders_apply(g);
        }
    }
    return waits;
}

bool replica_is_inconsistent(const struct replica *r)
{
    return r->group != NULL && r->group->restore.is_inconsistent;
}
