/* broker/core/module.h: the hooks through which a core calls the broker's modules. The core itself depends on no module:
 * broker/node_modules.c lists them, and each hook is called for all modules in that order. Any hook may be NULL.
 */
#pragma once

#include "base/bytes.h"
#include "base/transport.h"

struct caller;
struct core;
struct image;
struct partition;

/* A connection whose first bytes are not a Kafka request. It arrived on an inter-node listener, and may act as a node. */
struct core_handoff {
    struct transport transport;  /* its socket is not being polled */
    const struct caller *caller; /* valid only during the call, except for the listener name */
    struct bytes received;       /* all bytes received so far; valid only during the call */
};

struct core_module {
    /* Called at startup, and may block, for example to open logs. The core has its store and the first image, but no event loop yet. */
    enum err (*open)(struct core *c);

    /* Called in every event loop iteration: turn() before the appends are committed, turn_end() after other cores were woken.
     * turn_end() returns true if it has more work, so that the core does not sleep. */
    void (*turn)(struct core *c);
    bool (*turn_end)(struct core *c);

    /* Offers a connection from another node to the module. Returns true if the module takes ownership of the transport. */
    bool (*adopt)(struct core *c, const struct core_handoff *s);

    /* The core has a new metadata image in c->image. `old` is valid during the call. */
    void (*image_changed)(struct core *c, const struct image *old);

    /* A partition of the core was opened, or its settings may have changed. */
    void (*partition_configured)(struct partition *p);

    /* Shutdown phase 1, handover: the node still serves clients while other nodes take over its leaderships. Polled in every
     * iteration until all modules return true, for at most NODE_RETIRE_US. */
    bool (*handover_done)(struct core *c);
    /* Shutdown phase 2, drain: the last iterations in which clients are served. Begins when all cores have finished phase 1. Polled in
     * every iteration, like handover_done(). */
    bool (*drain_done)(struct core *c);

    /* Shutdown phase 3, stop: stop_accepting() closes the listeners on core 0. Then stop() completes the waiting requests on every
     * core. A core is done when quiet() returns true for all modules, or after NODE_STOP_US. */
    void (*stop_accepting)(struct core *zero);
    void (*stop)(struct core *c);
    bool (*quiet)(const struct core *c);

    /* Teardown: called for each core by one thread, after all event loops have ended. release() runs while the logs are still open,
     * and returns what requests borrowed from them. free() runs after the logs are closed or abandoned, and frees the rest. Both must
     * be safe to call after a failed startup, and more than once. */
    void (*release)(struct core *c);
    void (*free)(struct core *c);
};
