/* broker/security/handshake.h: secures a new connection on helper threads, so that no core computes a signature.
 *
 * For an accepted connection this is the TLS handshake. For one to another node it is the TLS handshake, the SASL login, or both.
 * The handshake owns the socket meanwhile. The core waits for the socket, and each step runs as a job.
 *
 * BOUNDS  Each core has at most HANDSHAKE_STEPS_MAX steps for accepted connections on the pool. It keeps TLS state for a limited
 *         number of them, by its memory budget; the others wait their turn. While some wait, one that has been silent for
 *         HANDSHAKE_SILENT_US in the middle of its handshake is closed. The caller sets the overall time limit.
 * OWNER   The core that started it.
 */
#pragma once

#include "base/transport.h"
#include "broker/core/core.h"
#include "broker/security/principal_rules.h"

enum { HANDSHAKE_STEPS_MAX = 2, HANDSHAKE_SILENT_US = 1000 * 1000 };

struct handshake;
struct sasl_credentials;

/* Valid during the call of `done`. */
struct handshake_result {
    enum err err;       /* as in base/transport.h and protocol/sasl/sasl_client.h */
    const char *reason; /* for an error */
    struct transport
        transport;          /* OK: the receiver's now, and not watched. Otherwise it is closed */
    struct bytes subject;   /* of the client's certificate, if `rules` is set; else empty */
    struct bytes principal; /* what the rules make of it; empty: no certificate */
};

struct handshake_plan {
    int socket;                  /* connected, and not watched */
    struct tls_context *context; /* NULL: no TLS */

    /* For an accepted connection. */
    const struct principal_rules *rules; /* may be NULL */
    bool is_urgent;                      /* it goes before the others that wait */

    /* For a dialed one. */
    const char *host;
    const struct sasl_credentials *credentials; /* NULL: no SASL. They live as long as the node */

    /* Once, and never inside handshake_start(). The handshake is gone afterwards. */
    void (*done)(void *owner, const struct handshake_result *result);
    void *owner;
};

/* ERR_NOMEM, or an error of env_watch(): the socket is still the caller's. */
enum err handshake_start(struct core *c, const struct handshake_plan *plan, struct handshake **out);
/* `done` is not called. The socket is closed as soon as no job uses it. */
void handshake_cancel(struct handshake *h);

/* Part of a core's life, before node_tls_free(). */
void handshakes_free(struct core *c);
