/* broker/core/idle_disk.h: compaction and reads of a backlog may take the whole disk while no core of the node appends to
 * a log. */
#pragma once

#include "broker/core/collect.h"

/* One per core. Private to idle_disk.c. */
struct idle_disk {
    struct core_collect collect;
    bool under_way;
    uint64_t appends, appends_before; /* sum over all stores: in this count, in the previous one */
    uint64_t looked_us;               /* when the last count began */
    uint64_t counted_us;              /* when the last count ended */
    uint64_t written_after_us;        /* the last append happened after this time... */
    uint64_t written_us;              /* ...and before this time */
};

/* Counts the appends of all cores, unless it has just done so, and later tells the core's store whether the disk is idle. Call it
 * regularly while the store compacts or reads segment files. */
void idle_disk_look(struct core *c);
