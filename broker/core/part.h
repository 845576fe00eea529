/* broker/core/part.h: what a module does in the life of a core. The core knows no module: broker/node_life.c lists them
 * all, and each function of the list is called for all modules, in its order. NULL: nothing to do.
 */
#pragma once

#include "base/bytes.h"
#include "base/transport.h"

struct caller;
struct core;
struct image;
struct partition;

/* A connection that begins as no client does. It came by a listener for nodes, and its caller has the right to be one. */
struct core_handoff {
    struct transport transport; /* its socket is not watched */
    const struct caller
        *caller;           /* there during the call only, except for the name of its listener */
    struct bytes received; /* all there was so far; there during the call only */
};

struct core_part {
    /* B. The node starts: the core has its store and the first image, the loops do not run yet. Opens logs. */
    enum err (*open)(struct core *c);

    /* In each turn: before what was appended is committed, and after other cores were woken. True: there is
     * more to do at once. */
    void (*turn)(struct core *c);
    bool (*turn_end)(struct core *c);

    /* True: the transport is the module's from now on. */
    bool (*adopt)(struct core *c, const struct core_handoff *s);

    /* The core has a new image; the old one is still there. */
    void (*image_changed)(struct core *c, const struct image *old);

    /* A partition of the core was opened, or its settings may have changed. */
    void (*partition_configured)(struct partition *p);

    /* The node is to stop, and still serves. False: not yet, other nodes take over what it leads. Asked in each turn, for
     * NODE_RETIRE_US at most. */
    bool (*retired)(struct core *c);
    /* Likewise, once all cores are retired: the last turns in which clients are served. */
    bool (*parted)(struct core *c);

    /* The node stops. First, on core 0: lets no more clients in. Then on every core: what waits is answered. The core
     * ends when all are quiet, or after NODE_STOP_US. */
    void (*stop_entry)(struct core *zero);
    void (*stop)(struct core *c);
    bool (*quiet)(const struct core *c);

    /* No core runs any more; called in the name of each. First, with the logs still open: gives back what requests
     * borrowed. Then, when the logs are closed or will not be: frees what is left. Both also after a start that failed
     * half-way, and more than once. */
    void (*let_go)(struct core *c);
    void (*free)(struct core *c);
};
