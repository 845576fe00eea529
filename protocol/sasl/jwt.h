/* protocol/sasl/jwt.h: validates JSON Web Tokens (RFC 7519) against a JSON Web Key Set (RFC 7517).
 *
 * Supported algorithms: RS, PS and ES with 256, 384 and 512 bits, and EdDSA. Shared-secret algorithms are not.
 */
#pragma once

#include "base/arena.h"

enum { JWKS_BYTES_MAX = 512 << 10, JWKS_KEYS_MAX = 128 };

/* Immutable. */
struct jwks;

/* Skips keys that cannot verify signatures, which may leave none. ERR_MALFORMED: it is not a key set. ERR_LIMIT, ERR_NOMEM. */
enum err jwks_parse(struct bytes json, struct jwks **out);
/* Can the set verify any token? ERR_NOT_FOUND: it is empty. ERR_MALFORMED: all its keys were skipped. */
enum err jwks_check_usable(const struct jwks *keys);
/* NULL is allowed. */
void jwks_free(struct jwks *keys);

struct jwt_rules {
    bool
        unsecured; /* accept only tokens without a signature, as Kafka's development validator does */
    struct bytes issuer;    /* empty: any */
    struct bytes audiences; /* separated by commas; empty: any */
    struct bytes subject_claim;
    struct bytes scope_claim, required_scope; /* separated by spaces; empty: none */
    int64_t clock_skew_ms;
};

struct jwt_claims {
    struct arena *arena; /* set by the caller */
    struct bytes subject;
    int64_t expires_ms;
    bool lacks_scope; /* the reason for ERR_USAGE */
};

/* `keys` may be NULL. err_reason() explains a failure.
 *   ERR_NOT_FOUND  none of the keys applies; a newer key set may help
 *   ERR_USAGE      the token is invalid
 *   ERR_NOMEM */
enum err jwt_validate(struct bytes token, const struct jwt_rules *rules, const struct jwks *keys,
                      int64_t now_ms, struct jwt_claims *out);
