/* broker/replica/raft_group_rebuild.h: replaces a replica whose corrupt data cannot be repaired in place.
 *
 * Compaction runs on each replica by itself, so a peer's copy of a compacted range may not fit into this replica's file. Such a
 * replica gives up leadership. Then, with the leader's consent, it is deleted and copied again under a new replica id.
 * Internal to broker/replica, except for the peer handler. All functions run on the partition's core.
 */
#pragma once

#include "broker/replica/raft_group.h"

/* Part of struct raft_group. Times are values of core->now_us, and 0 means never. */
struct raft_group_rebuild {
    uint64_t unfit_first_us,
        unfit_last_us; /* first and last time since the last repair that a peer's data was unusable */
    uint64_t transferred_us; /* when this replica last tried to transfer leadership */
    uint64_t granted_us,
        granted_to; /* as leader: when it last allowed a rebuild, and of which replica */
    uint32_t request_term;
    bool is_requesting;
    struct peer_call call;
};

/* Records that a peer's repair data did not fit or could not be written. */
void raft_group_rebuild_note_unfit(struct raft_group *g);
/* Records that the corruption is gone. */
void raft_group_rebuild_note_repaired(struct raft_group *g);
/* Call repeatedly while the replica is corrupt. If the repair data from its peers did not fit, a leader gives up leadership and a
 * follower requests a rebuild. Returns true if a rebuild is due or may be due soon. The caller should then start the next round of
 * repair requests early. */
bool raft_group_rebuild_consider(struct raft_group *g);
/* Cancels a pending request. Call it before the group is freed. */
void raft_group_rebuild_stop(struct raft_group *g);

/* Handler of PEER_REBUILD. */
void raft_groups_rebuild_requested(struct core *on, const struct peer_message *m,
                                   struct peer_request *q);
