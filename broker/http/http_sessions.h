/* broker/http/http_sessions.h: the sessions of users who have logged in over HTTP.
 *
 * A session is looked up by a secret, the value of its cookie. Only a keyed hash of the secret is stored. Sessions exist only in the
 * memory of one node.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "base/crypto.h"
#include "broker/core/core.h"

enum {
    HTTP_SESSIONS_MAX = 1024,
    HTTP_USER_SESSIONS_MAX = 32, /* so that one user cannot evict the sessions of others */
    HTTP_SESSION_S = 12 * 60 * 60,
    HTTP_SESSION_IDLE_S = 60 * 60,
    HTTP_SECRET_BYTES = 32,
};

struct http_sessions {
    struct core *core;
    struct list all; /* the least recently used first */
    uint8_t key[HTTP_SECRET_BYTES];
};

void http_sessions_init(struct core *zero, struct http_sessions *s);
void http_sessions_deinit(struct http_sessions *s);

struct http_login {
    struct bytes principal;
    uint64_t expires_us;
    uint64_t stamp; /* http_login_stamp() from before the password was checked */
};

/* Adds a session, with a copy of the principal. At the limit, evicts the least recently used session. Fails with ERR_NOMEM. */
enum err http_session_add(struct http_sessions *s, struct bytes secret,
                          const struct http_login *login);
/* Returns the session's principal, which is valid until the next call. Returns null if the session does not exist or has expired, or
 * if the user's password has changed. */
struct bytes http_session_find(struct http_sessions *s, struct bytes secret);
void http_session_end(struct http_sessions *s, struct bytes secret);
