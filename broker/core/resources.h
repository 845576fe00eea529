/* broker/core/resources.h: disk space, memory and CPU time of this node, measured on demand.
 *
 * The system calls may block, so a helper thread makes them. A disk that hangs must not silence the metrics: after
 * RESOURCES_WAIT_US the waiters get the previous measurement.
 *
 * OWNER  Each core has its own measurement and waiters.
 */
#pragma once

#include "broker/core/core.h"

enum { RESOURCES_WAIT_US = 500 * 1000 };

struct resources_wait {
    void (*done)(struct resources_wait *w, const struct resources *now);
    /* Private to resources.c. */
    struct core *core;
    struct list_link link;
};

/* Requests a measurement. Set w->done first. w->done is called once, in a later event loop iteration, unless the wait is cancelled or
 * the node stops. */
void resources_measure(struct core *c, struct resources_wait *w);
/* Safe to call on a wait that is not pending, or is zeroed. */
void resources_cancel(struct resources_wait *w);
