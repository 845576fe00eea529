/* broker/http/http_server.h: an HTTP/1.1 listener on the event loop, plain or with TLS.
 *
 * A connection handles one request at a time. The serve() callback receives it and calls http_respond(), immediately or later.
 * HTTP connections have their own limits, so they compete with Kafka clients only for CPU time.
 *
 * OWNER  The core that opened the server accepts connections. A connection and its requests belong to the core that it was given to.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/core.h"
#include "broker/core/descriptor_lender.h"
#include "broker/http/http_parser.h"

enum {
    /* Timeout for the TLS handshake, for reading a request, and for transferring each HTTP_SEND_BYTES. */
    HTTP_CLIENT_US = 10 * 1000 * 1000,
    HTTP_SEND_BYTES = 256 << 10,      /* also the most that a connection sends per loop iteration */
    HTTP_SERVE_US = 60 * 1000 * 1000, /* timeout from a request to its http_respond() */
    HTTP_ARENA_BYTES = 64 << 20,
};

struct http_request {
    struct core *core;
    void *context;                      /* from http_server_options */
    const struct http_message *message; /* valid until the request ends */
    struct env_address peer, local;
    bool is_tls;
    bool is_over_limit;     /* the server accepts no further connection until this one ends */
    struct bytes certified; /* the principal of the client certificate; empty without one */
    struct arena arena;     /* reset when the request ends */

    /* Set by the handler; may be NULL. release() is called once when the request ends: the response was sent, the connection broke
     * or timed out, or the server closes. It must cancel work in progress and free what the response pointed to. */
    void (*release)(struct http_request *rq);
    void *state;
};

struct http_response {
    enum http_status status;
    const char *type;    /* Content-Type; NULL: plain text */
    const char *headers; /* extra CRLF-terminated lines, or NULL; never text from a request */
    const char *caching; /* Cache-Control; NULL: no-store */
    struct bytes body;   /* must stay valid until the request ends */
};

/* Call once per request. The request is never released during this call. */
void http_respond(struct http_request *rq, const struct http_response *response);
/* Frees the message's memory before a long wait. rq->message is then an empty POST. Not for a HEAD request. */
void http_request_forget_message(struct http_request *rq);
/* Responds with one line of plain text. */
void http_respond_text(struct http_request *rq, enum http_status status, const char *line);

struct http_server_options {
    struct env_endpoint address;
    /* Use this Kafka listener's TLS context (broker/security/node_tls.h). The name must outlive the server. Null: no TLS. */
    struct bytes tls_listener;
    /* At this limit, an idle keep-alive connection is closed to make room. If there is none, clients wait in the accept queue. A
     * server on all cores then serves one more connection at a time, and closes it after one request. */
    size_t connections_max;
    /* May be NULL. Borrowed descriptors raise connections_max by up to `borrowed_max`. */
    const struct descriptor_lender *lender;
    size_t borrowed_max;
    size_t body_bytes_max;
    /* The limit per core for requests and unsent responses; 0 means no limit. Above the limit,
     * large requests and responses get status 503. Above twice the limit, small ones that have to
     * wait get 503 too. A core's only request is never refused. */
    size_t memory_bytes_max;
    uint64_t idle_us;  /* how long a connection may be idle after a response; 0: HTTP_CLIENT_US */
    bool on_all_cores; /* each new connection goes to the core with the fewest connections */
    bool
        cancels_on_close; /* a request ends as soon as its client closes the connection or its sending side */
    bool has_quota;  /* connection_creation_rate quotas apply */
    bool keep_alive; /* false: close each connection after its first response */
    void (*serve)(struct http_request *rq);
    /* Responds to a request that the server itself rejects, whose message may be incomplete. NULL: http_respond_text(). */
    void (*refuse)(struct http_request *rq, enum http_status status, const char *why);
    /* For metrics; either may be NULL. `change` is 1 or -1. */
    void (*count_response)(struct core *c, enum http_status status);
    void (*count_connection)(struct core *c, int change);
    void *context;
};

struct http_server;

/* Blocks. Returns ERR_NOMEM or an error of env_listen(). http_server_close() is safe to call after an error. */
enum err http_server_open(struct core *c, const struct http_server_options *options,
                          struct http_server **out);
uint16_t http_server_port(const struct http_server *s);
/* Returns the current connection limit. Call it on the accepting core. */
size_t http_server_connections_max(const struct http_server *s);
/* Closes the listening socket. */
void http_server_stop_accepting(struct http_server *s);
/* For a server on all cores: closes the connections of core `c`. Call it on each core, after http_server_stop_accepting(). */
void http_server_stop(struct http_server *s, struct core *c);
/* Closes all connections and frees the server. A server on all cores must have been stopped on each, and no core may be running.
 * `s` may be NULL. */
void http_server_close(struct http_server *s);
