/* protocol/registry/client/registry_call.c: replies, targets, HTTP and logins.
 *
 * Only a GET follows redirects, because a redirect may turn a POST into a GET that seems to succeed.
 */
#include "protocol/registry/client/registry_call.h"

#include "base/base64.h"
#include "base/percent.h"
#include "protocol/sasl/client_properties.h"

enum {
    REPLY_DEPTH_MAX = 300,
    ERROR_BYTES_MAX = 1 << 20,
    ERROR_DEPTH_MAX = 16,
    ERROR_TIMEOUT = 50002,
    ERROR_NO_LEADER = 50004,
};

/* ---- replies ---- */

/* Sets error_code and message. A proxy's error page is not quoted, because it may echo the request's headers. */
static void read_error(struct arena *arena, struct registry_call *call)
{
    const struct json_tree_options options = {.bytes_max = ERROR_BYTES_MAX,
                                              .depth_max = ERROR_DEPTH_MAX};
    const struct json_node *json = NULL, *code;
    int64_t number = 0;

    call->error_code = 0;
    call->message = BYTES("");
    if (call->status == REGISTRY_OK) {
        return;
    }
    json = json_tree_parse(arena, call->text, &options, &json) == OK ? json : NULL;
    code = json_tree_get(json, "error_code");
    bool has_code =
        code != NULL && json_tree_to_i64(code, &number) && number > 0 && number <= INT32_MAX;
    call->error_code = has_code ? (int32_t)number : call->status;
    call->message = json_tree_string(json_tree_get(json, "message"));
    if (call->message.len == 0) {
        call->message =
            arena_format(arena, "the server answered with HTTP status %d", call->status);
    }
}

enum err registry_take_reply(struct arena *arena, struct registry_call *call)
{
    enum { TOO_MANY_REQUESTS = 429, BAD_GATEWAY = 502, GATEWAY_TIMEOUT = 504 };

    read_error(arena, call);
    if (call->status == TOO_MANY_REQUESTS ||
        (call->status >= BAD_GATEWAY && call->status <= GATEWAY_TIMEOUT) ||
        (call->error_code >= ERROR_TIMEOUT && call->error_code <= ERROR_NO_LEADER)) {
        return fail(ERR_AGAIN, "%.*s", BYTES_ARG(call->message));
    }
    return OK;
}

enum err registry_parse_reply(struct arena *arena, struct registry_call *call)
{
    const struct json_tree_options options = {
        .bytes_max = REGISTRY_REPLY_BYTES_MAX, .depth_max = REPLY_DEPTH_MAX, .borrows_text = true};
    enum err e = call->status == REGISTRY_OK
                     ? json_tree_parse(arena, call->text, &options, &call->json)
                     : OK;

    return e == ERR_MALFORMED
               ? fail(e,
                      "the reply is not JSON; check that this is the address of a schema registry")
               : e;
}

enum err registry_send(struct registry_client *r, struct arena *arena, struct registry_call *call)
{
    TRY(r->send(r, arena, call));
    return registry_parse_reply(arena, call);
}

enum err registry_send_batch(struct registry_client *r, const struct registry_batch *batch)
{
    return r->send_batch(r, batch);
}

enum err registry_expect_ok(struct registry_client *r, const struct registry_call *call,
                            struct bytes what)
{
    if (call->status == REGISTRY_OK) {
        return OK;
    }
    r->denial = registry_is_denial(call->status) ? call->status : 0;
    return fail(call->status == REGISTRY_NOT_FOUND ? ERR_NOT_FOUND : ERR_UNSUPPORTED,
                "%.*s: %.*s (%d)", BYTES_ARG(what), BYTES_ARG(call->message), call->error_code);
}

/* ---- targets ---- */

struct bytes registry_escape(struct arena *arena, struct bytes text)
{
    /* As a path segment, "." or ".." would name another route. */
    bool is_dots = bytes_equal(text, BYTES(".")) || bytes_equal(text, BYTES(".."));

    return percent_encode(arena, text, is_dots ? "" : PERCENT_UNRESERVED);
}

struct bytes registry_target(struct arena *arena, const char *before, struct bytes subject,
                             const char *after)
{
    struct bytes encoded = registry_escape(arena, subject);

    return arena_format(arena, "%.*s%.*s%s", (int)strlen(before) - (subject.len == 0), before,
                        BYTES_ARG(encoded), after);
}

struct bytes registry_version_target(struct arena *arena, struct bytes subject, int32_t version,
                                     const char *query)
{
    struct bytes encoded = registry_escape(arena, subject);

    return version < 0
               ? arena_format(arena, "/subjects/%.*s/versions/latest%s", BYTES_ARG(encoded), query)
               : arena_format(arena, "/subjects/%.*s/versions/%d%s", BYTES_ARG(encoded), version,
                              query);
}

/* ---- HTTP ---- */

enum err registry_ask_server(const struct registry_server *server, struct arena *arena,
                             struct registry_call *call)
{
    const struct http_client_header headers[] = {
        {BYTES("Accept"), BYTES("application/vnd.schemaregistry.v1+json, application/json")},
        {BYTES("Content-Type"), BYTES("application/vnd.schemaregistry.v1+json")},
        {BYTES("Authorization"), server->authorization}};
    struct bytes url =
        arena_format(arena, "%.*s%.*s", BYTES_ARG(server->url), BYTES_ARG(call->target));
    const struct http_call request = {.url = (const char *)url.at,
                                      .method = call->method,
                                      .body = call->body,
                                      .headers = headers,
                                      .header_count = (uint32_t)COUNT_OF(headers) -
                                                      (server->authorization.at == NULL),
                                      .timeout_ms = server->timeout_ms,
                                      .ca_file = server->ca_file,
                                      .ca_text = server->ca_text,
                                      .follows_redirects = strcmp(call->method, "GET") == 0,
                                      .uses_proxy = true};
    struct http_client_response response = {.body = server->body};

    buf_reset(server->body);
    enum err e = url.at == NULL ? fail(ERR_NOMEM, "out of memory for a request")
                                : http_client_send(server->http, &request, &response);
    call->status = response.status;
    TRY(e);
    call->text = server->body->len == 0 ? BYTES("") : arena_copy(arena, buf_view(server->body));
    return registry_take_reply(arena, call);
}

/* ---- logins ---- */

enum err registry_setting_check(struct bytes name, struct bytes value)
{
    static const char *const supported[][2] = {
        {"basic.auth.credentials.source", "USER_INFO"},
        {"basic.auth.credentials.source", "URL"},
        {"bearer.auth.credentials.source", "STATIC_TOKEN"},
        {"schema.registry.ssl.truststore.type", "PEM"},
        {"schema.registry.ssl.endpoint.identification.algorithm", "https"},
        {"schema.registry.ssl.truststore.location", NULL},
        {"schema.registry.url", NULL},
        {"basic.auth.user.info", NULL},
        {"bearer.auth.token", NULL}};

    if (!client_setting_is_for_registry(name) || value.len == 0) {
        return OK;
    }
    if (bytes_starts_with(value, BYTES("${"))) {
        return fail(ERR_USAGE, "%.*s uses a config provider; write the value itself",
                    BYTES_ARG(name));
    }
    for (size_t i = 0; i < COUNT_OF(supported); i++) {
        if (bytes_equal(name, bytes_of(supported[i][0])) &&
            (supported[i][1] == NULL ||
             bytes_equal_ignoring_case(value, bytes_of(supported[i][1])))) {
            return OK;
        }
    }
    return fail(ERR_USAGE,
                "%.*s is not supported, or not with this value\n  use basic.auth.user.info or "
                "bearer.auth.token, and a PEM file in schema.registry.ssl.truststore.location",
                BYTES_ARG(name));
}

struct bytes registry_basic_login(struct arena *arena, struct bytes user_info)
{
    struct bytes encoded = base64_encode(arena, user_info);

    return arena_format(arena, "Basic %.*s", BYTES_ARG(encoded));
}

enum err registry_login(struct arena *arena, struct sasl_lookup settings, struct bytes *out)
{
    struct bytes user_info = settings.find(settings.context, "basic.auth.user.info");
    struct bytes token = settings.find(settings.context, "bearer.auth.token");

    if (user_info.len > 0 && token.len > 0) {
        return fail(ERR_USAGE, "set either basic.auth.user.info or bearer.auth.token, not both");
    }
    if (user_info.len > 0 && bytes_find(user_info, ':') < 0) {
        return fail(ERR_USAGE, "basic.auth.user.info must be USER:PASSWORD");
    }
    if (out->at == NULL && user_info.len > 0) {
        *out = registry_basic_login(arena, user_info);
    } else if (out->at == NULL && token.len > 0) {
        *out = arena_format(arena, "Bearer %.*s", BYTES_ARG(token));
    }
    return OK;
}
