/* broker/core/memory_held.h: how much memory a core's partitions and groups use, and how much that leaves for its buffers.
 *
 * Each core measures only itself and assumes that the others use the same amount. Partitions are spread evenly, and a core with
 * many groups has less memory for its own requests.
 */
#pragma once

#include "broker/config/memory_shares.h"

struct core;
struct node;

/* Memory used by all coordinators of a core. Above bytes_max, new members and new groups are rejected; existing ones keep
 * working. */
struct groups_memory {
    size_t bytes, bytes_max;
    uint64_t told_us; /* when the limit was last reported in the log; 0: never */
};

size_t memory_held(const struct core *c);
/* Returns the memory limits of a node on which every core uses `held_by_core` bytes for partitions and groups. */
struct memory_shares memory_shares_beside(const struct node *n, size_t held_by_core);
