/* base/crypto.h: hashes, key derivation and signature checks, computed by OpenSSL.
 *
 * Any thread may call these functions. A hash fails only if OpenSSL runs out of memory (ERR_NOMEM). Random bytes come from env,
 * so a simulation can repeat them.
 */
#pragma once

#include "base/bytes.h"
#include "base/env.h"

enum crypto_hash { CRYPTO_SHA_256, CRYPTO_SHA_384, CRYPTO_SHA_512 };
enum { CRYPTO_DIGEST_BYTES_MAX = 64 };

struct crypto_digest {
    uint8_t at[CRYPTO_DIGEST_BYTES_MAX];
    size_t len;
};

static inline struct bytes crypto_digest_view(const struct crypto_digest *d)
{
    return (struct bytes){d->at, d->len};
}

size_t crypto_hash_bytes(enum crypto_hash hash);
enum err crypto_hash(enum crypto_hash hash, struct bytes data, struct crypto_digest *out);
/* MD5 is not secure, so use it only where an external protocol requires it. Returns ERR_UNSUPPORTED if OpenSSL's
 * configuration forbids MD5. */
enum err crypto_md5(struct bytes data, uint8_t out[16]);
/* Like crypto_md5(), for the concatenation of the slices. */
enum err crypto_md5_of_slices(const struct bytes *slices, size_t count, uint8_t out[16]);
enum err crypto_hmac(enum crypto_hash hash, struct bytes key, struct bytes data,
                     struct crypto_digest *out);
/* PBKDF2 with one block of output. It takes about a millisecond per 2,000 iterations, so do not call it from a core. */
enum err crypto_pbkdf2(enum crypto_hash hash, struct bytes password, struct bytes salt,
                       int32_t iterations, struct crypto_digest *out);

/* Compares in a time that depends only on the lengths. */
bool crypto_equal(struct bytes a, struct bytes b);
/* Overwrites a secret with zeros, in a way that the compiler cannot remove. */
void crypto_wipe(void *at, size_t len);
void crypto_random(struct env *env, uint8_t *to, size_t len);

/* ---- signatures ---- */

/* A public key. It is immutable, so threads may share it. */
struct crypto_key;

enum crypto_scheme { CRYPTO_RSA_PKCS1, CRYPTO_RSA_PSS, CRYPTO_ECDSA, CRYPTO_EDDSA };
enum { CRYPTO_RSA_BITS_MIN = 2048, CRYPTO_RSA_BITS_MAX = 8192 };

/* Creates an RSA key from big-endian numbers. Fails with ERR_MALFORMED if they are not a valid key, or if the key size is out of
 * bounds. */
enum err crypto_key_rsa(struct bytes modulus, struct bytes exponent, struct crypto_key **out);
/* `curve` is P-256, P-384 or P-521 with both coordinates, or Ed25519 or Ed448 with only x. */
enum err crypto_key_curve(struct bytes curve, struct bytes x, struct bytes y,
                          struct crypto_key **out);
/* `key` may be NULL. */
void crypto_key_free(struct crypto_key *key);

/* Returns true if the signature is valid. Returns false if it is not, or if the key type does not match the scheme.
 * An ECDSA signature is r followed by s, and the key's curve must be the one that RFC 7518 pairs with the hash.
 * EdDSA ignores `hash`. */
bool crypto_verify(const struct crypto_key *key, enum crypto_scheme scheme, enum crypto_hash hash,
                   struct bytes data, struct bytes signature);
