/* broker/replica/raft_group_restore.h: the first election of a partition whose replicas were copied at different moments.
 *
 * A majority of such replicas can lack committed entries and terms that a newer copy has. So the first leader needs the pre-vote of
 * every voter. Its log is then the most complete, and its term is above all that any copy has seen. A voter is not awaited if the
 * metadata has replaced it, or if it stays silent although its node is up. Takeovers wait too, but a forced recovery does not.
 * Every restored node waits, because two older copies may meet before they learn that a newer one exists.
 *
 * OWNER    The replica's core.
 */
#pragma once

#include "broker/replica/replica.h"

struct raft_message;

/* Part of struct raft_group. */
struct raft_group_restore {
    uint64_t granted; /* bit i: Raft's peer i has granted a pre-vote */
    /* Since when the nodes of all awaited voters have been alive, or 0 if a node is down. */
    uint64_t all_up_us;
    bool is_over;
    bool is_inconsistent; /* see replica_is_inconsistent() */
};

/* True while the group must not get a leader. */
bool raft_group_restore_waits(struct raft_group *g);
/* Call for each received message. Returns true if it must be dropped. */
bool raft_group_restore_drops(struct raft_group *g, const struct raft_message *m);
/* Call periodically during a restore. Carries out the takeovers that have waited. Returns true if a group of this core still waits. */
bool raft_groups_restore_continue(struct core *c);

/* True if the replica has stopped because its log contradicts the leader's, as after copies were mixed without a restore. */
bool replica_is_inconsistent(const struct replica *r);
