/* base/transport.h: a byte stream over a socket, plain or with TLS. Calls never block, and all I/O goes through env.
 *
 *     transport_open(env, socket, &t);
 *     transport_secure(&t, context, "broker1.example.com");          for TLS only, and then:
 *     while (transport_handshake(&t) == ERR_AGAIN) { wait until the socket is transport_waits_for(&t); }
 *     transport_send(...), transport_receive(...), as with a socket
 *     transport_close(&t);
 *
 * TLS holds bytes back in both directions, which the poller knows nothing about:
 *   - While transport_has_buffered(), call transport_receive() without waiting for the socket.
 *   - While transport_has_unsent(), wait until the socket is writable and call transport_flush() or transport_send().
 *
 * OWNER   One thread at a time. The struct may be copied to move it.
 * ERRORS  Those of env's sockets. A TLS failure is ERR_USAGE if a certificate was rejected by either side or the two have no
 *         protocol or cipher in common, else ERR_MALFORMED. After any error but ERR_AGAIN, only transport_close() is allowed.
 */
#pragma once

#include "base/tls.h"

/* The most memory that a transport holds for unsent bytes. */
enum { TRANSPORT_UNSENT_BYTES = 128 << 10 };

struct tls_session;

struct transport {
    struct env *env;
    int socket;
    struct tls_session *tls; /* NULL: plain */
};

/* A plain transport that owns the socket. */
void transport_open(struct env *e, int socket, struct transport *out);
/* Closes the socket, which must not be registered with a poller. TLS first sends close_notify if the socket has room. */
void transport_close(struct transport *t);

/* Enables TLS. Call it before any byte is transferred. On a client, `host` is the name or address that the server's certificate must
 * have, and a name is also sent as SNI. On a server, `host` is NULL. Fails with ERR_NOMEM. */
enum err transport_secure(struct transport *t, struct tls_context *context, const char *host);
/* Continues the handshake: OK when it is complete, or if there is no TLS. A call may take milliseconds of CPU time, so a broker
 * makes it on a helper thread. */
enum err transport_handshake(struct transport *t);
/* The event to wait for after ERR_AGAIN from transport_handshake(). */
enum env_interest transport_waits_for(const struct transport *t);
/* Appends the subject of the peer's verified certificate, as Java prints it (RFC 2253). Fails with ERR_NOT_FOUND if the peer sent
 * no certificate. */
enum err transport_peer_subject(const struct transport *t, struct buf *out);

/* As env_receive(). */
enum err transport_receive(struct transport *t, void *to, size_t len, size_t *got);
/* As env_send(). *sent counts the bytes that the transport has accepted; with TLS some may still be buffered. */
enum err transport_send(struct transport *t, const struct env_slice *slices, int count,
                        size_t *sent);
/* Writes buffered output. Returns OK once none is left. */
enum err transport_flush(struct transport *t);

bool transport_has_buffered(const struct transport *t);
bool transport_has_unsent(const struct transport *t);
