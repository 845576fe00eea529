/* broker/controller/internal_growth.h: grows the internal topics to their configured replication factor.
 *
 * An internal topic such as __consumer_offsets is created with one replica per broker if there are fewer brokers than its configured
 * factor (offsets.topic.replication.factor, for example). When a broker joins or comes back, the topic gets the missing replicas.
 * Replicas are never removed.
 *
 * OWNER    Core 0 of the live broker with the lowest id, through its module hooks (broker/node_modules.c).
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/image.h"

void internal_growth_image_changed(struct core *c, const struct image *old);
void internal_growth_free(struct core *c);
