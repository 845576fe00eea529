/* protocol/registry/client/registry_call.h: REST requests to a schema registry, over a transport that the caller provides.
 *
 * All calls block. No message contains a password or a token.
 */
#pragma once

#include "base/http_client.h"
#include "base/json/json_tree.h"
#include "protocol/sasl/credentials.h"

enum { REGISTRY_REPLY_BYTES_MAX = 100 << 20 };

/* The HTTP statuses that callers act on. */
enum {
    REGISTRY_OK = 200,
    REGISTRY_UNAUTHORIZED = 401,
    REGISTRY_FORBIDDEN = 403,
    REGISTRY_NOT_FOUND = 404,
    REGISTRY_NO_SUCH_METHOD = 405,
    REGISTRY_CONFLICT = 409,
    REGISTRY_SERVER_ERROR = 500,
};

/* One request and its reply. */
struct registry_call {
    const char *method;  /* GET, POST, PUT or DELETE */
    struct bytes target; /* the path and the query; see registry_escape() */
    struct bytes body;   /* JSON, or null */

    int status;                   /* the HTTP status */
    struct bytes text;            /* the reply */
    const struct json_node *json; /* the parsed reply; never NULL if the status is 200 */
    int32_t error_code;           /* such as 40401; the status if the reply has none; 0 after 200 */
    struct bytes message;         /* the error message; not safe to print to a terminal */
};

struct registry_batch;

/* The interface to a registry. Each transport embeds this struct. */
struct registry_client {
    /* Like registry_send(), but leaves the reply unparsed. */
    enum err (*send)(struct registry_client *r, struct arena *arena, struct registry_call *call);
    enum err (*send_batch)(struct registry_client *r, const struct registry_batch *batch);
    bool has_url; /* false for the built-in registry of a Weir cluster */
    int denial; /* the status, if the last failure of registry_expect_ok() was 401 or 403; otherwise 0 */
};

static inline bool registry_has_url(const struct registry_client *r)
{
    return r->has_url;
}

static inline bool registry_is_denial(int status)
{
    return status == REGISTRY_UNAUTHORIZED || status == REGISTRY_FORBIDDEN;
}

/* Sends a request, and may repeat it while the registry is unavailable. Returns OK for every reply, whatever
 * its status. The reply lives in `arena`.
 *   ERR_CLOSED       no connection, still unavailable at the timeout, or interrupted
 *   ERR_UNSUPPORTED  the cluster has no registry; err_reason() suggests --registry
 *   ERR_MALFORMED    the server is not a schema registry
 *   ERR_USAGE, ERR_LIMIT, ERR_NOMEM */
enum err registry_send(struct registry_client *r, struct arena *arena, struct registry_call *call);

/* Receives the progress of a long operation; `total` is 0 if unknown. Returning false stops it with ERR_CLOSED. */
struct registry_progress {
    bool (*report)(struct registry_progress *progress, const char *stage, size_t done,
                   size_t total);
};

/* Many requests that the registry may run in any order. The callbacks run on the calling thread, in the order of `index`. */
struct registry_batch {
    size_t count;
    void *context;
    /* Fills in the request, with texts in `arena`. A request without a method is skipped. */
    enum err (*prepare)(void *context, size_t index, struct arena *arena,
                        struct registry_call *call);
    /* Receives the reply, which is valid only until take() returns. */
    enum err (*take)(void *context, size_t index, const struct registry_call *call);
    struct registry_progress *progress; /* may be NULL */
    const char *stage;
};

/* Sends the requests, perhaps over several connections at once, with bounded memory. Stops at the first error of registry_send() or of a
 * callback; later requests may have run by then. */
enum err registry_send_batch(struct registry_client *r, const struct registry_batch *batch);

/* For code that returns enum err: OK for the status 200. Otherwise fails with the reply's message after `what`: ERR_NOT_FOUND for
 * 404, ERR_UNSUPPORTED for the rest. It sets r->denial. */
enum err registry_expect_ok(struct registry_client *r, const struct registry_call *call,
                            struct bytes what);

/* Percent-encodes a subject for a path or a query. Null if the arena is exhausted. */
struct bytes registry_escape(struct arena *arena, struct bytes text);
/* "/subjects/SUBJECT/versions/VERSION" followed by `query`. Version -1 is the latest. */
struct bytes registry_version_target(struct arena *arena, struct bytes subject, int32_t version,
                                     const char *query);
/* Concatenates `before`, the encoded subject, and `after`. For an empty subject, the last character of `before` is left out. */
struct bytes registry_target(struct arena *arena, const char *before, struct bytes subject,
                             const char *after);

/* ---- for transports ---- */

/* Sets error_code and message from the status and the text. Returns ERR_AGAIN if the reply says "try again later". */
enum err registry_take_reply(struct arena *arena, struct registry_call *call);
/* Sets call->json if the status is 200. Can fail with ERR_MALFORMED, ERR_LIMIT or ERR_NOMEM. */
enum err registry_parse_reply(struct arena *arena, struct registry_call *call);

struct registry_server {
    struct http_client *http;
    struct bytes url;           /* without credentials or a trailing slash */
    struct bytes authorization; /* the Authorization header's value; null without a login */
    const char *ca_file;        /* ca_file and ca_text are as in struct http_call */
    struct bytes ca_text;
    uint32_t timeout_ms;
    struct buf *body; /* reused for each reply; the buffer's limit bounds the reply's size */
};

/* Sends one request over HTTP. call->status is 0 if nothing arrived. Returns the errors of http_client_send() and
 * registry_take_reply(). */
enum err registry_ask_server(const struct registry_server *server, struct arena *arena,
                             struct registry_call *call);

/* Refuses a setting of Confluent's registry clients that cannot be honoured. Other settings pass. Can fail with ERR_USAGE. */
enum err registry_setting_check(struct bytes name, struct bytes value);
/* The Authorization header for USER:PASSWORD. Null if the arena is exhausted. */
struct bytes registry_basic_login(struct arena *arena, struct bytes user_info);
/* Sets *out to the Authorization header that the settings describe, unless it is set already or they have none.
 * Can fail with ERR_USAGE. */
enum err registry_login(struct arena *arena, struct sasl_lookup settings, struct bytes *out);
