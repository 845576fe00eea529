/* raft/view.c: looking at a replica: for command lines, metrics and tests. Changes nothing.
 *
 * WHY      struct raft is nobody's business; what people want to see is copied out.
 * OWNER    The host's core.
 * FAILURE  None.
 */
#include "raft/raft_internal.h"
#include "raft/tie_break.h"

void raft_view(const struct raft *r, struct raft_view *out)
{
    *out = (struct raft_view){
        .role = r->role,
        .replica_id = r->replica_id,
        .leader = r->leader,
        .vote = r->vote,
        .term = r->term,
        .boot = r->boot,
        .start = r->start,
        .last = r->last,
        .durable = r->durable,
        .commit = r->commit,
        .applied = r->applied,
        .serving = r->serving,
        .fenced = r->fenced,
        .transferring = r->transfer_to != 0,
        .changing = r->changing,
        .joint = raft_joint(r),
        .essential = raft_is_essential(r),
        .wins_tie_break = raft_tie_break_wins(r),
        .configuration_committed = r->configuration_index[LATEST] <= r->commit,
        .configuration_index = r->configuration_index[LATEST],
        .round = r->round,
    };
}

void raft_configuration_get(const struct raft *r, struct raft_configuration *out)
{
    raft_configuration_of(r, LATEST, out);
}

void raft_settled_voters_get(const struct raft *r, struct raft_configuration *out)
{
    struct raft_configuration committed;

    raft_configuration_of(r, PREVIOUS, &committed);
    const uint8_t role = raft_configuration_joint(&committed) ? RAFT_OUTGOING : RAFT_VOTER;

    out->count = 0;
    for (uint32_t i = 0; i < committed.count; i++) {
        if ((committed.members[i].roles & role) != 0) {
            out->members[out->count] = committed.members[i];
            out->members[out->count++].roles = RAFT_VOTER;
        }
    }
}

bool raft_peer_get(const struct raft *r, uint32_t at, struct raft_peer_view *out)
{
    for (uint32_t i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];

        if (p->replica_id == r->replica_id || at-- > 0) {
            continue;
        }
        *out = (struct raft_peer_view){
            .replica_id = p->replica_id,
            .roles = p->roles[LATEST],
            .state = p->state,
            .match = p->match,
            .durable = p->durable,
            .sent = MIN(p->sent, r->last.index),
            .in_flight = p->sequence - p->answered,
            .in_flight_bytes = p->sent_bytes - p->answered_bytes,
            .unconfirmed = p->unconfirmed,
            .round = p->round,
            .heard_at_ms = p->heard_at_ms,
            .caught_up_at_ms = p->behind_ms == UINT32_MAX ? 0 : p->heard_at_ms - p->behind_ms,
        };
        return true;
    }
    return false;
}
