/* broker/controller/placement.h: which brokers get the replicas of new partitions.
 *
 * The replicas of a partition are spread over as many racks as there are. Within that, the topic is spread evenly over the
 * brokers, and what is left over goes to those that have least; the same holds for the preferred leader. The second replicas of a
 * broker's partitions differ, so that several brokers take over its leadership when it dies.
 *
 * A broker that is down gets a replica if there are not enough others, or if that spreads the partition over more racks and a
 * majority of the replicas is still alive. It is never the preferred leader. A cordoned broker (broker/image/cordon.h) gets none.
 * The same image gives the same places.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"

struct placement;

/* Without brokers: placement_live_count() is 0. `topic` NULL: a new one. NULL: the arena is exhausted. */
struct placement *placement_new(const struct image *image, const struct image_topic *topic,
                                struct arena *arena);
/* Brokers that are registered and not cordoned; of these, such as may lead. */
int32_t placement_count(const struct placement *p);
int32_t placement_live_count(const struct placement *p);
/* The brokers of the next partition; the first is to lead. `count` is at most placement_count(), and there is a live
 * one. */
void placement_next(struct placement *p, int32_t count, int32_t *brokers);
/* Adds live brokers after the `count` replicas of an existing partition, up to `wanted` in all. Returns the new count. */
int32_t placement_extend(struct placement *p, int32_t *brokers, int32_t count, int32_t wanted);
