/* broker/security/sasl_session.c: the part of a connection's authentication that is common to all mechanisms.
 *
 * LIFETIME The connection owns its session. If the connection closes during a step, the session is freed when that step ends.
 * REAUTH   A session that can expire may authenticate again (KIP-368), with the same mechanism and as the same user.
 * THROTTLE A step that would check credentials must first pass login_throttle.h. If the step is still throttled after THROTTLE_US, the
 *          connection is closed without a response, which makes clients retry.
 */
#include "broker/security/sasl_session.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/security/audit.h"
#include "broker/security/login.h"
#include "broker/security/login_throttle.h"
#include "broker/security/peer_login.h"
#include "broker/security/sasl_internal.h"

#include <stdio.h>

enum {
    ARENA_BYTES_MAX = 1 << 20,
    TOKEN_BYTES_MAX = 96 << 10,
    /* Bytes of the arena that the listener has already charged with the connection. */
    PREPAID_BYTES = 3 << 10,
    LOGGED_NAME_BYTES_MAX = 128,
    WAITING_MAX = 256,
    THROTTLED_MAX = 1024, /* most throttled logins per core */
    THROTTLE_US = 5 * 1000 * 1000,
    THROTTLE_POLL_US = 250 * 1000, /* short, so that a shutdown need not wait long */
    THROTTLE_JITTER_US = 2000,     /* so that the same login is not always first */
};
#define SESSION_MS_MAX (INT64_C(1) << 40) /* 34 years; clients convert it to nanoseconds */

/* ---- lifecycle ---- */

static void exchange_reset(struct sasl_session *s)
{
    struct sasl_session kept = {.core = s->core, .offer = s->offer};

    if (s->charged_bytes > 0) {
        memory_release(&s->core->memory[MEMORY_CONNECTIONS], s->charged_bytes);
    }
    kerberos_close(s->gssapi.kerberos);
    arena_deinit(&s->arena);
    crypto_wipe(s, sizeof(*s));
    *s = kept;
    arena_init(&s->arena, ARENA_BYTES_MAX);
}

void sasl_session_free(struct sasl_session *s)
{
    exchange_reset(s);
    mem_free(s);
}

static void connection_ended(void *session)
{
    struct sasl_session *s = session;

    s->closed = true;
    if (s->core->node->closing) {
        timer_wheel_cancel(&s->core->timers, &s->throttle_timer);
    }
    if (s->rq == NULL) {
        sasl_session_free(s);
    }
}

static struct list *waiting_list(const struct sasl_session *s)
{
    return &s->core->node->sasl->waiting[s->core->index];
}

static size_t *throttled_count(const struct sasl_session *s)
{
    return &s->core->node->sasl->throttled[s->core->index];
}

static struct login_attempt attempt_of(const struct sasl_session *s)
{
    return (struct login_attempt){&s->rq->caller.peer, s->rq->caller.listener, s->claimed_user};
}

/* Returns the login state of the session's connection, or NULL once the connection has ended. */
static struct login *login_of(const struct sasl_session *s)
{
    return s->closed ? NULL : s->rq->login;
}

static void step_end(struct sasl_session *s, bool exchange_ends)
{
    struct request *rq = s->rq;

    ASSERT(rq != NULL);
    list_remove(waiting_list(s), &s->waiting_link);
    s->rq = NULL;
    if (s->closed) {
        sasl_session_free(s);
    } else if (exchange_ends) {
        exchange_reset(s);
    }
    request_release(rq);
}

/* ---- reports ---- */

static void report_failure(struct request *rq, struct bytes mechanism, struct bytes user,
                           const char *cause)
{
    struct bytes name = user.len == 0 ? BYTES("") : bytes_slice(user, 0, LOGGED_NAME_BYTES_MAX);
    struct audit_event event = {
        .kind = AUDIT_LOGIN_FAILED,
        .principal =
            name.len == 0 ? BYTES_NULL : arena_format(rq->arena, "User:%.*s", BYTES_ARG(name)),
        .listener = rq->caller.listener,
        .peer = &rq->caller.peer,
        .client_id = rq->client_id,
        .mechanism = bytes_slice(mechanism, 0, LOGGED_NAME_BYTES_MAX),
        .reason = bytes_of(cause),
    };

    rq->core->stats.sasl_logins_failed++;
    peer_login_note_refusal(rq->core);
    log_info("authentication failed",
             "client=%s listener=%.*s mechanism=%.*s reason=\"%s\" user=\"%.*s\"",
             rq->caller.peer.host, BYTES_ARG(rq->caller.listener), BYTES_ARG(event.mechanism),
             cause, BYTES_ARG(name));
    audit_record(rq->core, &event);
}

static const char *mechanism_name(const struct sasl_session *s)
{
    return sasl_mechanism_name(s->offer->scope.mechanism);
}

void sasl_session_report_failure(struct sasl_session *s, const char *cause)
{
    if (!s->failure_reported) {
        s->failure_reported = true;
        if (s->is_counted) {
            struct login_attempt attempt = attempt_of(s);

            login_throttle_failed(s->core, &attempt);
        }
        report_failure(s->rq, bytes_of(mechanism_name(s)), s->user, cause);
    }
}

/* ---- ending a step ---- */

void sasl_session_continue(struct sasl_session *s, struct bytes reply)
{
    struct memory_account *memory = &s->core->memory[MEMORY_CONNECTIONS];
    size_t more = s->arena.bytes - MIN(s->arena.bytes, PREPAID_BYTES + s->charged_bytes);

    if (!memory_try_charge(memory, more)) {
        memory->refusals++;
        sasl_session_abort(s, "the memory for connections is full; the client should try again");
        return;
    }
    s->charged_bytes += more;
    s->out->auth_bytes = arena_copy(s->rq->arena, reply);
    s->round++;
    step_end(s, false);
}

void sasl_session_reject(struct sasl_session *s, struct bytes message, const char *cause)
{
    struct login *login = login_of(s);

    sasl_session_report_failure(s, cause);
    s->out->error_code = KAFKA_SASL_AUTHENTICATION_FAILED;
    s->out->error_message =
        message.at != NULL
            ? arena_copy(s->rq->arena, message)
            : arena_format(s->rq->arena,
                           "Authentication failed during %sauthentication due to invalid "
                           "credentials with SASL mechanism %s",
                           s->is_repeated ? "re-" : "", mechanism_name(s));
    if (login != NULL) {
        login_fail(login);
    }
    if (s->began_behind && sasl_is_scram(s->offer->scope.mechanism)) {
        request_close(s->rq,
                      "the login failed, but this node may not have the current credentials yet; "
                      "the client should try another broker");
    }
    step_end(s, true);
}

void sasl_session_abort(struct sasl_session *s, const char *why)
{
    request_close(s->rq, why);
    step_end(s, true);
}

void sasl_session_fail(struct sasl_session *s, enum err e)
{
    if (e == ERR_NOMEM) {
        sasl_session_abort(s, "out of memory for a login");
    } else {
        sasl_session_reject(s, BYTES_NULL, err_reason());
    }
}

/* Returns the shorter of the configured session limit and the credential's remaining lifetime, or 0 if there is no limit. */
static int64_t session_lifetime_ms(const struct sasl_session *s)
{
    int64_t ms = s->offer->session_ms;

    if (s->expires_ms != 0) {
        int64_t left = MAX(s->expires_ms - s->core->wall_ms, 1);
        ms = ms == 0 ? left : MIN(ms, left);
    }
    return MIN(ms, SESSION_MS_MAX);
}

void sasl_session_succeed(struct sasl_session *s, struct bytes reply)
{
    struct request *rq = s->rq;
    struct login *login = login_of(s);
    struct bytes principal = arena_format(rq->arena, "User:%.*s", BYTES_ARG(s->user));
    int64_t lifetime_ms = session_lifetime_ms(s);

    if (login == NULL || principal.at == NULL) {
        sasl_session_abort(s, "the login cannot be completed");
        return;
    }
    if (principal.len > LOGIN_PRINCIPAL_BYTES_MAX) {
        sasl_session_reject(s, BYTES_NULL, "the user name is too long");
        return;
    }
    if (s->is_repeated && !bytes_equal(principal, login_principal(login))) {
        sasl_session_reject(s, BYTES("Cannot change principals during re-authentication"),
                            "the user changed during re-authentication");
        return;
    }
    if (reply.at == NULL && login->bare_tokens) {
        request_no_reply(rq);
    }
    uint64_t expires_us =
        lifetime_ms == 0 ? 0 : s->core->now_us + (uint64_t)lifetime_ms * US_PER_MS;
    if (login_succeed(login, principal, s->by_token, expires_us) != OK) {
        sasl_session_abort(s, "out of memory for a login");
        return;
    }
    login->is_provisional = s->is_provisional;
    s->out->auth_bytes = reply.at == NULL ? BYTES("") : arena_copy(rq->arena, reply);
    s->out->session_lifetime_ms = lifetime_ms;
    struct login_attempt attempt = attempt_of(s);
    login_throttle_succeeded(s->core, &attempt);
    s->core->stats.sasl_logins++;
    s->core->stats.sasl_reauthentications += s->is_repeated;
    audit_record(s->core, &(struct audit_event){.kind = AUDIT_LOGIN,
                                                .principal = principal,
                                                .listener = rq->caller.listener,
                                                .peer = &rq->caller.peer,
                                                .client_id = rq->client_id,
                                                .mechanism = bytes_of(mechanism_name(s))});
    step_end(s, true);
}

/* ---- blocking work ---- */

static void job_run(struct env_job *job)
{
    struct sasl_session *s = CONTAINER_OF(job, struct sasl_session, job.job);

    s->job_err = s->work(s);
    (void)snprintf(s->job_cause, sizeof(s->job_cause), "%s", s->job_err == OK ? "" : err_reason());
}

static void job_done(struct core *c, struct core_job *job)
{
    struct sasl_session *s = CONTAINER_OF(job, struct sasl_session, job);

    (void)c;
    s->resume(s, s->job_err == OK ? OK : fail(s->job_err, "%s", s->job_cause));
}

bool sasl_session_may_wait(struct sasl_session *s)
{
    if (waiting_list(s)->len - *throttled_count(s) > WAITING_MAX) {
        sasl_session_abort(s, "too many logins are waiting; the client should try again");
        return false;
    }
    return true;
}

void sasl_session_offload(struct sasl_session *s, enum err (*work)(struct sasl_session *s),
                          void (*resume)(struct sasl_session *s, enum err e))
{
    if (!sasl_session_may_wait(s)) {
        return;
    }
    s->work = work;
    s->resume = resume;
    s->job = (struct core_job){.job = {.run = job_run, .home = s->core->poller}, .done = job_done};
    env_job_submit(s->core->env, s->core->node->sasl->login_lane, &s->job.job);
}

/* ---- steps ---- */

static void take_step(struct sasl_session *s)
{
    static void (*const steps[SASL_MECHANISM_COUNT])(struct sasl_session * s) = {
        [SASL_PLAIN] = sasl_plain_step,         [SASL_SCRAM_SHA_256] = sasl_scram_step,
        [SASL_SCRAM_SHA_512] = sasl_scram_step, [SASL_OAUTHBEARER] = sasl_oauth_step,
        [SASL_GSSAPI] = sasl_kerberos_step,
    };

    steps[s->offer->scope.mechanism](s);
}

static void throttle_or_step(struct sasl_session *s);

static void throttle_ended(struct timer *t)
{
    struct sasl_session *s = CONTAINER_OF(t, struct sasl_session, throttle_timer);

    --*throttled_count(s);
    if (login_of(s) == NULL || s->core->stopping) {
        sasl_session_abort(s, "the login cannot be completed");
    } else {
        throttle_or_step(s);
    }
}

static void throttle_or_step(struct sasl_session *s)
{
    struct core *c = s->core;
    struct login_attempt attempt = attempt_of(s);
    uint64_t wait_us = login_throttle_wait_us(c, &attempt);

    if (wait_us == 0) {
        s->is_counted = true;
        take_step(s);
        return;
    }
    if (s->throttled_until_us == 0) {
        s->throttled_until_us = c->now_us + THROTTLE_US;
        c->stats.sasl_logins_throttled++;
    }
    if (s->rq->login->never_waits || c->now_us >= s->throttled_until_us ||
        *throttled_count(s) >= THROTTLED_MAX) {
        sasl_session_abort(s,
                           "too many logins from this address have failed; see "
                           "weir.sasl.failures.per.minute and its connection quota");
        return;
    }
    ++*throttled_count(s);
    s->throttle_timer.fire = throttle_ended;
    core_timer(c, &s->throttle_timer,
               MIN(wait_us, (uint64_t)THROTTLE_POLL_US) + env_random(c->env) % THROTTLE_JITTER_US);
}

/* SCRAM sends its proof in the second token. The other mechanisms send their credentials in the first. */
static void step_begin(struct sasl_session *s)
{
    enum sasl_mechanism mechanism = s->offer->scope.mechanism;

    if (s->round != (sasl_is_scram(mechanism) ? 1 : 0)) {
        take_step(s);
        return;
    }
    if (mechanism == SASL_PLAIN) {
        struct bytes rest = s->token;

        (void)sasl_take_field(&rest, 0);
        s->claimed_user = sasl_take_field(&rest, 0);
    } else if (sasl_is_scram(mechanism)) {
        s->claimed_user = s->scram.username;
    }
    throttle_or_step(s);
}

/* ---- requests ---- */

/* Returns the SASL listener on which the request arrived, or NULL if it did not come from a client of a SASL listener. */
static const struct sasl_listener *listener_of(const struct request *rq)
{
    const struct sasl_server *server = rq->core->node->sasl;

    for (int i = 0; rq->login != NULL && server != NULL && i < server->listener_count; i++) {
        if (bytes_equal(server->listeners[i].name, rq->caller.listener)) {
            return &server->listeners[i];
        }
    }
    return NULL;
}

static void exchange_begin(struct request *rq, const struct sasl_offer *offer)
{
    struct login *login = rq->login;
    struct sasl_session *s = login->session;

    if (s == NULL) {
        s = mem_zalloc(1, sizeof(*s));
        if (s == NULL) {
            request_close(rq, "out of memory for a login");
            return;
        }
        s->offer = offer;
        arena_init(&s->arena, ARENA_BYTES_MAX);
        login->session = s;
        login->session_free = connection_ended;
    }
    s->core = rq->core; /* the connection may have moved to another core since its last login */
    s->is_repeated = login->state == LOGIN_DONE;
    s->changes_mechanism = s->offer != offer;
    login_begin(login, rq->version);
}

void sasl_session_handshake(struct request *rq, const struct sasl_handshake_request *in,
                            struct sasl_handshake_response *out)
{
    const struct sasl_listener *l = listener_of(rq);
    const struct sasl_offer *chosen = NULL;

    if (l == NULL || (rq->login->state == LOGIN_DONE && rq->login->expires_us == 0)) {
        out->error_code = KAFKA_ILLEGAL_SASL_STATE;
        return;
    }
    if (rq->login->state == LOGIN_UNDER_WAY) {
        out->error_code = KAFKA_ILLEGAL_SASL_STATE;
        report_failure(rq, in->mechanism, BYTES_NULL, "the client sent a second SaslHandshake");
        login_fail(rq->login);
        return;
    }
    out->mechanisms = string_array_new(rq->arena, l->count);
    for (int32_t i = 0; i < out->mechanisms.len; i++) {
        out->mechanisms.at[i] = bytes_of(sasl_mechanism_name(l->offers[i].scope.mechanism));
        chosen = bytes_equal(out->mechanisms.at[i], in->mechanism) ? &l->offers[i] : chosen;
    }
    if (chosen == NULL) {
        out->error_code = KAFKA_UNSUPPORTED_SASL_MECHANISM;
        report_failure(rq, in->mechanism, BYTES_NULL, "the listener does not offer this mechanism");
        login_fail(rq->login);
        return;
    }
    exchange_begin(rq, chosen);
}

void sasl_session_authenticate(struct request *rq, const struct sasl_authenticate_request *in,
                               struct sasl_authenticate_response *out, bool is_behind)
{
    if (listener_of(rq) == NULL || rq->login->state != LOGIN_UNDER_WAY) {
        out->error_code = KAFKA_ILLEGAL_SASL_STATE;
        out->error_message = BYTES("SaslAuthenticate must follow a successful SaslHandshake");
        if (rq->login != NULL && rq->login->state == LOGIN_AWAITED) {
            login_fail(rq->login);
        }
        return;
    }
    struct sasl_session *s = rq->login->session;
    ASSERT(s != NULL && s->rq == NULL);
    s->rq = rq;
    s->out = out;
    s->token = in->auth_bytes;
    if (s->round == 0) {
        s->began_behind = is_behind;
    }
    request_hold(rq);
    list_add_last(waiting_list(s), &s->waiting_link);
    if (s->changes_mechanism) {
        sasl_session_reject(s, BYTES("Cannot change the SASL mechanism during re-authentication"),
                            "the mechanism changed during re-authentication");
    } else if (s->token.len > TOKEN_BYTES_MAX) {
        sasl_session_reject(s, BYTES_NULL, "the SASL token is too large");
    } else {
        step_begin(s);
    }
}
