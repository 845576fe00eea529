/* broker/security/sasl_password.c: the server's side of PLAIN and SCRAM.
 *
 * An unknown user must look like a wrong password. PLAIN does the same work for both. SCRAM answers the first message with a decoy
 * credential and fails at the second.
 */
#include "broker/security/login.h"
#include "broker/security/peer_login.h"
#include "broker/security/sasl_internal.h"

#include "base/base64.h"
#include "broker/security/delegation_tokens.h"
#include "broker/security/scram_users.h"

enum { SCRAM_MESSAGE_BYTES_MAX = 8 << 10 };

#define USER_PREFIX BYTES("user_")
#define WRONG_LOGIN BYTES("Authentication failed: Invalid username or password")

/* ---- PLAIN (RFC 4616) ---- */

enum err sasl_plain_configure(struct sasl_server *server, struct sasl_offer *offer)
{
    static const char *const handlers[] = {"plain.internals.PlainServerCallbackHandler", NULL};

    (void)server;
    TRY(sasl_check_class(offer, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS, handlers));
    if (offer->module == NULL) {
        return fail(ERR_USAGE,
                    "it has no users. Set listener.name.LISTENER.plain.sasl.jaas.config to '%s "
                    "required user_NAME=\"PASSWORD\";'",
                    sasl_login_module(SASL_PLAIN));
    }
    return OK;
}

/* Null if there is no such user. The search does not stop early. */
static struct bytes plain_password(const struct jaas_module *module, struct bytes user)
{
    struct bytes found = BYTES_NULL;

    for (const struct jaas_option *o = module->options; o != NULL; o = o->next) {
        if (bytes_starts_with(o->name, USER_PREFIX) &&
            crypto_equal(bytes_slice(o->name, USER_PREFIX.len, o->name.len), user) &&
            found.at == NULL) {
            found = o->value;
        }
    }
    return found;
}

void sasl_plain_step(struct sasl_session *s)
{
    struct bytes password = s->token, acting_as = sasl_take_field(&password, 0);
    struct bytes user = sasl_take_field(&password, 0);
    struct crypto_digest given, expected;

    if (user.len == 0 || password.len == 0 || bytes_find(password, 0) >= 0) {
        sasl_session_reject(s, WRONG_LOGIN, "the PLAIN message lacks a user name or a password");
        return;
    }
    s->user = user;
    struct bytes known = plain_password(s->offer->module, user);
    /* Comparing hashes hides the password's length. */
    if (crypto_hash(CRYPTO_SHA_256, password, &given) != OK ||
        crypto_hash(CRYPTO_SHA_256, known, &expected) != OK) {
        sasl_session_fail(s, ERR_NOMEM);
    } else if (!crypto_equal(crypto_digest_view(&given), crypto_digest_view(&expected)) ||
               known.at == NULL) {
        sasl_session_reject(s, WRONG_LOGIN, known.at == NULL ? "unknown user" : "wrong password");
    } else if (acting_as.len > 0 && !bytes_equal(acting_as, user)) {
        sasl_session_reject(s, BYTES("Authentication failed: a user cannot act as another one"),
                            "the authorization id differs from the user name");
    } else {
        sasl_session_succeed(s, BYTES(""));
    }
}

/* ---- SCRAM ---- */

enum err sasl_scram_configure(struct sasl_server *server, struct sasl_offer *offer)
{
    static const char *const handlers[] = {"scram.internals.ScramServerCallbackHandler", NULL};

    (void)server;
    TRY(sasl_check_class(offer, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS, handlers));
    return scram_users_add_node(&offer->scope, offer->module);
}

static void scram_challenge(struct sasl_session *s, enum err e)
{
    struct scram_credential credential = s->scram.credential;
    struct bytes reply = BYTES_NULL;

    if (e == OK) {
        e = scram_server_first(&s->scram, &credential, scram_random(s->core->env, &s->arena),
                               &reply);
    }
    if (e != OK) {
        sasl_session_fail(s, e);
        return;
    }
    sasl_session_continue(s, reply);
}

static enum err derive_token_keys(struct sasl_session *s)
{
    return scram_keys_from_password(s->scram.mechanism, s->token_password, &s->scram.credential);
}

/* The token's password is not stored anywhere, so its keys are derived for each login. */
static void scram_begin_token(struct sasl_session *s, const struct delegation_token_record *token)
{
    struct bytes hmac = BYTES_NULL;
    enum err e = delegation_token_hmac(s->core->config, token->token_id, &s->arena, &hmac);

    s->user = arena_copy(&s->arena, principal_split(token->owner).name);
    s->by_token = true;
    s->expires_ms = token->expiration_timestamp;
    s->token_password = base64_encode(&s->arena, hmac);
    if (e != OK || s->arena.exhausted) {
        sasl_session_fail(s, ERR_NOMEM);
        return;
    }
    sasl_session_offload(s, derive_token_keys, scram_challenge);
}

/* Could the client be another node? False on a listener that is only for clients, for HTTP logins,
 * and above the connection limit. */
static bool may_be_node(const struct sasl_session *s)
{
    return s->rq->login != NULL && !s->rq->login->never_waits &&
           listener_accepts_nodes(s->core->config, s->offer->scope.listener);
}

static void scram_begin(struct sasl_session *s)
{
    const struct image *image = s->rq->image;
    struct scram_exchange *x = &s->scram;

    *x = (struct scram_exchange){.mechanism = s->offer->scope.mechanism, .arena = &s->arena};
    enum err e = scram_server_read_first(x, s->token);
    s->user = x->username;
    if (e == OK) {
        e = scram_users_decoy(s->core->node, image, x);
    }
    s->is_provisional = e == OK && peer_login_awaits_metadata(s->core) &&
                        !scram_users_is_own_login(s->core->node, image, x, s->offer->module);
    if (s->is_provisional && !may_be_node(s)) {
        s->decoy_cause = "this node has no metadata yet";
        s->began_behind = true;
    } else if (e == OK && x->delegation_token) {
        const struct delegation_token_record *token =
            delegation_tokens_enabled(s->core->config) ? delegation_token_find(image, x->username)
                                                       : NULL;
        x->credential.iterations = SCRAM_ITERATIONS_MIN;
        if (token != NULL && !delegation_token_expired(token, s->core->wall_ms)) {
            scram_begin_token(s, token);
            return;
        }
        s->decoy_cause = token == NULL ? "unknown delegation token" : "expired delegation token";
    } else if (e == OK && !scram_users_find(s->core->node, image, x)) {
        s->decoy_cause = "the user has no credential for this mechanism";
    }
    scram_challenge(s, e);
}

void sasl_scram_step(struct sasl_session *s)
{
    struct bytes reply = BYTES_NULL;

    if (s->token.len > SCRAM_MESSAGE_BYTES_MAX) {
        sasl_session_reject(s, BYTES_NULL, "the SCRAM message is too large");
        return;
    }
    if (s->round == 0) {
        scram_begin(s);
        return;
    }
    enum err e = scram_server_final(&s->scram, s->token, &reply);
    bool is_refused = e == ERR_USAGE || (s->decoy_cause != NULL && e != ERR_NOMEM);

    if (is_refused && s->began_behind) {
        sasl_session_reject(s, BYTES_NULL, "this node may not have the current credentials yet");
    } else if (is_refused && s->decoy_cause != NULL) {
        sasl_session_reject(s, BYTES_NULL, s->decoy_cause);
    } else if (e != OK) {
        sasl_session_fail(s, e);
    } else {
        sasl_session_succeed(s, reply);
    }
}
