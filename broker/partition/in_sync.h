/* broker/partition/in_sync.h: the replicas of a partition that keep up with their leader (Kafka's ISR).
 *
 * GATE     With fewer than min.insync.replicas in sync, an acks=all batch is refused before it is in the log, and batches that
 *          are waiting fail with NOT_ENOUGH_REPLICAS_AFTER_APPEND. An acknowledged batch is on that many disks, and always on
 *          a majority.
 * TOLD     All brokers are told of a change (broker/partition/leader_updates.h), so that each can answer Metadata.
 */
#pragma once

#include "broker/partition/partition.h"

/* min.insync.replicas, capped by the number of replicas; during a reassignment by the smaller of the old and new number. */
int in_sync_minimum(const struct image_topic *topic, int32_t partition);
/* Are that many in sync? */
bool in_sync_enough(const struct partition *p);
/* This replica has become the leader. It starts from the last leader's list, unless a node was lost just now. */
void in_sync_begin(struct partition *p, const struct image_topic *topic);
/* Tells other brokers if the list has changed. Does nothing on a follower. */
void in_sync_publish(struct partition *p, const struct image_topic *topic);
/* The same, and applies the gate to waiting batches. Called periodically. False: nothing changes before the replica moves or
 * gets another role. */
bool in_sync_look(struct partition *p);
