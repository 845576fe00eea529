/* broker/controller/internal_growth.h: the coordinators' topics grow to their configured replication factor.
 *
 * __consumer_offsets and __transaction_state are created with as many replicas as there are brokers, if those are fewer than
 * offsets.topic.replication.factor or transaction.state.log.replication.factor. When a broker joins or comes back, they get the
 * missing replicas. Replicas are never removed.
 *
 * OWNER    Core 0 of the live broker with the lowest id, as parts of its life (broker/node_life.c).
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/image.h"

void internal_growth_image_changed(struct core *c, const struct image *old);
void internal_growth_free(struct core *c);
