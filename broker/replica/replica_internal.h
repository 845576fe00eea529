/* broker/replica/replica_internal.h: functions that replica.c and replica_members.c share. */
#pragma once

#include "broker/replica/raft_group.h"
#include "broker/replica/replica.h"

/* Creates the replica's Raft group. The caller sets the members, node_count, was_alone and epoch; the rest is filled in here. */
enum err replica_join(struct replica *r, struct raft_group_config *config);
/* With r->awaited set: turns an unreplicated log into a Raft group. Does nothing until all its appends are durable.
 * After an error the change is forgotten, and the log stays unreplicated. */
enum err replica_found_group(struct replica *r);
/* True if the log proves that no other replica has ever got its records, because it has lost nothing and names no other member.
 * A log on an adopted disk proves nothing: it may be an older copy. */
bool replica_was_never_shared(const struct replica *r);
