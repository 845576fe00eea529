/* broker/http/http_server.c: the connections of an HTTP listener.
 *
 * STATES   HANDSHAKE -> READING -> SERVING -> WRITING -> READING, or DRAINING after a rejected request. One timer limits each state.
 * DRAINING Closing a socket with unread bytes resets the connection, and the client would lose the error response. So the
 *          rest of a rejected request is read and discarded for a short time.
 * FAILURE  Any error closes the affected connection only.
 */
#include "broker/http/http_server.h"

#include "base/mem.h"
#include "base/transport.h"
#include "broker/calls/broker_call.h"
#include "broker/core/acceptor.h"
#include "broker/security/audit.h"
#include "broker/security/handshake.h"
#include "broker/security/login.h"
#include "broker/security/node_tls.h"
#include "broker/security/quota.h"

enum { INPUT_BYTES = 16 << 10, DRAIN_US = 250 * 1000 };

struct http_server {
    struct core *core;
    struct http_server_options options;
    struct acceptor acceptor;
    struct list connections;
};

struct http_connection {
    struct http_request request;
    struct http_server *server;
    struct list_link link; /* http_server.connections */
    struct core_socket socket;
    struct transport transport; /* unused during the handshake, which owns the socket */
    struct handshake *handshake;
    struct buf principal;
    enum { HANDSHAKE, READING, SERVING, WRITING, DRAINING } state;
    uint32_t interest; /* the events registered with the poller */
    struct timer deadline;
    struct timer resume; /* handles buffered input, which the poller does not report */
    struct http_parser *parser;
    bool is_idle; /* nothing was received since the last response */
    bool is_refused, is_last;
    struct bytes head, body; /* what is left to send */
    size_t sent_in_time;     /* bytes sent since the deadline was set */
    struct bytes unparsed;   /* the part of `input` that is not parsed yet */
    uint8_t input[INPUT_BYTES];
};

/* ---- connection lifecycle ---- */

static void end_request(struct http_connection *c)
{
    struct http_request *rq = &c->request;

    if (rq->release != NULL) {
        rq->release(rq);
    }
    rq->release = NULL;
    rq->state = NULL;
    arena_reset(&rq->arena);
}

/* Returns false if the socket cannot be registered with the poller. */
static bool watch(struct http_connection *c, uint32_t interest)
{
    struct core *core = c->server->core;

    if (interest == c->interest) {
        return true;
    }
    if (interest == 0) {
        env_unwatch(core->env, core->poller, c->socket.socket);
    } else if (env_watch(core->env, core->poller, c->socket.socket, interest, &c->socket) != OK) {
        return false;
    }
    c->interest = interest;
    return true;
}

static void connection_free(struct http_connection *c)
{
    struct http_server *s = c->server;

    end_request(c);
    if (c->handshake != NULL) {
        handshake_cancel(c->handshake);
    } else if (c->state != HANDSHAKE) {
        (void)watch(c, 0);
        transport_close(&c->transport);
    }
    timer_wheel_cancel(&s->core->timers, &c->deadline);
    timer_wheel_cancel(&s->core->timers, &c->resume);
    list_remove(&s->connections, &c->link);
    http_parser_free(c->parser);
    buf_deinit(&c->principal);
    arena_deinit(&c->request.arena);
    mem_free(c);
}

static void connection_end(struct http_connection *c)
{
    struct http_server *s = c->server;

    connection_free(c);
    acceptor_resume(&s->acceptor);
}

static void deadline_passed(struct timer *t)
{
    connection_end(CONTAINER_OF(t, struct http_connection, deadline));
}

static void set_deadline(struct http_connection *c, uint64_t us)
{
    timer_wheel_cancel(&c->server->core->timers, &c->deadline);
    core_timer(c->server->core, &c->deadline, us);
    c->sent_in_time = 0;
}

static void resume_soon(struct http_connection *c)
{
    if (!timer_pending(&c->resume)) {
        core_timer(c->server->core, &c->resume, 0);
    }
}

/* ---- responses ---- */

void http_respond(struct http_request *rq, const struct http_response *r)
{
    struct http_connection *c = CONTAINER_OF(rq, struct http_connection, request);

    ASSERT(c->state == SERVING);
    c->is_last = c->is_refused || !c->server->options.keep_alive || !rq->message->keep_alive;
    c->body = bytes_equal(rq->message->method, BYTES("HEAD")) || r->status == HTTP_NOT_MODIFIED
                  ? BYTES_NULL
                  : r->body;
    c->head = arena_format(&rq->arena,
                           "HTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\n%s"
                           "X-Content-Type-Options: nosniff\r\nCache-Control: %s\r\n%s\r\n",
                           (int)r->status, http_status_text(r->status),
                           r->type == NULL ? "text/plain; charset=utf-8" : r->type, r->body.len,
                           r->headers == NULL ? "" : r->headers,
                           r->caching == NULL ? "no-store" : r->caching,
                           c->is_last ? "Connection: close\r\n" : "");
    if (c->head.at == NULL) { /* out of memory, so the handler's body may be incomplete too */
        c->is_last = true;
        c->body = BYTES_NULL;
        c->head = BYTES(
            "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 35\r\nConnection: close\r\n\r\n"
            "the response needs too much memory\n");
    }
    c->state = WRITING;
    set_deadline(c, HTTP_CLIENT_US);
    (void)watch(c, ENV_WRITABLE); /* on failure, the deadline closes the connection */
}

void http_respond_text(struct http_request *rq, enum http_status status, const char *line)
{
    http_respond(rq, &(struct http_response){.status = status,
                                             .body = arena_format(&rq->arena, "%s\n", line)});
}

static enum err send_some(struct http_connection *c)
{
    const struct bytes parts[] = {c->head, bytes_slice(c->body, 0, HTTP_SEND_BYTES)};
    struct env_slice slices[COUNT_OF(parts)];
    int count = 0;
    size_t sent = 0;

    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        if (parts[i].len > 0) {
            slices[count++] = (struct env_slice){(void *)(uintptr_t)parts[i].at, parts[i].len};
        }
    }
    if (count > 0) {
        TRY(transport_send(&c->transport, slices, count, &sent));
    }
    c->body = bytes_slice(c->body, sent - MIN(sent, c->head.len), c->body.len);
    c->head = bytes_slice(c->head, sent, c->head.len);
    c->sent_in_time += sent;
    if (c->sent_in_time >= HTTP_SEND_BYTES) {
        set_deadline(c, HTTP_CLIENT_US);
    }
    return c->head.len + c->body.len > 0 ? ERR_AGAIN : transport_flush(&c->transport);
}

/* write_response() and read_request() return false if the connection must be closed. */
static bool write_response(struct http_connection *c)
{
    enum err e = send_some(c);

    if (e != OK || (c->is_last && !c->is_refused)) {
        return e == ERR_AGAIN;
    }
    end_request(c);
    http_parser_reset(c->parser);
    c->state = c->is_refused ? DRAINING : READING;
    c->is_idle = c->unparsed.len == 0;
    set_deadline(c, c->is_refused ? DRAIN_US : HTTP_CLIENT_US);
    resume_soon(c);
    acceptor_resume(&c->server->acceptor);
    return watch(c, ENV_READABLE);
}

/* ---- requests ---- */

static const char *refusal_text(enum http_status status)
{
    if (status == HTTP_HEADERS_TOO_LARGE) {
        return "the request headers are too long";
    }
    if (status == HTTP_CONTENT_TOO_LARGE) {
        return "the request body is too large";
    }
    return status == HTTP_UNAVAILABLE ? "out of memory" : "not an HTTP/1 request";
}

static bool read_request(struct http_connection *c)
{
    if (c->unparsed.len == 0 || c->state == DRAINING) {
        size_t got = 0;
        enum err e = transport_receive(&c->transport, c->input, sizeof(c->input), &got);

        if (e != OK) {
            return e == ERR_AGAIN;
        }
        c->unparsed = (struct bytes){c->input, got};
    }
    enum http_status status =
        c->state == DRAINING ? HTTP_NEEDS_MORE : http_parser_feed(c->parser, &c->unparsed);

    c->is_idle = false;
    if (status == HTTP_NEEDS_MORE) {
        if (transport_has_buffered(&c->transport)) {
            resume_soon(c);
        }
        return true;
    }
    c->state = SERVING;
    c->is_refused = status != HTTP_OK;
    set_deadline(c, HTTP_SERVE_US);
    (void)watch(c, 0);
    if (c->is_refused) {
        http_respond_text(&c->request, status, refusal_text(status));
    } else {
        c->server->options.serve(&c->request);
    }
    return true;
}

static void advance(struct http_connection *c)
{
    if (c->state != SERVING && !(c->state == WRITING ? write_response(c) : read_request(c))) {
        connection_end(c);
    }
}

static void socket_ready(struct core *core, struct core_socket *socket, uint32_t ready)
{
    ASSERT_ON_CORE(core);
    (void)ready;
    advance(CONTAINER_OF(socket, struct http_connection, socket));
}

static void resumed(struct timer *t)
{
    advance(CONTAINER_OF(t, struct http_connection, resume));
}

/* ---- accepting ---- */

static void begin_reading(struct http_connection *c)
{
    c->state = READING;
    resume_soon(c);
    if (!watch(c, ENV_READABLE)) {
        connection_end(c);
    }
}

static void audit_certificate(const struct http_connection *c, const struct handshake_result *r)
{
    bool failed = r->err != OK;

    audit_record(c->server->core,
                 &(struct audit_event){.kind = failed ? AUDIT_LOGIN_FAILED : AUDIT_LOGIN,
                                       .principal = failed ? r->subject : r->principal,
                                       .listener = c->server->options.tls_listener,
                                       .peer = &c->request.peer,
                                       .client_id = BROKER_CALL_CLIENT_ID,
                                       .mechanism = BYTES("SSL"),
                                       .reason = bytes_of(failed ? r->reason : NULL)});
}

static void handshake_done(void *owner, const struct handshake_result *result)
{
    struct http_connection *c = owner;

    c->handshake = NULL;
    if (result->err == ERR_USAGE || result->principal.len > 0) {
        audit_certificate(c, result);
    }
    if (result->err != OK) {
        connection_end(c);
        return;
    }
    c->transport = result->transport;
    c->state = READING;
    buf_init(&c->principal, LOGIN_PRINCIPAL_BYTES_MAX);
    if (result->principal.len > 0 && buf_add(&c->principal, result->principal) != OK) {
        connection_end(c);
        return;
    }
    c->request.certified = buf_view(&c->principal);
    begin_reading(c);
}

static struct http_connection *oldest_idle(const struct http_server *s)
{
    list_for_each (&s->connections, link) {
        struct http_connection *c = CONTAINER_OF(link, struct http_connection, link);

        if (c->is_idle) {
            return c;
        }
    }
    return NULL;
}

static bool has_room(struct acceptor *a)
{
    const struct http_server *s = CONTAINER_OF(a, struct http_server, acceptor);

    return s->connections.len < s->options.connections_max ||
           (s->connections.len == s->options.connections_max && oldest_idle(s) != NULL);
}

/* Closes an idle connection through its timer, because the poller may still have an event for it in this loop iteration. */
static void make_room(struct http_server *s)
{
    struct http_connection *idle =
        s->connections.len < s->options.connections_max ? NULL : oldest_idle(s);

    if (idle != NULL) {
        set_deadline(idle, 0);
    }
}

static void take(struct acceptor *a, int socket, const struct env_address *peer,
                 const struct env_address *local)
{
    struct http_server *s = CONTAINER_OF(a, struct http_server, acceptor);
    bool is_admitted = !s->options.has_quota || quota_admits_connection(s->core, peer);
    struct http_connection *c = is_admitted ? mem_zalloc(1, sizeof(*c)) : NULL;

    if (c == NULL || (c->parser = http_parser_new(s->options.body_bytes_max)) == NULL) {
        mem_free(c);
        env_close_socket(s->core->env, socket);
        return;
    }
    make_room(s);
    c->request = (struct http_request){.core = s->core,
                                       .context = s->options.context,
                                       .message = http_parser_message(c->parser),
                                       .peer = *peer,
                                       .local = *local,
                                       .is_tls = s->options.tls_listener.at != NULL};
    arena_init(&c->request.arena, HTTP_ARENA_BYTES);
    c->server = s;
    c->socket = (struct core_socket){socket_ready, socket};
    c->deadline.fire = deadline_passed;
    c->resume.fire = resumed;
    list_add_last(&s->connections, &c->link);
    set_deadline(c, HTTP_CLIENT_US);
    if (!c->request.is_tls) {
        transport_open(s->core->env, socket, &c->transport);
        begin_reading(c);
        return;
    }
    const struct handshake_plan plan = {
        .socket = socket,
        .context = node_tls_pair(s->core, s->options.tls_listener).server,
        .rules = node_tls_rules(s->core->node, s->options.tls_listener),
        .done = handshake_done,
        .owner = c};

    if (plan.context == NULL || handshake_start(s->core, &plan, &c->handshake) != OK) {
        env_close_socket(s->core->env, socket);
        connection_end(c);
    }
}

enum err http_server_open(struct core *c, const struct http_server_options *options,
                          struct http_server **out)
{
    struct http_server *s = *out = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for an HTTP listener");
    }
    s->core = c;
    s->options = *options;
    s->acceptor.has_room = has_room;
    s->acceptor.take = take;
    return acceptor_open(&s->acceptor, c, &options->address);
}

uint16_t http_server_port(const struct http_server *s)
{
    return s->acceptor.port;
}

void http_server_close(struct http_server *s)
{
    if (s == NULL) {
        return;
    }
    acceptor_close(&s->acceptor);
    list_for_each (&s->connections, link) {
        connection_free(CONTAINER_OF(link, struct http_connection, link));
    }
    mem_free(s);
}
