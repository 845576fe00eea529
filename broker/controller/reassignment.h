/* broker/controller/reassignment.h: other replicas for a partition, as an operator wants them (KIP-455).
 *
 * Decided here, carried out by the partition's leader (broker/partition/reassignment_apply.h).
 */
#pragma once

#include "base/arena.h"
#include "broker/metadata/metadata.h"

struct reassignment {
    const struct image_topic *topic; /* of the draft */
    int32_t partition;
    const int32_t *brokers; /* the first is to lead. NULL: what is under way is taken back */
    int32_t count;
    bool keep_count; /* another number of replicas is refused */
};

/* Inside decide(). `message` says more about an error, for people; its memory is the arena's. */
enum kafka_error reassignment_put(struct metadata *m, const struct reassignment *r,
                                  struct arena *arena, struct bytes *message);

/* A replica that the operator adds, or takes away. One that takes the place of a lost disk is neither. */
static inline bool reassignment_adds(const struct image_partition *p, int32_t at)
{
    return image_replica_joins(p, at) && !image_replica_leaves(p, at);
}

static inline bool reassignment_removes(const struct image_partition *p, int32_t at)
{
    return image_replica_leaves(p, at) && !image_replica_joins(p, at);
}
