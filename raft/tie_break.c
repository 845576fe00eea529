/* raft/tie_break.c: ends a membership change between two voters (the pair) and three or more when one of the pair has failed.
 *
 * WHY      The joint configuration needs both voters of the pair. The remaining one must not take over alone: the others may use
 *          the larger set, before or after the joint configuration, and commit without it.
 * HOW      The holder of a takeover order holds an election in the order's term. It needs a majority of the larger set, but only one
 *          of the pair. It commits its first entry by the same rule, and then leaves the joint configuration for the larger set.
 * SAFE     1. Such a quorum intersects every other one of its kind, and every majority of either set. That is all that Raft needs.
 *          2. It does not contain a voter that takes over alone because its newest configuration is the pair. But that voter gets no
 *             order until it has an entry of this term or a later one (broker/controller/takeover.h). An entry of this term follows
 *             the joint configuration, in which no replica is essential. An entry of a later term comes from a leader that has
 *             everything committed in this term, and the leader of this term can then commit no more.
 *          Step 2 fails if both sets are pairs, because a voter that is in both is essential. Such a change has no tie-break.
 * REMOVED  A replica that the change removes may be the only running one that has the final configuration, and then votes for no
 *          other. It can be elected by one of the pair. It commits nothing, but sends its log, so that this voter can take over.
 * WHO      An order excludes all other replicas, so only a replica that would win may ask for one. Its pre-vote shows that.
 * VERSIONS No feature level is needed. The voters and the controller follow their usual rules and see only the usual messages and
 *          entries. A holder without this code lets its order expire.
 * OWNER    The replica.
 */
#include "raft/tie_break.h"

static uint32_t size_of(const struct raft *r, enum raft_member_role set)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < r->peer_count; i++) {
        count += (r->peers[i].roles[LATEST] & set) != 0;
    }
    return count;
}

bool raft_tie_break_applies(const struct raft *r)
{
    uint32_t incoming = size_of(r, RAFT_VOTER), outgoing = size_of(r, RAFT_OUTGOING);

    if (!raft_promotable(r)) {
        return false;
    }
    if (outgoing == 0) {
        return incoming == RAFT_PAIR && !raft_is_voter(r);
    }
    return MIN(incoming, outgoing) == RAFT_PAIR && MAX(incoming, outgoing) > RAFT_PAIR;
}

static uint64_t has_granted(const struct raft *r, const struct raft_peer *p)
{
    (void)r;
    return p->granted;
}

static uint64_t durable_index(const struct raft *r, const struct raft_peer *p)
{
    return p->replica_id == r->replica_id ? r->durable : p->durable;
}

static uint64_t has_not_refused(const struct raft *r, const struct raft_peer *p)
{
    (void)r;
    return !p->refused;
}

bool raft_tie_break_may_win(const struct raft *r)
{
    return r->role == RAFT_PRE_CANDIDATE && raft_tie_break_applies(r) &&
           raft_quorum_with_tie_break(r, has_not_refused) == 1;
}

bool raft_tie_break_wins(const struct raft *r)
{
    uint64_t awaited = MAX(r->term_start, r->configuration_index[LATEST]);

    if (r->role == RAFT_LEADER) {
        return r->commit < awaited && raft_joint(r) && raft_tie_break_applies(r) &&
               raft_quorum_with_tie_break(r, durable_index) >= awaited;
    }
    return r->role == RAFT_PRE_CANDIDATE && raft_tie_break_applies(r) &&
           raft_quorum_with_tie_break(r, has_granted) == 1;
}

void raft_tie_break_begin(struct raft *r, uint32_t term)
{
    ASSERT(term > r->term && !raft_is_essential(r));
    raft_say(r, "tie-break in term %u", term);
    raft_become_follower(r, term - 1, 0);
    raft_campaign(r, true);   /* without a pre-vote */
    r->transfer_vote = false; /* voters that hear from a live leader still reject the request */
    r->breaks_tie = true;
    ASSERT(r->role == RAFT_CANDIDATE && r->term == term);
}

void raft_tie_break_elected(struct raft *r)
{
    r->breaks_tie = r->breaks_tie && raft_joint(r);
    r->leave_back = r->breaks_tie && size_of(r, RAFT_VOTER) == RAFT_PAIR;
}
