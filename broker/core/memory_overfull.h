/* broker/core/memory_overfull.h: a node whose stored state leaves too little memory for the usual buffers.
 *
 * Such a node serves fewer requests at a time and caches less. One request may still be as large as on any other node.
 */
#pragma once

#include "base/memory_budget.h"

enum {
    OVERFULL_SHARE_BYTES =
        1 << 20, /* per core, for each of requests, responses and the log cache */
    OVERFULL_REQUEST_BYTES = 4 << 20, /* what one request may still allocate */
    OVERFULL_FREE_BYTES = 32 << 20,   /* what the smallest usual buffers take under load */
};

static inline bool memory_is_overfull(const struct memory_budget *b)
{
    const size_t state = memory_budget_state_counted(b);

    return state > memory_budget_safe_bytes(b) && state + OVERFULL_FREE_BYTES > b->ceiling_bytes;
}
