/* broker/image/broker_loads.h: the number of replicas on each broker, across all topics of an image.
 *
 * The counts are updated as topics are added and removed, so placing a new topic does not need to scan all others.
 */
#pragma once

#include "broker/image/image.h"
#include "broker/placement/new_replicas.h"

/* The table of counts, sorted by node, successor and factor. A NULL pointer is the empty table. */
struct broker_loads {
    int32_t count, room;
    struct replica_tally at[];
};

/* Returns the number of the broker's replicas, including those that are being added or removed. */
int32_t broker_replica_count(const struct image *image, int32_t broker);

/* ---- for broker/image/image.c ---- */

/* If out of memory, broker_loads_copy() and broker_loads_add() return false. Then *l may only be freed. */
bool broker_loads_copy(const struct broker_loads *from, struct broker_loads **l);
bool broker_loads_add(struct broker_loads **l, const struct image_topic *topic);
void broker_loads_subtract(struct broker_loads *l, const struct image_topic *topic);
