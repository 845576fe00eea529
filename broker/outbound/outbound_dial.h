/* broker/outbound/outbound_dial.h: one attempt to get a connection that is ready for requests: name look-up, TCP, TLS and SASL.
 *
 * Whatever may block runs on helper threads of their own, so a slow name server, KDC or token endpoint of another cluster never
 * delays the logins between this cluster's nodes. The caller sets the timeout.
 *
 * OWNER    The core that started it.
 */
#pragma once

#include "base/transport.h"
#include "broker/outbound/outbound_core.h"
#include "broker/outbound/outbound_security.h"

struct outbound_dial;

/* Valid only during the call of `done`. */
struct outbound_dialed {
    enum err err;               /* OK, ERR_USAGE, ERR_MALFORMED, ERR_NOMEM, or else ERR_CLOSED */
    const char *reason;         /* if err is not OK */
    struct transport transport; /* if err is OK: the callback owns it, and must start polling it */
    struct tls_context *tls;    /* borrowed, for the next plan; may be NULL */
    int64_t session_ms;         /* lifetime of the SASL session, or 0 if unlimited */
};

struct outbound_dial_plan {
    struct env_endpoint to;
    struct bytes properties; /* must be valid; copied */
    /* The context of an earlier attempt; if NULL, a context is loaded when needed. */
    struct tls_context *tls;
    /* May be NULL. An open connection that only logs in again. It is not polled, and the attempt owns it once it has started. */
    const struct transport *open;
    void (*done)(void *owner, const struct outbound_dialed *result); /* called once, later */
    void *owner;
};

/* Call outbound_core_open() first. Can fail with ERR_NOMEM. */
enum err outbound_dial_start(struct core *c, const struct outbound_dial_plan *plan,
                             struct outbound_dial **out);
/* Cancels the attempt, so that `done` is not called. `d` may be NULL. */
void outbound_dial_cancel(struct outbound_dial *d);
