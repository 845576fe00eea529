/* broker/replica/replica_internal.h: what the files of a replica know of each other. */
#pragma once

#include "broker/replica/raft_group.h"
#include "broker/replica/replica.h"

/* It is one of a group from now on. The names and ends in `config` are the caller's, the rest is filled in. */
enum err replica_join(struct replica *r, struct raft_group_config *config);
/* r->awaited is set: the group begins, if the disk has all by now. */
enum err replica_found_group(struct replica *r);
