/* tests/sim/redundancy.c: compares what a leader reports during a membership change with the logs of its followers.
 *
 * WHY      Operators stop a node when the status shows full redundancy. The change takes milliseconds, so a random fault hardly ever
 *          hits a report that comes too early.
 */
#include "tests/sim/redundancy.h"

#include "broker/metadata/metadata_internal.h"
#include "broker/partition/partition.h"
#include "broker/replica/replica_id.h"
#include "broker/replica/replica_progress.h"
#include "tests/sim/scenario.h"

enum { REDUNDANT_VOTERS = 3, ANY_LAG_MS = 3600 * 1000 };

/* Gets the ISR. Returns false if it lacks a replica. */
static bool get_full_isr(const struct partition *p, struct replica_sync *out)
{
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);
    const struct image_partition *wanted = &topic->partitions[p->key.partition];
    bool is_full = true;

    replica_sync(&p->replica, (struct replica_lag){.ms = ANY_LAG_MS}, out);
    for (int32_t i = 0; i < wanted->replica_count; i++) {
        is_full = is_full && replica_sync_has(out, image_replica_id(wanted, i));
    }
    return is_full;
}

static void get_listed_voters(const struct replica *r, struct replica_sync *out)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    const int count = replica_progress(r, all);

    *out = (struct replica_sync){0};
    for (int i = 0; i < count; i++) {
        if (all[i].voter) {
            out->ids[out->in_sync++] = all[i].id;
        }
    }
}

/* Gets the replicas that an operator would rely on. Returns false if the status already shows a problem. */
static bool get_reported(const struct raft_group *leader, struct replica_sync *out)
{
    const struct metadata *m = leader->core->metadata;
    const struct plog_key *key = &leader->config.key;

    if (m != NULL && m->replica.group == leader) {
        get_listed_voters(&m->replica, out);
        return true;
    }
    const struct partition *p = partition_find(leader->core, &key->topic_id, key->partition);

    return p != NULL && p->replica.group == leader && get_full_isr(p, out);
}

/* True if a follower lacks entries that it has acknowledged. It lost them in a power failure, and the leader has not heard from it since. */
static bool has_lost_entries(const struct raft_group *leader, const struct raft_view *follower)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; raft_peer_get(leader->raft, i, &p); i++) {
        if (p.replica_id == follower->replica_id) {
            return follower->last.index < p.match && follower->last.index >= p.durable;
        }
    }
    return false;
}

/* Returns the reported follower with the newest configuration. Returns NULL if any follower is down, does not follow this leader, or
 * has just restarted with a shorter log: the leader cannot know that yet. */
static const struct raft_group *find_successor(const struct raft_group *leader,
                                               const struct replica_sync *reported,
                                               agreement_find *find, struct raft_view *view)
{
    const struct raft_group *best = NULL;

    for (int i = 0; i < reported->in_sync; i++) {
        const struct raft_group *g = find(&leader->config.key, replica_node(reported->ids[i]));
        struct raft_view v;

        if (g == NULL || g->raft == NULL || g->config.replica_id != reported->ids[i] ||
            g->term != leader->term) {
            return NULL;
        }
        raft_view(g->raft, &v);
        if (has_lost_entries(leader, &v)) {
            return NULL;
        }
        if (g != leader && (best == NULL || v.configuration_index > view->configuration_index)) {
            best = g;
            *view = v;
        }
    }
    return best;
}

void redundancy_check(const struct raft_group *leader, agreement_find *find)
{
    struct raft_view own, view = {0};
    struct replica_sync reported;
    struct raft_configuration c;
    int voters = 0, remaining = 0;

    raft_view(leader->raft, &own);
    if ((own.configuration_committed && !own.joint) || !get_reported(leader, &reported)) {
        return;
    }
    const struct raft_group *successor = find_successor(leader, &reported, find, &view);

    if (successor == NULL || (!view.joint && view.configuration_index == own.configuration_index)) {
        return;
    }
    raft_configuration_get(successor->raft, &c);
    for (uint32_t i = 0; i < c.count; i++) {
        const uint64_t id = c.members[i].replica_id;

        if ((c.members[i].roles & (view.joint ? RAFT_OUTGOING : RAFT_VOTER)) != 0) {
            voters++;
            remaining += id != leader->config.replica_id && replica_sync_has(&reported, id);
        }
    }
    SCENARIO_CHECK(voters < REDUNDANT_VOTERS || 2 * remaining > voters,
                   "node %d reports partition %d as redundant, but only %d of %d old voters would "
                   "remain without it",
                   replica_node(leader->config.replica_id), leader->config.key.partition, remaining,
                   voters);
}
