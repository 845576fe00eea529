/* broker/replica/raft_group_throttle.c: reads for new replicas wait for the throttle.
 *
 * WHY      Copying a whole log must not starve producers of disk and network. Voters are never throttled, because producers
 *          wait for them.
 * HOW      Data for a new replica is treated as if it were only on disk. The read starts when the throttle grants a number of
 *          bytes. Afterwards the difference to what was really read is settled, so that small partitions cost only their size.
 * FAILURE  A request outlives its group and is freed when the throttle releases it. A grant that is never settled stays
 *          charged, which errs on the slow side.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/mem.h"
#include "broker/replica/replica_id.h"

void raft_group_throttle_set(struct raft_group *g, bool throttled)
{
    g->config.throttled = throttled;
}

/* True if the entries after index `after` were in the log before the new replicas were added. The newest configuration entry is the
 * one that added those replicas. */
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

    if (!is_throttled(g, after) && g->full_disks == NULL) {
        return false;
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_LEARNER) != 0 && p.sent == after &&
            (is_throttled(g, after) || raft_group_copy_is_paused(g, p.replica_id))) {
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

    list_remove(&r->on->raft.throttled, &r->throttled_link);
    if (g == NULL) {
        mem_free(r);
        return;
    }
    ASSERT(!p->is_settlement && p->bytes > 0 && p->bytes <= r->bytes_max);
    r->bytes_max = (uint32_t)p->bytes;
    list_remove(&g->reading, &r->link);
    raft_group_window_read(g, r);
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
                                            .bytes = r->bytes_max,
                                            .is_old = is_old(g, r->after),
                                            .go = go};
    if (!g->config.throttle(g->config.context, &r->throttle)) {
        r->is_throttled = false;
        return false;
    }
    list_add_last(&g->core->raft.throttled, &r->throttled_link);
    list_add_last(&g->reading, &r->link);
    return true;
}

void raft_group_throttle_settle(struct raft_group *g, const struct raft_group_read *r,
                                uint32_t bytes)
{
    /* The settlement travels in a dummy read that has no group, so its go() callback only frees it. */
    struct raft_group_read *note = r->is_throttled ? mem_zalloc(1, sizeof(*note)) : NULL;

    if (note == NULL) {
        return;
    }
    note->on = g->core;
    note->throttle = r->throttle;
    note->throttle.is_settlement = true;
    note->throttle.bytes = (int64_t)bytes - r->throttle.bytes;
    if (g->config.throttle(g->config.context, &note->throttle)) {
        list_add_last(&g->core->raft.throttled, &note->throttled_link);
    } else {
        mem_free(note);
    }
}
