/* broker/security/sasl_oauth.c: the server's side of OAUTHBEARER.
 *
 * RFC 7628 reports a bad token as a challenge, which the client acknowledges before the login fails.
 */
#include "broker/security/sasl_internal.h"

#include "broker/security/oauth_keys.h"
#include "broker/security/oauth_settings.h"
#include "protocol/sasl/oauth.h"

enum err sasl_oauth_configure(struct sasl_server *server, struct sasl_offer *offer)
{
    (void)server;
    TRY(oauth_settings_read(offer));
    return offer->rules.unsecured
               ? OK
               : oauth_keys_new(offer, oauth_jwks_url(&offer->scope, offer->module), &offer->keys);
}

static void keys_ready(struct oauth_wait *w)
{
    sasl_oauth_step(CONTAINER_OF(w, struct sasl_session, keys_wait));
}

/* Makes the login wait for a refresh of the keys, at most once per login. If it returns true, the caller must not touch the session
 * again. */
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
        /* A token that is valid only thanks to the allowed clock skew expires when that allowance ends. */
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
