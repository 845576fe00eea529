/* broker/http/api_server.c: handles one API request: logs in if needed, then serves /session or starts a job.
 *
 * IDENTITY An Authorization header takes precedence, then the session cookie, then the client certificate.
 * FAILURE  A failed login gets its response a fixed time after the request arrived, with the same text for every cause.
 * THROTTLE A throttled login gets 429 at once, because a waiting connection would occupy a slot. Looking up a header in the cache of
 *          verified headers also tests a password. So the throttle is checked first, and a cache miss that no login job verifies
 *          counts as a failed login.
 */
#include "broker/http/api_server.h"

#include "base/base64.h"
#include "base/version.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/http/http_login.h"
#include "broker/http/http_origin.h"
#include "broker/security/audit_json.h"
#include "broker/security/login_throttle.h"
#include "broker/security/node_tls.h"

enum { LOGIN_WORK_MS = 200 }; /* longer than the slowest SASL mechanism takes */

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
    uint64_t began_us, stamp;
    bool by_password;
    bool may_lack_user; /* when the login began, the node had not caught up with the metadata */
    struct login_attempt attempt;
    struct timer delay;
};

static void respond(struct http_request *rq, enum http_status status, const char *headers,
                    struct bytes json)
{
    http_respond(rq, &(struct http_response){
                         .status = status, .type = JSON, .headers = headers, .body = json});
}

void api_respond_error(struct http_request *rq, enum http_status status, const char *why)
{
    /* A Basic challenge would make browsers open their own login dialog. */
    respond(rq, status, status == HTTP_UNAUTHORIZED ? "WWW-Authenticate: Bearer\r\n" : NULL,
            arena_format(&rq->arena, "{\"error\":\"%s\"}\n", why));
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

static const char *boolean(bool value)
{
    return value ? "true" : "false";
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
    struct bytes methods =
        arena_format(&rq->arena, "%s%s%s", v->methods.password ? ",\"password\"" : "",
                     v->methods.token ? ",\"token\"" : "", certificate ? ",\"certificate\"" : "");
    struct audit_json text = {0};

    buf_init(&text.text, AUDIT_RECORD_BYTES_MAX);
    audit_json_text(&text, "user", user);
    struct bytes json = arena_format(
        &rq->arena,
        "{\"node\":%d,\"version\":\"%s\"%.*s,\"login_required\":%s,\"login_methods\":[%.*s],\"can_"
        "write\":%s,\"can_read_records\":%s}\n",
        zero->node->broker_id, weir_version,
        BYTES_ARG(text.text.len == 0 || text.failed ? BYTES(",\"user\":null")
                                                    : buf_view(&text.text)),
        boolean(v->methods.is_required), BYTES_ARG(bytes_slice(methods, 1, methods.len)),
        boolean(may_write(v)), boolean(may_read_records(v)));
    buf_deinit(&text.text);
    respond(rq, HTTP_OK, v->cookie, json);
}

/* ---- jobs ---- */

/* Creates a job. On failure, responds with 429 and returns NULL. */
static struct api_job *job_new(struct api_request_state *v, enum api_job_kind kind,
                               void (*done)(struct api_job *job))
{
    const struct node *n = v->rq->core->node;
    struct api_job *job = v->job = api_job_new(&v->server->jobs, kind);

    if (job == NULL) {
        api_respond_error(v->rq, HTTP_TOO_MANY_REQUESTS,
                          "too many requests are under way; try again");
        return NULL;
    }
    /* The listener determines which broker addresses are advertised to the client. */
    job->caller = (struct caller){.principal = arena_copy(&job->arena, v->principal),
                                  .listener = n->endpoints.listeners[0].name,
                                  .peer = v->rq->peer};
    job->local = v->rq->local;
    job->local.port = node_port(n);
    job->done = done;
    job->owner = v;
    return job;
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
    struct api_job *job = job_new(v, API_JOB_REQUEST, request_done);

    if (job != NULL) {
        job->run = v->rq->core->node->options.api_serve;
        job->exchange.method = arena_copy(&job->arena, m->method);
        job->exchange.path = arena_copy(&job->arena, v->path);
        job->exchange.query = arena_copy(&job->arena, m->query);
        job->exchange.body = arena_copy(&job->arena, m->body);
        job->exchange.may_write = may_write(v);
        job->exchange.may_read_records = may_read_records(v);
        api_job_start(job);
    }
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

static void refuse_login(struct timer *t)
{
    const struct api_request_state *v = CONTAINER_OF(t, struct api_request_state, delay);

    if (v->may_lack_user) {
        api_respond_error(v->rq, HTTP_UNAVAILABLE,
                          "this node has not joined its cluster yet, so it cannot check the login; "
                          "try another broker");
    } else {
        api_respond_error(v->rq, HTTP_UNAUTHORIZED, "the login failed: invalid credentials");
    }
}

/* If logins from this address are throttled, responds with 429 and returns true. */
static bool is_throttled(struct api_request_state *v)
{
    struct http_request *rq = v->rq;
    uint64_t wait_us = login_throttle_wait_us(rq->core, &v->attempt);

    if (wait_us > 0) {
        struct bytes retry =
            arena_format(&rq->arena, "Retry-After: %" PRIu64 "\r\n%c", wait_us / US_PER_S + 1, 0);

        respond(rq, HTTP_TOO_MANY_REQUESTS, (const char *)retry.at,
                BYTES("{\"error\":\"too many logins from this address have failed; try again "
                      "later\"}\n"));
    }
    return wait_us > 0;
}

static void count_unchecked(const struct api_request_state *v)
{
    if (v->by_password && !is_session(v, "POST")) {
        login_throttle_failed(v->rq->core, &v->attempt);
    }
}

/* Sets a cookie for a new session, and returns its secret. */
static struct bytes new_cookie(struct api_request_state *v)
{
    uint8_t random[HTTP_SECRET_BYTES];

    crypto_random(v->rq->core->env, random, sizeof(random));
    struct bytes secret = base64url_encode(&v->rq->arena, (struct bytes){random, sizeof(random)});
    set_cookie(v, secret);
    return secret;
}

static void login_done(struct api_job *job)
{
    struct api_request_state *v = job->owner;
    struct core *zero = v->rq->core;
    const struct login *login = &job->login;

    v->job = NULL;
    if (login->state == LOGIN_FAILED) {
        int64_t ms = config_i64(zero->config, CONFIG_CONNECTION_FAILED_AUTHENTICATION_DELAY_MS) +
                     LOGIN_WORK_MS;

        v->delay.fire = refuse_login;
        core_timer(zero, &v->delay,
                   MAX(v->began_us + (uint64_t)ms * US_PER_MS, zero->now_us) - zero->now_us);
        return;
    }
    if (login->state != LOGIN_DONE) {
        count_unchecked(v);
        if (is_throttled(v)) {
            return;
        }
    }
    bool has_cookie = is_session(v, "POST");
    uint64_t expires_us =
        zero->now_us + (uint64_t)(has_cookie ? HTTP_SESSION_S : HTTP_HEADER_SESSION_S) * US_PER_S;
    expires_us = login->expires_us == 0 ? expires_us : MIN(expires_us, login->expires_us);
    v->principal = arena_copy(&v->rq->arena, login_principal(login));
    struct bytes secret = has_cookie ? new_cookie(v) : http_header(v->rq->message, "Authorization");
    struct bytes user = bytes_slice(v->principal, strlen("User:"), v->principal.len);
    const struct http_login session = {v->principal, expires_us,
                                       v->by_password ? v->stamp : http_login_stamp(zero, user)};
    if (login->state != LOGIN_DONE || v->rq->arena.exhausted ||
        http_session_add(has_cookie ? &v->server->cookies : &v->server->headers,
                         scoped_secret(v, secret), &session) != OK) {
        api_respond_error(v->rq, HTTP_UNAVAILABLE, "the login cannot be checked now; try again");
        return;
    }
    serve_identified(v);
}

static void start_login(struct api_request_state *v, const struct sasl_credentials *given)
{
    if (job_new(v, API_JOB_LOGIN, login_done) == NULL) {
        count_unchecked(v);
        return;
    }
    v->stamp = v->by_password ? http_login_stamp(v->rq->core, given->username) : 0;
    v->may_lack_user =
        v->by_password && v->methods.stored_password && registration_is_awaited(v->rq->core);
    http_login_prepare(v->rq->core, v->job, given, api_scope(v->is_local));
    api_job_start(v->job);
}

/* Returns true, and sets the principal, if this Authorization header was verified recently. */
static bool has_header_session(struct api_request_state *v)
{
    struct bytes header = scoped_secret(v, http_header(v->rq->message, "Authorization"));

    if (!is_session(v, "POST")) {
        v->principal = arena_copy(&v->rq->arena, http_session_find(&v->server->headers, header));
    }
    return v->principal.at != NULL;
}

static void check_credentials(struct api_request_state *v, const struct sasl_credentials *given)
{
    struct core *zero = v->rq->core;

    v->by_password = given->token.len == 0;
    v->attempt = (struct login_attempt){&v->rq->peer,
                                        http_login_listener(zero, given, api_scope(v->is_local)),
                                        v->by_password ? given->username : BYTES_NULL};
    if (is_throttled(v)) {
        zero->stats.sasl_logins_throttled++;
    } else if (has_header_session(v)) {
        serve_identified(v);
    } else {
        start_login(v, given);
    }
}

static void read_credentials(struct api_request_state *v)
{
    struct http_request *rq = v->rq;
    struct sasl_credentials given;
    enum err e = is_session(v, "POST")
                     ? http_credentials_from_json(&rq->arena, rq->message->body, &given)
                     : http_credentials_from_header(
                           &rq->arena, http_header(rq->message, "Authorization"), &given);

    if (e != OK) {
        api_respond_error(rq, HTTP_BAD_REQUEST, err_reason());
    } else if (!(given.token.len > 0 ? v->methods.token : v->methods.password)) {
        api_respond_error(rq, HTTP_UNAUTHORIZED,
                          given.token.len > 0 ? "this broker takes no OAuth tokens"
                                              : "this broker takes no passwords");
    } else {
        check_credentials(v, &given);
    }
}

/* ---- requests ---- */

static void request_released(struct http_request *rq)
{
    struct api_request_state *v = rq->state;

    timer_wheel_cancel(&rq->core->timers, &v->delay);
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

    if ((header.at != NULL || is_session(v, "POST")) && !rq->is_tls && !v->is_local &&
        !config_bool(rq->core->config, CONFIG_WEIR_HTTP_PLAINTEXT_LOGIN)) {
        api_respond_error(rq, HTTP_FORBIDDEN,
                          "logins from other machines need HTTPS: set weir.http.tls.listener, or "
                          "weir.http.plaintext.login=true behind a proxy that adds TLS");
        return;
    }
    if (is_session(v, "DELETE")) {
        http_session_end(&s->cookies, scoped_secret(v, cookie));
        set_cookie(v, BYTES(""));
    }
    if (is_session(v, "POST") || header.at != NULL) {
        read_credentials(v);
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
                                    .is_local = http_is_local(m, &rq->peer),
                                    .began_us = rq->core->now_us};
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
    http_sessions_init(zero, &s->cookies);
    http_sessions_init(zero, &s->headers);
    return api_jobs_open(zero, &s->jobs);
}

void api_server_free(struct api_server *s)
{
    api_jobs_free(&s->jobs);
    http_sessions_deinit(&s->cookies);
    http_sessions_deinit(&s->headers);
}
