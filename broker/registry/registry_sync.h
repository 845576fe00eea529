/* broker/registry/registry_sync.h: waits until this core's image has every metadata change that was acknowledged before the wait began.
 *
 * Use it before saying that a schema or a subject does not exist. All waits of a core share one request to the controller at a time,
 * and requests are at least REGISTRY_SYNC_INTERVAL_US apart, so the number of waits does not affect the controller's load.
 *
 * OWNER    The calling core. A pending wait must be cancelled before its memory is freed, even at shutdown.
 */
#pragma once

#include "broker/core/core.h"

enum { REGISTRY_SYNC_INTERVAL_US = 1000 };

struct registry_sync {
    /* Called once, never inside registry_sync_start(). It may free or restart the wait. With OK, core->image is current. ERR_AGAIN:
     * the controller was not reached, or this node did not catch up, in time. ERR_CLOSED: the core is stopping. */
    void (*done)(struct registry_sync *sync, enum err e);

    /* Private from here on. */
    struct core *core;
    struct list *list;
    struct list_link link;
    struct timer timer;
    int64_t version;
    enum err err;
};

/* False if core->image is always current, as on a single node. A wait is then allowed but unnecessary. */
bool registry_sync_is_needed(const struct core *c);
void registry_sync_start(struct core *c, struct registry_sync *sync, uint64_t timeout_us);
/* Prevents the call of done(). Does nothing if the wait is zeroed or has ended. */
void registry_sync_cancel(struct registry_sync *sync);
