/* broker/replica/group_pace.c: new replicas are filled as fast as the user allows.
 *
 * WHY      A copy of a whole log must not take disks and network from producers. A member is never slowed down: they wait for it.
 * HOW      What a new replica needs is asked for like data that only the disk has, and read when the user says so.
 * FAILURE  A group that ends leaves what it has asked for behind; it is freed when the user lets it go.
 */
#include "broker/replica/group_internal.h"

#include "base/mem.h"
#include "broker/replica/replica_id.h"

void group_pace_set(struct group *g, bool paced)
{
    g->config.paced = paced;
}

/* The newest configuration is the one that has let the new replicas in. */
static bool is_old(const struct group *g, uint64_t after)
{
    struct plog_entry_note newest[2];

    return plog_configurations(g->log, newest) > 0 && after + 1 < newest[0].index;
}

static bool is_paced(const struct group *g, uint64_t after)
{
    return g->config.pace != NULL && (g->config.paced || is_old(g, after));
}

bool group_pace_is_at(const struct group *g, uint64_t after)
{
    struct raft_peer_view p;

    if (!is_paced(g, after)) {
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_LEARNER) != 0 && p.sent == after) {
            return true;
        }
    }
    return false;
}

static bool is_new(const struct group *g, uint64_t id)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (p.replica_id == id) {
            return (p.roles & RAFT_LEARNER) != 0;
        }
    }
    return false;
}

static void go(struct replica_pace *p)
{
    struct group_read *r = CONTAINER_OF(p, struct group_read, pace);
    struct group *g = r->group;

    list_remove(&r->on->groups_paced, &r->paced_link);
    if (g == NULL) {
        mem_free(r);
        return;
    }
    list_remove(&g->reading, &r->link);
    group_read_start(g, r);
}

bool group_pace_read(struct group *g, struct group_read *r)
{
    r->is_paced = is_paced(g, r->after) && is_new(g, r->to);
    if (!r->is_paced) {
        return false;
    }
    r->group = g;
    r->on = g->core;
    r->pace = (struct replica_pace){.node = replica_node(r->to),
                                    .sent_bytes = g->paced_bytes,
                                    .is_old = is_old(g, r->after),
                                    .go = go};
    if (!g->config.pace(g->config.context, &r->pace)) {
        return false;
    }
    g->paced_bytes = 0;
    list_add_last(&g->core->groups_paced, &r->paced_link);
    list_add_last(&g->reading, &r->link);
    return true;
}
