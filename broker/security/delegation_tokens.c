/* broker/security/delegation_tokens.c: finds tokens, derives their HMACs, and changes their expiry.
 *
 * An HMAC has 64 bytes, as in Kafka: the 16 bytes of the id, then HMAC-SHA-384 of the id under the secret.
 */
#include "broker/security/delegation_tokens.h"

#include "base/crypto.h"
#include "broker/config/config.h"
#include "broker/security/audit_change.h"
#include "protocol/sasl/mechanism.h"

struct principal principal_split(struct bytes text)
{
    struct bytes type = sasl_take_field(&text, ':');

    return (struct principal){type, text.at == NULL ? BYTES("") : text};
}

bool delegation_tokens_enabled(const struct config *config)
{
    return config_text(config, CONFIG_DELEGATION_TOKEN_SECRET_KEY).len > 0;
}

enum kafka_error delegation_tokens_refusal(const struct request *rq)
{
    struct bytes who = caller_principal(&rq->caller);

    if (rq->caller.token_authenticated || bytes_equal(who, CALLER_ANONYMOUS) ||
        !bytes_starts_with(who, BYTES("User:"))) {
        return KAFKA_DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
    }
    if (!delegation_tokens_enabled(rq->core->config)) {
        return KAFKA_DELEGATION_TOKEN_AUTH_DISABLED;
    }
    return image_allows(rq->image, FEATURE_LEVEL_1) ? KAFKA_NONE : KAFKA_UNSUPPORTED_VERSION;
}

const struct delegation_token_record *delegation_token_find(const struct image *image,
                                                            struct bytes id)
{
    struct delegation_token_record probe = {.token_id = id};

    return image == NULL ? NULL : image_record_find(image, RECORDS_TOKEN, &probe);
}

enum err delegation_token_hmac(const struct config *config, struct bytes id, struct arena *a,
                               struct bytes *out)
{
    struct crypto_digest mac;
    struct uuid uuid;

    TRY(uuid_parse(id, &uuid));
    TRY(crypto_hmac(CRYPTO_SHA_384, config_text(config, CONFIG_DELEGATION_TOKEN_SECRET_KEY), id,
                    &mac));
    uint8_t *to = arena_alloc(a, sizeof(uuid.at) + mac.len);
    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for a delegation token");
    }
    memcpy(to, uuid.at, sizeof(uuid.at));
    memcpy(to + sizeof(uuid.at), mac.at, mac.len);
    *out = (struct bytes){to, sizeof(uuid.at) + mac.len};
    return OK;
}

bool delegation_token_expired(const struct delegation_token_record *token, int64_t now_ms)
{
    return MIN(token->expiration_timestamp, token->max_timestamp) < now_ms;
}

static bool is_principal(struct bytes text, struct principal who)
{
    struct principal p = principal_split(text);

    return bytes_equal(p.type, who.type) && bytes_equal(p.name, who.name);
}

static bool may_renew(const struct delegation_token_record *token, struct principal who)
{
    bool found = is_principal(token->owner, who);

    for (int32_t i = 0; i < token->renewers.len && !found; i++) {
        found = is_principal(token->renewers.at[i], who);
    }
    return found;
}

bool delegation_token_names(const struct delegation_token_record *token, struct principal who)
{
    return may_renew(token, who) || is_principal(token->requester, who);
}

int64_t delegation_token_time(int64_t now_ms, int64_t period_ms)
{
    int64_t sum;

    return __builtin_add_overflow(now_ms, period_ms, &sum) ? INT64_MAX : sum;
}

/* ---- renewing and expiring ---- */

struct pending_change {
    struct metadata_change change;
    struct request *rq;
    struct token_expiry_change requested;
    char id[UUID_TEXT_BYTES + 1];
};

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct pending_change *p = CONTAINER_OF(change, struct pending_change, change);
    const struct delegation_token_record *token =
        delegation_token_find(metadata_draft(m), bytes_of(p->id));
    int64_t now_ms = metadata_core(m)->wall_ms;

    if (token == NULL) {
        *p->requested.error = KAFKA_DELEGATION_TOKEN_NOT_FOUND;
    } else if (!may_renew(token, principal_split(p->rq->caller.principal))) {
        *p->requested.error = KAFKA_DELEGATION_TOKEN_OWNER_MISMATCH;
    } else if (p->requested.period_ms < 0) {
        struct remove_delegation_token_record removal = {.token_id = token->token_id};
        metadata_put_record(m, &remove_delegation_token_record_message, &removal);
        *p->requested.expiry_ms = now_ms;
    } else if (delegation_token_expired(token, now_ms)) {
        *p->requested.error = KAFKA_DELEGATION_TOKEN_EXPIRED;
    } else {
        struct delegation_token_record changed = *token;
        changed.expiration_timestamp =
            MIN(token->max_timestamp, delegation_token_time(now_ms, p->requested.period_ms));
        metadata_put_record(m, &delegation_token_record_message, &changed);
        *p->requested.expiry_ms = changed.expiration_timestamp;
    }
}

static void decided(struct metadata_change *change)
{
    struct pending_change *p = CONTAINER_OF(change, struct pending_change, change);

    if (change->err != OK) {
        *p->requested.error = metadata_error_of(change->err);
        *p->requested.expiry_ms = -1;
    }
    request_release(p->rq);
}

void delegation_token_change_expiry(struct request *rq, struct token_expiry_change change)
{
    struct pending_change *p = ARENA_NEW(rq->arena, struct pending_change);
    struct bytes expected = BYTES_NULL;
    struct uuid id = {0};

    *change.expiry_ms = -1;
    *change.error = delegation_tokens_refusal(rq);
    if (p == NULL || *change.error != KAFKA_NONE) {
        return;
    }
    *p = (struct pending_change){
        .change = {.decide = decide, .done = decided}, .rq = rq, .requested = change};
    if (change.hmac.len >= sizeof(id.at)) {
        memcpy(id.at, change.hmac.at, sizeof(id.at));
    }
    uuid_text(id, p->id);
    if (delegation_token_hmac(rq->core->config, bytes_of(p->id), rq->arena, &expected) != OK) {
        *change.error = KAFKA_UNKNOWN_SERVER_ERROR;
    } else if (!crypto_equal(expected, change.hmac)) {
        *change.error = KAFKA_DELEGATION_TOKEN_NOT_FOUND;
    } else {
        request_hold(rq);
        audit_change_submit(rq, &p->change);
    }
}
