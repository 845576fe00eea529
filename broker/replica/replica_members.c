/* broker/replica/replica_members.c: membership changes and leadership transfers, for replicated and unreplicated logs.
 *
 * UNREPLICATED  Such a log first refuses appends until all earlier ones are durable, and thus committed. Then it starts a Raft
 *               group as the only member, and the others join. That needs only Raft's internal entries, so it works on a full disk.
 * OWNER         The core it was opened on.
 */
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/replica/raft_wire.h"
#include "broker/replica/replica_internal.h"
#include "storage/plog_raft.h"
#include "storage/reserve.h"

enum { FOUNDING_BYTES = 4096 }; /* the vote, and the entries of the membership change */

/* ---- from unreplicated to a Raft group ---- */

bool replica_was_never_shared(const struct replica *r)
{
    const struct directories *all = r->core->node->directories;
    struct plog_entry_note newest[2];
    struct raft_configuration members;

    if ((all != NULL && all->adoption != 0) || plog_note_lost(r->log) ||
        plog_end_was_lost(r->log) || plog_end_is_hidden(r->log) || plog_file_was_lost(r->log) ||
        !plog_is_known(r->log)) {
        return false;
    }
    const int count = plog_configurations(r->log, newest);

    return count == 0 ||
           (count == 1 && raft_wire_read_configuration(newest[0].payload, &members) == OK &&
            members.count == 1 && members.members[0].replica_id == r->id);
}

static void await_no_more(struct replica *r)
{
    mem_free(r->awaited);
    r->awaited = NULL;
}

/* The replica stops serving until its vote is on disk. So a full disk needs space from its reserve, or the log could not be read. */
static bool can_found_group(const struct replica *r)
{
    return plog_state(r->log) == OK ||
           (plog_takes_internal_entries(r->log) && plog_borrow_reserve(r->log, FOUNDING_BYTES));
}

enum err replica_found_group(struct replica *r)
{
    if (!can_found_group(r)) {
        await_no_more(r); /* no event reports the recovery of an idle log */
        return fail(plog_state(r->log), "the log of the only replica cannot be written");
    }
    if (plog_durable_index(r->log) != plog_bound_last(r->log).index) {
        return OK;
    }
    struct raft_group_config config = {
        .members = &r->id, .member_count = 1, .was_alone = true, .epoch = r->role.epoch};
    enum err e = replica_join(r, &config);

    if (e == OK) {
        r->role = (struct replica_role){-1, r->role.epoch, false};
        raft_group_target_set(r->group, r->awaited);
        r->awaited = NULL;
    } else {
        await_no_more(r); /* the log stays unreplicated */
    }
    return e;
}

/* ---- members ---- */

static void to_configuration(const struct replica_member *members, int count,
                             struct raft_configuration *out)
{
    *out = (struct raft_configuration){.count = (uint32_t)count};
    for (int i = 0; i < count; i++) {
        out->members[i] =
            (struct raft_member){.replica_id = members[i].id,
                                 .roles = members[i].voter ? RAFT_VOTER : RAFT_LEARNER,
                                 .priority = members[i].priority};
    }
}

enum err replica_change(struct replica *r, const struct replica_member *wanted, int count)
{
    struct raft_configuration c;

    if (count < 1 || count > REPLICA_COUNT_MAX) {
        return fail(ERR_LIMIT, "%d replicas requested; a partition can have 1 to %d", count,
                    REPLICA_COUNT_MAX);
    }
    to_configuration(wanted, count, &c);
    if (r->group != NULL) {
        return raft_group_change(r->group, &c);
    }
    if (!raft_configuration_valid(&c)) {
        return fail(ERR_USAGE, "the replica list has no voter, or has a duplicate");
    }
    if (count == 1 && wanted[0].id == r->id) {
        await_no_more(r);
        return OK;
    }
    if (r->awaited == NULL && (r->awaited = mem_zalloc(1, sizeof(c))) == NULL) {
        return fail(ERR_NOMEM, "no memory for the list of replicas");
    }
    *r->awaited = c;
    return replica_found_group(r);
}

int replica_members(const struct replica *r, struct replica_member *out, bool *settled)
{
    struct raft_configuration c;

    if (r->group == NULL) {
        out[0] = (struct replica_member){.id = r->id, .voter = true};
        *settled = r->awaited == NULL;
        return 1;
    }
    raft_group_members(r->group, &c, settled);
    for (uint32_t i = 0; i < c.count; i++) {
        out[i] = (struct replica_member){.id = c.members[i].replica_id,
                                         .voter = (c.members[i].roles & RAFT_LEARNER) == 0,
                                         .priority = c.members[i].priority};
    }
    return (int)c.count;
}

bool replica_has_voter(const struct replica *r, uint64_t id)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    const int count = replica_members(r, now, &settled);

    for (int i = 0; i < count; i++) {
        if (now[i].id == id) {
            return now[i].voter;
        }
    }
    return false;
}

bool replica_is_handing_over(const struct replica *r)
{
    return r->group != NULL && raft_group_is_handing_over(r->group);
}

void replica_throttle_set(struct replica *r, bool throttled)
{
    r->throttled = throttled && r->throttle != NULL;
    if (r->group != NULL) {
        raft_group_throttle_set(r->group, r->throttled);
    }
}

/* Also true while a role change of the group has not been reported to the owner yet. */
bool replica_leadership_is_pending(const struct replica *r)
{
    return r->awaited != NULL ||
           (r->group != NULL && (raft_group_leadership_is_pending(r->group) ||
                                 raft_group_role(r->group).serving != r->role.serving));
}

void replica_transfer_leadership(struct replica *r, uint64_t to)
{
    if (r->group != NULL) {
        raft_group_transfer_leadership(r->group, to);
    }
}

bool replica_retire(struct replica *r)
{
    if (!replica_leadership_is_pending(r)) {
        r->retires = true;
        if (r->role.serving && !r->has_transferred_leadership) {
            r->hands_over = true;
            replica_transfer_leadership(r, 0);
        }
    }
    if (r->hands_over && (replica_is_handing_over(r) || replica_leadership_is_pending(r))) {
        return false;
    }
    r->has_transferred_leadership =
        r->has_transferred_leadership || (r->hands_over && !r->role.serving);
    return r->retires;
}
