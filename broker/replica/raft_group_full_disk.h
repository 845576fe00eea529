/* broker/replica/raft_group_full_disk.h: a replicated partition whose disks are full.
 *
 * Reads, elections and DeleteRecords keep working, and producers get an error until a majority has space again.
 * Internal to broker/replica, except for the last four functions. All functions run on the partition's core.
 */
#pragma once

#include "broker/replica/raft_group.h"

/* Call for every Raft message from `node`, even while Raft is stopped. Reports a full disk or a paused copy to the node. */
void raft_group_report_full_disk(struct raft_group *g, int32_t node);
/* Call before a follower processes the append in g->body. Returns true if the follower must respond "busy" because its disk is full.
 * The function may instead turn the append into a heartbeat by removing its entries, and then returns false. */
bool raft_group_refuses_append(struct raft_group *g, struct raft_message *m, struct raft_in *in);
/* True if the given replica has reported a full disk within the last second. */
bool raft_group_peer_is_full(const struct raft_group *g, uint64_t replica_id);
/* True if the leader must send no entries to this replica, because it is a learner whose node has asked for a pause. */
bool raft_group_copy_is_paused(const struct raft_group *g, uint64_t replica_id);
/* True if so many followers have a full disk that the leader could not commit more records. */
bool raft_group_lacks_space(const struct raft_group *g);
/* Call when the leader's log refuses records. Transfers leadership if another replica could commit records as the leader. */
void raft_group_leave_disk(struct raft_group *g);

/* On a follower, asks the leader to apply retention now. The request may be lost, and older leaders ignore it. */
void raft_group_request_retention(const struct raft_group *g);
/* Handles a PEER_DISK_FULL. If it asks this leader to apply retention, returns the follower's high watermark, or 0 if that is unknown.
 * Otherwise returns -1. */
int64_t raft_groups_full_disk_take(struct core *on, const struct peer_message *m);
/* Transfers the leaders in a directory that lacks space, even if their own store has met no error. Calls without `is_first` only retry
 * for those that have led since the first call, so a leader that comes back stays. */
void raft_groups_leave_directory(struct core *c, int directory, bool is_first);
/* Counts the replicas that reassignments are adding. `counts` has an element for each log directory. */
void raft_groups_count_copies(const struct core *c, uint32_t *counts);
