/* broker/metadata/metadata_members.h: the replica ids of the metadata log, and its bootstrap.
 *
 * Core 0. The nonce in a replica id (broker/replica/replica_id.h) is derived from the data directory's id. So a node with a wiped
 * disk is a new replica, and cannot vote twice in one term under the same id.
 */
#pragma once

#include "base/uuid.h"
#include "broker/core/core.h"
#include "broker/replica/replica_id.h"

uint32_t metadata_nonce(struct uuid directory);
/* Returns this node's replica id. */
uint64_t metadata_replica_id(const struct core *core_0);

/* Fills `out` with the members of the newest Raft configuration in the local log, committed or not. Returns their number, which is 0
 * if this node was never in a cluster. */
int metadata_members(const struct core *core_0, uint64_t out[REPLICA_COUNT_MAX]);
/* True if metadata_members() includes a replica of this node. */
bool metadata_has_member(const struct core *core_0, int32_t node);

/* Bootstraps a new cluster with these members, the first of which is this node. Does nothing if the cluster is already bootstrapped.
 * Can fail with ERR_NOMEM. */
enum err metadata_bootstrap(struct core *core_0, const uint64_t *members, int count);
