/* tests/sim/agreement.c: compares a replica with what any replica of its log has committed.
 *
 * WHY      Clients notice a lost entry only if another fault makes the replica that lacks it the leader. Inspecting the
 *          replicas finds the first wrong step.
 * UNKNOWN  A voter that cannot be inspected (down, replaced, damaged) is assumed to have the entry.
 */
#include "tests/sim/agreement.h"

#include "broker/replica/replica_id.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_mem.h"

enum { FIRST_CAP = 64 };

static void check_has(const struct raft_group *g, const struct agreed *e)
{
    if (e->index <= plog_bound_first(g->log).index) {
        return;
    }
    SCENARIO_CHECK(plog_term_at(g->log, e->index) == e->term &&
                       plog_offset_at(g->log, e->index) == e->offset,
                   "index %" PRIu64 " of partition %d was committed in term %d at offset %" PRId64
                   "; node %d has term %d there",
                   e->index, g->config.key.partition, e->term, e->offset,
                   replica_node(g->config.replica_id), plog_term_at(g->log, e->index));
}

static bool may_have(const struct raft_group *g, uint64_t id, const struct agreed *e)
{
    return g == NULL || g->config.replica_id != id || g->raft == NULL || g->damaged ||
           e->index <= plog_bound_first(g->log).index ||
           (plog_durable_index(g->log) >= e->index && plog_term_at(g->log, e->index) == e->term);
}

static void check_majority(const struct raft_group *leader, const struct agreed *e, uint8_t role,
                           agreement_find *find)
{
    struct raft_configuration c;
    int voters = 0, have = 0;

    raft_configuration_get(leader->raft, &c);
    for (uint32_t i = 0; i < c.count; i++) {
        uint64_t id = c.members[i].replica_id;

        if ((c.members[i].roles & role) != 0) {
            voters++;
            have += may_have(find(&leader->config.key, replica_node(id)), id, e);
        }
    }
    SCENARIO_CHECK(voters == 0 || 2 * have > voters,
                   "index %" PRIu64 " of partition %d is committed, and durable on %d of %d voters",
                   e->index, leader->config.key.partition, have, voters);
}

static void add(struct agreement *a, const struct raft_group *g, agreement_find *find)
{
    struct agreed e = {g->commit, plog_offset_at(g->log, g->commit),
                       plog_term_at(g->log, g->commit)};
    struct raft_view v;

    raft_view(g->raft, &v);
    if (g->serving && v.configuration_index <=
                          e.index) { /* otherwise an earlier configuration may have committed it */
        check_majority(g, &e, RAFT_VOTER, find);
        check_majority(g, &e, RAFT_OUTGOING, find);
    }
    if (a->count == a->cap) {
        a->cap = MAX(2 * a->cap, (size_t)FIRST_CAP);
        a->at = sim_resize(a->at, a->cap * sizeof(*a->at));
    }
    a->at[a->count++] = e;
    a->seen_in_term = g->term;
}

static void look_at_leader(struct agreement *a, const struct raft_group *g)
{
    if (a->count > 0 && g->term >= a->seen_in_term) {
        check_has(g, &a->at[a->count - 1]);
    }
    SCENARIO_CHECK(g->term != a->served.term ||
                       (g->commit >= a->served.commit && plog_start(g->log) >= a->served.start),
                   "commit index or log start of partition %d goes back in term %u",
                   g->config.key.partition, g->term);
    if (g->term >= a->served.term) {
        a->served.term = g->term;
        a->served.commit = g->commit;
        a->served.start = plog_start(g->log);
    }
}

void agreement_check(struct agreement *a, const struct raft_group *g, agreement_find *find)
{
    size_t known = a->count;

    if (g->raft == NULL) {
        return;
    }
    SCENARIO_CHECK(!g->fatal, "replicas of partition %d contradict each other",
                   g->config.key.partition);
    while (known > 0 && a->at[known - 1].index > g->commit) {
        known--;
    }
    if (known > 0) {
        check_has(g, &a->at[known - 1]);
    }
    if (g->commit > plog_bound_first(g->log).index &&
        (a->count == 0 || g->commit > a->at[a->count - 1].index)) {
        add(a, g, find);
    }
    if (g->serving) {
        look_at_leader(a, g);
    }
}

void agreement_deinit(struct agreement *a)
{
    sim_release(a->at);
    *a = (struct agreement){0};
}
