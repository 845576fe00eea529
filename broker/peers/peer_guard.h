/* broker/peers/peer_guard.h: how connections between nodes are secured. broker/security/peer_login.c implements it, and
 * node->peer_guard is NULL on a node without secured listeners and without an authorizer.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/peers/peer_link.h"

struct peer_guard {
    /* The link has connected to `at`, which is the address before any name lookup. `failures` counts earlier attempts. Sets
     * l->handshake and later calls peer_link_secured(), or leaves it NULL if that listener is PLAINTEXT. */
    enum err (*secure)(struct peer_link *l, const struct env_endpoint *at, int failures);
    void (*cancel)(struct handshake *h);
    /* Does this caller have the right to be a node? */
    bool (*admits)(struct core *c, const struct caller *caller);
};
