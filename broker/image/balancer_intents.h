/* broker/image/balancer_intents.h: what the metadata says about balancing (broker/balancer/README.md).
 *
 * Everything returned lives as long as the image. Any core may call these functions.
 */
#pragma once

#include "broker/image/image_records.h"
#include "protocol/balancer.h"

/* Returns the balancer's switches, which are all off if none was ever stored. */
struct balancer_record image_balancer(const struct image *i);
/* Returns the intent, or NULL. `node` is -1 for BALANCER_BALANCE. */
const struct balancer_intent_record *image_node_intent(const struct image *i,
                                                       enum balancer_action kind, int32_t node);
/* Returns the topic's BALANCER_SET_FACTOR intent, or NULL. */
const struct balancer_intent_record *image_factor_intent(const struct image *i,
                                                         struct uuid topic_id);
bool image_in_maintenance(const struct image *i, int32_t node);
/* Returns the lowest throttle of all intents in bytes per second, or 0 if none has one. */
int64_t image_intent_throttle(const struct image *i);

/* Returns the record of the move that the balancer has started for the partition, or NULL. The move may have just finished. */
const struct balancer_move_record *image_balancer_move(const struct image *i, struct uuid topic_id,
                                                       int32_t partition);

/* Returns a bit for each partition of the topic, which is set if a user chose its replicas. Read it with pins_have(). */
struct bytes image_pins(const struct image *i, struct uuid topic_id);
bool pins_have(struct bytes pins, int32_t partition);
