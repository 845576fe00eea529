/* broker/replica/raft_group_in_sync.c: which replicas keep up with their leader.
 *
 * WHY      Raft needs a majority, whichever it is. People and min.insync.replicas want to know which ones could take over now,
 *          so what is asked here decides nothing about what is committed.
 * KEEPS UP It had all that the leader had at a moment that is not long ago, and is alive. A replica that has started
 *          again counts when it has got to where the log ended then.
 */
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica.h"
#include "broker/replica/replica_id.h"

static bool keeps_up(const struct raft_group *g, const struct raft_peer_view *p, uint64_t lag_ms)
{
    return p->caught_up_at_ms != 0 && raft_group_now_ms(g) - p->caught_up_at_ms <= lag_ms &&
           peers_is_alive(g->core, replica_node(p->replica_id));
}

void raft_group_in_sync(const struct raft_group *g, uint64_t lag_ms, struct replica_sync *out)
{
    struct raft_configuration c;
    struct raft_peer_view p;

    *out = (struct replica_sync){.rests = g->resting};
    if (g->raft == NULL) {
        return;
    }
    raft_configuration_get(g->raft, &c);
    for (uint32_t i = 0; i < c.count; i++) {
        if (c.members[i].replica_id == g->config.replica_id && (c.members[i].roles & RAFT_VOTER)) {
            out->voters = out->in_sync = 1;
        }
    }
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        bool here = keeps_up(g, &p, lag_ms), votes = (p.roles & RAFT_VOTER) != 0;

        out->voters += votes ? 1 : 0;
        out->in_sync += votes && here ? 1 : 0;
        if (!here) {
            out->behind[out->behind_count++] = p.replica_id;
        }
    }
}
