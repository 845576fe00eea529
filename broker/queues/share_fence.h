/* broker/queues/share_fence.h: keeps a delayed delete request from removing share state that was created after it.
 *
 * A fetch does not know the group's epoch, so the state that it creates has epoch 0, which cannot stop a delayed deletion. However, a
 * group can use a topic again only after some attempt to delete its state has succeeded on this partition. So the partition remembers
 * the newest deletion, and new state uses that deletion as its fence.
 *
 * Epochs restart when a group is deleted and recreated, so a deletion also carries its start time, by its coordinator's clock. A
 * deletion is stale only if neither its epoch nor its time is above the fence. If a wrong clock makes it look stale, the coordinator
 * raises the group's epoch past the fence and the client's retry succeeds. Storing fences needs FEATURE_LEVEL_2. Runs on the
 * partition's core.
 */
#pragma once

#include "broker/maps/durable_map.h"
#include "broker/queues/share_format.h"

/* Keys in the durable map. SHARE_ENTRY_FENCE holds a group's fence. SHARE_ENTRY_DELETION holds the partition's newest deletion, which
 * belongs to no group and is stored under the placeholder name SHARE_DELETION_GROUP. */
#define SHARE_ENTRY_FENCE    (SHARE_ENTRY_HEAD + 2)
#define SHARE_ENTRY_DELETION (SHARE_ENTRY_HEAD + 3)
#define SHARE_ENTRY_NONE     (SHARE_ENTRY_HEAD + 4) /* never stored */
#define SHARE_DELETION_GROUP BYTES("weir-deletion")

/* The epoch and start time of one deletion, or the highest epoch and time of several deletions. */
struct share_fence {
    int32_t epoch;
    int64_t begun_ms; /* wall-clock time, or 0 if there is no fence */
};

bool share_fence_refuses(struct share_fence fence, struct share_fence deletion);
void share_fence_raise(struct share_fence *fence, struct share_fence deletion);

/* Stores nothing if there is no fence, or if the partition's cluster is below FEATURE_LEVEL_2. */
void share_fence_save(struct share_fence fence, const struct partition *p,
                      struct durable_map *stored, struct bytes group, uint64_t key);
/* Decodes a stored fence. If the value is invalid, the result is an empty fence. */
struct share_fence share_fence_load(struct bytes value);
