/* broker/partition/in_sync.h: the in-sync replicas of a partition (Kafka's ISR).
 *
 * With fewer than min.insync.replicas in sync, a new acks=all batch is refused before it is appended, and waiting batches fail with
 * NOT_ENOUGH_REPLICAS_AFTER_APPEND. An acknowledged batch is on at least that many disks, and always on a majority.
 *
 * Changes are sent to all brokers (broker/partition/leader_updates.h), so that each can serve Metadata requests.
 */
#pragma once

#include "broker/partition/partition.h"

/* Returns min.insync.replicas, capped by the number of replicas. During a reassignment the cap is the smaller of the old and the new
 * number of replicas. */
int in_sync_minimum(const struct image_topic *topic, int32_t partition);
/* True if at least in_sync_minimum() replicas are in sync. */
bool in_sync_enough(const struct partition *p);
/* Called when this replica becomes leader. It starts with the previous leader's ISR, unless a node has just failed. */
void in_sync_begin(struct partition *p, const struct image_topic *topic);
/* Sends the ISR to the other brokers if it has changed. Does nothing on a follower. */
void in_sync_publish(struct partition *p, const struct image_topic *topic);
/* The periodic check: publishes the ISR, and fails waiting batches if it is too small. Returns false if no further check is needed
 * until the log advances or the replica's role changes. */
bool in_sync_check(struct partition *p);
