/* broker/coordinators/share/share_monitor.h: probes a coordinator's share groups when their partitions or leaders change.
 *
 * A probe is a DescribeShareGroupOffsets request that the node sends to itself. It makes a new leader load the group's state, and
 * initializes partitions that were added to a topic. So dead letters, expiry, retention, metrics and health checks work even
 * while no consumer runs. A coordinator without share groups runs no timer. Everything runs on the coordinator's core.
 */
#pragma once

#include "broker/coordinators/groups/groups.h"
#include "broker/core/core.h"

/* To initialize, set `core` and `groups` and zero the rest. */
struct share_monitor {
    struct core *core;
    struct groups *groups;
    /* Private to share_monitor.c. */
    struct list probes;
    struct timer timer;
};

/* Schedules a scan soon. Call when the coordinator has loaded its groups, or the metadata has changed. */
void share_monitor_wake(struct share_monitor *u);
/* Starts the periodic scan if it is not running. Cheap; call whenever a share group may have been created. */
void share_monitor_watch(struct share_monitor *u);
void share_monitor_close(struct share_monitor *u);
