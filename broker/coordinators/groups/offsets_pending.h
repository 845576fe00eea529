/* broker/coordinators/groups/offsets_pending.h: offsets that a transaction has written and not yet committed (KIP-98, KIP-447).
 *
 * They lie beside the committed ones until the marker of their transaction comes: then they are committed, or gone. The order
 * of records counts: what was committed for a partition after a pending one was written stays.
 */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"
#include "schema/group_records.h"

/* The record of an OffsetCommit within the transaction of this producer. ERR_NOMEM. */
enum err pending_add(struct groups *g, int64_t producer_id, const struct offset_commit_key *key,
                     const struct offset_commit_value *value, int64_t stamp_ms);
/* A younger record of this partition: what is pending for it would come too late. */
void pending_overtake(struct groups *g, const struct offset_commit_key *key);
/* The marker of the producer's transaction is in the log. ERR_NOMEM. */
enum err pending_end(struct groups *g, int64_t producer_id, bool commit);

bool pending_has(const struct groups *g, struct bytes group, struct bytes topic, int32_t partition);
/* Any partition. */
bool pending_has_group(const struct groups *g, struct bytes group);
/* Tombstones for all of a group: they will not be committed. */
void pending_put_tombstones(struct groups *g, struct group *group);
void pending_deinit(struct groups *g);
