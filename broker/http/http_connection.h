/* broker/http/http_connection.h: the connections that one core serves for an HTTP server. Only http_server.c uses this.
 *
 * OWNER  The pool's core.
 */
#pragma once

#include "base/transport.h"
#include "broker/http/http_server.h"

enum { HTTP_INPUT_BYTES = 16 << 10 };

/* Must be zero-initialized. */
struct http_connection {
    struct http_request request; /* the creator sets `peer` and `local` */
    struct core_socket socket;   /* the creator sets `socket` */
    struct http_pool *pool;      /* NULL until http_connection_open() */

    /* The remaining fields are private. */
    struct list_link link;      /* in pool->idle or pool->busy */
    struct transport transport; /* unused during the handshake, which owns the socket */
    struct handshake *handshake;
    struct buf principal;
    enum { HTTP_HANDSHAKE, HTTP_READING, HTTP_SERVING, HTTP_WRITING, HTTP_DRAINING } state;
    uint32_t interest; /* the events registered with the poller */
    struct timer deadline;
    struct timer resume;        /* continues work that the poller does not report */
    struct http_parser *parser; /* NULL between requests */
    bool is_idle;               /* nothing was received since the last response */
    bool is_advancing, is_refused;
    bool is_last;            /* the connection closes after the current or next response */
    struct bytes head, body; /* what is left to send */
    enum err send_result;    /* ERR_AGAIN while bytes remain to be sent */
    size_t bytes_in_time;    /* transferred since the deadline was set */
    struct bytes unparsed;   /* in pool->input during a read, otherwise in `saved` */
    struct buf saved;
    size_t memory_bytes; /* this connection's part of pool->memory_bytes */
};

/* Must be zero-initialized. */
struct http_pool {
    struct core *core;
    const struct http_server_options *options;
    /* Called after the connection has closed. The creator may now free it. */
    void (*ended)(struct http_pool *pool, struct http_connection *c);
    void (*became_idle)(struct http_pool *pool); /* may be NULL */

    /* Read-only for the creator. */
    struct list idle, busy; /* `idle` has the longest idle connection first */
    size_t memory_bytes;
    struct http_parser *spare_parser;
    uint8_t input[HTTP_INPUT_BYTES];
};

/* Takes ownership of the socket, and begins to serve it. With `is_over_limit`, one connection of the pool will close soon to make up
 * for this one. After an error, ended() is called at once. */
void http_connection_open(struct http_pool *pool, struct http_connection *c, bool is_over_limit);
/* Closes all connections, and frees the pool's memory. It may be called again. */
void http_pool_close(struct http_pool *pool);
