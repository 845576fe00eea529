/* broker/calls/metadata_sync.h: waits until this core's image has every metadata change that was acknowledged before the wait began.
 *
 * Use it before saying that a schema or a queue does not exist. All waits of a core share one request to the controller at a time,
 * and requests are at least METADATA_SYNC_INTERVAL_US apart, so the number of waits does not affect the controller's load.
 *
 * OWNER    The calling core. A pending wait must be cancelled before its memory is freed, even at shutdown.
 */
#pragma once

#include "broker/core/core.h"

enum { METADATA_SYNC_INTERVAL_US = 1000 };

struct metadata_sync {
    /* Called once, never inside metadata_sync_start(). It may free or restart the wait. With OK, core->image is current. ERR_AGAIN:
     * the controller was not reached, or this node did not catch up, in time. ERR_CLOSED: the core is stopping. */
    void (*done)(struct metadata_sync *sync, enum err e);

    /* Private from here on. */
    struct core *core;
    struct list *list;
    struct list_link link;
    struct timer timer;
    int64_t version;
    enum err err;
};

/* Returns false if core->image is always current, as on a single node. A wait is then allowed but
 * unnecessary. */
bool metadata_sync_is_needed(const struct core *c);
void metadata_sync_start(struct core *c, struct metadata_sync *sync, uint64_t timeout_us);
/* Waits for a version that is already known, without asking the controller. */
void metadata_sync_await(struct core *c, struct metadata_sync *sync, int64_t version,
                         uint64_t timeout_us);
/* Prevents the call of done(). Does nothing if the wait is zeroed or has ended. */
void metadata_sync_cancel(struct metadata_sync *sync);

/* ---- for broker/node_modules.c ---- */

enum err metadata_syncs_open(struct core *c);
void metadata_syncs_image_changed(struct core *c, const struct image *old);
/* Ends all current and later waits with ERR_CLOSED, and frees the core's state. May be repeated. */
void metadata_syncs_stop(struct core *c);
