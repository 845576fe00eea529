/* broker/controller/placement.h: which brokers get the replicas of new partitions.
 *
 * The replicas of a partition stand in as many racks as there are. Within that, the topic is spread evenly over the
 * brokers, and what is left over goes to those that have least; the same holds for which replica is to lead. Brokers that are not
 * alive get replicas only where there are not enough others, and never the first one: so topics can be made while a node
 * restarts. The second replicas of a broker's partitions differ, so that several share its leads when it dies.
 * The same image gives the same places.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"

struct placement;

/* Without brokers: placement_live_count() is 0. `topic` NULL: a new one. NULL: the arena is exhausted. */
struct placement *placement_new(const struct image *image, const struct image_topic *topic,
                                struct arena *arena);
/* Brokers that are registered; of these, such as may lead. */
int32_t placement_count(const struct placement *p);
int32_t placement_live_count(const struct placement *p);
/* The brokers of the next partition; the first is to lead. `count` is at most placement_count(), and there is a live
 * one. */
void placement_next(struct placement *p, int32_t count, int32_t *brokers);
