/* broker/image/broker_loads.h: the number of replicas on each broker, across all topics of an image.
 *
 * The counts are updated as topics are added and removed, so placing a new topic does not need to scan all others.
 */
#pragma once

#include "broker/image/image.h"

struct broker_load {
    int32_t broker;
    int32_t replicas;
    int32_t first; /* number of partitions for which the broker is the preferred leader */
};

/* The table of counts, sorted by broker id. A broker without replicas may be absent. A NULL pointer is the empty table. */
struct broker_loads {
    int32_t count, room;
    struct broker_load at[];
};

/* Returns zero counts for a broker without replicas. */
struct broker_load broker_load_of(const struct broker_loads *l, int32_t broker);

/* ---- for broker/image/image.c ---- */

/* If out of memory, broker_loads_copy() and broker_loads_add() return false and leave the counts in *l unchanged. */
bool broker_loads_copy(const struct broker_loads *from, struct broker_loads **l);
bool broker_loads_add(struct broker_loads **l, const struct image_topic *topic);
void broker_loads_subtract(struct broker_loads *l, const struct image_topic *topic);
