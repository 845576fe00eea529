/* broker/http/key_login.c: checks a signature with the secret in the metadata.
 *
 * CACHE    Deriving the key of a day takes four HMACs, so each core remembers recent ones. An entry is found by a hash that includes
 *          the secret, and is stored only after a valid signature.
 * THROTTLE A secret is random and too long to guess, while a key's id is no secret. So a valid signature is accepted even when its
 *          address is throttled: otherwise anyone behind the same load balancer could lock a key out.
 */
#include "broker/http/key_login.h"

#include "broker/calls/broker_call.h"
#include "broker/http/http_origin.h"
#include "broker/http/http_signature.h"
#include "broker/image/sqs_catalog.h"
#include "broker/security/audit.h"
#include "broker/security/login_throttle.h"

enum { SCRATCH_BYTES_MAX = 1 << 20, MS_PER_SECOND = 1000 };

struct check {
    struct http_identities *ids;
    struct http_request *rq;
    struct bytes listener;
    struct arena scratch;
    struct http_signature signature;
};

static struct key_login refused(enum key_login_result result, struct bytes why)
{
    return (struct key_login){.result = result, .why = why};
}

static struct key_login no_memory(void)
{
    return refused(KEY_LOGIN_NO_MEMORY, BYTES("The broker is out of memory."));
}

static void audit(const struct check *c, enum audit_kind kind, struct bytes principal,
                  const char *reason)
{
    audit_record(c->rq->core, &(struct audit_event){.kind = kind,
                                                    .principal = principal,
                                                    .listener = c->listener,
                                                    .peer = &c->rq->peer,
                                                    .client_id = BROKER_CALL_CLIENT_ID,
                                                    .mechanism = BYTES("AWS4-HMAC-SHA256"),
                                                    .reason = bytes_of(reason)});
}

/* An unknown key id is left out of the audit record, because the client may have sent its secret as
 * the id by mistake. */
static struct key_login failed(const struct check *c, const struct access_key_record *key,
                               const char *reason, struct key_login refusal)
{
    struct core *core = c->rq->core;
    const struct login_attempt attempt = {&c->rq->peer, c->listener,
                                          key == NULL ? BYTES("") : key->key_id};

    audit(c, AUDIT_LOGIN_FAILED, key == NULL ? BYTES_NULL : key->principal, reason);
    if (login_throttle_wait_us(core, &attempt) > 0) {
        core->stats.sasl_logins_throttled++;
        return refused(KEY_LOGIN_THROTTLED,
                       arena_format(&c->rq->arena,
                                    "Too many logins from this address have failed. %.*s",
                                    BYTES_ARG(refusal.why)));
    }
    login_throttle_failed(core, &attempt);
    return refusal;
}

/* Returns why the signature's time is refused, or null if the time is acceptable. SDKs recognize
 * the first words of the message, and correct their clock. */
static struct bytes time_refusal(struct check *c)
{
    const struct http_signature *s = &c->signature;
    int64_t age_ms = c->rq->core->wall_ms - s->time_ms;
    int64_t age_max_ms = s->expires_s > 0 ? s->expires_s * MS_PER_SECOND : KEY_LOGIN_SKEW_MS;

    if (age_ms >= -KEY_LOGIN_SKEW_MS && age_ms <= age_max_ms) {
        return BYTES_NULL;
    }
    struct bytes now = sigv4_time(&c->scratch, c->rq->core->wall_ms);
    struct bytes why =
        arena_format(&c->rq->arena, "%s: it was made at %.*s, and the broker's time is %.*s.",
                     age_ms > 0 ? "Signature expired" : "Signature not yet current",
                     BYTES_ARG(s->time), BYTES_ARG(now));
    return why.at == NULL ? BYTES("Signature expired.") : why;
}

/* Sets *out to the cache's entry if there is one, and else to a new entry. *slot is its place in the cache. */
static enum err find_signing_key(struct check *c, const struct access_key_record *key,
                                 struct http_signing_key *out, struct http_signing_key **slot)
{
    const struct http_signature *s = &c->signature;
    const struct sigv4_request scope = {
        .time = s->time, .region = s->region, .service = s->service};
    struct bytes secret = sigv4_encode(&c->scratch, key->secret, false);
    struct bytes name = arena_format(
        &c->scratch, "%.8s/%.*s/%.*s/%s/%.*s/%.*s", (const char *)s->time.at, BYTES_ARG(s->region),
        BYTES_ARG(s->service), c->rq->peer.host, BYTES_ARG(key->key_id), BYTES_ARG(secret));

    TRY(c->scratch.exhausted ? ERR_NOMEM : crypto_hash(CRYPTO_SHA_256, name, &out->name));
    *slot =
        &c->ids
             ->signing_keys[bytes_hash(crypto_digest_view(&out->name), 0) % HTTP_SIGNING_KEYS_MAX];
    if (crypto_equal(crypto_digest_view(&(*slot)->name), crypto_digest_view(&out->name))) {
        *out = **slot;
        return OK;
    }
    out->audited_until_us = 0;
    return sigv4_signing_key(&c->scratch, &scope, key->secret, &out->key);
}

static struct key_login verify(struct check *c, const struct access_key_record *key)
{
    struct http_request *rq = c->rq;
    struct http_signing_key signing, *slot = NULL;
    bool is_valid = false;

    if (find_signing_key(c, key, &signing, &slot) != OK ||
        http_signature_verify(&c->scratch, rq->message, &c->signature, &signing.key, &is_valid) !=
            OK) {
        return no_memory();
    }
    if (!is_valid) {
        return failed(c, key, "wrong signature",
                      refused(KEY_LOGIN_MISMATCH,
                              BYTES("The request signature we calculated does not match the "
                                    "signature you provided. Check the secret access key, and that "
                                    "no proxy changes the Host header or the path.")));
    }
    struct bytes why = time_refusal(c);
    if (why.at != NULL) {
        /* Not throttled: an SDK needs this error to correct its clock. */
        audit(c, AUDIT_LOGIN_FAILED, key->principal, "the signature's time is too far off");
        return refused(KEY_LOGIN_MISMATCH, why);
    }
    if (rq->core->now_us >= signing.audited_until_us) {
        signing.audited_until_us = rq->core->now_us + HTTP_IDENTITY_US;
        *slot = signing;
        audit(c, AUDIT_LOGIN, key->principal, NULL);
    }
    return (struct key_login){.principal = arena_copy(&rq->arena, key->principal),
                              .region = arena_copy(&rq->arena, c->signature.region),
                              .key_id = arena_copy(&rq->arena, key->key_id),
                              .service = arena_copy(&rq->arena, c->signature.service)};
}

static struct key_login check_signed(struct check *c)
{
    struct http_request *rq = c->rq;
    const struct http_identity_settings *settings = &c->ids->settings;

    if (!rq->is_tls && !http_is_local(rq->message, &rq->peer) &&
        !config_bool(rq->core->config, settings->plaintext_login)) {
        return refused(KEY_LOGIN_NEEDS_TLS,
                       arena_format(&rq->arena,
                                    "Requests from other machines need HTTPS: set %s, or %s=true "
                                    "behind a proxy that adds TLS.",
                                    config_info(settings->tls_listener)->name,
                                    config_info(settings->plaintext_login)->name));
    }
    if (!rq->is_tls && http_signature_omits_body(rq->message)) {
        return refused(KEY_LOGIN_MALFORMED,
                       BYTES("Without HTTPS, the signature must cover the body."));
    }
    const struct access_key_record *key = image_access_key(rq->core->image, c->signature.key_id);
    if (key == NULL) {
        return failed(c, NULL, "unknown access key",
                      refused(KEY_LOGIN_UNKNOWN_KEY,
                              BYTES("The security token included in the request is invalid. Use an "
                                    "access key from 'weir user key create'.")));
    }
    return verify(c, key);
}

static struct key_login unverified(struct http_request *rq)
{
    return (struct key_login){.principal = rq->certified.len > 0 ? rq->certified : BYTES_NULL,
                              .region = arena_copy(&rq->arena, http_signature_region(rq->message))};
}

static struct key_login check_required(struct check *c)
{
    struct http_request *rq = c->rq;
    enum err e = http_signature_read(&c->scratch, rq->message, &c->signature);

    if (e == OK) {
        return check_signed(c);
    }
    if (e == ERR_MALFORMED) {
        return refused(KEY_LOGIN_MALFORMED,
                       arena_format(&rq->arena, "The signature is malformed: %s.", err_reason()));
    }
    if (e != ERR_NOT_FOUND) {
        return no_memory();
    }
    return rq->certified.len > 0 || config_bool(rq->core->config, c->ids->settings.allow_anonymous)
               ? unverified(rq)
               : refused(KEY_LOGIN_UNSIGNED,
                         BYTES("Sign the request with an access key from 'weir user key create'."));
}

struct key_login key_login_check(struct http_identities *ids, struct http_request *rq,
                                 struct bytes listener)
{
    struct check c = {.ids = ids, .rq = rq, .listener = listener};

    arena_init(&c.scratch, SCRATCH_BYTES_MAX);
    struct key_login login = ids->remote.is_required ? check_required(&c) : unverified(rq);
    arena_deinit(&c.scratch);
    return rq->arena.exhausted ? no_memory() : login;
}
