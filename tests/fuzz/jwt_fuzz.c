/* tests/fuzz/jwt_fuzz.c: JSON Web Key Sets and Tokens.
 *
 * FORMAT   Four lines: a key set, and a token's header, claims and signature before they are encoded. The whole input is also
 *          tried as a token.
 */
#include "protocol/sasl/jwt.h"

#include "base/base64.h"
#include "protocol/sasl/mechanism.h"

enum { ARENA_BYTES = 64 << 20, NOW_MS = 1000000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void validate(struct arena *arena, struct bytes token, const struct jwks *keys)
{
    struct jwt_rules rules = {.issuer = BYTES("i"),
                              .audiences = BYTES("a,b"),
                              .subject_claim = BYTES("sub"),
                              .scope_claim = BYTES("scope"),
                              .required_scope = BYTES("x y")};
    struct jwt_claims claims = {.arena = arena};
    bool is_signed = jwt_validate(token, &rules, keys, NOW_MS, &claims) == OK;

    ASSERT(!is_signed || keys != NULL);
    rules.unsecured = true;
    if (jwt_validate(token, &rules, NULL, NOW_MS, &claims) == OK) {
        ASSERT(!is_signed && claims.subject.len > 0 && claims.expires_ms > NOW_MS);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = {data, size}, parts[3];
    struct jwks *keys = NULL;
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    (void)jwks_parse(sasl_take_field(&rest, '\n'), &keys);
    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        parts[i] = base64url_encode(&arena, sasl_take_field(&rest, '\n'));
    }
    validate(&arena,
             arena_format(&arena, "%.*s.%.*s.%.*s", BYTES_ARG(parts[0]), BYTES_ARG(parts[1]),
                          BYTES_ARG(parts[2])),
             keys);
    validate(&arena, (struct bytes){data, size}, keys);
    jwks_free(keys);
    arena_deinit(&arena);
    return 0;
}
