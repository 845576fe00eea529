/* broker/controller/placement.h: chooses the brokers for the replicas of new partitions.
 *
 * A partition's replicas are spread over as many racks as possible. Within that, the topic is spread evenly over the brokers, and ties
 * go to the broker with the fewest replicas overall. Preferred leaders are balanced the same way. The second replica varies among a
 * broker's partitions, so that several brokers share its load after a failover.
 *
 * A broker that is down gets a replica if there are not enough others, or if that spreads the partition over more racks and a
 * majority of the replicas is still alive. It is never the preferred leader. A cordoned broker (broker/image/cordon.h) gets none.
 * The result is deterministic for a given image.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"

struct placement;

/* `topic` is NULL for a new topic. Returns NULL if the arena is exhausted. Check placement_live_count() before placing. */
struct placement *placement_new(const struct image *image, const struct image_topic *topic,
                                struct arena *arena);
/* placement_count() counts the brokers that are registered and not cordoned. placement_live_count() counts the live ones among
 * them. */
int32_t placement_count(const struct placement *p);
int32_t placement_live_count(const struct placement *p);
/* Chooses `count` brokers for the next partition; the first is the preferred leader. `count` must not exceed placement_count(),
 * and at least one broker must be alive. */
void placement_next(struct placement *p, int32_t count, int32_t *brokers);
/* Adds live brokers after the `count` replicas of an existing partition, up to `wanted` in all. Returns the new count. */
int32_t placement_extend(struct placement *p, int32_t *brokers, int32_t count, int32_t wanted);
