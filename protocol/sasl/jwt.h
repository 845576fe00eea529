/* protocol/sasl/jwt.h: validates JSON Web Tokens (RFC 7519) against a JSON Web Key Set (RFC 7517).
 *
 * Supported algorithms: RS, PS and ES with 256, 384 and 512 bits, and EdDSA. Shared-secret algorithms are not.
 */
#pragma once

#include "base/arena.h"

enum { JWKS_BYTES_MAX = 512 << 10, JWKS_KEYS_MAX = 128 };

/* A parsed key set. It is immutable. */
struct jwks;

/* Parses a key set. Keys that cannot verify signatures are skipped, so the result may have no keys. Fails with ERR_MALFORMED if the
 * JSON is not a key set, or with ERR_LIMIT or ERR_NOMEM. */
enum err jwks_parse(struct bytes json, struct jwks **out);
/* Returns OK if the set has a usable key, ERR_NOT_FOUND if it lists no keys, and ERR_MALFORMED if all its keys were skipped. */
enum err jwks_check_usable(const struct jwks *keys);
/* `keys` may be NULL. */
void jwks_free(struct jwks *keys);

struct jwt_rules {
    bool
        unsecured; /* accept only tokens without a signature, as Kafka's development validator does */
    struct bytes issuer;    /* if empty, any issuer is accepted */
    struct bytes audiences; /* comma-separated; if empty, any audience is accepted */
    struct bytes subject_claim;
    struct bytes scope_claim, required_scope; /* scopes are space-separated; may be empty */
    int64_t clock_skew_ms;
};

struct jwt_claims {
    struct arena *arena; /* set by the caller */
    struct bytes subject;
    int64_t expires_ms;
    bool lacks_scope; /* the token was rejected because it lacks a required scope */
};

/* `keys` may be NULL. err_reason() explains a failure.
 *   ERR_NOT_FOUND  none of the keys applies; a newer key set may help
 *   ERR_USAGE      the token is invalid
 *   ERR_NOMEM */
enum err jwt_validate(struct bytes token, const struct jwt_rules *rules, const struct jwks *keys,
                      int64_t now_ms, struct jwt_claims *out);
