/* broker/replica/raft_group_rebuild.c: replaces a replica whose corrupt data cannot be repaired in place.
 *
 * WHEN     Only after peers have sent data that did not fit, for UNFIT_US. A peer that is down or lags is no reason to copy a
 *          whole partition.
 * CONSENT  A rebuild deletes a copy, and the other copies may be corrupt too. So the leader decides. It agrees if it knows of no
 *          corruption in its own log, all other voters are in sync, the members are not changing, and it has not just agreed to
 *          another replica's rebuild.
 * HOW      The replica stops and requests a new replica id, like one that has lost its vote (raft_group_begin.c). If the broker
 *          restarts before the controller has decided, the replica continues unchanged.
 * FORMAT   Request: u64 replica, u32 term. Response: u8, 1 for consent. Feature level 1.
 */
#include "broker/replica/raft_group_rebuild.h"

#include "base/log.h"
#include "broker/replica/raft_group_internal.h"
#include "protocol/wire.h"
#include "storage/scrub.h"

enum {
    REQUEST_BYTES = 12,
    UNFIT_US = 2 * 1000 * 1000,
    TRANSFER_EVERY_US = 5 * 1000 * 1000, /* limits transfers when all replicas are corrupt */
    RESPONSE_TIMEOUT_US = 2 * 1000 * 1000,
    GRANT_US =
        60 * 1000 *
        1000, /* no other rebuild is allowed for this long, until the membership change is visible */
};

/* ---- the corrupt replica ---- */

void raft_group_rebuild_note_unfit(struct raft_group *g)
{
    struct raft_group_rebuild *r = &g->rebuild;

    r->unfit_last_us = g->core->now_us;
    r->unfit_first_us = r->unfit_first_us == 0 ? r->unfit_last_us : r->unfit_first_us;
}

void raft_group_rebuild_note_repaired(struct raft_group *g)
{
    g->rebuild.unfit_first_us = g->rebuild.unfit_last_us = 0;
}

/* Returns the current or the last known leader, or 0 if there is none or it is this replica. A replica that cannot read its log to
 * truncate it restarts after every append, and so never knows a current leader. Asking the last leader is safe, because only the leader
 * of this replica's term consents to a rebuild. */
static uint64_t last_leader(const struct raft_group *g)
{
    uint64_t id = g->leader != 0 ? g->leader : g->left_leader;

    return id == g->config.replica_id ? 0 : id;
}

void raft_group_request_replacement(struct raft_group *g)
{
    g->fatal = g->forgot = g->wants_new_id = true;
    g->broken = true; /* the step only stops the Raft core */
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_TIME});
}

static void give_up(struct raft_group *g)
{
    log_warn("corrupt data cannot be repaired in place; rebuilding the replica from the leader",
             "topic=%s partition=%d leader=%d", plog_topic(g->log), g->config.key.partition,
             replica_node(last_leader(g)));
    g->core->stats.replica_rebuilds++;
    raft_group_request_replacement(g);
}

static void on_response(struct core *on, struct peer_call *call, enum err e, struct bytes response)
{
    struct raft_group *g = CONTAINER_OF(call, struct raft_group, rebuild.call);

    (void)on;
    g->rebuild.is_requesting = false;
    if (e == OK && response.len > 0 && response.at[0] == 1 && g->raft != NULL &&
        last_leader(g) != 0 && g->term == g->rebuild.request_term && plog_has_corruption(g->log)) {
        give_up(g);
    }
}

static void request_rebuild(struct raft_group *g)
{
    uint8_t head[REQUEST_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_u64(&w, g->config.replica_id);
    wire_put_u32(&w, g->term);
    g->rebuild.is_requesting = true;
    g->rebuild.request_term = g->term;
    g->rebuild.call = (struct peer_call){.done = on_response};
    peers_call(g->core, &g->rebuild.call,
               &(struct peer_message){.node = replica_node(last_leader(g)),
                                      .kind = PEER_REBUILD,
                                      .group = g->config.key.topic_id,
                                      .partition = g->config.key.partition,
                                      .head = {head, sizeof(head)}},
               RESPONSE_TIMEOUT_US);
}

/* Picks another live voter, or returns 0 if there is none. The choice is random, so that consumers make progress even if every replica
 * is corrupt at a different offset. */
static uint64_t any_other_voter(const struct raft_group *g)
{
    struct raft_peer_view p;
    uint64_t chosen = 0, count = 0;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_VOTER) != 0 && peers_is_alive(g->core, replica_node(p.replica_id)) &&
            env_random(g->core->env) % ++count == 0) {
            chosen = p.replica_id;
        }
    }
    return chosen;
}

bool raft_group_rebuild_consider(struct raft_group *g)
{
    struct raft_group_rebuild *r = &g->rebuild;
    const uint64_t now_us = g->core->now_us;

    if (r->unfit_first_us == 0 || g->config.persists_commit || g->fatal) {
        return false;
    }
    if (g->serving && (r->transferred_us == 0 || now_us >= r->transferred_us + TRANSFER_EVERY_US)) {
        r->transferred_us = now_us;
        raft_group_transfer_leadership(g,
                                       raft_group_has_intact_follower(g) ? 0 : any_other_voter(g));
    } else if (last_leader(g) != 0 && !r->is_requesting &&
               r->unfit_last_us >= r->unfit_first_us + UNFIT_US &&
               g->core->feature_level >= FEATURE_LEVEL_1) {
        request_rebuild(g);
    }
    return true;
}

void raft_group_rebuild_stop(struct raft_group *g)
{
    if (g->rebuild.is_requesting) {
        peers_call_cancel(g->core, &g->rebuild.call);
        g->rebuild.is_requesting = false;
    }
}

/* ---- the leader ---- */

static bool others_are_in_sync(const struct raft_group *g, uint64_t without)
{
    struct raft_peer_view p;
    int voters = 1, remaining = 1;

    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if ((p.roles & RAFT_VOTER) == 0) {
            continue;
        }
        voters++;
        if (p.replica_id == without) {
            continue;
        }
        if (!raft_group_peer_keeps_up(g, &p)) {
            return false;
        }
        remaining++;
    }
    return remaining * 2 > voters ||
           g->orders.enabled; /* with two voters, the remaining one continues by takeover */
}

static bool may_rebuild(const struct raft_group *g, uint64_t replica_id)
{
    const struct raft_group_rebuild *r = &g->rebuild;
    struct raft_configuration members;
    bool settled;

    if (!g->serving || g->transfer_to != 0 || g->config.persists_commit ||
        plog_has_corruption(g->log) ||
        (r->granted_us != 0 && r->granted_to != replica_id &&
         g->core->now_us < r->granted_us + GRANT_US)) {
        return false;
    }
    raft_group_members(g, &members, &settled);
    return settled && others_are_in_sync(g, replica_id);
}

void raft_groups_rebuild_requested(struct core *on, const struct peer_message *m,
                                   struct peer_request *q)
{
    struct raft_group *g = raft_group_of_key(on, &(struct plog_key){m->group, m->partition});
    struct wire_reader r = wire_reader_of(m->head);
    uint64_t replica_id = wire_u64(&r);
    uint32_t term = wire_u32(&r);
    uint8_t consent = g != NULL && r.err == OK && term == g->term &&
                      replica_node(replica_id) == m->node && may_rebuild(g, replica_id);

    if (g != NULL && r.err == OK) {
        raft_group_corruption_infer(g, m->node);
    }
    if (consent) {
        g->rebuild.granted_us = on->now_us;
        g->rebuild.granted_to = replica_id;
    }
    peers_respond(on, q, (struct bytes){&consent, sizeof(consent)});
}
