/* broker/core/idle_disk.h: detects when no core of the node is appending to a log. While that is so, compaction and reads of old
 * records may use the disk's full bandwidth. */
#pragma once

#include "broker/core/collect.h"

/* One per core. Private to idle_disk.c. */
struct idle_disk {
    struct core_collect collect;
    bool under_way;
    /* Total appends of all stores, in the current count and in the previous count. */
    uint64_t appends, appends_before;

    uint64_t looked_us;        /* when the last count began */
    uint64_t counted_us;       /* when the last count ended */
    uint64_t written_after_us; /* the last append happened after this time... */
    uint64_t written_us;       /* ...and before this time */
};

/* Counts the appends of all cores, unless it has just done so, and later tells the core's store whether the disk is idle. Call it
 * regularly while the store compacts or reads segment files. */
void idle_disk_look(struct core *c);
