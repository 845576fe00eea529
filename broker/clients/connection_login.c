/* broker/clients/connection_login.c: authenticates a connection, and pauses reading from it.
 *
 * FLOW     TLS handshake (broker/security/handshake.h) -> SASL requests -> other requests, following the states of
 *          broker/security/login.h. Nothing more is read while a request that may change the state is served.
 * LIMITS   Until its first login a connection has weir.authentication.timeout.ms, one request at a time, and frames of
 *          sasl.server.max.receive.size. Incomplete frames of all such connections share a part of the core's budget.
 * PAUSES   One timer stops reading, either for a quota or to delay the response to a failed login.
 * OWNER    The connection's core.
 */
#include "broker/clients/connection.h"

#include "base/mem.h"
#include "broker/clients/dispatch.h"
#include "broker/core/node.h"
#include "broker/security/audit.h"
#include "broker/security/handshake.h"
#include "broker/security/node_tls.h"
#include "broker/security/peer_login.h"
#include "schema/apis.h"

enum {
    /* Size of a SaslAuthenticate v0 request up to its token: API key, version, correlation id, null client id, token length. */
    TOKEN_HEAD_BYTES = 14,
    /* Size of a response up to its error code: frame size and correlation id. */
    RESPONSE_HEAD_BYTES = 8,
};

/* ---- pauses ---- */

static void pause_ended(struct timer *t)
{
    struct connection *c = CONTAINER_OF(t, struct connection, pause_timer);

    c->active_us = c->core->now_us;
    if (c->login.state == LOGIN_FAILED) {
        connection_refuse(c, NULL, NULL);
        connection_advance(c);
    }
    connection_resume(c);
    connection_watch(c);
}

void connection_pause(struct connection *c, uint64_t us)
{
    uint64_t until_us = c->core->now_us + us;

    if (us > 0 && (!timer_pending(&c->pause_timer) || until_us > c->paused_until_us)) {
        c->paused_until_us = until_us;
        c->pause_timer.fire = pause_ended;
        timer_wheel_cancel(&c->core->timers, &c->pause_timer);
        core_timer(c->core, &c->pause_timer, us);
    }
}

/* ---- TLS ---- */

static void audit_certificate(struct connection *c, const struct handshake_result *r)
{
    bool failed = r->err != OK;

    audit_record(c->core, &(struct audit_event){.kind = failed ? AUDIT_LOGIN_FAILED : AUDIT_LOGIN,
                                                .principal = failed ? r->subject : r->principal,
                                                .listener = c->listener,
                                                .peer = &c->peer,
                                                .mechanism = BYTES("SSL"),
                                                .reason = bytes_of(failed ? r->reason : NULL)});
}

static void handshake_done(void *owner, const struct handshake_result *r)
{
    struct connection *c = owner;

    c->handshake = NULL;
    if (r->err == ERR_USAGE || r->principal.len > 0) {
        audit_certificate(c, r);
    }
    if (r->err != OK) {
        if (r->err != ERR_CLOSED) { /* a health check connects and closes */
            c->core->stats.tls_handshakes_failed++;
            peer_login_note_refusal(c->core);
        }
        connection_end(c, r->err == ERR_CLOSED ? NULL : r->reason);
        return;
    }
    c->core->stats.tls_handshakes++;
    c->transport = r->transport;
    c->has_socket = true;
    c->active_us = c->core->now_us;
    if (c->login.protocol == SECURITY_SSL &&
        login_succeed(&c->login, r->principal, false, 0) != OK) {
        connection_end(c, "out of memory for a principal");
        return;
    }
    if (c->login.state == LOGIN_DONE) {
        connection_logged_in(c);
    }
    connection_resume(c);
    connection_watch(c);
}

static void start_handshake(struct connection *c)
{
    struct core *core = c->core;
    struct handshake_plan plan = {
        .socket = c->socket.socket,
        .context = node_tls_pair(core, c->listener).server,
        .rules = node_tls_rules(core->node, c->listener),
        .is_urgent = core->peers != NULL && listener_accepts_nodes(core->config, c->listener) &&
                     (c->to_controller || core->node->endpoints.count > 1),
        .done = handshake_done,
        .owner = c};

    if (plan.context == NULL || handshake_start(core, &plan, &c->handshake) != OK) {
        connection_end(c, "cannot start the TLS handshake");
        return;
    }
    c->has_socket = false;
}

void connection_login_open(struct connection *c)
{
    c->login.state = security_protocol_has_sasl(c->login.protocol) ? LOGIN_AWAITED : LOGIN_DONE;
    if (security_protocol_has_tls(c->login.protocol)) {
        start_handshake(c);
    }
}

void connection_login_close(struct connection *c)
{
    timer_wheel_cancel(&c->core->timers, &c->pause_timer);
    if (c->handshake != NULL) {
        handshake_cancel(c->handshake);
        c->handshake = NULL;
    }
    login_deinit(&c->login);
}

/* ---- requests ---- */

/* Wraps a bare SASL token in a SaslAuthenticate request. Returns null if out of memory. */
static struct bytes wrap_token(struct exchange *e, struct bytes token)
{
    uint8_t *at = arena_alloc(&e->arena, TOKEN_HEAD_BYTES + token.len);

    if (at == NULL) {
        return BYTES_NULL;
    }
    wire_store_u16(at, API_SASL_AUTHENTICATE);
    wire_store_u16(at + 8, UINT16_MAX);
    wire_store_u32(at + 10, (uint32_t)token.len);
    memcpy(at + TOKEN_HEAD_BYTES, token.at, token.len);
    return (struct bytes){at, TOKEN_HEAD_BYTES + token.len};
}

/* Reduces the response to its length-prefixed token, which is a complete frame. This format cannot carry an error. */
static void unwrap_token(struct exchange *e)
{
    struct env_slice *slice = &e->slices[0];
    uint8_t *error = (uint8_t *)slice->at + RESPONSE_HEAD_BYTES;
    int16_t message_len = (int16_t)wire_load_u16(error + 2);
    size_t head = RESPONSE_HEAD_BYTES + 4 + (size_t)MAX(message_len, 0);

    ASSERT(e->slice_count == 1 && head < slice->len);
    if (wire_load_u16(error) != 0) {
        e->state = EXCHANGE_NOTHING;
        login_fail(&e->connection->login);
    }
    *slice = (struct env_slice){(uint8_t *)slice->at + head, slice->len - head};
}

void connection_login_serve(struct connection *c, struct exchange *e, struct bytes frame)
{
    struct login *l = &c->login;
    struct caller *caller = &e->rq.caller;

    c->serves_token = l->bare_tokens;
    frame = c->serves_token ? wrap_token(e, frame) : frame;
    if (l->principal.len > 0) {
        caller->principal = arena_copy(&e->arena, buf_view(&l->principal));
        caller->token_authenticated = l->by_token;
    }
    int16_t api_key = frame.at == NULL ? -1 : (int16_t)wire_load_u16(frame.at);
    const char *why = e->arena.exhausted ? "out of memory for a request"
                                         : login_refusal(l, api_key, c->core->now_us);
    if (why != NULL) {
        e->rq.api_key = api_key;
        e->rq.close_why = why;
        e->state = EXCHANGE_CLOSE;
        list_remove(&e->home->running, &e->running);
        c->serves_alone = true;
        connection_advance(c);
        return;
    }
    c->serves_alone = login_changes_with(l, api_key);
    e->rq.login = l;
    dispatch_request(e, frame);
}

bool connection_login_answered(struct connection *c, struct exchange *e)
{
    const enum config_key delay = CONFIG_CONNECTION_FAILED_AUTHENTICATION_DELAY_MS;

    if (c->serves_token && e->state == EXCHANGE_REPLY && e->rq.api_key == API_SASL_AUTHENTICATE) {
        unwrap_token(e);
    }
    if (c->login.state == LOGIN_UNDER_WAY && e->state == EXCHANGE_REPLY &&
        e->rq.api_key == API_API_VERSIONS &&
        c->exchanges.len ==
            1) { /* ApiVersions in the middle of a login: like Kafka, send an error before closing */
        wire_store_u16((uint8_t *)e->slices[0].at + RESPONSE_HEAD_BYTES, KAFKA_ILLEGAL_SASL_STATE);
        login_fail(&c->login);
    }
    if (c->login.state == LOGIN_FAILED && !c->input_ended) {
        if (!c->delays_failure) {
            c->delays_failure = true;
            connection_pause(c, 1 + (uint64_t)config_i64(c->core->config, delay) * US_PER_MS);
        }
        return false;
    }
    if (c->login.state == LOGIN_DONE && !c->is_authenticated) {
        connection_logged_in(c);
    }
    return true;
}

const char *connection_node_refusal(struct connection *c, struct caller *caller)
{
    *caller = (struct caller){.principal = login_principal(&c->login),
                              .listener = c->listener,
                              .peer = c->peer,
                              .token_authenticated = c->login.by_token};
    if (!listener_accepts_nodes(c->core->config, c->listener)) {
        return "a node has connected to a listener that is only for clients; check "
               "inter.broker.listener.name";
    }
    if (c->login.state != LOGIN_DONE) {
        return "a node has connected without the SASL authentication that this listener requires";
    }
    if (peer_login_admit(c->core, caller)) {
        caller->is_provisional = c->login.is_provisional || peer_login_lacks_acls(c->core, caller);
        if (caller->is_provisional) {
            peer_login_note_refusal(c->core);
        }
        return NULL;
    }
    return peer_login_ignores_default(c->core, caller)
               ? "a node has connected as a principal without ClusterAction; this node ignores "
                 "allow.everyone.if.no.acl.found until it has metadata, so add the principals of "
                 "all nodes to super.users"
               : "a node has connected as a principal without ClusterAction; add it to super.users";
}
