/* broker/core/idle_disk.h: a compaction hurries while no core of the node writes to its journal. */
#pragma once

#include "broker/core/collect.h"

/* One for each core; idle_disk.c's own. */
struct idle_disk {
    struct core_collect tour;
    bool under_way;
    uint64_t groups, groups_before; /* of all journals: by this tour, by the last one */
    uint64_t written_us;            /* when they last differed */
};

/* Now and then, while the core's store compacts. Asks all cores, and tells the store later. */
void idle_disk_look(struct core *c);
