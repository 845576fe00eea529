/* broker/core/memory_held.h: how much memory the node's state leaves for the buffers of a core. */
#pragma once

#include "broker/config/memory_shares.h"

struct core;
struct node;

/* The values that broker/memory_follow.c saw at its last check. */
struct memory_seen {
    uint64_t events[MEMORY_KIND_COUNT]; /* refusals and evictions */
    /* Size of the state and the cache when the limits were last set. */
    size_t bytes;
    /* Peak size of the state since freed memory was last returned to the system. */
    size_t state_peak_bytes;
    uint64_t refresh_us; /* when the limits are set again */
};

/* Returns the bytes of memory that the node's state uses, divided by the number of cores. */
size_t memory_held(const struct core *c);
/* Returns the memory limits of a node on which every core uses `held_by_core` bytes for state. */
struct memory_shares memory_shares_beside(const struct node *n, size_t held_by_core);
