/* broker/partition/throttle.h: how fast new replicas get what there is already.
 *
 * Kafka's settings, as `kafka-reassign-partitions.sh --throttle` sets them: a partition's replicas that are named in
 * leader.replication.throttled.replicas or follower.replication.throttled.replicas share the rates of their brokers,
 * leader.replication.throttled.rate and follower.replication.throttled.rate, in bytes a second.
 *
 * Replicas that these do not name share weir.fill.rate of the node that leads, for the records that were there before they were let
 * in. Younger records are not slowed down, so that a new replica catches up however fast producers write.
 *
 * NEW      Only a replica that is not a voter yet is throttled. Producers wait for the others.
 * OWNER    The leader's node enforces all rates, for all its cores together. Leaders that copy to the same broker at the same
 *          time each take an equal share of that broker's follower rate.
 */
#pragma once

#include "broker/partition/partition.h"

/* Does a throttle of Kafka's name any replica of this topic? */
void throttle_follow(struct partition *p, const struct image_topic *topic);
/* As replica_config.throttle. */
bool throttle_asked(const struct partition *p, struct replica_throttle *r);

/* ---- for the table in broker/node_life.c ---- */

void throttle_free(struct core *zero);
