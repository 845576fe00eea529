/* broker/partition/throttle.h: throttles the replication of existing data to new replicas.
 *
 * Kafka's settings apply, as `kafka-reassign-partitions.sh --throttle` sets them. Replicas that are listed in
 * leader.replication.throttled.replicas or follower.replication.throttled.replicas share their broker's
 * leader.replication.throttled.rate or follower.replication.throttled.rate, in bytes per second.
 *
 * Other new replicas share the default rate, which limits what each broker sends and what each receives. It is weir.fill.rate, or the
 * --throttle of a running cluster command. It applies only to records that existed before the replica was added, so that a new replica
 * catches up however fast producers write. It does not apply to a follower that returns as a learner after a takeover.
 *
 * Voters are never throttled, because producers wait for them. The leader's node enforces all rates, for all its cores together.
 * Leaders that copy to the same broker at the same time each take an equal share of that broker's rate.
 */
#pragma once

#include "broker/partition/partition.h"

/* Tells the replica whether the topic has any *.replication.throttled.replicas setting. */
void throttle_follow(struct partition *p, const struct image_topic *topic);
/* Implements the callback replica_config.throttle. */
bool throttle_submit(const struct partition *p, struct replica_throttle *r);

/* ---- for the table in broker/node_modules.c ---- */

void throttle_free(struct core *zero);
