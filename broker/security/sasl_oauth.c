/* broker/security/sasl_oauth.c: the server's side of OAUTHBEARER.
 *
 * VALIDATOR Kafka verifies signatures only if its validator class is configured, and otherwise accepts unsigned tokens. Weir also
 *           verifies them if only the JWKS URL is set, unless the JAAS entry has options for unsecured tokens.
 * FAILURE   RFC 7628 reports a bad token as a challenge, which the client acknowledges before the login fails.
 */
#include "broker/security/sasl_internal.h"

#include "base/log.h"
#include "broker/security/oauth_keys.h"
#include "protocol/sasl/oauth.h"

#define UNSECURED_HANDLER \
    "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"

/* ---- settings ---- */

static bool is_unsecured(const struct sasl_offer *offer, struct bytes url)
{
    struct bytes handler = sasl_setting(&offer->scope, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS);

    if (handler.len > 0) {
        return memmem(handler.at, handler.len, UNSECURED_HANDLER, strlen(UNSECURED_HANDLER)) !=
               NULL;
    }
    for (const struct jaas_option *o = offer->module == NULL ? NULL : offer->module->options;
         o != NULL; o = o->next) {
        if (bytes_starts_with(o->name, BYTES("unsecured"))) {
            return true;
        }
    }
    return url.len == 0 && offer->module != NULL;
}

static struct bytes option_or(const struct sasl_offer *offer, const char *name, struct bytes normal)
{
    struct bytes value = bytes_trim(jaas_option(offer->module, name));

    return value.len > 0 ? value : normal;
}

static enum err configure_unsecured(struct sasl_offer *offer)
{
    struct jwt_rules *r = &offer->rules;

    r->unsecured = true;
    r->subject_claim = option_or(offer, "unsecuredValidatorPrincipalClaimName", BYTES("sub"));
    r->scope_claim = option_or(offer, "unsecuredValidatorScopeClaimName", BYTES("scope"));
    r->required_scope = option_or(offer, "unsecuredValidatorRequiredScope", BYTES_NULL);
    if (bytes_to_i64(option_or(offer, "unsecuredValidatorAllowableClockSkewMs", BYTES("0")),
                     &r->clock_skew_ms) != OK ||
        r->clock_skew_ms < 0 || r->clock_skew_ms > INT32_MAX) {
        return fail(ERR_USAGE, "unsecuredValidatorAllowableClockSkewMs must not be negative");
    }
    log_warn(
        "OAUTHBEARER accepts unsigned tokens, so any client can log in as any user; use this "
        "only for development",
        "listener=%.*s", BYTES_ARG(offer->scope.listener));
    return OK;
}

enum err sasl_oauth_configure(struct sasl_server *server, struct sasl_offer *offer)
{
    static const char *const handlers[] = {
        "oauthbearer.OAuthBearerValidatorCallbackHandler",
        "oauthbearer.secured.OAuthBearerValidatorCallbackHandler", UNSECURED_HANDLER, NULL};
    static const char *const validators[] = {"oauthbearer.DefaultJwtValidator",
                                             "oauthbearer.BrokerJwtValidator", NULL};
    const struct sasl_scope *scope = &offer->scope;
    struct bytes url = sasl_setting(scope, CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL);
    struct jwt_rules *r = &offer->rules;
    int64_t skew_s = 0;

    (void)server;
    TRY(sasl_check_class(offer, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS, handlers));
    TRY(sasl_check_class(offer, CONFIG_SASL_OAUTHBEARER_JWT_VALIDATOR_CLASS, validators));
    if (is_unsecured(offer, url)) {
        return configure_unsecured(offer);
    }
    TRY(sasl_setting_number(scope, CONFIG_SASL_OAUTHBEARER_CLOCK_SKEW_SECONDS, &skew_s));
    r->clock_skew_ms = skew_s * 1000;
    r->subject_claim = sasl_setting(scope, CONFIG_SASL_OAUTHBEARER_SUB_CLAIM_NAME);
    r->issuer = sasl_setting(scope, CONFIG_SASL_OAUTHBEARER_EXPECTED_ISSUER);
    r->audiences = sasl_setting(scope, CONFIG_SASL_OAUTHBEARER_EXPECTED_AUDIENCE);
    if (url.len == 0) {
        return fail(ERR_USAGE,
                    "set sasl.oauthbearer.jwks.endpoint.url, so that the signatures of "
                    "tokens can be verified");
    }
    if (r->audiences.len == 0 &&
        !sasl_setting_flag(scope, CONFIG_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE)) {
        return fail(ERR_USAGE,
                    "set sasl.oauthbearer.expected.audience, or accept tokens for any "
                    "service with sasl.oauthbearer.allow.unverified.audience=true");
    }
    if (r->issuer.len == 0 &&
        !sasl_setting_flag(scope, CONFIG_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_ISSUER)) {
        return fail(ERR_USAGE,
                    "set sasl.oauthbearer.expected.issuer, or accept any issuer with "
                    "sasl.oauthbearer.allow.unverified.issuer=true");
    }
    return oauth_keys_new(offer, url, &offer->keys);
}

/* ---- logins ---- */

static void keys_ready(struct oauth_wait *w)
{
    sasl_oauth_step(CONTAINER_OF(w, struct sasl_session, keys_wait));
}

/* Each login waits at most once. After true, the caller must not touch the session. */
static bool wait_for_keys(struct sasl_session *s)
{
    if (s->keys_wait.waited) {
        return false;
    }
    s->keys_wait = (struct oauth_wait){.waited = true, .ready = keys_ready};
    if (sasl_session_may_wait(s)) {
        oauth_keys_refresh(s->offer->keys, s->core, &s->keys_wait);
    }
    return true;
}

static void validate(struct sasl_session *s, const struct oauth_message *message)
{
    const struct sasl_offer *offer = s->offer;
    const struct jwks *keys = offer->keys == NULL ? NULL : oauth_keys_current(offer->keys, s->core);
    struct jwt_claims claims = {.arena = &s->arena};
    enum err e = jwt_validate(message->token, &offer->rules, keys, s->core->wall_ms, &claims);

    s->user = claims.subject;
    if (e == ERR_NOT_FOUND && wait_for_keys(s)) {
        return;
    }
    if (e == ERR_NOMEM) {
        sasl_session_fail(s, e);
    } else if (e == ERR_NOT_FOUND && keys == NULL) {
        sasl_session_abort(s, "the keys that verify OAuth tokens are not available");
    } else if (e != OK) {
        sasl_session_report_failure(s, err_reason());
        s->reply = claims.lacks_scope ? BYTES("{\"status\":\"insufficient_scope\"}")
                                      : BYTES("{\"status\":\"invalid_token\"}");
        sasl_session_continue(s, s->reply);
    } else if (message->acting_as.len > 0 && !bytes_equal(message->acting_as, s->user)) {
        sasl_session_reject(s, BYTES("Authentication failed: a user cannot act as another one"),
                            "the authorization id differs from the token's subject");
    } else {
        /* A token that only the clock skew keeps valid lasts until that is used up. */
        s->expires_ms = claims.expires_ms +
                        (claims.expires_ms <= s->core->wall_ms ? offer->rules.clock_skew_ms : 0);
        sasl_session_succeed(s, BYTES(""));
    }
}

void sasl_oauth_step(struct sasl_session *s)
{
    struct oauth_message message = {0};

    if (s->round > 0) {
        sasl_session_reject(s, s->reply, "the token is invalid");
        return;
    }
    enum err e = oauth_message_read(&s->arena, s->token, &message);
    if (e != OK) {
        sasl_session_fail(s, e);
    } else if (s->offer->keys == NULL || !oauth_keys_due(s->offer->keys, s->core) ||
               !wait_for_keys(s)) {
        validate(s, &message);
    }
}
