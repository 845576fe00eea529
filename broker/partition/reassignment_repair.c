/* broker/partition/reassignment_repair.c: compares the replicas of a reassignment with the voters.
 *
 * SAFETY  A replica that leaves keeps its vote, but never gets one back. So the repair cannot contradict a report of completion.
 */
#include "broker/partition/reassignment_repair.h"

#include "broker/controller/reassignment.h"
#include "broker/image/provisional.h"
#include "broker/replica/replica_progress.h"

/* True once the change that made the replica a voter is committed. A new target before that would undo the change. */
static bool is_settled_voter(const struct replica *r, uint64_t id)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    const int count = replica_progress(r, all);

    for (int i = 0; i < count; i++) {
        if (all[i].id == id) {
            return all[i].voter;
        }
    }
    return false;
}

void reassignment_repair_plan(const struct replica *r, const struct image_partition *now,
                              struct reassignment_repair *out)
{
    bool lacks_original = false, lacks_new = false, has_new_disk = false;

    out->count = 0;
    for (int32_t i = 0; i < MIN(now->replica_count, REPLICA_COUNT_MAX); i++) {
        const uint64_t id = image_replica_id(now, i);
        const bool stays = !reassignment_removes(now, i);
        const bool must_vote = stays && !replica_is_provisional(now, i);
        const bool votes = must_vote || replica_has_voter(r, id);

        lacks_original = lacks_original || (must_vote && !is_settled_voter(r, id));
        lacks_new = lacks_new || (stays && !votes);
        has_new_disk = has_new_disk || reassignment_replaces(now, i);
        if (stays || votes) {
            out->members[out->count++] =
                (struct replica_member){.id = id, .voter = votes, .priority = 1};
        }
    }
    if (lacks_new && lacks_original) {
        out->step = REPAIR_CHANGE;
    } else {
        out->step = lacks_new && has_new_disk ? REPAIR_REPORT : REPAIR_NONE;
    }
}
