/* broker/peers/peer_guard.h: how connections between nodes are secured. broker/security/peer_login.c implements it, and
 * node->peer_guard is NULL on a node without secured listeners and without an authorizer.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/peers/peer_link.h"

struct peer_guard {
    /* Starts TLS and SASL on a connected link. `at` is the address before any name lookup, and `failures` counts earlier attempts. On a
     * PLAINTEXT listener, l->handshake stays NULL. Otherwise the function sets l->handshake, and later calls peer_link_secured(). */
    enum err (*secure)(struct peer_link *l, const struct env_endpoint *at, int failures);
    void (*cancel)(struct handshake *h);
    /* True if this caller is authorized to act as a node. */
    bool (*admits)(struct core *c, const struct caller *caller);
    /* Reports the metadata offset in the hello of a node that this node has dialed. Call on core 0. */
    void (*reached)(struct core *c, int64_t metadata_version);

    /* The remaining callbacks are used by peer_catch_up.c. */
    /* Call on core 0. Returns a counter that grows whenever any core refuses a login or a node. */
    uint32_t (*refusals)(const struct core *c);
    /* Returns the metadata offset of the core's image, or 0 if it has none. */
    int64_t (*metadata_version)(const struct core *c);
    /* Returns the node id of the last known controller, or a negative number. */
    int32_t (*controller)(const struct core *c);
    /* False if that node is known to be only a broker. */
    bool (*may_control)(const struct core *c, int32_t node);
};
