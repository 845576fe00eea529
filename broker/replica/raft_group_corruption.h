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

/* At startup: resumes the corruption that the replica knew of when it stopped. */
void raft_group_corruption_open(struct raft_group *g);
/* The log may have found or lost corruption. May be called inside a step. */
void raft_group_corruption_changed(struct raft_group *g);
/* That node has connected. */
void raft_group_corruption_greet(struct raft_group *g, int32_t node);
void raft_group_corruption_close(struct raft_group *g);

/* True: this replica is corrupt, and another voter is not known to be. With `if_alive`, that voter's node must be alive. */
bool raft_group_yields(const struct raft_group *g, bool if_alive);
/* The leader on `node` has told this replica to campaign. True: it must not. */
bool raft_group_declines_leadership(struct raft_group *g, int32_t node);

/* ---- any member ---- */

bool raft_group_is_corrupt(const struct raft_group *g, uint64_t replica_id);
/* The replica on this node has asked for a repair or a rebuild. Older versions send no other sign of corruption. */
void raft_group_corruption_infer(struct raft_group *g, int32_t node);

/* ---- the leader ---- */

/* Is a follower intact, in sync and able to take records? */
bool raft_group_has_intact_follower(const struct raft_group *g);
/* Call it before a transfer. If the target is corrupt and no other follower can lead, it is told not to decline. */
void raft_group_corruption_insist(struct raft_group *g, uint64_t to);

/* Handler of PEER_REBUILD messages that are not requests. */
void raft_groups_corruption_take(struct core *on, const struct peer_message *m);
