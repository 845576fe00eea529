/* broker/replica/replica_progress.c: converts the Raft core's view of its peers to offsets and wall-clock times.
 *
 * WHY      Raft indexes and the monotonic clock mean nothing to operators and tools.
 * OWNER    The replica's core.
 */
#include "broker/replica/replica_progress.h"

#include "broker/core/node.h"
#include "broker/replica/raft_group_internal.h"
#include "raft/configuration.h"

static struct replica_progress own(const struct replica *r, uint64_t id)
{
    int64_t now = r->core->wall_ms;

    return (struct replica_progress){.id = id,
                                     .voter = true,
                                     .end = plog_end(r->log),
                                     .last_response_ms = now,
                                     .caught_up_ms = now};
}

static int64_t wall_ms(const struct raft_group *g, uint64_t at_ms)
{
    return at_ms == 0 ? -1 : g->core->wall_ms - (int64_t)(raft_group_now_ms(g) - at_ms);
}

/* A node that reconnected may have an empty disk, so its old position is invalid until the replica responds. */
static bool end_is_known(const struct raft_group *g, const struct raft_peer_view *p)
{
    return p->heard_at_ms != 0 &&
           !(p->unconfirmed && peers_is_alive(g->core, replica_node(p->replica_id)));
}

int replica_progress(const struct replica *r, struct replica_progress out[REPLICA_COUNT_MAX])
{
    const struct raft_group *g = r->group;
    struct raft_configuration voters;
    struct raft_peer_view peer;
    int count = 1;

    if (!r->role.serving) {
        return 0;
    }
    out[0] =
        own(r, g == NULL ? replica_id_make(r->core->node->broker_id, 0) : g->config.replica_id);
    if (g == NULL || g->raft == NULL) {
        return count;
    }
    raft_settled_voters_get(g->raft, &voters);
    for (uint32_t at = 0; count < REPLICA_COUNT_MAX && raft_peer_get(g->raft, at, &peer); at++) {
        const bool is_voter = raft_configuration_find(&voters, peer.replica_id) >= 0;

        /* A peer without roles has been removed, and only waits to learn that. */
        if (peer.roles != 0 || is_voter) {
            out[count++] = (struct replica_progress){
                .id = peer.replica_id,
                .voter = is_voter,
                .end = end_is_known(g, &peer) ? plog_offset_at(r->log, peer.match) : -1,
                .last_response_ms = wall_ms(g, peer.heard_at_ms),
                .caught_up_ms = wall_ms(g, peer.caught_up_at_ms)};
        }
    }
    return count;
}
