/* broker/replica/raft_group_start.c: where the log of a group begins.
 *
 * WHY      A start that only the leader knows would go back with the next leader, and deleted records would be there again. So
 *          it is an entry of the log: once that is committed no replica leads without it. Each replica moves its own start when
 *          it has the entry (storage/plog_raft.h).
 * OTHERS   Every replica also deletes what is too old or too much by its own clock and files: one with a full disk could not
 *          take the leader's word. So a start may lie further on than that of the leader, never the other way round for long.
 */
#include "broker/replica/raft_group_internal.h"

#include "protocol/record_batch.h"

enum { ENTRY_BYTES = BATCH_HEADER_BYTES + 32 }; /* for the windows to followers */

enum err raft_group_start_set(struct raft_group *g, int64_t offset, uint64_t *mark)
{
    struct plog_appended at;

    if (!raft_group_role(g).serving || g->hand_to != 0) {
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

void raft_group_start_tell(struct raft_group *g)
{
    int64_t start = plog_start(g->log);
    uint64_t mark;

    if (start > plog_start_said(g->log) && start <= raft_group_committed(g) &&
        raft_group_role(g).serving) {
        (void)raft_group_start_set(g, start, &mark); /* refused: with the next round */
    }
}
