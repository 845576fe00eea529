/* broker/http/registry_http.c: checks a request's media types, and passes it to broker/registry/registry_service.h.
 *
 * ERRORS   A refusal by HTTP itself has the registry's error format, with the status as its error_code, as in Confluent's registry.
 */
#include "broker/http/registry_http.h"

#include "base/json/json_out.h"
#include "broker/http/http_media.h"
#include "broker/registry/api/registry_api.h"
#include "broker/registry/registry_service.h"

/* Responses can have the first RESPONSE_TYPES of these. */
static const char *const types[] = {REGISTRY_API_CONTENT_TYPE,
                                    "application/vnd.schemaregistry+json", "application/json",
                                    "application/octet-stream"};

enum { RESPONSE_TYPES = 3, ERROR_BYTES_MAX = 1024 };

struct registry_call {
    struct registry_exchange exchange;
    struct http_request *rq;
    const char *type; /* the media type of the response */
};

static void refuse(struct http_request *rq, enum http_status status, const char *headers,
                   const char *why)
{
    struct buf text;
    struct json_out o = {.buf = &text};

    buf_init(&text, ERROR_BYTES_MAX);
    json_out_open(&o, NULL, '{');
    json_out_int_member(&o, "error_code", status);
    json_out_string_member(&o, "message", bytes_of(why));
    json_out_close(&o, '}');
    struct bytes body = o.err == OK ? arena_copy(&rq->arena, buf_view(&text)) : BYTES_NULL;
    buf_deinit(&text);
    http_respond(rq, &(struct http_response){
                         .status = status, .type = types[0], .headers = headers, .body = body});
}

static void respond(struct registry_exchange *x)
{
    const struct registry_call *r = CONTAINER_OF(x, struct registry_call, exchange);

    http_respond(r->rq, &(struct http_response){.status = (enum http_status)x->status,
                                                .type = r->type,
                                                .body = arena_copy(&r->rq->arena, x->response)});
}

static void released(struct http_call *call)
{
    struct registry_call *r = call->state;

    registry_cancel(&r->exchange);
}

static void start(struct http_call *call, const char *type)
{
    struct http_request *rq = call->rq;
    const struct http_message *m = rq->message;
    struct bytes target = m->query.len == 0 ? m->path
                                            : arena_format(&rq->arena, "%.*s?%.*s",
                                                           BYTES_ARG(m->path), BYTES_ARG(m->query));
    struct registry_call *r = ARENA_NEW(&rq->arena, struct registry_call);

    if (r == NULL) {
        refuse(rq, HTTP_UNAVAILABLE, NULL, "out of memory");
        return;
    }
    *r = (struct registry_call){
        .exchange = {.caller = &call->caller,
                     .client_id = BROKER_CALL_CLIENT_ID,
                     .method = bytes_equal(m->method, BYTES("HEAD")) ? BYTES("GET") : m->method,
                     .target = target,
                     .body = m->body,
                     .done = respond},
        .rq = rq,
        .type = type};
    call->state = r;
    call->release = released;
    if (registry_start(rq->core, &r->exchange)) {
        respond(&r->exchange);
    }
}

/* Returns Confluent's exact message, because clients compare it. For curl's default content type,
 * returns advice instead. */
static const char *unsupported_type_text(struct bytes type)
{
    return bytes_starts_with(type, BYTES("application/x-www-form-urlencoded"))
               ? "HTTP 415 Unsupported Media Type: send Content-Type: application/json"
               : "HTTP 415 Unsupported Media Type";
}

static void serve(struct http_call *call)
{
    const struct http_message *m = call->rq->message;
    struct bytes given = m->body.len == 0 ? BYTES_NULL : http_header(m, "Content-Type");
    int wanted = http_media_choose(http_header(m, "Accept"), types, RESPONSE_TYPES);

    if (given.len > 0 && http_media_find(given, types, COUNT_OF(types)) < 0) {
        refuse(call->rq, HTTP_UNSUPPORTED_MEDIA_TYPE, NULL, unsupported_type_text(given));
    } else if (wanted < 0) {
        refuse(call->rq, HTTP_NOT_ACCEPTABLE, NULL, "HTTP 406 Not Acceptable");
    } else {
        start(call, types[wanted]);
    }
}

static void count_response(struct core *c, enum http_status status)
{
    if (status < HTTP_BAD_REQUEST) {
        c->stats.registry_requests_ok++;
    } else if (status == HTTP_UNAUTHORIZED || status == HTTP_FORBIDDEN) {
        c->stats.registry_requests_denied++;
    } else if (status < HTTP_INTERNAL_ERROR) {
        c->stats.registry_requests_rejected++;
    } else {
        c->stats.registry_requests_failed++;
    }
}

static void count_connection(struct core *c, int change)
{
    c->stats.registry_connections_open += (uint64_t)(int64_t)change;
}

const struct http_service registry_http_service = {
    .name = "registry",
    .listener = CONFIG_WEIR_REGISTRY_LISTENER,
    .connections_max = CONFIG_WEIR_REGISTRY_CONNECTIONS_MAX,
    .logins = {.tls_listener = CONFIG_WEIR_REGISTRY_TLS_LISTENER,
               .plaintext_login = CONFIG_WEIR_REGISTRY_PLAINTEXT_LOGIN,
               .allow_anonymous = CONFIG_WEIR_REGISTRY_ALLOW_ANONYMOUS},
    .body_bytes_max = REGISTRY_API_BODY_BYTES_MAX,
    .serve = serve,
    .refuse = refuse,
    .count_response = count_response,
    .count_connection = count_connection};
