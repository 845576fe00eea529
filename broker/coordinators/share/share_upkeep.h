/* broker/coordinators/share/share_upkeep.h: a coordinator visits the leaders of its share groups when their partitions change.
 *
 * A visit is a DescribeShareGroupOffsets request of the node itself. It makes a new leader load the group's state, and starts
 * partitions that were added to a topic. So dead letters, expiry, retention, metrics and health do not depend on a running worker.
 * A coordinator without share groups has no timer. Everything runs on the coordinator's core.
 */
#pragma once

#include "broker/coordinators/groups/groups.h"
#include "broker/core/core.h"

/* All zero, apart from the first two fields. */
struct share_upkeep {
    struct core *core;
    struct groups *groups;
    /* Private to share_upkeep.c. */
    struct list visits;
    struct timer timer;
};

/* The coordinator has loaded its groups, or the metadata has changed: looks for work soon. */
void share_upkeep_wake(struct share_upkeep *u);
/* A share group may have been created. Cheap. */
void share_upkeep_watch(struct share_upkeep *u);
void share_upkeep_close(struct share_upkeep *u);
