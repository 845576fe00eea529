/* tools/client/channel.c: sends and receives frames, and explains why a secured connection fails.
 *
 * If the client uses the wrong security protocol, the broker just closes the connection or sends a few unexpected bytes. The error
 * messages here name the setting that is probably wrong.
 */
#include "tools/client/channel.h"

#include "protocol/frame.h"
#include "protocol/sasl/sasl_client.h"

enum {
    EVENTS = 8,
    SESSION_USED_PERCENT = 80,
    SESSION_MS_MAX = INT32_MAX,
    LOGIN_GAP_MIN_MS = 1050, /* a broker refuses two re-authentications within a second */
    TLS_ALERT = 0x15,
    TLS_MAJOR = 3,
};

static enum err wait_watched(struct channel *ch, uint32_t interest, uint64_t deadline_us)
{
    const struct channel_setup *s = ch->setup;
    struct env_event events[EVENTS];

    for (uint64_t now = env_now_us(s->env); now < deadline_us; now = env_now_us(s->env)) {
        if (s->is_stopped != NULL && s->is_stopped()) {
            return fail(ERR_CLOSED, "interrupted");
        }
        int n = env_poll(s->env, s->poller, events, EVENTS, (int64_t)(deadline_us - now));
        for (int i = 0; i < n; i++) {
            if (events[i].tag == ch && (events[i].ready & interest) != 0) {
                return OK;
            }
        }
    }
    return fail(ERR_CLOSED, "%s:%u did not respond in time", ch->address.host, ch->address.port);
}

/* Watches the socket only during the wait, so that an idle connection does not keep waking the poller. */
static enum err wait_ready(struct channel *ch, uint32_t interest, uint64_t deadline_us)
{
    const struct channel_setup *s = ch->setup;

    TRY(env_watch(s->env, s->poller, ch->transport.socket, interest, ch));
    enum err e = wait_watched(ch, interest, deadline_us);
    env_unwatch(s->env, s->poller, ch->transport.socket);
    return e;
}

static bool reason_has(const char *word)
{
    return strcasestr(err_reason(), word) != NULL;
}

static const char *tls_advice(void)
{
    if (reason_has("alert")) {
        return reason_has("protocol")
                   ? "compare ssl.enabled.protocols with the broker's"
                   : "the broker rejected this client; if it asks for a certificate, set "
                     "ssl.keystore.location to one that it trusts";
    }
    if (reason_has("mismatch")) {
        return "connect by a name that the broker's certificate lists, or issue one for this name";
    }
    if (reason_has("expired") || reason_has("not yet valid")) {
        return "renew the broker's certificate, or correct this machine's clock";
    }
    return "set ssl.truststore.location to the certificate of the CA that signed the broker's "
           "('weir profile set NAME --ca-file FILE')";
}

/* Records the kind of a transport error in the channel, and adds advice to TLS errors. */
static enum err explain(struct channel *ch, enum err e)
{
    ch->peer_closed = e == ERR_CLOSED;
    ch->denied = e == ERR_USAGE;
    return e == ERR_USAGE ? fail(ERR_UNSUPPORTED, "%s\n  %s", err_reason(), tls_advice()) : e;
}

static enum err flush(struct channel *ch, uint64_t deadline_us)
{
    while (transport_has_unsent(&ch->transport)) {
        enum err e = transport_flush(&ch->transport);
        TRY(e == ERR_AGAIN ? wait_ready(ch, ENV_WRITABLE, deadline_us) : explain(ch, e));
    }
    return OK;
}

static enum err receive_all(struct channel *ch, size_t len, uint64_t deadline_us)
{
    struct buf *frame = &ch->setup->frame;

    buf_reset(frame);
    TRY(buf_reserve(frame, len));
    while (frame->len < len) {
        size_t got = 0;
        enum err e =
            transport_receive(&ch->transport, frame->at + frame->len, len - frame->len, &got);
        if (e != ERR_AGAIN) {
            TRY(explain(ch, e));
            frame->len += got;
        } else if (!transport_has_buffered(&ch->transport)) {
            TRY(flush(ch, deadline_us));
            TRY(wait_ready(ch, ENV_READABLE, deadline_us));
        }
    }
    return OK;
}

enum err channel_receive(struct channel *ch, uint64_t deadline_us)
{
    const struct buf *frame = &ch->setup->frame;

    TRY(receive_all(ch, FRAME_LENGTH_BYTES, deadline_us));
    uint32_t len = wire_load_u32(frame->at);
    if (len <= frame->max) {
        return receive_all(ch, len, deadline_us);
    }
    if (frame->at[0] == TLS_ALERT && frame->at[1] == TLS_MAJOR) {
        return fail(ERR_MALFORMED,
                    "%s:%u expects TLS\n  set security.protocol to SSL or SASL_SSL ('weir profile "
                    "set NAME --tls')",
                    ch->address.host, ch->address.port);
    }
    return fail(ERR_MALFORMED,
                "%s:%u does not use the %sKafka protocol (it announced a response of %u bytes)",
                ch->address.host, ch->address.port, ch->transport.tls == NULL ? "plaintext " : "",
                len);
}

enum err channel_send(struct channel *ch, struct bytes frame, uint64_t deadline_us)
{
    while (frame.len > 0) {
        struct env_slice slice = {(void *)(uintptr_t)frame.at, frame.len};
        size_t sent = 0;
        enum err e = transport_send(&ch->transport, &slice, 1, &sent);
        TRY(e == ERR_AGAIN ? wait_ready(ch, ENV_WRITABLE, deadline_us) : explain(ch, e));
        frame = bytes_slice(frame, sent, frame.len);
    }
    return flush(ch, deadline_us);
}

static enum err shake_hands(struct channel *ch, uint64_t deadline_us)
{
    enum err e = transport_secure(&ch->transport, ch->setup->security.tls, ch->address.host);

    if (e != OK) {
        return fail(e == ERR_USAGE ? ERR_UNSUPPORTED : e, "%s", err_reason());
    }
    while ((e = transport_handshake(&ch->transport)) == ERR_AGAIN) {
        TRY(wait_ready(ch, transport_waits_for(&ch->transport), deadline_us));
    }
    if (e == ERR_CLOSED || e == ERR_MALFORMED) {
        return fail(e,
                    "the TLS handshake failed: %s\n  if the listener has no TLS, set "
                    "security.protocol to PLAINTEXT or SASL_PLAINTEXT",
                    err_reason());
    }
    return explain(ch, e);
}

enum err channel_open(struct channel *ch, uint64_t deadline_us)
{
    struct env *env = ch->setup->env;
    int socket = -1;

    ASSERT(!ch->is_open);
    ch->denied = ch->peer_closed = false;
    ch->login_us = 0;
    TRY(env_connect(env, &ch->address, &socket));
    transport_open(env, socket, &ch->transport);
    ch->is_open = true;
    TRY(wait_ready(ch, ENV_WRITABLE, deadline_us));
    TRY(env_connect_result(env, socket));
    return ch->setup->security.tls == NULL ? OK : shake_hands(ch, deadline_us);
}

void channel_close(struct channel *ch)
{
    if (ch->is_open) {
        transport_close(&ch->transport);
        ch->is_open = false;
    }
}

static enum err converse(struct channel *ch, struct sasl_client *sasl, uint64_t deadline_us)
{
    struct bytes request, response = BYTES_NULL;
    enum err e;

    while ((e = sasl_client_step(sasl, response, &request)) == OK && request.at != NULL) {
        TRY(channel_send(ch, request, deadline_us));
        TRY(channel_receive(ch, deadline_us));
        response = ch->setup->frame.len == 0 ? BYTES("") : buf_view(&ch->setup->frame);
    }
    if (e == ERR_USAGE) {
        ch->denied = true;
        return fail(ERR_UNSUPPORTED,
                    "%s\n  check security.protocol, sasl.mechanism and the credentials",
                    err_reason());
    }
    /* An unreachable token endpoint or KDC may recover, so return the retriable ERR_CLOSED. */
    return e == ERR_IO ? fail(ERR_CLOSED, "%s", err_reason()) : e;
}

enum err channel_log_in(struct channel *ch, uint64_t deadline_us)
{
    const struct channel_setup *s = ch->setup;
    struct sasl_client *sasl = NULL;

    if (s->security.sasl == NULL || env_now_us(s->env) < ch->login_us) {
        return OK;
    }
    TRY(sasl_client_new(s->env, s->security.sasl, bytes_of(ch->address.host), &sasl));
    enum err e = converse(ch, sasl, deadline_us);
    int64_t session_ms = e == OK ? MIN(sasl_client_session_ms(sasl), SESSION_MS_MAX) : 0;
    sasl_client_free(sasl);
    ch->login_us = session_ms <= 0
                       ? UINT64_MAX
                       : env_now_us(s->env) + (uint64_t)MAX(session_ms * SESSION_USED_PERCENT / 100,
                                                            LOGIN_GAP_MIN_MS) *
                                                  US_PER_MS;
    return e;
}
