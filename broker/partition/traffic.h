/* broker/partition/traffic.h: counts the records that clients write to and read from the partitions of a core.
 *
 * Bytes are those of the record batches, as compressed. Replication is not counted. A topic's total is the sum over its
 * partitions. It must not fall when a replica moves to another node, because Prometheus would take that for a restart and show a
 * spike. So the core keeps the counts of departed replicas until their topic is deleted.
 *
 * OWNER  The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

void traffic_produced(struct partition *p, size_t bytes, int64_t records);
void traffic_fetched(struct partition *p, size_t bytes, int64_t records);
void traffic_add(struct traffic *sum, const struct traffic *more);
/* Returns the recent bytes per second, produced and fetched. Calls divide the time into windows of at least a minute. */
int64_t traffic_per_second(struct partition *p);

/* Saves the counts of a replica that leaves this node while its topic remains. If memory runs out, they are lost. */
void traffic_keep(const struct partition *p);
/* Returns the saved counts of the topic's replicas that have left this core, or NULL if there are none. */
const struct traffic *traffic_kept(const struct core *c, const struct uuid *topic_id);
void traffic_forget(struct core *c, const struct uuid *topic_id);
void traffic_free(struct core *c);
