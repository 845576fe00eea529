/* tools/admin/replica_plan.h: chooses the nodes when a topic's replication factor changes.
 *
 * Existing replicas stay where they are. A new replica goes to a rack that the partition does not use yet, and within that to the node
 * with the fewest replicas. The replica to remove is chosen by these criteria, most important first:
 *   1. It is out of sync, or its node is down or cordoned.
 *   2. It shares a rack with another replica.
 *   3. It is not the preferred leader.
 *   4. Its node has the most replicas.
 */
#pragma once

#include "tools/admin/move_plan.h"

/* Appends a move for each partition that does not have `factor` replicas; `plan` must have room for all partitions.
 * plan_node.replicas must be the nodes' current counts and is updated. Partitions for which there are too few nodes are
 * counted in plan->stuck. */
void plan_replication_factor(struct plan_world *w, const struct metadata_response_topic *topic,
                             int32_t factor, struct move_plan *plan);
