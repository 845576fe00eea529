/* broker/partition/in_sync.h: the replicas of a partition that keep up with their leader (Kafka's ISR).
 *
 * GATE     min.insync.replicas: with fewer of them a batch with acks=all is refused before it is in the log. What is
 *          acknowledged is on a majority, whatever that setting says.
 * TOLD     All brokers hear of a change (broker/partition/leader_updates.h), so that each can answer Metadata.
 */
#pragma once

#include "broker/partition/partition.h"

/* Is min.insync.replicas met? More than there are replicas counts as all of them. */
bool in_sync_enough(const struct partition *p);
/* It leads from now on: it lacks nothing itself, and of the others it knows what the last leader said. */
void in_sync_begin(struct partition *p, const struct image_topic *topic);
/* Called now and then on the leader: tells the others when something has changed. False: nothing will before its
 * replica moves or has another role. */
bool in_sync_look(struct partition *p);
