/* tools/client/channel.h: one blocking connection of the client: TCP, TLS and the SASL login, carrying whole frames.
 *
 * ERR_CLOSED: the connection broke, timed out or was interrupted. ERR_UNSUPPORTED with `denied` set: a certificate or the login
 * was rejected. ERR_MALFORMED: the two sides do not speak the same protocol. After any error, close the channel.
 */
#pragma once

#include "base/transport.h"
#include "protocol/sasl/credentials.h"

/* The pointers are borrowed. All zero means plaintext without a login. */
struct client_security {
    struct tls_context *tls;
    const struct sasl_credentials *sasl;
};

/* The state that all channels of one client share. */
struct channel_setup {
    struct env *env;
    struct env_poller *poller;
    struct client_security security;
    bool (*is_stopped)(void); /* may be NULL */
    struct buf frame;         /* the last frame received, without its size */
};

struct channel {
    struct channel_setup *setup;
    struct env_endpoint address;
    bool is_open;
    bool denied;       /* the last error was a rejected certificate or login */
    bool peer_closed;  /* the last error was the end of the stream */
    uint64_t login_us; /* when to log in again */
    struct transport transport;
};

/* Connects, and completes the TLS handshake. */
enum err channel_open(struct channel *ch, uint64_t deadline_us);
void channel_close(struct channel *ch);

/* Logs in if there is SASL and the session is new or about to expire. No response may be outstanding. */
enum err channel_log_in(struct channel *ch, uint64_t deadline_us);

/* Sends a frame, which must include its size prefix. */
enum err channel_send(struct channel *ch, struct bytes frame, uint64_t deadline_us);
/* Receives one frame into setup->frame. */
enum err channel_receive(struct channel *ch, uint64_t deadline_us);
