/* broker/http/api_server.c: handles one API request: logs in if needed, then serves /session or starts a job.
 *
 * IDENTITY An Authorization header takes precedence, then the session cookie, then the client certificate.
 *          http_identity.h checks headers and login forms; this file adds the cookies.
 */
#include "broker/http/api_server.h"

#include "base/base64.h"
#include "base/json/json_out.h"
#include "base/version.h"
#include "broker/core/node.h"
#include "broker/http/http_login.h"
#include "broker/http/http_origin.h"
#include "broker/security/node_tls.h"

#define JSON "application/json"

/* The state of one API request, allocated in the request's arena. */
struct api_request_state {
    struct api_server *server;
    struct http_request *rq;
    struct bytes path; /* without the prefix */
    bool is_local;
    struct login_methods methods;
    struct bytes principal; /* null if the client has not logged in */
    const char *cookie;     /* a Set-Cookie line, or NULL */
    struct api_job *job;
    struct http_identity identity;
};

static void respond(struct http_request *rq, enum http_status status, const char *headers,
                    struct bytes json)
{
    http_respond(rq, &(struct http_response){
                         .status = status, .type = JSON, .headers = headers, .body = json});
}

static struct json_out begin_object(struct buf *text)
{
    struct json_out o = {.buf = text, .style = JSON_TEXT_NUMERIC};

    buf_init(text, API_RESPONSE_BYTES_MAX);
    json_out_open(&o, NULL, '{');
    return o;
}

/* Frees the writer's buffer. Returns the text in the request's memory, or null if out of memory. */
static struct bytes end_object(struct http_request *rq, struct json_out *o)
{
    json_out_close(o, '}');
    json_out_text(o, "\n");
    struct bytes json = o->err == OK ? arena_copy(&rq->arena, buf_view(o->buf)) : BYTES_NULL;
    buf_deinit(o->buf);
    return json;
}

static void respond_error(struct http_request *rq, enum http_status status, const char *headers,
                          const char *why)
{
    struct buf text;
    struct json_out o = begin_object(&text);

    json_out_string_member(&o, "error", bytes_of(why));
    respond(rq, status, headers, end_object(rq, &o));
}

void api_respond_error(struct http_request *rq, enum http_status status, const char *why)
{
    /* A Basic challenge would make browsers open their own login dialog. */
    respond_error(rq, status, status == HTTP_UNAUTHORIZED ? "WWW-Authenticate: Bearer\r\n" : NULL,
                  why);
}

static bool is_method(const struct api_request_state *v, const char *method)
{
    return bytes_equal(v->rq->message->method, bytes_of(method));
}

static bool is_session(const struct api_request_state *v, const char *method)
{
    return bytes_equal(v->path, BYTES("/session")) && is_method(v, method);
}

/* ---- rights ---- */

static bool is_trusted(const struct api_request_state *v)
{
    return v->principal.at != NULL || (v->is_local && !v->methods.is_required);
}

static bool anonymous_access_is(const struct api_request_state *v, struct bytes level)
{
    return !v->methods.is_required &&
           bytes_equal_ignoring_case(
               config_text(v->rq->core->config, CONFIG_WEIR_HTTP_ANONYMOUS_ACCESS), level);
}

static bool may_write(const struct api_request_state *v)
{
    return is_trusted(v) || anonymous_access_is(v, BYTES("full"));
}

static bool may_read_records(const struct api_request_state *v)
{
    return may_write(v) || anonymous_access_is(v, BYTES("records"));
}

/* ---- the session resource ---- */

/* The cookie's name includes the port, because browsers share cookies across ports. It also includes the node id, because nodes in
 * containers may all use the same port. */
static struct bytes cookie_name(const struct api_request_state *v)
{
    return arena_format(&v->rq->arena, "weir_session_%u_%d", (unsigned)v->rq->local.port,
                        v->rq->core->node->broker_id);
}

/* Prefixes the secret with is_local. Local clients have more ways to log in, so their sessions must not be valid remotely. */
static struct bytes scoped_secret(const struct api_request_state *v, struct bytes secret)
{
    return secret.len == 0 ? BYTES_NULL
                           : arena_format(&v->rq->arena, "%d%.*s", v->is_local, BYTES_ARG(secret));
}

static void set_cookie(struct api_request_state *v, struct bytes value)
{
    struct bytes name = cookie_name(v);

    v->cookie =
        (const char *)arena_format(
            &v->rq->arena, "Set-Cookie: %.*s=%.*s; Path=/; HttpOnly; SameSite=Strict%s%s\r\n%c",
            BYTES_ARG(name), BYTES_ARG(value), v->rq->is_tls ? "; Secure" : "",
            value.len == 0 ? "; Max-Age=0" : "", 0)
            .at;
}

static void respond_session(struct api_request_state *v)
{
    struct http_request *rq = v->rq;
    const struct core *zero = rq->core;
    bool certificate =
        rq->is_tls &&
        node_tls_rules(zero->node, config_text(zero->config, CONFIG_WEIR_HTTP_TLS_LISTENER)) !=
            NULL;
    struct bytes user =
        v->principal.at == NULL && !v->methods.is_required ? CALLER_ANONYMOUS : v->principal;
    struct buf text;
    struct json_out o = begin_object(&text);

    json_out_int_member(&o, "node", zero->node->broker_id);
    json_out_string_member(&o, "version", bytes_of(weir_version));
    json_out_nullable_member(&o, "user", user);
    json_out_bool_member(&o, "login_required", v->methods.is_required);
    json_out_open(&o, "login_methods", '[');
    if (v->methods.password) {
        json_out_string_member(&o, NULL, BYTES("password"));
    }
    if (v->methods.token) {
        json_out_string_member(&o, NULL, BYTES("token"));
    }
    if (certificate) {
        json_out_string_member(&o, NULL, BYTES("certificate"));
    }
    json_out_close(&o, ']');
    json_out_bool_member(&o, "can_write", may_write(v));
    json_out_bool_member(&o, "can_read_records", may_read_records(v));
    respond(rq, HTTP_OK, v->cookie, end_object(rq, &o));
}

/* ---- jobs ---- */

static void refuse_overloaded(struct http_request *rq)
{
    api_respond_error(rq, HTTP_TOO_MANY_REQUESTS, "too many requests are under way; try again");
}

static void request_done(struct api_job *job)
{
    struct api_request_state *v = job->owner;
    const struct api_exchange *x = &job->exchange;
    struct arena *arena = &v->rq->arena;

    v->job = NULL;
    if (x->response.len == 0) {
        api_respond_error(v->rq, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    struct bytes retry = x->throttle_ms == 0 ? BYTES_NULL
                                             : arena_format(arena, "Retry-After: %u\r\n%c",
                                                            x->throttle_ms / 1000 + 1, 0);
    respond(v->rq, x->status, (const char *)retry.at, arena_copy(arena, buf_view(&x->response)));
}

static void start_request(struct api_request_state *v)
{
    const struct http_message *m = v->rq->message;
    const struct node *n = v->rq->core->node;
    struct api_job *job = v->job = api_job_new(&v->server->logins.jobs, API_JOB_REQUEST);

    if (job == NULL) {
        refuse_overloaded(v->rq);
        return;
    }
    /* The listener determines which broker addresses are advertised to the client. */
    job->caller = (struct caller){.principal = arena_copy(&job->arena, v->principal),
                                  .listener = n->endpoints.listeners[0].name,
                                  .peer = v->rq->peer};
    job->local = v->rq->local;
    job->local.port = node_port(n);
    job->done = request_done;
    job->owner = v;
    job->run = n->options.api_serve;
    job->exchange.method = arena_copy(&job->arena, m->method);
    job->exchange.path = arena_copy(&job->arena, v->path);
    job->exchange.query = arena_copy(&job->arena, m->query);
    job->exchange.body = arena_copy(&job->arena, m->body);
    job->exchange.may_write = may_write(v);
    job->exchange.may_read_records = may_read_records(v);
    api_job_start(job);
}

/* Serves the request after authentication has finished. */
static void serve_identified(struct api_request_state *v)
{
    const struct core *zero = v->rq->core;

    if (is_session(v, "GET") || is_session(v, "POST") || is_session(v, "DELETE")) {
        respond_session(v);
    } else if (v->methods.is_required && v->principal.at == NULL) {
        api_respond_error(
            v->rq, HTTP_UNAUTHORIZED,
            v->methods.password || v->methods.token
                ? "log in first"
                : "this broker takes no passwords or tokens: use a client certificate with "
                  "weir.http.tls.listener, or enable a SCRAM mechanism");
    } else if (!zero->node->is_broker) {
        api_respond_error(v->rq, HTTP_UNAVAILABLE, "this node is only a controller; use a broker");
    } else if (zero->image == NULL || zero->admission.closed) {
        api_respond_error(v->rq, HTTP_UNAVAILABLE, "this node has not joined its cluster yet");
    } else {
        start_request(v);
    }
}

/* ---- logins ---- */

static void refuse_login(const struct http_identity *identity)
{
    struct http_request *rq = identity->rq;

    if (identity->status == HTTP_TOO_MANY_REQUESTS) {
        respond_error(rq, identity->status, http_identity_retry_header(identity), identity->why);
    } else if (identity->refusal == HTTP_REFUSAL_MALFORMED) {
        api_respond_error(rq, HTTP_BAD_REQUEST, "give a user and a password, or a token");
    } else if (identity->refusal == HTTP_REFUSAL_OVERLOADED) {
        refuse_overloaded(rq);
    } else {
        api_respond_error(rq, identity->status, identity->why);
    }
}

/* Creates a session for a user who has logged in with the form, and sets its cookie. */
static enum err start_session(struct api_request_state *v)
{
    const struct http_identity *login = &v->identity;
    const struct core *zero = v->rq->core;
    struct http_login session = {login->principal,
                                 zero->now_us + (uint64_t)HTTP_SESSION_S * US_PER_S, login->stamp};
    uint8_t random[HTTP_SECRET_BYTES];

    if (login->expires_us != 0) {
        session.expires_us = MIN(session.expires_us, login->expires_us);
    }
    crypto_random(zero->env, random, sizeof(random));
    struct bytes secret = base64url_encode(&v->rq->arena, (struct bytes){random, sizeof(random)});
    set_cookie(v, secret);
    secret = scoped_secret(v, secret);
    return v->rq->arena.exhausted ? ERR_NOMEM
                                  : http_session_add(&v->server->cookies, secret, &session);
}

static void login_done(struct http_identity *identity)
{
    struct api_request_state *v = CONTAINER_OF(identity, struct api_request_state, identity);

    if (identity->status != HTTP_OK) {
        refuse_login(identity);
    } else if (is_session(v, "POST") && start_session(v) != OK) {
        api_respond_error(v->rq, HTTP_UNAVAILABLE, "the login cannot be checked now; try again");
    } else {
        v->principal = identity->principal;
        serve_identified(v);
    }
}

static void start_login(struct api_request_state *v)
{
    struct http_identities *ids = &v->server->identities;

    http_identities_refresh(ids);
    v->identity = (struct http_identity){.rq = v->rq, .done = login_done};
    if (is_session(v, "POST")) {
        http_identify_form(ids, &v->identity);
    } else {
        http_identify(ids, &v->identity);
    }
}

/* ---- requests ---- */

static void request_released(struct http_request *rq)
{
    struct api_request_state *v = rq->state;

    http_identity_cancel(&v->identity);
    if (v->job != NULL) {
        api_job_cancel(v->job);
    }
}

static void identify(struct api_request_state *v)
{
    struct http_request *rq = v->rq;
    struct api_server *s = v->server;
    /* If the broker requires no login, ignore the header: it is meant for a proxy in front of the broker. */
    struct bytes header =
        v->methods.is_required ? http_header(rq->message, "Authorization") : BYTES_NULL;
    struct bytes cookie = http_cookie(rq->message, cookie_name(v));

    if (is_session(v, "DELETE")) {
        http_session_end(&s->cookies, scoped_secret(v, cookie));
        set_cookie(v, BYTES(""));
    }
    if (is_session(v, "POST") || header.at != NULL) {
        start_login(v);
        return;
    }
    v->principal = arena_copy(&rq->arena, http_session_find(&s->cookies, scoped_secret(v, cookie)));
    v->principal = v->principal.at == NULL && rq->certified.len > 0 ? rq->certified : v->principal;
    serve_identified(v);
}

/* CSRF protection: another site cannot send this content type without a CORS preflight. */
static bool has_json_type(const struct http_message *m)
{
    struct bytes type = http_header(m, "Content-Type");
    ptrdiff_t end = bytes_find(type, ';');

    return bytes_equal_ignoring_case(end < 0 ? type : bytes_slice(type, 0, (size_t)end),
                                     BYTES(JSON));
}

void api_server_serve(struct api_server *s, struct http_request *rq)
{
    const struct http_message *m = rq->message;
    struct api_request_state *v = ARENA_NEW(&rq->arena, struct api_request_state);

    if (v == NULL) {
        api_respond_error(rq, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    *v = (struct api_request_state){.server = s,
                                    .rq = rq,
                                    .path = bytes_slice(m->path, API_PATH_PREFIX.len, m->path.len),
                                    .is_local = http_is_local(m, &rq->peer)};
    v->methods = http_login_methods(rq->core, api_scope(v->is_local));
    rq->state = v;
    rq->release = request_released;
    if (is_method(v, "POST") && !has_json_type(m)) {
        api_respond_error(rq, HTTP_UNSUPPORTED_MEDIA_TYPE, "a POST needs Content-Type: " JSON);
    } else {
        identify(v);
    }
}

enum err api_server_open(struct core *zero, struct api_server *s)
{
    /* allow_anonymous is not needed, because only requests with credentials reach http_identify(). */
    const struct http_identity_settings settings = {.tls_listener = CONFIG_WEIR_HTTP_TLS_LISTENER,
                                                    .plaintext_login =
                                                        CONFIG_WEIR_HTTP_PLAINTEXT_LOGIN};

    http_sessions_init(zero, &s->cookies);
    http_identities_init(zero, &s->identities, &settings, &s->logins);
    return http_login_queue_open(zero, &s->logins);
}

void api_server_free(struct api_server *s)
{
    http_login_queue_free(&s->logins);
    http_identities_deinit(&s->identities);
    http_sessions_deinit(&s->cookies);
}
