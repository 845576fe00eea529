/* broker/queues/share_fence.h: keeps a delayed delete request from removing share state that was created after it.
 *
 * A fetch does not know the group's epoch, so the state that it creates has epoch 0. But a group gets a deleted topic back only
 * after some attempt of the deletion has succeeded here. So the partition remembers the newest deletion, as a fence for new state.
 *
 * Epochs restart when a group is deleted and recreated, so a deletion also carries its start time, by its coordinator's clock. It is
 * stale only if neither its epoch nor its time is above the fence. If a wrong clock makes it look stale, the coordinator raises the
 * group's epoch past the fence and the client's retry succeeds. Storing fences needs FEATURE_LEVEL_2. Runs on the partition's core.
 */
#pragma once

#include "broker/queues/durable_map.h"
#include "broker/queues/share_format.h"

/* The map keys of a group's fence and of the partition's newest deletion. The group name of the latter is only a placeholder. */
#define SHARE_ENTRY_FENCE    (SHARE_ENTRY_HEAD + 2)
#define SHARE_ENTRY_DELETION (SHARE_ENTRY_HEAD + 3)
#define SHARE_DELETION_GROUP BYTES("weir-deletion")

/* A deletion, or the highest values of several. */
struct share_fence {
    int32_t epoch;
    int64_t begun_ms; /* wall clock; 0: no fence */
};

bool share_fence_refuses(struct share_fence fence, struct share_fence deletion);
void share_fence_raise(struct share_fence *fence, struct share_fence deletion);

/* Stores nothing if there is no fence, or if the partition's cluster is below FEATURE_LEVEL_2. */
void share_fence_save(struct share_fence fence, const struct partition *p,
                      struct durable_map *stored, struct bytes group, uint64_t key);
/* An invalid value gives no fence. */
struct share_fence share_fence_load(struct bytes value);
