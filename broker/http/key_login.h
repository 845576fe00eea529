/* broker/http/key_login.h: finds out who sent a request that is signed with an access key (`weir user key create`).
 *
 * A signature takes precedence over a client certificate. If the broker requires no login, the signature is not checked. Each request
 * is checked against the core's image, so a deleted key stops working at once.
 *
 * OWNER  The request's core.
 */
#pragma once

#include "broker/http/http_identity.h"

/* How far the client's clock may be from the broker's, as at Amazon. A request can be replayed for this long. */
enum { KEY_LOGIN_SKEW_MS = 15 * 60 * 1000 };

enum key_login_result {
    KEY_LOGIN_ACCEPTED,
    KEY_LOGIN_UNSIGNED,
    KEY_LOGIN_MALFORMED,
    KEY_LOGIN_NEEDS_TLS,
    KEY_LOGIN_UNKNOWN_KEY,
    KEY_LOGIN_MISMATCH,  /* the signature is wrong, or its time is too far off */
    KEY_LOGIN_THROTTLED, /* the login failed, and its address has too many failures */
    KEY_LOGIN_NO_MEMORY,
};

/* The strings are in the request's arena. */
struct key_login {
    enum key_login_result result;
    struct bytes why;       /* the error message for the client if the login is refused */
    struct bytes principal; /* null for an anonymous client */
    struct bytes region;    /* null if the request names none */
    struct bytes key_id;    /* null unless a signature was verified */
    /* the service that the verified signature names; the caller must check it */
    struct bytes service;
};

/* `listener` is the name for the audit trail. Failures, and the first success of a key and address in each HTTP_IDENTITY_US, are
 * audited. */
struct key_login key_login_check(struct http_identities *ids, struct http_request *rq,
                                 struct bytes listener);
