/* broker/core/client_view.h: a client connection as operators see it. Handlers get these through node.visit_clients. */
#pragma once

#include "base/env.h"

struct client_view {
    struct bytes client_id, software; /* may be truncated; empty if the client sent none */
    struct bytes principal;           /* null until the client has logged in */
    struct bytes listener;            /* lives as long as the node */
    const struct env_address *peer;
    int64_t connected_ms; /* how long the connection has been open */
    uint64_t bytes;       /* total bytes received and sent */
};
