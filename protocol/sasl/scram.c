/* protocol/sasl/scram.c: the four messages of SCRAM and the arithmetic behind them.
 *
 * Both sides sign the messages exactly as they were sent. librdkafka before 2.6.1 repeats its own nonce at the front of the final
 * one. That is accepted, because the signed text still contains the server's nonce.
 */
#include "protocol/sasl/scram.h"

#include "base/base64.h"
#include "base/text.h"

enum { SCRAM_TYPE_SHA_256 = 1, SCRAM_TYPE_SHA_512 = 2 };

int8_t scram_type(enum sasl_mechanism mechanism)
{
    ASSERT(sasl_is_scram(mechanism));
    return mechanism == SASL_SCRAM_SHA_256 ? SCRAM_TYPE_SHA_256 : SCRAM_TYPE_SHA_512;
}

enum sasl_mechanism scram_mechanism(int8_t type)
{
    return type == SCRAM_TYPE_SHA_256   ? SASL_SCRAM_SHA_256
           : type == SCRAM_TYPE_SHA_512 ? SASL_SCRAM_SHA_512
                                        : SASL_MECHANISM_COUNT;
}

enum crypto_hash scram_hash(enum sasl_mechanism mechanism)
{
    ASSERT(sasl_is_scram(mechanism));
    return mechanism == SASL_SCRAM_SHA_256 ? CRYPTO_SHA_256 : CRYPTO_SHA_512;
}

void scram_make_printable(uint8_t *at, size_t len)
{
    static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyz";

    for (size_t i = 0; i < len; i++) {
        at[i] = (uint8_t)digits[at[i] % (sizeof(digits) - 1)];
    }
}

struct bytes scram_random(struct env *env, struct arena *a)
{
    uint8_t text[SCRAM_RANDOM_BYTES];

    crypto_random(env, text, sizeof(text));
    scram_make_printable(text, sizeof(text));
    return arena_copy(a, (struct bytes){text, sizeof(text)});
}

/* ---- keys ---- */

static enum err derive_keys(enum crypto_hash hash, struct bytes salted_password,
                            struct scram_credential *c, struct crypto_digest *client_key)
{
    TRY(crypto_hmac(hash, salted_password, BYTES("Client Key"), client_key));
    TRY(crypto_hash(hash, crypto_digest_view(client_key), &c->stored_key));
    return crypto_hmac(hash, salted_password, BYTES("Server Key"), &c->server_key);
}

static enum err derive_from_password(enum crypto_hash hash, struct bytes password,
                                     struct scram_credential *c, struct crypto_digest *client_key)
{
    struct crypto_digest salted;

    TRY(crypto_pbkdf2(hash, password, c->salt, c->iterations, &salted));
    enum err e = derive_keys(hash, crypto_digest_view(&salted), c, client_key);
    crypto_wipe(&salted, sizeof(salted));
    return e;
}

enum err scram_keys_from_salted(enum sasl_mechanism mechanism, struct bytes salted_password,
                                struct scram_credential *c)
{
    struct crypto_digest client_key;
    enum err e = derive_keys(scram_hash(mechanism), salted_password, c, &client_key);

    crypto_wipe(&client_key, sizeof(client_key));
    return e;
}

enum err scram_keys_from_password(enum sasl_mechanism mechanism, struct bytes password,
                                  struct scram_credential *c)
{
    struct crypto_digest client_key;
    enum err e = derive_from_password(scram_hash(mechanism), password, c, &client_key);

    crypto_wipe(&client_key, sizeof(client_key));
    return e;
}

static enum err enough_memory(const struct arena *a)
{
    return a->exhausted ? fail(ERR_NOMEM, "the SASL message is too large") : OK;
}

/* Turns a client key into the proof, or a proof into the client key. It also computes the server's signature. */
static enum err apply_signature(struct scram_exchange *x, struct bytes final_without_proof,
                                struct crypto_digest *key)
{
    enum crypto_hash hash = scram_hash(x->mechanism);
    struct crypto_digest signature;
    struct bytes text = arena_format(x->arena, "%.*s,%.*s,%.*s", BYTES_ARG(x->client_first_bare),
                                     BYTES_ARG(x->server_first), BYTES_ARG(final_without_proof));

    TRY(enough_memory(x->arena));
    TRY(crypto_hmac(hash, crypto_digest_view(&x->credential.stored_key), text, &signature));
    ASSERT(key->len == signature.len);
    for (size_t i = 0; i < key->len; i++) {
        key->at[i] ^= signature.at[i];
    }
    return crypto_hmac(hash, crypto_digest_view(&x->credential.server_key), text,
                       &x->server_signature);
}

/* ---- attributes ---- */

/* Copies a message, so that its fields outlive the request. */
static enum err keep(struct scram_exchange *x, struct bytes message, struct bytes *out)
{
    if (message.len == 0 || bytes_find(message, 0) >= 0 || !text_is_utf8(message)) {
        return fail(ERR_MALFORMED, "the SCRAM message is empty or is not text");
    }
    *out = arena_copy(x->arena, message);
    return enough_memory(x->arena);
}

static enum err take_attribute(struct bytes *rest, char name, struct bytes *value)
{
    struct bytes field = sasl_take_field(rest, ',');

    if (field.len < 3 || field.at[0] != (uint8_t)name || field.at[1] != '=') {
        return fail(ERR_MALFORMED, "the SASL message lacks the attribute '%c'", name);
    }
    *value = bytes_slice(field, 2, field.len);
    return OK;
}

static enum err unescape_name(struct arena *a, struct bytes name, struct bytes *out)
{
    uint8_t *to = arena_alloc(a, name.len);
    size_t len = 0;

    if (to == NULL) {
        return fail(ERR_NOMEM, "the SASL message is too large");
    }
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.at[i];
        if (c == '=') {
            struct bytes escape = bytes_slice(name, i, 3);
            c = bytes_equal(escape, BYTES("=2C")) ? ',' : '=';
            if (c == '=' && !bytes_equal(escape, BYTES("=3D"))) {
                return fail(ERR_MALFORMED, "a user name has an invalid escape");
            }
            i += 2;
        }
        to[len++] = c;
    }
    *out = (struct bytes){to, len};
    return OK;
}

static struct bytes escape_name(struct arena *a, struct bytes name)
{
    uint8_t *to = arena_array(a, name.len, 3);
    size_t len = 0;

    for (size_t i = 0; to != NULL && i < name.len; i++) {
        struct bytes part = name.at[i] == ','   ? BYTES("=2C")
                            : name.at[i] == '=' ? BYTES("=3D")
                                                : bytes_slice(name, i, 1);
        memcpy(to + len, part.at, part.len);
        len += part.len;
    }
    return to == NULL ? BYTES("") : (struct bytes){to, len};
}

enum err sasl_read_gs2_header(struct arena *a, struct bytes *message, struct bytes *name)
{
    if (!bytes_equal(sasl_take_field(message, ','), BYTES("n"))) {
        return fail(ERR_MALFORMED, "the SASL message does not start with 'n,'");
    }
    if (bytes_starts_with(*message, BYTES(","))) {
        *message = bytes_slice(*message, 1, message->len);
        *name = BYTES("");
        return OK;
    }
    TRY(take_attribute(message, 'a', name));
    return unescape_name(a, *name, name);
}

/* ---- client ---- */

enum err scram_client_first(struct scram_exchange *x, struct bytes nonce, struct bytes *out)
{
    struct bytes name = escape_name(x->arena, x->username);

    TRY(enough_memory(x->arena));
    *out = arena_format(x->arena, "n,,n=%.*s,r=%.*s%s", BYTES_ARG(name), BYTES_ARG(nonce),
                        x->delegation_token ? ",tokenauth=true" : "");
    x->client_first_bare = bytes_slice(*out, strlen("n,,"), out->len);
    x->client_nonce = nonce;
    return enough_memory(x->arena);
}

static enum err read_server_first(struct scram_exchange *x, struct bytes rest)
{
    struct bytes salt = BYTES_NULL, count = BYTES_NULL;
    int64_t iterations = 0;

    TRY(take_attribute(&rest, 'r', &x->nonce));
    TRY(take_attribute(&rest, 's', &salt));
    TRY(take_attribute(&rest, 'i', &count));
    if (!bytes_starts_with(x->nonce, x->client_nonce) || x->nonce.len == x->client_nonce.len) {
        return fail(ERR_MALFORMED, "the server's SCRAM nonce does not extend the client's");
    }
    if (bytes_to_i64(count, &iterations) != OK || iterations < SCRAM_ITERATIONS_MIN ||
        iterations > SCRAM_ITERATIONS_MAX) {
        return fail(ERR_MALFORMED, "the server's SCRAM iteration count is not between %d and %d",
                    SCRAM_ITERATIONS_MIN, SCRAM_ITERATIONS_MAX);
    }
    x->credential.iterations = (int32_t)iterations;
    return base64_decode(x->arena, salt, &x->credential.salt);
}

enum err scram_client_final(struct scram_exchange *x, struct bytes server_first,
                            struct bytes password, struct bytes *out)
{
    struct crypto_digest key;

    TRY(keep(x, server_first, &x->server_first));
    TRY(read_server_first(x, x->server_first));
    struct bytes head = arena_format(x->arena, "c=biws,r=%.*s", BYTES_ARG(x->nonce));
    TRY(enough_memory(x->arena));
    TRY(derive_from_password(scram_hash(x->mechanism), password, &x->credential, &key));
    TRY(apply_signature(x, head, &key));
    struct bytes proof = base64_encode(x->arena, crypto_digest_view(&key));
    TRY(enough_memory(x->arena));
    *out = arena_format(x->arena, "%.*s,p=%.*s", BYTES_ARG(head), BYTES_ARG(proof));
    return enough_memory(x->arena);
}

enum err scram_client_verify(struct scram_exchange *x, struct bytes server_final)
{
    struct bytes signature = BYTES_NULL;

    ASSERT(x->server_signature.len > 0);
    TRY(take_attribute(&server_final, 'v', &signature));
    TRY(base64_decode(x->arena, signature, &signature));
    if (!crypto_equal(signature, crypto_digest_view(&x->server_signature))) {
        return fail(ERR_MALFORMED, "the server does not know this user's SCRAM credential");
    }
    return OK;
}

/* ---- server ---- */

enum err scram_server_read_first(struct scram_exchange *x, struct bytes client_first)
{
    struct bytes rest = BYTES_NULL, acting_as = BYTES_NULL, name = BYTES_NULL;

    TRY(keep(x, client_first, &rest));
    x->gs2_header = rest;
    TRY(sasl_read_gs2_header(x->arena, &rest, &acting_as));
    x->gs2_header.len -= rest.len;
    x->client_first_bare = rest;
    TRY(take_attribute(&rest, 'n', &name));
    TRY(unescape_name(x->arena, name, &x->username));
    TRY(take_attribute(&rest, 'r', &x->client_nonce));
    while (rest.at != NULL) {
        x->delegation_token |=
            bytes_equal_ignoring_case(sasl_take_field(&rest, ','), BYTES("tokenauth=true"));
    }
    if (acting_as.len > 0 && !bytes_equal(acting_as, x->username)) {
        return fail(ERR_USAGE, "the authorization id differs from the user name");
    }
    return OK;
}

enum err scram_server_first(struct scram_exchange *x, const struct scram_credential *credential,
                            struct bytes nonce, struct bytes *out)
{
    struct bytes salt = base64_encode(x->arena, credential->salt);

    TRY(enough_memory(x->arena));
    x->credential = *credential;
    x->credential.salt = BYTES_NULL; /* do not keep a pointer to the caller's salt */
    *out = x->server_first =
        arena_format(x->arena, "r=%.*s%.*s,s=%.*s,i=%" PRId32, BYTES_ARG(x->client_nonce),
                     BYTES_ARG(nonce), BYTES_ARG(salt), credential->iterations);
    x->nonce = bytes_slice(*out, strlen("r="), x->client_nonce.len + nonce.len);
    return enough_memory(x->arena);
}

static bool nonce_matches(const struct scram_exchange *x, struct bytes nonce)
{
    if (nonce.len > x->nonce.len && bytes_starts_with(nonce, x->client_nonce)) {
        nonce = bytes_slice(nonce, x->client_nonce.len, nonce.len);
    }
    return bytes_equal(nonce, x->nonce);
}

/* The attribute "c" must repeat the GS2 header of the first message (RFC 5802, section 5.1). franz-go sends "n,," even if its header
 * had an authorization id. This is accepted, because the id can only be the user's own name, so both headers mean the same. */
static enum err check_channel_binding(struct scram_exchange *x, struct bytes value)
{
    enum err e = base64_decode(x->arena, value, &value);

    if (e == ERR_NOMEM ||
        (e == OK && (bytes_equal(value, x->gs2_header) || bytes_equal(value, BYTES("n,,"))))) {
        return e;
    }
    return fail(ERR_MALFORMED,
                "the channel binding of the final SCRAM message differs from the first message");
}

enum err scram_server_final(struct scram_exchange *x, struct bytes client_final, struct bytes *out)
{
    struct bytes rest = BYTES_NULL, value = BYTES_NULL;
    struct crypto_digest key = {.len = crypto_hash_bytes(scram_hash(x->mechanism))}, stored;

    ASSERT(x->server_first.len > 0);
    TRY(keep(x, client_final, &rest));
    TRY(take_attribute(&rest, 'c', &value));
    TRY(check_channel_binding(x, value));
    TRY(take_attribute(&rest, 'r', &value));
    if (!nonce_matches(x, value)) {
        return fail(ERR_MALFORMED, "the client's final SCRAM message has the wrong nonce");
    }
    while (bytes_find(rest, ',') >= 0) {
        (void)sasl_take_field(&rest, ','); /* skip an extension */
    }
    size_t proof_field_len = rest.len;
    TRY(take_attribute(&rest, 'p', &value));
    TRY(base64_decode(x->arena, value, &value));
    if (value.len != key.len) {
        return fail(ERR_MALFORMED, "the SCRAM proof has the wrong length");
    }
    memcpy(key.at, value.at, key.len);
    TRY(apply_signature(x, bytes_slice(client_final, 0, client_final.len - proof_field_len - 1),
                        &key));
    enum err e = crypto_hash(scram_hash(x->mechanism), crypto_digest_view(&key), &stored);
    crypto_wipe(&key, sizeof(key));
    TRY(e);
    if (!crypto_equal(crypto_digest_view(&stored), crypto_digest_view(&x->credential.stored_key))) {
        return fail(ERR_USAGE, "wrong password");
    }
    value = base64_encode(x->arena, crypto_digest_view(&x->server_signature));
    TRY(enough_memory(x->arena));
    *out = arena_format(x->arena, "v=%.*s", BYTES_ARG(value));
    return enough_memory(x->arena);
}
