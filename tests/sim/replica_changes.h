/* tests/sim/replica_changes.h: random reassignments in a replica_world. It stands in for the controller and the metadata.
 *
 * At random times it picks a new target membership: more nodes, fewer, or a different majority. Added nodes open an empty
 * replica, and removed nodes delete theirs. A member may lose its disk, and is then replaced by a new replica.
 * A new target is normally picked only after the replicas report that the last one is reached.
 */
#pragma once

#include "tests/sim/replica_world.h"

void replica_changes_start(struct replica_world *w);
/* Stops picking new targets. Returns true if the last one is reached within a minute. */
bool replica_changes_end(struct replica_world *w);
int replica_changes_completed(const struct replica_world *w);
