/* broker/replica/raft_group_in_sync.c: computes the in-sync replicas, and how many replicas have each record on disk.
 *
 * WHY      Raft commits with any majority. Operators and min.insync.replicas need more: which replicas could take over now.
 *          Nothing here affects what is committed.
 * IN SYNC  A voter is in sync if it recently had the leader's whole log, its disk keeps up, its node is alive, and it has
 *          responded since that node last connected. The last rule matters for idle partitions: a node may come back with an
 *          empty disk, and then the position that its old replica reported is wrong.
 * REPLACED The replica on such a disk is in sync only once it has replaced the old one for good. Before that, the loss of one more
 *          replica can leave the old voters without a majority.
 */
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica.h"
#include "broker/replica/replica_id.h"
#include "raft/configuration.h"

enum { KEEPS_UP_MS = 2000 };

static bool is_voter(const struct raft_peer_view *p)
{
    return (p->roles & (RAFT_VOTER | RAFT_OUTGOING)) != 0;
}

static bool keeps_up(const struct raft_group *g, const struct raft_peer_view *p,
                     const struct replica_lag *lag)
{
    bool is_on_disk = lag->durable_end <= plog_start(g->log) ||
                      (p->durable >= plog_bound_first(g->log).index &&
                       plog_offset_at(g->log, p->durable) >= lag->durable_end);

    ASSERT(p->caught_up_at_ms <= raft_group_now_ms(g));
    /* Every live follower of a quiesced leader has the whole log, however old its last response is. */
    bool is_recent = g->is_quiesced || (p->caught_up_at_ms != 0 &&
                                        raft_group_now_ms(g) - p->caught_up_at_ms <= lag->ms);

    return is_recent && is_on_disk && !p->unconfirmed &&
           peers_is_alive(g->core, replica_node(p->replica_id));
}

bool raft_group_peer_keeps_up(const struct raft_group *g, const struct raft_peer_view *p)
{
    return keeps_up(g, p, &(struct replica_lag){.ms = KEEPS_UP_MS});
}

/* True if the replica is not among `voters`, but another replica of its node is. */
static bool is_replacing(const struct raft_configuration *voters, uint64_t id)
{
    for (uint32_t i = 0; i < voters->count; i++) {
        if (replica_node(voters->members[i].replica_id) == replica_node(id)) {
            return raft_configuration_find(voters, id) < 0;
        }
    }
    return false;
}

/* Removes the followers that are still replacing a voter. The leader is first, and stays. */
static void remove_replacing(const struct raft_group *g, struct replica_sync *sync)
{
    struct raft_configuration voters;
    int kept = 1;

    raft_settled_voters_get(g->raft, &voters);
    for (int i = 1; i < sync->in_sync; i++) {
        if (!is_replacing(&voters, sync->ids[i])) {
            sync->ids[kept++] = sync->ids[i];
        }
    }
    sync->in_sync = kept;
}

void raft_group_in_sync(const struct raft_group *g, const struct replica_lag *lag,
                        struct replica_sync *out)
{
    struct raft_peer_view p;
    bool has_non_voter = false;

    *out = (struct replica_sync){.is_quiesced = g->is_quiesced};
    if (g->raft == NULL) {
        return;
    }
    out->ids[out->in_sync++] = g->config.replica_id;
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (is_voter(&p) && keeps_up(g, &p, lag)) {
            ASSERT(out->in_sync < REPLICA_COUNT_MAX);
            out->ids[out->in_sync++] = p.replica_id;
        }
        has_non_voter = has_non_voter || (p.roles & RAFT_VOTER) == 0;
    }
    if (has_non_voter) { /* only saves work: produce requests call this function */
        remove_replacing(g, out);
    }
}

/* The highest index that at least `copies` voters have on disk. */
static uint64_t copied_index(const struct raft_group *g, int copies)
{
    uint64_t durable[RAFT_MEMBER_MAX], best = 0;
    struct raft_peer_view p;
    int count = 0;

    durable[count++] = plog_durable_index(g->log);
    for (uint32_t i = 0; raft_peer_get(g->raft, i, &p); i++) {
        if (is_voter(&p)) {
            ASSERT(count < RAFT_MEMBER_MAX);
            durable[count++] = p.durable;
        }
    }
    for (int i = 0; i < count; i++) {
        int have = 0;

        for (int k = 0; k < count; k++) {
            have += durable[k] >= durable[i];
        }
        best = have >= copies ? MAX(best, durable[i]) : best;
    }
    return best;
}

int64_t raft_group_copied_end(struct raft_group *g, int copies)
{
    g->awaits_copies = false;
    if (!g->serving) {
        return 0;
    }
    ASSERT(g->raft != NULL);
    uint64_t index = copies <= 1 ? UINT64_MAX : copied_index(g, copies);

    if (index >= raft_group_committed_index(g)) {
        return raft_group_committed(g);
    }
    g->awaits_copies = true;
    return index < plog_bound_first(g->log).index ? 0 : plog_offset_at(g->log, index);
}
