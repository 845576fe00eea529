/* broker/partition/near_replica.h: chooses a consumer's preferred read replica (KIP-392).
 *
 * If `replica.selector.class` is Kafka's RackAwareReplicaSelector, a consumer that sets client.rack is redirected to a replica in its
 * rack, provided that one is in sync and has the requested offset. That replica serves records up to its own high watermark.
 */
#pragma once

#include "broker/partition/partition.h"

/* True if rack-aware replica selection is enabled. */
bool near_replica_wanted(const struct config *config);
/* Runs on the leader. Returns the node id of a suitable replica in that rack, or -1 if the leader is in the rack or there is none. */
int32_t near_replica(const struct partition *p, struct bytes rack, int64_t offset);
