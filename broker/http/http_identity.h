/* broker/http/http_identity.h: finds out who sent a request to the HTTP API or to an HTTP service.
 *
 * An Authorization header (Basic or Bearer) takes precedence over a client certificate. A verified header is cached for
 * HTTP_IDENTITY_US, or until its token expires or its user's password changes. Requests that have the same header share one check.
 *
 * OWNER  Each core has its own struct http_identities.
 */
#pragma once

#include "base/crypto.h"
#include "broker/http/http_login_queue.h"
#include "broker/http/http_server.h"

enum {
    HTTP_IDENTITY_US = 60 * 1000 * 1000,
    HTTP_IDENTITIES_MAX = 4096,     /* cached headers per core */
    HTTP_IDENTITY_CHECKS_MAX = 256, /* concurrent checks per core */
    HTTP_IDENTITY_KEY_BYTES = 32,
    HTTP_SIGNING_KEYS_MAX = 256, /* cached signing keys per core */
};

/* The settings of a service's listener. */
struct http_identity_settings {
    enum config_key tls_listener, plaintext_login, allow_anonymous;
};

/* Private to key_login.c. */
struct http_signing_key {
    struct crypto_digest name, key;
    uint64_t audited_until_us;
};

/* Private to http_identity.c and key_login.c. Must be zero-initialized. */
struct http_identities {
    struct core *core;
    struct http_identity_settings settings;
    struct http_login_queue *queue;
    struct login_methods remote, local;
    struct map by_digest;
    struct list verified, checking; /* `verified` has the least recently used first */
    uint8_t key[HTTP_IDENTITY_KEY_BYTES];
    struct http_signing_key signing_keys[HTTP_SIGNING_KEYS_MAX];
};

/* The identification of one request, and its result. */
struct http_identity {
    struct http_request *rq;
    void (*done)(struct http_identity *identity);

    enum { HTTP_REFUSAL_OTHER, HTTP_REFUSAL_MALFORMED, HTTP_REFUSAL_OVERLOADED } refusal;
    enum http_status status; /* HTTP_OK, or the status with which to refuse the request */
    const char *why;         /* the message for that refusal */
    uint64_t retry_us;       /* how long the client must wait after HTTP_TOO_MANY_REQUESTS */
    struct bytes principal;  /* in the request's memory; null for an anonymous client */
    uint64_t expires_us;     /* after a form login: when its token expires, or 0 for never */
    uint64_t stamp;          /* after a form login: the user's http_login_stamp() */

    /* Private. */
    struct list *waits_in;
    struct list_link link;
};

void http_identities_init(struct core *c, struct http_identities *ids,
                          const struct http_identity_settings *settings,
                          struct http_login_queue *queue);
/* Call when the core has a new image, which may have changed the settings of listeners. */
void http_identities_refresh(struct http_identities *ids);
/* Call when all cores have stopped. */
void http_identities_deinit(struct http_identities *ids);

/* Calls identity->done(), immediately or later. `rq` and `done` must be set, and the other fields zero. */
void http_identify(struct http_identities *ids, struct http_identity *identity);
/* Like http_identify(), but the credentials are in the JSON body of a login form. They are always checked, and never cached. */
void http_identify_form(struct http_identities *ids, struct http_identity *identity);
/* Returns the Retry-After header line of a throttled login, in the request's memory, or NULL for any other result. */
const char *http_identity_retry_header(const struct http_identity *identity);
/* Cancels the identification, so that done() is not called. Does nothing after done() has run. */
void http_identity_cancel(struct http_identity *identity);
