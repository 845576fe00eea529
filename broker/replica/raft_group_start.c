/* broker/replica/raft_group_start.c: replicates the log start offset.
 *
 * WHY        If only the leader knew the log start, deleted records would reappear after a failover. So the start is a log entry:
 *            once it is committed, every future leader has it. Each replica moves its own start when it has the entry
 *            (storage/plog_raft.h).
 * FAILOVER   The start does not move back if its entry is truncated, and a snapshot brings a start without any entry. So a new
 *            leader appends the entry again unless its own log has it.
 * RETENTION  Every replica also applies retention by its own clock and file sizes, because one with a full disk may be unable to
 *            copy that entry. So a follower's start may be ahead of the leader's, but never lags it for long.
 */
#include "broker/replica/raft_group_internal.h"

#include "protocol/record_batch.h"

enum { ENTRY_BYTES = BATCH_HEADER_BYTES + 32 }; /* approximate entry size, for flow control */

enum err raft_group_start_set(struct raft_group *g, int64_t offset, uint64_t *mark)
{
    struct plog_appended at;

    if (!raft_group_role(g).serving || g->transfer_to != 0) {
        return fail(ERR_NOT_LEADER, "this replica is not the leader");
    }
    ASSERT(offset <= raft_group_committed(g));
    TRY(plog_append_start(g->log, offset, (int32_t)g->term, g->core->wall_ms, &at));
    *mark = plog_bound_last(g->log).index;
    raft_group_step(
        g, &(struct raft_in){.kind = RAFT_IN_PROPOSE, .propose = {*mark, ENTRY_BYTES, g->term}});
    return OK;
}

bool raft_group_start_holds(const struct raft_group *g, int64_t offset, uint64_t mark)
{
    return raft_group_committed_index(g) >= mark && plog_start(g->log) >= offset;
}

enum err raft_group_start_confirm(struct raft_group *g, int64_t offset, uint64_t *mark)
{
    const struct plog_start_entry entry = plog_start_entry(g->log);

    if (entry.offset >= offset) {
        *mark = entry.index;
        return OK;
    }
    if (plog_start(g->log) > raft_group_committed(g)) {
        return fail(ERR_NOT_LEADER, "the log start is not known to be committed yet");
    }
    return raft_group_start_set(g, plog_start(g->log), mark);
}

void raft_group_start_replicate(struct raft_group *g)
{
    uint64_t mark;

    if (raft_group_role(g).serving) { /* on failure the next retention check retries */
        (void)raft_group_start_confirm(g, plog_start(g->log), &mark);
    }
}
