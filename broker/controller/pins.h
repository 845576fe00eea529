/* broker/controller/pins.h: records which partitions have replicas that a user chose. Automatic balancing leaves them in place.
 *
 * Below feature level 6 nothing is recorded. Call these functions inside decide(). To read pins, see broker/image/balancer_intents.h.
 */
#pragma once

#include "broker/metadata/metadata.h"

/* One topic's pins while they are being changed. */
struct pins_edit {
    struct metadata *metadata;
    struct uuid topic_id;
    uint8_t *bits; /* NULL if nothing can be recorded */
    size_t len;
    bool has_changed;
};

/* The topic may be new in this decision. If memory runs out, the decision fails. */
struct pins_edit pins_begin(struct metadata *m, struct uuid topic_id, int32_t partition_count);
void pins_add(struct pins_edit *e, int32_t partition);
void pins_end(const struct pins_edit *e);

/* Pins the partitions from `first` to the last. */
void pins_put_from(struct metadata *m, struct uuid topic_id, int32_t first,
                   int32_t partition_count);
void pins_remove(struct metadata *m, struct uuid topic_id);
