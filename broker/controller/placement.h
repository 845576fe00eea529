/* broker/controller/placement.h: asks the planner where a topic's new replicas belong (broker/placement/new_replicas.h).
 *
 * A cordoned broker (broker/image/cordon.h) gets none, and one in maintenance counts as down. The result is deterministic.
 */
#pragma once

#include "base/arena.h"
#include "broker/controller/disk_reports.h"
#include "broker/image/image.h"
#include "protocol/message.h"

/* The brokers that are registered and not cordoned, and the live ones among them. */
struct placement_brokers {
    int32_t count, live;
};
struct placement_brokers placement_brokers(const struct image *image);

/* The cluster in which a topic is created or grows. */
struct topic_context {
    const struct image *image;
    const struct config *config;
    const struct disk_reports *disks; /* NULL: unknown */
    /* The replica counts, including earlier topics of the same request. NULL: those of `image`. */
    const struct broker_loads *loads;
};

struct placement {
    struct topic_context context;
    const struct image_topic *topic; /* NULL for a new topic */
    int32_t
        added; /* number of new partitions. With 0, the existing ones gain replicas on live brokers */
    int32_t factor;
};

/* Returns the replicas of all the topic's partitions, old and new, with the preferred leader first. The list of a partition that gains
 * none is empty. New partitions need `factor` brokers, one of them live. If memory runs out, returns NULL and exhausts the arena. */
struct int32_array *placement_choose(const struct placement *p, struct arena *arena);
