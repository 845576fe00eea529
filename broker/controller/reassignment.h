/* broker/controller/reassignment.h: starts or cancels the reassignment of a partition (KIP-455).
 *
 * The controller records it here, and the partition's leader carries it out (broker/partition/reassignment_apply.h).
 */
#pragma once

#include "base/arena.h"
#include "broker/metadata/metadata.h"
#include "broker/replica/replica_id.h"

struct reassignment {
    const struct image_topic *topic; /* from the metadata draft */
    int32_t partition;
    const int32_t
        *brokers; /* target replicas, preferred leader first. NULL: cancel the reassignment */
    int32_t count;
    bool keep_count; /* reject a change of the replication factor */
    /* The target may keep replicas on unregistered nodes. Without this flag, the reassignment takes over the balancer's move. */
    bool is_of_balancer;
};

/* Validates and records the reassignment; call it inside decide(). On error, *message may have details, allocated in the arena. */
enum kafka_error reassignment_put(struct metadata *m, const struct reassignment *r,
                                  struct arena *arena, struct bytes *message);

/* Removes the record that marks the partition's move as the balancer's, if there is one. Call it inside decide(). */
void reassignment_disown(struct metadata *m, const struct image_topic *topic, int32_t partition);

bool reassignment_is_running(const struct image_partition *p);
/* Returns the replication factor. The target of a running reassignment is that many replicas from the start of the list. */
int32_t reassignment_target_count(const struct image_partition *p);
/* Lists the replicas from before the running reassignment, and returns their number. */
int32_t reassignment_previous(const struct image_partition *p,
                              int32_t out[PARTITION_REPLICA_COUNT_MAX]);

/* These return true if a reassignment is adding, or removing, replica `at`. Both are false for a replica that replaces a lost disk. */
static inline bool reassignment_adds(const struct image_partition *p, int32_t at)
{
    return image_replica_joins(p, at) && !image_replica_leaves(p, at);
}

static inline bool reassignment_removes(const struct image_partition *p, int32_t at)
{
    return image_replica_leaves(p, at) && !image_replica_joins(p, at);
}

/* True if replica `at` replaces one on a lost disk, and its leader has not reported it as a voter yet. */
static inline bool reassignment_replaces(const struct image_partition *p, int32_t at)
{
    return image_replica_joins(p, at) && image_replica_leaves(p, at);
}
