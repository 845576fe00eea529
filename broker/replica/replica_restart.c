/* broker/replica/replica_restart.c: resets a log before Raft has started on it.
 *
 * WHY      No old entry is kept. The old configurations name the old voters, and two of them that had copied only a part of the log
 *          could elect each other.
 * ORDER    The term is saved first, so that the log is never ahead of it. Raft starts when both are durable
 *          (broker/replica/raft_group_begin.c).
 */
#include "broker/replica/replica_restart.h"

#include "broker/replica/raft_group_internal.h"

uint32_t replica_highest_term(const struct replica *r)
{
    return MAX(r->group->term, (uint32_t)plog_bound_last(r->log).term);
}

static enum err restart(struct raft_group *g, uint32_t term, const struct plog_origin *origin)
{
    ASSERT(g->raft == NULL);
    if (g->term < term) {
        g->term = term;
        g->vote = 0;
    }
    g->commit = g->noted_commit = g->noting_commit = 0;
    g->damaged = g->is_adopted = false;
    TRY(raft_group_save_hard_state(g, &g->note_ticket));
    return plog_reset(g->log, origin, &g->note_ticket);
}

enum err replica_restart_empty(struct replica *r, uint32_t term)
{
    return restart(r->group, term, &(struct plog_origin){0});
}

enum err replica_restart_as_only_voter(struct replica *r, uint32_t term, int64_t offset)
{
    const struct raft_configuration only = {
        .count = 1, .members = {{.replica_id = r->id, .roles = RAFT_VOTER, .priority = 1}}};
    uint8_t memory[RAFT_WIRE_BYTES_MAX];
    uint64_t index = (uint64_t)offset + 1; /* the configuration takes one index */
    const struct plog_origin origin = {
        .offset = offset,
        .index = index,
        .term = (int32_t)term,
        .log_start = offset,
        .configuration = {memory, raft_wire_write_configuration(&only, memory)},
        .configuration_index = index};

    return restart(r->group, term, &origin);
}
