/* broker/http/http_login.c: chooses a listener and a mechanism for the credentials, and runs the SASL exchange.
 *
 * CHOICE   A login is tried once, so that a success leaves no failures in the audit trail. A password goes to the first mechanism
 *          that knows the user, or to any if none does. The caller makes all failures take the same time.
 * UNSIGNED A listener that accepts unsigned OAuth tokens may rely on being unreachable, so only local HTTP clients can use it.
 */
#include "broker/http/http_login.h"

#include "base/base64.h"
#include "broker/core/node.h"
#include "broker/http/http_origin.h"
#include "broker/image/listener_settings.h"
#include "broker/security/sasl_internal.h"
#include "broker/security/scram_users.h"
#include "protocol/frame.h"
#include "protocol/sasl/sasl_client.h"

#include <jansson.h>

enum { STEP_MS = 15000 };

/* ---- credentials ---- */

static enum err check_credentials(const struct arena *a, const struct sasl_credentials *c)
{
    bool has_password = c->username.len > 0 && c->password.len > 0;

    if (a->exhausted) {
        return fail(ERR_NOMEM, "out of memory for a login");
    }
    return has_password != (c->token.len > 0) && bytes_find(c->username, 0) < 0 &&
                   bytes_find(c->password, 0) < 0
               ? OK
               : fail(ERR_MALFORMED, "give a user and a password, or a token");
}

enum err http_credentials_from_header(struct arena *a, struct bytes authorization,
                                      struct sasl_credentials *out)
{
    struct bytes scheme = sasl_take_field(&authorization, ' '), pair = BYTES_NULL;

    *out = (struct sasl_credentials){0};
    authorization = authorization.len == 0 ? BYTES("") : bytes_trim(authorization);
    if (bytes_equal_ignoring_case(scheme, BYTES("Bearer"))) {
        out->token = arena_copy(a, authorization);
    } else if (bytes_equal_ignoring_case(scheme, BYTES("Basic")) &&
               base64_decode(a, authorization, &pair) == OK) {
        out->username = sasl_take_field(&pair, ':');
        out->password = pair;
    }
    return check_credentials(a, out);
}

static struct bytes member_of(struct arena *a, const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text == NULL ? BYTES_NULL : arena_copy(a, bytes_of(text));
}

enum err http_credentials_from_json(struct arena *a, struct bytes body,
                                    struct sasl_credentials *out)
{
    json_t *tree = body.len > HTTP_CREDENTIALS_BYTES_MAX
                       ? NULL
                       : json_loadb((const char *)body.at, body.len, JSON_REJECT_DUPLICATES, NULL);

    *out = (struct sasl_credentials){.username = member_of(a, tree, "user"),
                                     .password = member_of(a, tree, "password"),
                                     .token = member_of(a, tree, "token")};
    json_decref(tree);
    return check_credentials(a, out);
}

/* ---- mechanisms ---- */

static bool needs_certificate(const struct core *c, struct bytes listener)
{
    const struct node *n = c->node;
    struct config_view view = config_view_of(n->config, c->image);
    enum security_protocol protocol = listener_protocol(n->config, listener);
    struct bytes auth =
        protocol == SECURITY_SSL
            ? listener_setting(&view, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH)
            : listener_own_setting(&view, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH);

    return security_protocol_has_tls(protocol) &&
           bytes_equal_ignoring_case(bytes_trim(auth), BYTES("required"));
}

/* May HTTP logins use this listener's mechanisms? HTTP must not be an easier way in than the listener itself. */
static bool allows_http_logins(const struct core *c, struct http_scope scope, struct bytes listener)
{
    const struct node *n = c->node;
    const struct listener_config *found = NULL;
    bool has_other = false;

    for (int i = 0; i < n->endpoints.count; i++) {
        const struct listener_config *l = &n->endpoints.listeners[i];

        found = bytes_equal(l->name, listener) ? l : found;
        has_other =
            has_other ||
            (found != l && security_protocol_has_sasl(listener_protocol(n->config, l->name)));
    }
    return found != NULL && (scope.is_local || !http_host_is_loopback(found->host)) &&
           !(has_other &&
             bytes_equal_ignoring_case(
                 listener, config_text(n->config, CONFIG_INTER_BROKER_LISTENER_NAME))) &&
           (!needs_certificate(c, listener) ||
            bytes_equal_ignoring_case(listener, config_text(n->config, scope.tls_listener)));
}

/* Returns the mechanism at index `at` among those that HTTP may use, or NULL past the end. */
static const struct sasl_offer *offer_at(const struct core *c, int at, struct http_scope scope)
{
    const struct node *n = c->node;

    for (int i = 0; n->sasl != NULL && i < n->sasl->listener_count; i++) {
        const struct sasl_listener *l = &n->sasl->listeners[i];
        int count = allows_http_logins(c, scope, l->name) ? l->count : 0;

        if (at < count) {
            return &l->offers[at];
        }
        at -= count;
    }
    return NULL;
}

static bool takes_password(const struct sasl_offer *o)
{
    return o->scope.mechanism == SASL_PLAIN || sasl_is_scram(o->scope.mechanism);
}

static bool takes_token(const struct sasl_offer *o, bool is_local)
{
    return o->scope.mechanism == SASL_OAUTHBEARER && (is_local || !o->rules.unsecured);
}

struct login_methods http_login_methods(const struct core *c, struct http_scope scope)
{
    const struct node *n = c->node;
    struct login_methods m = {0};
    const struct sasl_offer *o;

    for (int i = 0; (o = offer_at(c, i, scope)) != NULL; i++) {
        m.password = m.password || takes_password(o);
        m.stored_password = m.stored_password || sasl_is_scram(o->scope.mechanism);
        m.token = m.token || takes_token(o, scope.is_local);
    }
    for (int i = 0; i < n->endpoints.count; i++) {
        struct bytes name = n->endpoints.listeners[i].name;

        m.is_required = m.is_required ||
                        security_protocol_has_sasl(listener_protocol(n->config, name)) ||
                        needs_certificate(c, name);
    }
    return m;
}

static bool knows_user(const struct core *core, const struct sasl_offer *o, struct bytes user)
{
    const struct bytes prefix = BYTES("user_");
    struct scram_exchange x = {.mechanism = o->scope.mechanism, .username = user};

    if (sasl_is_scram(x.mechanism)) {
        return scram_users_find(core->node, core->image, &x);
    }
    for (const struct jaas_option *option = o->module->options; option != NULL;
         option = option->next) {
        if (bytes_starts_with(option->name, prefix) &&
            bytes_equal(bytes_slice(option->name, prefix.len, option->name.len), user)) {
            return true;
        }
    }
    return false;
}

static const struct sasl_offer *
choose_offer(const struct core *core, const struct sasl_credentials *c, struct http_scope scope)
{
    const struct sasl_offer *o, *any = NULL;

    for (int i = 0; (o = offer_at(core, i, scope)) != NULL; i++) {
        if (c->token.len > 0 ? takes_token(o, scope.is_local)
                             : takes_password(o) && knows_user(core, o, c->username)) {
            return o;
        }
        any = any == NULL && takes_password(o) ? o : any;
    }
    return any;
}

struct bytes http_login_listener(const struct core *core, const struct sasl_credentials *given,
                                 struct http_scope scope)
{
    const struct sasl_offer *offer = choose_offer(core, given, scope);

    ASSERT(offer != NULL);
    return offer->scope.listener;
}

uint64_t http_login_stamp(const struct core *core, struct bytes user)
{
    static const enum sasl_mechanism mechanisms[] = {SASL_SCRAM_SHA_256, SASL_SCRAM_SHA_512};
    uint64_t stamp = 0;

    for (size_t i = 0; i < COUNT_OF(mechanisms); i++) {
        struct scram_exchange x = {.mechanism = mechanisms[i], .username = user};

        if (scram_users_find(core->node, core->image, &x)) {
            stamp = bytes_hash(crypto_digest_view(&x.credential.stored_key), stamp);
        }
    }
    return stamp;
}

/* ---- the SASL exchange, on a helper thread ---- */

/* Strips the request's header and adds one to the response, because the SASL client works with whole frames. */
static enum err exchange_frame(struct api_job *job, struct bytes request, struct bytes *response)
{
    struct frame_request f;
    struct bytes body = BYTES_NULL;

    TRY(frame_read_request(bytes_slice(request, FRAME_LENGTH_BYTES, request.len), &f));
    TRY(job->exchange.call(
        &job->exchange, &(struct api_call){API_ANY_NODE, f.key, f.version, f.body, STEP_MS, false},
        &body));
    size_t size = frame_response_size(f.api, f.version) + body.len;
    uint8_t *at = arena_alloc(&job->arena, size);
    if (at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a login");
    }
    struct wire_writer w = wire_writer_of(at, size);
    frame_write_response(&w, f.api, f.version, f.correlation_id, body.len);
    wire_put_bytes(&w, body);
    *response = (struct bytes){at + FRAME_LENGTH_BYTES, size - FRAME_LENGTH_BYTES};
    return OK;
}

static void run_sasl_exchange(struct api_exchange *x)
{
    struct api_job *job = CONTAINER_OF(x, struct api_job, exchange);
    const struct sasl_credentials *c = job->input;
    struct bytes request = BYTES_NULL, response = BYTES_NULL;
    struct sasl_client *client = NULL;
    enum err e = sasl_client_new(x->env, c, BYTES(""), &client);

    while (e == OK && sasl_client_step(client, response, &request) == OK && request.at != NULL) {
        e = exchange_frame(job, request, &response);
    }
    sasl_client_free(client);
    if (c->password.len > 0) {
        crypto_wipe((void *)(uintptr_t)c->password.at, c->password.len);
    }
}

void http_login_prepare(struct core *zero, struct api_job *job,
                        const struct sasl_credentials *given, struct http_scope scope)
{
    const struct sasl_offer *offer = choose_offer(zero, given, scope);
    struct sasl_credentials *c = ARENA_NEW(&job->arena, struct sasl_credentials);

    ASSERT(offer != NULL);
    if (c != NULL) {
        *c = (struct sasl_credentials){.mechanism = offer->scope.mechanism,
                                       .username = arena_copy(&job->arena, given->username),
                                       .password = arena_copy(&job->arena, given->password),
                                       .token = arena_copy(&job->arena, given->token)};
    }
    job->input = c;
    job->run = run_sasl_exchange;
    job->caller.listener = offer->scope.listener;
    job->login = (struct login){
        .protocol = SECURITY_SASL_PLAINTEXT, .state = LOGIN_AWAITED, .never_waits = true};
}
