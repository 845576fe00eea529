/* tools/registry/registry_client.h: sends REST requests to a schema registry.
 *
 * There are two transports. By default a request travels as a RegistryRequest over the command's Kafka connection, with its
 * address and login. If the command has a registry URL (registry_address.h), it goes to that server over HTTP or HTTPS.
 * A command that runs inside a broker always uses the first.
 *
 * All calls block, on the command's thread. No message contains a password or a token.
 */
#pragma once

#include "protocol/registry/json_tree.h"
#include "tools/cli/cli.h"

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

struct registry_client;
struct registry_address;

/* One request and its reply. */
struct registry_call {
    const char *method;  /* GET, POST, PUT or DELETE */
    struct bytes target; /* the path and the query; see registry_escape() */
    struct bytes body;   /* JSON, or null */

    int status;                   /* of HTTP */
    struct bytes text;            /* the reply */
    const struct json_node *json; /* the same, parsed; never NULL if the status is 200 */
    int32_t error_code;           /* such as 40401; the status if the reply has none; 0 after 200 */
    struct bytes message;         /* of an error; not safe for a terminal */
};

/* Opens the command's registry. With the default transport it calls cli_connect() if the command has not connected yet. It sends
 * no registry request. Prints its errors and returns an exit code. */
int registry_connect(struct cli *c, struct registry_client **out);
/* The same for another registry. */
int registry_connect_at(struct cli *c, const struct registry_address *address,
                        struct registry_client **out);
/* `r` may be NULL. */
void registry_close(struct registry_client *r);

/* For messages: "the schema registry at URL", without a login, or "the cluster's schema registry". */
const char *registry_name(const struct registry_client *r);
bool registry_has_url(const struct registry_client *r);

/* Sends a request, and again while the registry is unavailable, up to the command's timeout. Returns OK for every reply, whatever
 * its status. The reply lives in `arena`.
 *   ERR_CLOSED       no connection, still unavailable at the timeout, or interrupted
 *   ERR_UNSUPPORTED  the cluster has no registry; err_reason() suggests --registry
 *   ERR_MALFORMED    the server is not a schema registry
 *   ERR_USAGE, ERR_LIMIT, ERR_NOMEM */
enum err registry_send(struct registry_client *r, struct arena *arena, struct registry_call *call);

/* Told how far a long operation is; `total` is 0 if unknown. Returning false stops it with ERR_CLOSED. */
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
    /* The call is valid only until it returns. */
    enum err (*take)(void *context, size_t index, const struct registry_call *call);
    struct registry_progress *progress; /* may be NULL */
    const char *stage;
};

/* Sends the requests over several connections at once, with bounded memory. Stops at the first error of registry_send() or of a
 * callback; later requests may have run by then. */
enum err registry_send_batch(struct registry_client *r, const struct registry_batch *batch);

/* For code that returns enum err: OK for the status 200. Otherwise fails with the reply's message after `what`: ERR_NOT_FOUND for
 * 404, ERR_UNSUPPORTED for the rest. registry_fail_err() then knows a denial from a refusal. */
enum err registry_expect_ok(struct registry_client *r, const struct registry_call *call,
                            struct bytes what);

/* Like registry_send(), but every status other than 200 is a failure. Prints it after `what` and returns an exit code. */
int registry_ask(struct registry_client *r, struct arena *arena, struct registry_call *call,
                 struct bytes what);
/* Prints a failure of registry_send() and returns the exit code. */
int registry_fail_err(const struct registry_client *r, enum err e);
/* Prints a reply whose status is not 200 and returns the exit code. */
int registry_fail_reply(const struct registry_client *r, const struct registry_call *call,
                        struct bytes what);

/* Percent-encodes a subject for a path or a query. Null if the arena is exhausted. */
struct bytes registry_escape(struct arena *arena, struct bytes text);
/* "/subjects/SUBJECT/versions/VERSION" followed by `query`. Version -1 is the latest. */
struct bytes registry_version_target(struct arena *arena, struct bytes subject, int32_t version,
                                     const char *query);
/* `before`, the encoded subject, and `after`. For an empty subject, the last character of `before` is left out. */
struct bytes registry_target(struct arena *arena, const char *before, struct bytes subject,
                             const char *after);
