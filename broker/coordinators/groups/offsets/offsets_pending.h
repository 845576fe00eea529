/* broker/coordinators/groups/offsets/offsets_pending.h: offsets that a transaction has written and not yet committed (KIP-98, KIP-447).
 *
 * They are stored separately from the committed offsets until their transaction's marker commits or discards them. Log order
 * decides conflicts: an offset committed after a pending one was written takes precedence over it.
 */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"
#include "schema/group_records.h"

/* Applies an OffsetCommit record that is part of this producer's transaction. May return ERR_NOMEM. */
enum err pending_add(struct groups *g, int64_t producer_id, const struct offset_commit_key *key,
                     const struct offset_commit_value *value, int64_t stamp_ms);
/* Discards the partition's pending offsets, because a newer record supersedes them. */
void pending_overtake(struct groups *g, const struct offset_commit_key *key);
/* Applies the producer's transaction marker: commits or discards its pending offsets. May return ERR_NOMEM. */
enum err pending_end(struct groups *g, int64_t producer_id, bool commit);

bool pending_has(const struct groups *g, struct bytes group, struct bytes topic, int32_t partition);
/* True if the group has a pending offset for any partition. */
bool pending_has_group(const struct groups *g, struct bytes group);
/* Writes tombstones for all of the group's pending offsets, so that they are never committed. */
void pending_put_tombstones(struct groups *g, struct group *group);
void pending_deinit(struct groups *g);
