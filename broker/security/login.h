/* broker/security/login.h: the authentication state of a client connection: who the client is, and which requests it may send now.
 *
 *     PLAINTEXT        DONE as User:ANONYMOUS
 *     SSL              TLS handshake -> DONE as the certificate's subject, or as User:ANONYMOUS without a certificate
 *     SASL_*           (TLS handshake) -> AWAITED -> SaslHandshake -> UNDER_WAY -> SaslAuthenticate ... -> DONE or FAILED
 *     again (KIP-368)  DONE -> SaslHandshake -> UNDER_WAY -> ...
 *
 * The connection owns the struct and enforces the states. Before DONE it accepts only ApiVersions and the two SASL requests, one at a
 * time. Any other request closes the connection. The SASL handlers find the struct in rq->login and report progress with the functions
 * below. rq->login becomes NULL when the connection ends, so a handler must check it again after any wait.
 *
 * After a SaslHandshake of version 0, the client sends SASL tokens without Kafka framing. The connection presents them to the handler
 * as SaslAuthenticate requests of version 0.
 *
 * OWNER  The connection's core.
 */
#pragma once

#include "broker/config/listener_protocol.h"

enum { LOGIN_PRINCIPAL_BYTES_MAX = 4096 };

enum login_state { LOGIN_DONE, LOGIN_AWAITED, LOGIN_UNDER_WAY, LOGIN_FAILED };

struct login {
    enum security_protocol protocol;
    enum login_state state;
    struct buf principal; /* for example "User:alice"; empty if not authenticated or anonymous */
    bool by_token;        /* authenticated with a delegation token */
    bool bare_tokens; /* SaslHandshake had version 0, so tokens are sent without Kafka framing */
    bool never_waits; /* if set, a throttled login (login_throttle.h) ends the connection at once */
    /* The password may be outdated (see EMPTY in peer_login.h), so no request is served. */
    bool is_provisional;
    uint64_t expires_us; /* when the session expires, on the core's clock; 0 for never */
    /* Private to the SASL handlers. session_free() is called when the connection ends, if session is not NULL. */
    void *session;
    void (*session_free)(void *session);
};

/* Returns the authenticated principal, or "User:ANONYMOUS" if there is none. The text is valid until the login changes. */
struct bytes login_principal(const struct login *l);

/* Call when a SaslHandshake of this version is accepted. */
void login_begin(struct login *l, int16_t handshake_version);

/* Records a successful authentication. `principal` includes its type, and is copied. After expires_us, the next request closes the
 * connection, unless that request starts a new authentication. If this returns ERR_LIMIT or ERR_NOMEM, the login has failed
 * instead. */
enum err login_succeed(struct login *l, struct bytes principal, bool by_token, uint64_t expires_us);

/* Authentication has failed. The connection holds the handler's response back for connection.failed.authentication.delay.ms, sends
 * it, and closes. */
void login_fail(struct login *l);

/* Returns why a request of this API must not be served now, as a string literal, or NULL if it may be. */
const char *login_refusal(const struct login *l, int16_t api_key, uint64_t now_us);

/* True if this request may change the login state, so that the connection's next request must wait for its response. */
bool login_changes_with(const struct login *l, int16_t api_key);

void login_deinit(struct login *l);
