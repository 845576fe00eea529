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

    /* For peer_catch_up.h. */
    /* On core 0. Grows when any core has refused a login or a node. */
    uint32_t (*refusals)(const struct core *c);
    /* The offset of the core's metadata; 0 without any. */
    int64_t (*metadata_version)(const struct core *c);
    /* The last controller that the core has heard of; negative if there is none. */
    int32_t (*controller)(const struct core *c);
    /* False if that node is known to be only a broker. */
    bool (*may_control)(const struct core *c, int32_t node);
};
