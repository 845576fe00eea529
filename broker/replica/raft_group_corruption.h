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

/* Call at startup. If a segment was known to be corrupt before the restart, marks it as corrupt again. */
void raft_group_corruption_open(struct raft_group *g);
/* Call when corruption may have been found or repaired. May be called inside a step. */
void raft_group_corruption_changed(struct raft_group *g);
/* Call when a node has connected. If this replica is corrupt, sends that node a notice. */
void raft_group_corruption_greet(struct raft_group *g, int32_t node);
void raft_group_corruption_close(struct raft_group *g);

/* True if this replica should leave leadership to another voter: this replica is corrupt, and the other voter is not known to be
 * corrupt. With `if_alive`, only voters whose node is alive are considered. */
bool raft_group_yields(const struct raft_group *g, bool if_alive);
/* Call when the leader on `node` transfers leadership to this replica. Returns true if this replica declines and must not campaign. */
bool raft_group_declines_leadership(struct raft_group *g, int32_t node);

/* ---- any member ---- */

bool raft_group_is_corrupt(const struct raft_group *g, uint64_t replica_id);
/* Marks the replica on `node` as corrupt because it has requested a repair or rebuild. This covers older versions, which send no
 * corruption notices. */
void raft_group_corruption_infer(struct raft_group *g, int32_t node);

/* ---- the leader ---- */

/* True if some follower is intact, in sync and able to accept records. */
bool raft_group_has_intact_follower(const struct raft_group *g);
/* Call before a leadership transfer to `to`. If that replica is corrupt and no other follower can lead, tells it not to decline. */
void raft_group_corruption_insist(struct raft_group *g, uint64_t to);

/* Handler of PEER_REBUILD messages that are not requests. */
void raft_groups_corruption_take(struct core *on, const struct peer_message *m);
