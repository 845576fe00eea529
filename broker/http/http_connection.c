/* broker/http/http_connection.c: reads the requests of a connection, and writes their responses.
 *
 * STATES   HANDSHAKE -> READING -> SERVING -> WRITING -> READING, or DRAINING after a rejected request. One timer limits each state.
 * COST     A request that is answered at once takes one read and one write, and does not change what the poller watches.
 * MEMORY   An idle connection has no parser and no input buffer. It borrows the pool's when a request arrives.
 * DRAINING Closing a socket with unread bytes resets the connection, and the client would lose the error response. So the
 *          rest of a rejected request is read and discarded for a short time.
 * FAILURE  Any error closes the affected connection only.
 */
#include "broker/http/http_connection.h"

#include "broker/calls/broker_call.h"
#include "broker/core/node.h"
#include "broker/security/audit.h"
#include "broker/security/handshake.h"
#include "broker/security/login.h"
#include "broker/security/node_tls.h"

enum {
    DRAIN_US = 250 * 1000,
    /* limit on one connection's reads and pipelined requests per loop iteration */
    STEPS_PER_TURN = 16,
    SMALL_BYTES = 32 << 10, /* see http_server_options.memory_bytes_max */
};

#define BUSY_TEXT "other requests use all the memory for HTTP; try again"

/* ---- memory ---- */

static void charge(struct http_connection *c, size_t bytes)
{
    c->pool->memory_bytes = c->pool->memory_bytes - c->memory_bytes + bytes;
    c->pool->core->memory[MEMORY_REQUESTS].bytes += bytes - c->memory_bytes;
    c->memory_bytes = bytes;
}

static size_t input_bytes(const struct http_connection *c)
{
    return (c->parser == NULL ? 0 : http_parser_bytes(c->parser)) + c->saved.cap;
}

/* A core may hold as much as one of two cores could, while the requests of the whole node use less than that. */
static bool node_can_lend(const struct http_pool *pool, size_t bytes)
{
    const struct node *n = pool->core->node;

    return MAX(memory_budget_used(&n->memory, MEMORY_REQUESTS), pool->memory_bytes) + bytes <=
           pool->options->memory_bytes_max * (size_t)n->core_count / 2;
}

/* May the connection hold this much memory? */
static bool fits(const struct http_connection *c, size_t bytes)
{
    size_t max = c->pool->options->memory_bytes_max;
    size_t others = c->pool->memory_bytes - c->memory_bytes;

    return max == 0 || others == 0 ||
           (bytes <= SMALL_BYTES ? others <= 2 * max : others + MIN(bytes, max / 2) <= max) ||
           node_can_lend(c->pool, bytes);
}

static bool borrow_parser(struct http_connection *c)
{
    struct http_pool *pool = c->pool;

    c->parser = pool->spare_parser != NULL ? pool->spare_parser
                                           : http_parser_new(pool->options->body_bytes_max);
    pool->spare_parser = NULL;
    c->request.message = c->parser == NULL ? NULL : http_parser_message(c->parser);
    return c->parser != NULL;
}

static void return_parser(struct http_connection *c)
{
    if (c->parser != NULL && c->pool->spare_parser == NULL) {
        http_parser_reset(c->parser);
        c->pool->spare_parser = c->parser;
    } else {
        http_parser_free(c->parser);
    }
    c->parser = NULL;
    c->request.message = NULL;
}

void http_request_forget_message(struct http_request *rq)
{
    static const struct http_message forgotten = {
        .method = {(const uint8_t *)"POST", sizeof("POST") - 1}, .keep_alive = true};
    struct http_connection *c = CONTAINER_OF(rq, struct http_connection, request);

    ASSERT(c->state == HTTP_SERVING);
    c->is_last = c->is_last || !rq->message->keep_alive;
    return_parser(c);
    rq->message = &forgotten;
    charge(c, input_bytes(c));
}

/* Copies the unparsed bytes out of the pool's buffer, or frees the copy once it is parsed. Returns false if out of memory. */
static bool save_unparsed(struct http_connection *c)
{
    if (c->unparsed.len == 0) {
        buf_deinit(&c->saved);
    } else if (c->saved.len == 0) {
        buf_init(&c->saved, HTTP_INPUT_BYTES);
        if (buf_add(&c->saved, c->unparsed) != OK) {
            return false;
        }
        c->unparsed = buf_view(&c->saved);
    }
    return true;
}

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
    return_parser(c);
    charge(c, input_bytes(c));
}

/* Returns false if the socket cannot be registered with the poller. */
static bool watch(struct http_connection *c, uint32_t interest)
{
    struct core *core = c->pool->core;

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

static void count_connection(const struct http_pool *pool, int change)
{
    if (pool->options->count_connection != NULL) {
        pool->options->count_connection(pool->core, change);
    }
}

static void connection_end(struct http_connection *c)
{
    struct http_pool *pool = c->pool;

    end_request(c);
    if (c->handshake != NULL) {
        handshake_cancel(c->handshake);
    } else if (c->state != HTTP_HANDSHAKE) {
        (void)watch(c, 0);
        transport_close(&c->transport);
    }
    timer_wheel_cancel(&pool->core->timers, &c->deadline);
    timer_wheel_cancel(&pool->core->timers, &c->resume);
    list_remove(c->is_idle ? &pool->idle : &pool->busy, &c->link);
    charge(c, 0);
    buf_deinit(&c->saved);
    buf_deinit(&c->principal);
    arena_deinit(&c->request.arena);
    count_connection(pool, -1);
    pool->ended(pool, c);
}

static void deadline_passed(struct timer *t)
{
    connection_end(CONTAINER_OF(t, struct http_connection, deadline));
}

static void set_deadline(struct http_connection *c, uint64_t us)
{
    timer_wheel_cancel(&c->pool->core->timers, &c->deadline);
    core_timer(c->pool->core, &c->deadline, us);
    c->bytes_in_time = 0;
}

static void resume_soon(struct http_connection *c)
{
    if (!timer_pending(&c->resume)) {
        core_timer(c->pool->core, &c->resume, 0);
    }
}

/* A transfer may take as long as it makes progress. */
static void count_progress(struct http_connection *c, size_t bytes)
{
    c->bytes_in_time += bytes;
    if (c->bytes_in_time >= HTTP_SEND_BYTES) {
        set_deadline(c, HTTP_CLIENT_US);
    }
}

static void set_idle(struct http_connection *c, bool is_idle)
{
    struct http_pool *pool = c->pool;
    uint64_t idle_us = pool->options->idle_us;

    list_remove(c->is_idle ? &pool->idle : &pool->busy, &c->link);
    list_add_last(is_idle ? &pool->idle : &pool->busy, &c->link);
    c->is_idle = is_idle;
    set_deadline(c, is_idle && idle_us > 0 ? idle_us : HTTP_CLIENT_US);
    if (is_idle && pool->became_idle != NULL) {
        pool->became_idle(pool);
    }
}

/* ---- responses ---- */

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
    count_progress(c, sent);
    return c->head.len + c->body.len > 0 ? ERR_AGAIN : transport_flush(&c->transport);
}

static void refuse(struct http_connection *c, enum http_status status, const char *why)
{
    const struct http_server_options *o = c->pool->options;

    c->is_refused = true;
    (o->refuse == NULL ? http_respond_text : o->refuse)(&c->request, status, why);
}

static void set_response(struct http_connection *c, const struct http_response *r)
{
    struct http_request *rq = &c->request;

    c->is_last = c->is_last || c->is_refused || !rq->message->keep_alive;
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
}

void http_respond(struct http_request *rq, const struct http_response *r)
{
    struct http_connection *c = CONTAINER_OF(rq, struct http_connection, request);

    ASSERT(c->state == HTTP_SERVING);
    /* Only a large response to a GET may be refused. Another method may have changed something, and
     * must not be reported as failed. */
    if (r->body.len > SMALL_BYTES && bytes_equal(rq->message->method, BYTES("GET")) &&
        !fits(c, r->body.len)) {
        refuse(c, HTTP_UNAVAILABLE, BUSY_TEXT);
        return;
    }
    set_response(c, r);
    charge(c, input_bytes(c) + r->body.len);
    if (c->pool->options->count_response != NULL) {
        c->pool->options->count_response(rq->core, r->status);
    }
    c->state = HTTP_WRITING;
    set_deadline(c, HTTP_CLIENT_US);
    c->send_result = send_some(c);
    if (c->send_result == ERR_AGAIN) {
        (void)watch(c, ENV_WRITABLE); /* on failure, the deadline closes the connection */
    } else if (!c->is_advancing) {
        resume_soon(c);
    }
}

void http_respond_text(struct http_request *rq, enum http_status status, const char *line)
{
    http_respond(rq, &(struct http_response){.status = status,
                                             .body = arena_format(&rq->arena, "%s\n", line)});
}

/* Ends the request whose response is sent. This and the following functions return false if the connection must be closed. */
static bool finish_response(struct http_connection *c)
{
    if (c->send_result != OK || (c->is_last && !c->is_refused)) {
        return false;
    }
    end_request(c);
    c->state = c->is_refused ? HTTP_DRAINING : HTTP_READING;
    if (c->is_refused) {
        c->unparsed = BYTES_NULL;
        set_deadline(c, DRAIN_US);
    } else {
        set_idle(c, c->unparsed.len == 0);
    }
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
    return status == HTTP_UNAVAILABLE ? BUSY_TEXT : "not an HTTP/1 request";
}

/* Reads into the pool's buffer, unless there are unparsed bytes. */
static bool receive(struct http_connection *c)
{
    size_t got = 0;

    if (c->unparsed.len > 0) {
        return true;
    }
    enum err e = transport_receive(&c->transport, c->pool->input, sizeof(c->pool->input), &got);
    c->unparsed = (struct bytes){c->pool->input, e == OK ? got : 0};
    return e == OK || e == ERR_AGAIN;
}

/* The socket's buffer is full only if the client has not read earlier responses. */
static bool send_continue(struct http_connection *c)
{
    c->head = BYTES("HTTP/1.1 100 Continue\r\n\r\n");
    c->body = BYTES_NULL;
    return send_some(c) == OK;
}

static bool parse(struct http_connection *c)
{
    if (c->is_idle) {
        set_idle(c, false);
    }
    if (c->parser == NULL && !borrow_parser(c)) {
        return false;
    }
    count_progress(c, c->unparsed.len);
    enum http_status status = http_parser_feed(c->parser, &c->unparsed);
    if (!save_unparsed(c)) {
        return false;
    }
    bool may_wait =
        status == HTTP_NEEDS_MORE || (status == HTTP_OK && c->request.message->body.len > 0);
    status = may_wait && !fits(c, input_bytes(c)) ? HTTP_UNAVAILABLE : status;
    charge(c, input_bytes(c));
    if (status == HTTP_NEEDS_MORE) {
        return !http_parser_take_continue(c->parser) || send_continue(c);
    }
    c->state = HTTP_SERVING;
    set_deadline(c, HTTP_SERVE_US);
    if (status == HTTP_OK) {
        c->pool->options->serve(&c->request);
    } else {
        refuse(c, status, refusal_text(status));
    }
    return true;
}

static bool read_request(struct http_connection *c)
{
    if (!receive(c)) {
        return false;
    }
    if (c->state == HTTP_DRAINING) {
        c->unparsed = BYTES_NULL;
    }
    return c->unparsed.len == 0 || parse(c);
}

/* The socket became readable during a request: the client has gone, or has sent its next request. */
static bool read_ahead(struct http_connection *c)
{
    bool cancels = c->pool->options->cancels_on_close;

    if (cancels && !(receive(c) && save_unparsed(c))) {
        return false;
    }
    charge(c, input_bytes(c));
    return (cancels && c->unparsed.len == 0) || watch(c, 0);
}

/* Returns true if input is already buffered in memory, where the poller cannot see it. */
static bool has_buffered_input(const struct http_connection *c)
{
    return (c->state == HTTP_READING || c->state == HTTP_DRAINING) &&
           (c->unparsed.len > 0 || transport_has_buffered(&c->transport));
}

static bool step(struct http_connection *c)
{
    if (c->state == HTTP_SERVING) {
        return read_ahead(c);
    }
    if (c->state == HTTP_WRITING) {
        c->send_result = c->send_result == ERR_AGAIN ? send_some(c) : c->send_result;
    } else if (!read_request(c)) {
        return false;
    }
    return c->state != HTTP_WRITING || c->send_result == ERR_AGAIN || finish_response(c);
}

static void advance(struct http_connection *c)
{
    bool is_open = true, has_more = true;

    timer_wheel_cancel(&c->pool->core->timers, &c->resume);
    c->is_advancing = true;
    for (int i = 0; i < STEPS_PER_TURN && has_more; i++) {
        is_open = step(c);
        has_more = is_open && has_buffered_input(c);
    }
    c->is_advancing = false;
    if (!is_open) {
        connection_end(c);
    } else if (has_more) {
        resume_soon(c);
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

/* ---- opening and closing ---- */

static void begin_reading(struct http_connection *c)
{
    c->state = HTTP_READING;
    resume_soon(c);
    if (!watch(c, ENV_READABLE)) {
        connection_end(c);
    }
}

static void audit_certificate(const struct http_connection *c, const struct handshake_result *r)
{
    bool failed = r->err != OK;

    audit_record(c->pool->core,
                 &(struct audit_event){.kind = failed ? AUDIT_LOGIN_FAILED : AUDIT_LOGIN,
                                       .principal = failed ? r->subject : r->principal,
                                       .listener = c->pool->options->tls_listener,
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
    c->state = HTTP_READING;
    buf_init(&c->principal, LOGIN_PRINCIPAL_BYTES_MAX);
    if (result->principal.len > 0 && buf_add(&c->principal, result->principal) != OK) {
        connection_end(c);
        return;
    }
    c->request.certified = buf_view(&c->principal);
    begin_reading(c);
}

/* Closes an idle connection through its timer, because the poller may still have an event for it in this loop iteration. If that
 * event is a request, or if no connection is idle, a connection is closed after its next response instead. */
static void make_room(struct http_connection *added)
{
    struct list_link *oldest = list_first(&added->pool->idle);

    if (oldest == NULL) {
        added->is_last = added->request.is_over_limit = true;
        return;
    }
    struct http_connection *c = CONTAINER_OF(oldest, struct http_connection, link);
    c->is_last = true;
    set_deadline(c, 0);
}

void http_connection_open(struct http_pool *pool, struct http_connection *c, bool is_over_limit)
{
    const struct http_server_options *o = pool->options;
    int socket = c->socket.socket;

    ASSERT_ON_CORE(pool->core);
    c->pool = pool;
    c->request.core = pool->core;
    c->request.context = o->context;
    c->request.is_tls = o->tls_listener.at != NULL;
    arena_init(&c->request.arena, HTTP_ARENA_BYTES);
    c->socket.ready = socket_ready;
    c->deadline.fire = deadline_passed;
    c->resume.fire = resumed;
    c->is_last = !o->keep_alive;
    list_add_last(&pool->busy, &c->link);
    count_connection(pool, 1);
    if (is_over_limit) {
        make_room(c);
    }
    set_deadline(c, HTTP_CLIENT_US);
    if (!c->request.is_tls) {
        transport_open(pool->core->env, socket, &c->transport);
        begin_reading(c);
        return;
    }
    const struct handshake_plan plan = {.socket = socket,
                                        .context =
                                            node_tls_pair(pool->core, o->tls_listener).server,
                                        .rules = node_tls_rules(pool->core->node, o->tls_listener),
                                        .done = handshake_done,
                                        .owner = c};

    if (plan.context == NULL || handshake_start(pool->core, &plan, &c->handshake) != OK) {
        env_close_socket(pool->core->env, socket);
        connection_end(c);
    }
}

void http_pool_close(struct http_pool *pool)
{
    list_for_each (&pool->busy, link) {
        connection_end(CONTAINER_OF(link, struct http_connection, link));
    }
    list_for_each (&pool->idle, link) {
        connection_end(CONTAINER_OF(link, struct http_connection, link));
    }
    http_parser_free(pool->spare_parser);
    pool->spare_parser = NULL;
}
