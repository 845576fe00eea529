/* broker/tiering/store_fence.h: steps of a store_task that change the cluster's own objects: its backup and its snapshots.
 *
 * A node learns only at its next check of the heartbeat that a copy has reclaimed the store (broker/restore/store_claim.h). A topic's
 * owner file fences it meanwhile, but these objects have none. So each step reads the heartbeat first. If that lists processes and does not
 * admit this one, the step changes nothing and fails with ERR_NOT_LEADER. The read replaces the task's `content`.
 */
#pragma once

#include "broker/tiering/store_task.h"

/* The key, the content and the keys must stay valid until `next`. */
void store_fence_put(struct task *t, struct bytes key, struct bytes content, task_step *next);
void store_fence_delete(struct task *t, const struct bytes *keys, uint32_t count, task_step *next);
