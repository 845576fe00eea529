/* broker/replica/raft_group_throttle.c: new replicas are filled as fast as the user allows.
 *
 * WHY      A copy of a whole log must not take disks and network from producers. A member is never slowed down: they wait for it.
 * HOW      What a new replica needs is asked for like data that only the disk has, and read when the user says so.
 * FAILURE  A group that ends leaves what it has asked for behind; it is freed when the user lets it go.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/mem.h"
#include "broker/replica/replica_id.h"

void raft_group_throttle_set(struct raft_group *g, bool throttled)
{
    g->config.throttled = throttled;
}

/* The newest configuration is the one that has let the new replicas in. */
static bool is_old(const struct raft_group *g, uint64_t after)
{
    struct plog_entry_note newest[2];

    return plog_configurations(g->log, newest) > 0 && after + 1 < newest[0].index;
}

static bool is_throttled(const struct raft_group *g, uint64_t after)
{
    return g->config.throttle != NULL && (g->config.throttled || is_old(g, after));
}

bool raft_group_throttle_is_at(const struct raft_group *g, uint64_t after)
{
    struct raft_peer_view p;

    if (!is_throttled(g, after)) {
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_LEARNER) != 0 && p.sent == after) {
            return true;
        }
    }
    return false;
}

static bool is_new(const struct raft_group *g, uint64_t id)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (p.replica_id == id) {
            return (p.roles & RAFT_LEARNER) != 0;
        }
    }
    return false;
}

static void go(struct replica_throttle *p)
{
    struct raft_group_read *r = CONTAINER_OF(p, struct raft_group_read, throttle);
    struct raft_group *g = r->group;

    list_remove(&r->on->raft_groups_throttled, &r->throttled_link);
    if (g == NULL) {
        mem_free(r);
        return;
    }
    list_remove(&g->reading, &r->link);
    raft_group_read_start(g, r);
}

bool raft_group_throttle_read(struct raft_group *g, struct raft_group_read *r)
{
    r->is_throttled = is_throttled(g, r->after) && is_new(g, r->to);
    if (!r->is_throttled) {
        return false;
    }
    r->group = g;
    r->on = g->core;
    r->throttle = (struct replica_throttle){.node = replica_node(r->to),
                                            .sent_bytes = g->throttled_bytes,
                                            .is_old = is_old(g, r->after),
                                            .go = go};
    if (!g->config.throttle(g->config.context, &r->throttle)) {
        return false;
    }
    g->throttled_bytes = 0;
    list_add_last(&g->core->raft_groups_throttled, &r->throttled_link);
    list_add_last(&g->reading, &r->link);
    return true;
}
