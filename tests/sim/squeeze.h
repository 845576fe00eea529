/* tests/sim/squeeze.h: gives one kind of memory a limit of a few kilobytes, so that a small workload fills it. */
#pragma once

#include "broker/core/node.h"

/* Without a pool, each kind gets exactly its minimum. */
static inline void squeeze_limit_set(struct memory_budget *b, enum memory_kind kind, size_t bytes)
{
    b->minimum_bytes[kind] = bytes;
}

/* Moves the node's accounts of this kind to `b`, which starts zeroed and must outlive the node. Call it again after each restart.
 * `n` may be NULL. */
static inline void squeeze(struct node *n, struct memory_budget *b, enum memory_kind kind)
{
    if (n == NULL || node_core(n, 0)->memory[kind].budget == b) {
        return;
    }
    b->lent_bytes[kind] = 0;
    if (kind == MEMORY_PRODUCERS) {
        b->pinned_bytes = 0;
    }
    for (int i = 0; i < node_core_count(n); i++) {
        struct memory_account *a = &node_core(n, i)->memory[kind];
        const size_t bytes = a->bytes, pinned = a->pinned_bytes;

        memory_account_close(a);
        memory_account_open(a, b, kind);
        memory_charge(a, bytes);
        memory_pinned_set(a, pinned);
    }
}
