/* broker/core/resources.h: disk space, memory and CPU time of this node, measured on demand.
 *
 * The system calls may block, so a helper thread makes them. A disk that hangs must not silence the metrics: after
 * RESOURCES_WAIT_US the waiters get the previous measurement.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/core/core.h"

enum { RESOURCES_WAIT_US = 500 * 1000 };

struct resources_wait {
    void (*done)(struct resources_wait *w, const struct resources *now);
    /* resources.c's own. */
    struct core *core;
    struct list_link link;
};

/* w->done is set. It is called once, in a later turn, unless the wait is cancelled or the node ends. */
void resources_measure(struct core *zero, struct resources_wait *w);
/* Also allowed when it does not wait, or is zeroed. */
void resources_cancel(struct resources_wait *w);
