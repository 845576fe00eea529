/* broker/core/memory_overfull.h: a node whose stored state leaves too little memory for the usual buffers.
 *
 * Such a node serves fewer requests at a time and caches less. One request may still be as large as on any other node. If that is not
 * enough, the node unloads coordinators (broker/partition/machine.h). Any core may call these functions.
 */
#pragma once

#include "base/memory_budget.h"

enum {
    OVERFULL_SHARE_BYTES =
        1 << 20, /* per core, for each of requests, responses and the log cache */
    OVERFULL_REQUEST_BYTES = 4 << 20, /* what one request may still allocate */
    /* What the smallest usual buffers take on a busy node of a cluster. */
    OVERFULL_FREE_BYTES = 48 << 20,
    /* Unloading begins 1/64 of the budget above the point at which loading stops. */
    OVERFULL_TOLERANCE_PART = 64,
};

static inline bool memory_is_overfull(const struct memory_budget *b)
{
    const size_t state = memory_budget_state_counted(b);

    return state > (b->state_bytes + memory_budget_safe_bytes(b)) / 2 &&
           state + OVERFULL_FREE_BYTES > b->ceiling_bytes;
}

/* Returns the most state that fits beside the present traffic. Traffic also leaves gaps in the heap, and may grow. So the buffers
 * count twice, until the budget's whole allowance for fragmentation is free. */
static inline size_t memory_state_bytes_max(const struct memory_budget *b)
{
    size_t buffers = 0;

    for (enum memory_kind k = MEMORY_STATE_KIND_COUNT; k < MEMORY_KIND_COUNT; k++) {
        buffers += memory_budget_used(b, k);
    }
    const size_t needed = buffers + MIN(buffers, b->ceiling_bytes - b->total_bytes);

    return MAX(b->ceiling_bytes - MIN(needed, b->ceiling_bytes), memory_budget_safe_bytes(b));
}

/* Returns how much the state may grow before coordinators are unloaded. */
static inline size_t memory_room_before_unloading(const struct memory_budget *b)
{
    const size_t tolerance = b->total_bytes / OVERFULL_TOLERANCE_PART;
    const size_t state = memory_budget_state_counted(b), most = memory_state_bytes_max(b);

    return most - MIN(state - MIN(state, tolerance), most);
}
