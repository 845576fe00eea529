/* broker/image/broker_loads.h: how many replicas each broker has, of all topics of an image.
 *
 * Counted with each topic that comes or goes, so that a new topic finds its place without a look at all others.
 */
#pragma once

#include "broker/image/image.h"

struct broker_load {
    int32_t broker;
    int32_t replicas;
    int32_t first; /* of these: partitions that it is to lead if it can */
};

/* In order of broker; only those that have some. NULL: none has. */
struct broker_loads {
    int32_t count, room;
    struct broker_load at[];
};

/* Zeros for a broker that has none. */
struct broker_load broker_load_of(const struct broker_loads *l, int32_t broker);

/* ---- for broker/image/image.c ---- */

/* These say false when there is no memory; then *l is as it was. */
bool broker_loads_copy(const struct broker_loads *from, struct broker_loads **l);
bool broker_loads_add(struct broker_loads **l, const struct image_topic *topic);
void broker_loads_subtract(struct broker_loads *l, const struct image_topic *topic);
