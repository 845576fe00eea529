/* base/transport.c: chooses between the socket and its TLS session.
 *
 * A plain transport adds one comparison to each call, and no memory.
 */
#include "base/transport.h"

#include "base/tls_internal.h"

void transport_open(struct env *e, int socket, struct transport *out)
{
    *out = (struct transport){.env = e, .socket = socket};
}

void transport_close(struct transport *t)
{
    if (t->tls != NULL) {
        tls_session_close(t->tls);
        t->tls = NULL;
    }
    env_close_socket(t->env, t->socket);
}

enum err transport_secure(struct transport *t, struct tls_context *context, const char *host)
{
    ASSERT(t->tls == NULL);
    return tls_session_new(t, context, host, &t->tls);
}

enum err transport_handshake(struct transport *t)
{
    return t->tls == NULL ? OK : tls_session_handshake(t->tls);
}

enum env_interest transport_waits_for(const struct transport *t)
{
    return transport_has_unsent(t) ? ENV_WRITABLE : ENV_READABLE;
}

enum err transport_peer_subject(const struct transport *t, struct buf *out)
{
    return t->tls == NULL ? ERR_NOT_FOUND : tls_session_subject(t->tls, out);
}

enum err transport_receive(struct transport *t, void *to, size_t len, size_t *got)
{
    return t->tls == NULL ? env_receive(t->env, t->socket, to, len, got)
                          : tls_session_receive(t->tls, to, len, got);
}

enum err transport_send(struct transport *t, const struct env_slice *slices, int count,
                        size_t *sent)
{
    return t->tls == NULL ? env_send(t->env, t->socket, slices, count, sent)
                          : tls_session_send(t->tls, slices, count, sent);
}

enum err transport_flush(struct transport *t)
{
    return t->tls == NULL ? OK : tls_session_flush(t->tls);
}

bool transport_has_buffered(const struct transport *t)
{
    return t->tls != NULL && tls_session_has_buffered(t->tls);
}

bool transport_has_unsent(const struct transport *t)
{
    return t->tls != NULL && tls_session_has_unsent(t->tls);
}
