/* broker/http/http_server.h: an HTTP/1.1 listener on a core's event loop, plain or with TLS.
 *
 * A connection has one request at a time. The server's function gets it and calls http_respond(), at once or in a later turn.
 * HTTP connections have limits of their own, so they take nothing from Kafka clients but CPU time.
 *
 * OWNER  The core that opened the server.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/core.h"
#include "broker/http/http_parser.h"

enum {
    /* For the TLS handshake, for a whole request, for an idle connection, and for each HTTP_SEND_BYTES of a response. */
    HTTP_CLIENT_US = 10 * 1000 * 1000,
    HTTP_SEND_BYTES = 256 << 10,      /* also the most that a connection sends in one turn */
    HTTP_SERVE_US = 60 * 1000 * 1000, /* from a request to its http_respond() */
    HTTP_ARENA_BYTES = 64 << 20,
};

struct http_request {
    struct core *core;
    void *context; /* the server's */
    const struct http_message *message;
    struct env_address peer, local;
    bool is_tls;
    struct bytes certified; /* the principal of the client's certificate; empty: none */
    struct arena arena;     /* ends with the request */

    /* The handler's. release() is called once when the request ends: its response was sent, its connection broke or timed out, or
     * the server closes. It cancels what is still under way, and frees what the response pointed to. May be NULL. */
    void (*release)(struct http_request *rq);
    void *state;
};

struct http_response {
    enum http_status status;
    const char *type; /* Content-Type; NULL: plain text */
    const char
        *headers; /* further lines, each ending with CRLF; never text from a request. May be NULL */
    const char *caching; /* Cache-Control; NULL: no-store */
    struct bytes body;   /* lives until the request ends */
};

/* Once per request. The request does not end during this call. */
void http_respond(struct http_request *rq, const struct http_response *response);
/* Responds with one line of plain text. */
void http_respond_text(struct http_request *rq, enum http_status status, const char *line);

struct http_server_options {
    struct env_endpoint address;
    /* The listener whose TLS context it uses (broker/security/node_tls.h); lives as long as the server. Null: no TLS. */
    struct bytes tls_listener;
    /* Further clients wait in the kernel's queue, unless a connection is idle between two requests: that one is closed. */
    size_t connections_max;
    size_t body_bytes_max;
    bool has_quota;  /* connection_creation_rate quotas apply */
    bool keep_alive; /* else a connection ends with its first response */
    void (*serve)(struct http_request *rq);
    void *context;
};

struct http_server;

/* B. ERR_NOMEM, or what env_listen() says. After an error http_server_close() is still right. */
enum err http_server_open(struct core *c, const struct http_server_options *options,
                          struct http_server **out);
uint16_t http_server_port(const struct http_server *s);
/* Ends all connections and frees the server. NULL is allowed. */
void http_server_close(struct http_server *s);
