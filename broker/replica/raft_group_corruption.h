/* broker/replica/raft_group_corruption.h: keeps leadership away from replicas that are known to be corrupt.
 *
 * Consumers of a corrupt leader stop at the damage, and a leader cannot be rebuilt. So a corrupt replica leads only if no intact
 * one can. This is a preference: it delays and redirects elections, and never changes who may win one.
 *
 * Internal to broker/replica, except for the peer handler. All functions run on the partition's core. The metadata log takes no
 * part.
 */
#pragma once

#include "broker/replica/raft_group.h"

/* ---- this replica ---- */

/* At startup: marks the segment as corrupt that was known to be corrupt before the restart. */
void raft_group_corruption_open(struct raft_group *g);
/* Call when corruption may have been found or repaired. May be called inside a step. */
void raft_group_corruption_changed(struct raft_group *g);
/* Call when a node has connected. If this replica is corrupt, sends that node a notice. */
void raft_group_corruption_greet(struct raft_group *g, int32_t node);
void raft_group_corruption_close(struct raft_group *g);

/* True: this replica is corrupt, and another voter is not known to be. With `if_alive`, that voter's node must be alive. */
bool raft_group_yields(const struct raft_group *g, bool if_alive);
/* Call when the leader on `node` transfers leadership to this replica. True: the replica must not campaign. */
bool raft_group_declines_leadership(struct raft_group *g, int32_t node);

/* ---- any member ---- */

bool raft_group_is_corrupt(const struct raft_group *g, uint64_t replica_id);
/* Marks the replica on this node as corrupt because it requested a repair or rebuild. Older versions send no notices. */
void raft_group_corruption_infer(struct raft_group *g, int32_t node);

/* ---- the leader ---- */

/* Is a follower intact, in sync and able to take records? */
bool raft_group_has_intact_follower(const struct raft_group *g);
/* Call it before a transfer. If the target is corrupt and no other follower can lead, it is told not to decline. */
void raft_group_corruption_insist(struct raft_group *g, uint64_t to);

/* Handler of PEER_REBUILD messages that are not requests. */
void raft_groups_corruption_take(struct core *on, const struct peer_message *m);
