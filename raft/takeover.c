/* raft/takeover.c: a replica becomes leader without an election, as the only voter.
 *
 * WHY      A group of two has no majority when one replica is down, and any group can lose its majority permanently. An external
 *          authority then issues a takeover order that names one replica and a term. The Raft core does not know that authority;
 *          broker/controller/takeover.h describes it and gives the safety argument.
 * HOW      The replica votes for itself in that term and waits until the vote, and with it the whole log, is durable. The
 *          first entry of its term is the new configuration, so every log that has an entry of the term also records which
 *          voters were removed.
 * ONCE     An order expires when the replica's term reaches the order's. A crash between the vote and the entry consumes it.
 * SAFE     Without `forced` the replica must be essential: a member of every majority. It then has all committed entries,
 *          and no other replica can be elected or commit without it. The other members become learners.
 *          During a membership change, a replica that is not essential may use the order for an election (tie_break.c).
 * FORCED   The replica may lack committed entries. The other members are removed, and the host must drop their messages.
 * OWNER    The replica.
 */
#include "raft/raft_internal.h"
#include "raft/tie_break.h"

/* True if this replica is in every majority of the voter set. Also true for an empty set, which needs no majority. */
static bool is_essential_in(const struct raft *r, enum raft_member_role set)
{
    uint32_t count = 0;
    bool is_member = false;

    if (r->last.term < r->first_term) {
        return false; /* this replica's configuration is outdated */
    }
    for (uint32_t i = 0; i < r->peer_count; i++) {
        if ((r->peers[i].roles[LATEST] & set) != 0) {
            count++;
            is_member = is_member || r->peers[i].replica_id == r->replica_id;
        }
    }
    return count == 0 || (is_member && count <= RAFT_PAIR);
}

bool raft_is_essential(const struct raft *r)
{
    return r->role != RAFT_HALTED && !r->fenced && raft_is_voter(r) &&
           is_essential_in(r, RAFT_VOTER) && is_essential_in(r, RAFT_OUTGOING);
}

static void begin(struct raft *r, uint32_t term, enum raft_takeover_state state)
{
    ASSERT(term > r->term);
    raft_become_follower(r, term, 0);
    raft_say(r, "-> takes over in term %u", term);
    r->role = RAFT_CANDIDATE;
    r->vote = r->replica_id;
    r->takeover = (uint8_t)state;
}

void raft_take_over(struct raft *r)
{
    const struct raft_takeover *order = &r->in->takeover;

    ASSERT(order->term <= RAFT_TERM_MAX);
    if (r->term >= order->term) {
        raft_say(r, "takeover in term %u: expired", order->term);
    } else if (order->is_foreign) {
        raft_say(r, "takeover in term %u: for another replica", order->term);
        raft_become_follower(r, order->term, 0);
    } else if (order->forced) {
        raft_unfence(r);
        begin(r, order->term, TAKEOVER_FORCED);
    } else if (raft_is_essential(r)) {
        begin(r, order->term, TAKEOVER_SAFE);
    } else if (raft_tie_break_applies(r)) {
        raft_tie_break_begin(r, order->term);
    } else {
        /* Adopt the order's term. That expires the order, and other replicas need an entry of that term to get their own order. */
        raft_become_follower(r, order->term, 0);
    }
}

void raft_takeover_append(struct raft *r)
{
    struct raft_configuration c = {.count = 1, .members[0].replica_id = r->replica_id};

    ASSERT(r->role == RAFT_LEADER && r->takeover != TAKEOVER_NONE);
    if (r->takeover == TAKEOVER_SAFE) {
        raft_configuration_of(r, LATEST, &c);
    }
    for (uint32_t i = 0; i < c.count; i++) {
        c.members[i].roles = c.members[i].replica_id == r->replica_id ? RAFT_VOTER : RAFT_LEARNER;
    }
    raft_append_own(r, RAFT_ENTRY_CONFIGURATION);
    if (r->takeover == TAKEOVER_SAFE) {
        raft_configuration_adopt(r, &c, r->last.index);
    } else {
        raft_configuration_reset(r, &c, r->last.index);
    }
    r->takeover = TAKEOVER_NONE;
}
