/* broker/core/idle_disk.h: compaction and reads of a backlog may take the whole disk while no core of the node appends to
 * a log. */
#pragma once

#include "broker/core/collect.h"

/* One for each core; idle_disk.c's own. */
struct idle_disk {
    struct core_collect tour;
    bool under_way;
    uint64_t appends, appends_before; /* of all stores: by this tour, by the last one */
    uint64_t looked_us;               /* when the last tour began */
    uint64_t counted_us;              /* when it ended */
    uint64_t written_after_us;        /* of the count before they last differed */
    uint64_t written_us;              /* when they last differed */
};

/* Call it regularly while the core's store compacts or loads from files. Asks all cores, unless it has just done so, and tells
 * the store later. */
void idle_disk_look(struct core *c);
