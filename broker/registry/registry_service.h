/* broker/registry/registry_service.h: serves one request of the schema registry's REST API, on any core of any node.
 *
 * The service checks the caller's rights, audits writes and denials, and forwards writes to the controller. It does not log users in.
 *
 * READS    A response reflects every write that any node acknowledged before the request began. There are two exceptions, so that
 *          clients keep working without a controller. A schema that this node knows by id or GUID is returned at once. Any other
 *          successful read uses this node's copy if the controller cannot be reached. "Not found" is never a guess: it becomes 5xx.
 * WRITES   A write is acknowledged once it is committed and this core's image has it. After a 5xx it may or may not take effect.
 * ORDER    Requests that overlap in time may take effect in any order.
 * OWNER    The calling core. Every request ends within REGISTRY_TIMEOUT_US, and at once when the core stops.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/core/core.h"

enum { REGISTRY_TIMEOUT_US = 15 * 1000 * 1000 };

struct registry_task;

struct registry_exchange {
    /* Read only during registry_start(), which copies what it needs. */
    const struct caller *caller; /* need not be classified (access_classify()) */
    struct bytes client_id;      /* for the audit trail; may be null */
    struct bytes method, target, body;

    /* Called once if registry_start() returned false, unless the exchange is cancelled. It may free or restart the exchange. */
    void (*done)(struct registry_exchange *x);

    /* The result. Copy `response` at once: it is valid until done() returns, or until the core's next registry_start(). */
    int32_t status; /* the HTTP status code */
    struct bytes response;

    struct registry_task *task; /* private */
};

/* Returns true if the result is already there; done() is then not called. Every failure is a result, also a full queue. */
bool registry_start(struct core *c, struct registry_exchange *x);
/* Prevents the call of done(). A write may still take effect. Does nothing if the exchange is zeroed or has ended. A pending
 * exchange must be cancelled before its memory is freed, even at shutdown. */
void registry_cancel(struct registry_exchange *x);

/* ---- for broker/node_modules.c ---- */

enum err registry_open(struct core *c);
void registry_image_changed(struct core *c, const struct image *old);
void registry_stop(struct core *c);
void registry_release(struct core *c);
void registry_free(struct core *c);
