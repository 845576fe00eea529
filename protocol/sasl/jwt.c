/* protocol/sasl/jwt.c: key sets, signatures and claims.
 *
 * The token names its algorithm, but the key decides which ones are possible, so a token cannot pick a weaker check. Keys and key
 * URLs inside a token are ignored. The claims are parsed only after the signature is verified.
 */
#include "protocol/sasl/jwt.h"

#include "base/base64.h"
#include "base/crypto.h"
#include "base/mem.h"
#include "protocol/sasl/mechanism.h"

#include <jansson.h>

enum { HEADER_BYTES_MAX = 16 << 10 };
#define SECONDS_MAX 1e12

struct jwk {
    struct bytes id, algorithm; /* null: not given */
    struct crypto_key *key;
};

struct jwks {
    struct arena arena;
    bool is_empty; /* the JSON lists no keys at all, not even unusable ones */
    int count;
    struct jwk keys[JWKS_KEYS_MAX];
};

static const struct algorithm {
    const char *name;
    enum crypto_scheme scheme;
    enum crypto_hash hash;
} algorithms[] = {
    {"RS256", CRYPTO_RSA_PKCS1, CRYPTO_SHA_256}, {"RS384", CRYPTO_RSA_PKCS1, CRYPTO_SHA_384},
    {"RS512", CRYPTO_RSA_PKCS1, CRYPTO_SHA_512}, {"PS256", CRYPTO_RSA_PSS, CRYPTO_SHA_256},
    {"PS384", CRYPTO_RSA_PSS, CRYPTO_SHA_384},   {"PS512", CRYPTO_RSA_PSS, CRYPTO_SHA_512},
    {"ES256", CRYPTO_ECDSA, CRYPTO_SHA_256},     {"ES384", CRYPTO_ECDSA, CRYPTO_SHA_384},
    {"ES512", CRYPTO_ECDSA, CRYPTO_SHA_512},     {"EdDSA", CRYPTO_EDDSA, CRYPTO_SHA_512},
};

/* Null unless the value is a string. */
static struct bytes text_of(const json_t *value)
{
    return (struct bytes){(const uint8_t *)json_string_value(value), json_string_length(value)};
}

static struct bytes member(const json_t *object, const char *name)
{
    return text_of(json_object_get(object, name));
}

/* Parses a JSON object. Returns NULL if the text is anything else. */
static json_t *load_object(struct bytes text)
{
    json_t *value = text.len == 0
                        ? NULL
                        : json_loadb((const char *)text.at, text.len,
                                     JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);

    if (!json_is_object(value)) {
        json_decref(value);
        return NULL;
    }
    return value;
}

/* ---- key sets ---- */

static enum err parse_key(const json_t *jwk, struct arena *a, struct crypto_key **out)
{
    struct bytes type = member(jwk, "kty"), use = member(jwk, "use");
    struct bytes first = BYTES_NULL, second = BYTES_NULL;
    bool is_rsa = bytes_equal(type, BYTES("RSA"));

    if ((use.at != NULL && !bytes_equal(use, BYTES("sig"))) ||
        (!is_rsa && !bytes_equal(type, BYTES("EC")) && !bytes_equal(type, BYTES("OKP")))) {
        return fail(ERR_MALFORMED, "the key is not a public signing key");
    }
    TRY(base64url_decode(a, member(jwk, is_rsa ? "n" : "x"), &first));
    TRY(base64url_decode(a, member(jwk, is_rsa ? "e" : "y"), &second));
    return is_rsa ? crypto_key_rsa(first, second, out)
                  : crypto_key_curve(member(jwk, "crv"), first, second, out);
}

static enum err parse_keys(const json_t *list, struct jwks *set)
{
    if (!json_is_array(list)) {
        return fail(ERR_MALFORMED, "the text is not a JSON Web Key Set");
    }
    if (json_array_size(list) > JWKS_KEYS_MAX) {
        return fail(ERR_LIMIT, "the key set has more than %d keys", JWKS_KEYS_MAX);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *jwk = json_array_get(list, i);
        struct jwk *to = &set->keys[set->count];

        to->id = arena_copy(&set->arena, member(jwk, "kid"));
        to->algorithm = arena_copy(&set->arena, member(jwk, "alg"));
        enum err e = parse_key(jwk, &set->arena, &to->key);
        set->count += e == OK;
        if (e == ERR_NOMEM || set->arena.exhausted) {
            return fail(ERR_NOMEM, "out of memory for a key set");
        }
    }
    set->is_empty = json_array_size(list) == 0;
    return OK;
}

enum err jwks_parse(struct bytes json, struct jwks **out)
{
    struct jwks *set = mem_zalloc(1, sizeof(*set));

    if (set == NULL) {
        return fail(ERR_NOMEM, "out of memory for a key set");
    }
    arena_init(&set->arena, (size_t)4 * JWKS_BYTES_MAX);
    json_t *root = load_object(json);
    enum err e = parse_keys(json_object_get(root, "keys"), set);
    json_decref(root);
    if (e != OK) {
        jwks_free(set);
        return e;
    }
    *out = set;
    return OK;
}

enum err jwks_check_usable(const struct jwks *keys)
{
    return keys->count > 0 ? OK
           : keys->is_empty
               ? fail(ERR_NOT_FOUND, "the key set is empty")
               : fail(ERR_MALFORMED,
                      "the key set has no usable key: it needs a public signing key of the type "
                      "EC, OKP, or RSA with 2048 to 8192 bits");
}

void jwks_free(struct jwks *keys)
{
    if (keys != NULL) {
        for (int i = 0; i < keys->count; i++) {
            crypto_key_free(keys->keys[i].key);
        }
        arena_deinit(&keys->arena);
        mem_free(keys);
    }
}

/* ---- signatures ---- */

static enum err check_signature(const json_t *header, const struct jwks *keys, struct bytes text,
                                struct bytes signature)
{
    struct bytes name = member(header, "alg"), id = member(header, "kid");
    const struct algorithm *a = algorithms;
    bool named = false;

    while (a < algorithms + COUNT_OF(algorithms) && !bytes_equal(name, bytes_of(a->name))) {
        a++;
    }
    if (a == algorithms + COUNT_OF(algorithms)) {
        return fail(ERR_USAGE, "the token is not signed with a supported algorithm");
    }
    for (int i = 0; keys != NULL && i < keys->count; i++) {
        const struct jwk *k = &keys->keys[i];
        if (id.at != NULL && !bytes_equal(id, k->id)) {
            continue;
        }
        named = id.at != NULL;
        if ((k->algorithm.at == NULL || bytes_equal(k->algorithm, name)) &&
            crypto_verify(k->key, a->scheme, a->hash, text, signature)) {
            return OK;
        }
    }
    return named ? fail(ERR_USAGE, "the token's signature is invalid")
                 : fail(ERR_NOT_FOUND, "the token's signing key is not in the key set");
}

/* ---- claims ---- */

/* *out is unchanged if the claim is absent. */
static enum err read_time(const json_t *claims, const char *name, bool required, int64_t *out)
{
    const json_t *value = json_object_get(claims, name);
    double seconds = json_number_value(value);

    if (value == NULL && !required) {
        return OK;
    }
    if (!json_is_number(value) || seconds < 0) {
        return fail(ERR_USAGE, "the token's %s claim is missing or is not a time", name);
    }
    *out = (int64_t)(MIN(seconds, SECONDS_MAX) * 1000);
    return OK;
}

static enum err check_times(const json_t *claims, const struct jwt_rules *rules, int64_t now_ms,
                            int64_t *expires_ms)
{
    int64_t issued_ms = 0, starts_ms = 0;

    TRY(read_time(claims, "exp", true, expires_ms));
    TRY(read_time(claims, "iat", !rules->unsecured, &issued_ms));
    TRY(read_time(claims, "nbf", false, &starts_ms));
    if (now_ms - rules->clock_skew_ms >= *expires_ms) {
        return fail(ERR_USAGE, "the token expired %" PRId64 " s ago",
                    (now_ms - *expires_ms) / 1000);
    }
    if (now_ms + rules->clock_skew_ms <
        (rules->unsecured ? MAX(issued_ms, starts_ms) : starts_ms)) {
        return fail(ERR_USAGE, "the token is not valid yet; check the clocks");
    }
    if (*expires_ms < MAX(issued_ms, starts_ms)) {
        return fail(ERR_USAGE, "the token expires before it begins");
    }
    return OK;
}

static bool list_has(struct bytes list, uint8_t separator, struct bytes element)
{
    while (list.at != NULL && element.len > 0) {
        if (bytes_equal(bytes_trim(sasl_take_field(&list, separator)), element)) {
            return true;
        }
    }
    return false;
}

static bool has_audience(const json_t *claim, struct bytes expected)
{
    for (size_t i = 0; i < json_array_size(claim); i++) {
        if (list_has(expected, ',', text_of(json_array_get(claim, i)))) {
            return true;
        }
    }
    return list_has(expected, ',', text_of(claim));
}

static bool has_scopes(const json_t *claim, struct bytes required)
{
    bool all = true;

    while (required.at != NULL && all) {
        struct bytes scope = sasl_take_field(&required, ' ');

        all = scope.len == 0 || list_has(text_of(claim), ' ', scope);
        for (size_t i = 0; i < json_array_size(claim); i++) {
            all = all || bytes_equal(bytes_trim(text_of(json_array_get(claim, i))), scope);
        }
    }
    return all;
}

static const json_t *claim_named(const json_t *claims, struct bytes name)
{
    return name.len == 0 ? NULL : json_object_getn(claims, (const char *)name.at, name.len);
}

static enum err check_claims(const json_t *claims, const struct jwt_rules *rules, int64_t now_ms,
                             struct jwt_claims *out)
{
    struct bytes subject = bytes_trim(text_of(claim_named(claims, rules->subject_claim)));

    if (subject.len == 0) {
        return fail(ERR_USAGE, "the token has no %.*s claim with the user's name",
                    BYTES_ARG(rules->subject_claim));
    }
    out->subject = arena_copy(out->arena, subject);
    if (out->subject.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a token");
    }
    TRY(check_times(claims, rules, now_ms, &out->expires_ms));
    if (rules->issuer.len > 0 && !bytes_equal(member(claims, "iss"), rules->issuer)) {
        return fail(ERR_USAGE, "the token's iss claim is not %.*s", BYTES_ARG(rules->issuer));
    }
    if (rules->audiences.len > 0 &&
        !has_audience(json_object_get(claims, "aud"), rules->audiences)) {
        return fail(ERR_USAGE, "the token's aud claim has none of %.*s",
                    BYTES_ARG(rules->audiences));
    }
    out->lacks_scope = !has_scopes(claim_named(claims, rules->scope_claim), rules->required_scope);
    return out->lacks_scope ? fail(ERR_USAGE, "the token lacks a required scope") : OK;
}

/* ---- tokens ---- */

static enum err decode_part(struct arena *a, struct bytes text, struct bytes *out)
{
    enum err e = text.at == NULL ? ERR_MALFORMED : base64url_decode(a, text, out);

    return e == ERR_MALFORMED ? fail(ERR_USAGE, "the token is not a JSON Web Token") : e;
}

enum err jwt_validate(struct bytes token, const struct jwt_rules *rules, const struct jwks *keys,
                      int64_t now_ms, struct jwt_claims *out)
{
    struct bytes rest = token, header = BYTES_NULL, payload = BYTES_NULL, signature = BYTES_NULL;
    enum err e;

    *out = (struct jwt_claims){.arena = out->arena};
    TRY(decode_part(out->arena, sasl_take_field(&rest, '.'), &header));
    TRY(decode_part(out->arena, sasl_take_field(&rest, '.'), &payload));
    TRY(decode_part(out->arena, rest, &signature));
    json_t *object = header.len > HEADER_BYTES_MAX ? NULL : load_object(header);
    if (object == NULL || json_object_get(object, "crit") != NULL) {
        e = fail(ERR_USAGE, "the token's header is invalid or has critical extensions");
    } else if (!rules->unsecured) {
        e = check_signature(object, keys, bytes_slice(token, 0, token.len - rest.len - 1),
                            signature);
    } else if (signature.len > 0 || !bytes_equal(member(object, "alg"), BYTES("none"))) {
        e = fail(ERR_USAGE,
                 "the token is signed, but sasl.oauthbearer.jwks.endpoint.url is not "
                 "in use on this listener");
    } else {
        e = OK;
    }
    json_decref(object);
    TRY(e);
    object = load_object(payload);
    e = object == NULL ? fail(ERR_USAGE, "the token's claims are not a JSON object")
                       : check_claims(object, rules, now_ms, out);
    json_decref(object);
    return e;
}
