/* broker/security/handshake.h: secures a new connection on helper threads, so that no core computes a signature.
 *
 * An accepted connection needs the TLS handshake. A connection to another node needs the TLS handshake, the SASL login, or both. The
 * handshake owns the socket until it ends. The core polls the socket, and each step runs as a job on a lane (a pool of helper
 * threads).
 *
 * LIMITS  Each core runs at most HANDSHAKE_STEPS_MAX steps for accepted connections at a time. The memory for TLS limits how
 *         many accepted connections may have TLS state, and the others are queued. While any are queued, a handshake that has been
 *         silent for HANDSHAKE_SILENT_US is closed. The caller sets the overall timeout.
 * OWNER   The core that started the handshake.
 */
#pragma once

#include "base/transport.h"
#include "broker/core/core.h"
#include "broker/security/principal_rules.h"

enum { HANDSHAKE_STEPS_MAX = 2, HANDSHAKE_SILENT_US = 1000 * 1000 };

struct handshake;
struct sasl_credentials;

/* The result of a handshake. It is valid only during the call of `done`. */
struct handshake_result {
    enum err err;       /* as in base/transport.h and protocol/sasl/sasl_client.h */
    const char *reason; /* the error message, if err is not OK */
    struct transport
        transport; /* on success, owned by the callback and no longer polled; on failure, closed */
    struct bytes
        subject; /* the subject of the client's certificate if `rules` is set, otherwise empty */
    struct bytes principal; /* the subject after the mapping rules; empty without a certificate */
};

struct handshake_plan {
    int socket;                  /* connected, and not registered with the poller */
    struct tls_context *context; /* NULL: no TLS */

    /* For an accepted connection. */
    const struct principal_rules *rules; /* may be NULL */
    bool is_urgent;                      /* goes to the front of the queue */

    /* For an outbound connection. */
    const char *host;
    const struct sasl_credentials
        *credentials; /* NULL for no SASL; otherwise must live as long as the node */

    /* Called once, never inside handshake_start(). The handshake is freed afterwards. */
    void (*done)(void *owner, const struct handshake_result *result);
    void *owner;
};

/* Starts a handshake. May return ERR_NOMEM or an error of env_watch(). After an error the caller still owns the socket. */
enum err handshake_start(struct core *c, const struct handshake_plan *plan, struct handshake **out);
/* Cancels the handshake without calling `done`. The socket is closed as soon as no job uses it. */
void handshake_cancel(struct handshake *h);

/* Call at core shutdown, before node_tls_free(). */
void handshakes_free(struct core *c);
