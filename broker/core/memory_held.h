/* broker/core/memory_held.h: how much memory the node's state leaves for the buffers of a core. */
#pragma once

#include "broker/config/memory_shares.h"

struct core;
struct node;

/* What broker/memory_follow.c saw last. */
struct memory_seen {
    uint64_t events[MEMORY_KIND_COUNT]; /* refusals and evictions */
    size_t bytes;                       /* of state and cache, when the limits were set */
    size_t state_peak_bytes;            /* since freed memory was returned to the system */
    uint64_t refresh_us;                /* when the limits are set again */
};

/* The node's state, divided by the number of cores. */
size_t memory_held(const struct core *c);
/* Returns the memory limits of a node on which every core uses `held_by_core` bytes for state. */
struct memory_shares memory_shares_beside(const struct node *n, size_t held_by_core);
