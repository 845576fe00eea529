/* base/crypto.c: the calls into OpenSSL's libcrypto.
 *
 * OpenSSL queues errors per thread, and TLS calls on the same thread would find them there. So every failure clears the queue.
 */
#include "base/crypto.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

#include "base/mem.h"

enum { COORDINATE_BYTES_MAX = 66, RSA_EXPONENT_BYTES_MAX = 8 };

struct crypto_key {
    EVP_PKEY *key;
    const struct curve *curve; /* NULL for an RSA key */
};

static const struct curve {
    const char *name;
    enum crypto_scheme scheme;
    enum crypto_hash hash;
    size_t coordinate_bytes;
} curves[] = {
    {"P-256", CRYPTO_ECDSA, CRYPTO_SHA_256, 32}, {"P-384", CRYPTO_ECDSA, CRYPTO_SHA_384, 48},
    {"P-521", CRYPTO_ECDSA, CRYPTO_SHA_512, 66}, {"Ed25519", CRYPTO_EDDSA, CRYPTO_SHA_512, 32},
    {"Ed448", CRYPTO_EDDSA, CRYPTO_SHA_512, 57},
};

static const EVP_MD *digest_of(enum crypto_hash hash)
{
    return hash == CRYPTO_SHA_256   ? EVP_sha256()
           : hash == CRYPTO_SHA_384 ? EVP_sha384()
                                    : EVP_sha512();
}

/* Never returns NULL, because OpenSSL treats a NULL key or password differently from an empty one. */
static const uint8_t *start_of(struct bytes b)
{
    return b.at == NULL ? (const uint8_t *)"" : b.at;
}

static enum err hashed(bool succeeded, enum crypto_hash hash, struct crypto_digest *out)
{
    if (!succeeded) {
        ERR_clear_error();
        return fail(ERR_NOMEM, "OpenSSL cannot compute a hash");
    }
    out->len = crypto_hash_bytes(hash);
    return OK;
}

size_t crypto_hash_bytes(enum crypto_hash hash)
{
    return hash == CRYPTO_SHA_256 ? 32 : hash == CRYPTO_SHA_384 ? 48 : 64;
}

enum err crypto_hash(enum crypto_hash hash, struct bytes data, struct crypto_digest *out)
{
    return hashed(EVP_Digest(start_of(data), data.len, out->at, NULL, digest_of(hash), NULL) == 1,
                  hash, out);
}

enum err crypto_md5(struct bytes data, uint8_t out[16])
{
    return crypto_md5_of_slices(&data, 1, out);
}

enum err crypto_md5_of_slices(const struct bytes *slices, size_t count, uint8_t out[16])
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = context != NULL && EVP_DigestInit_ex(context, EVP_md5(), NULL) == 1;

    for (size_t i = 0; i < count && ok; i++) {
        ok = EVP_DigestUpdate(context, start_of(slices[i]), slices[i].len) == 1;
    }
    ok = ok && EVP_DigestFinal_ex(context, out, NULL) == 1;
    EVP_MD_CTX_free(context);
    if (!ok) {
        ERR_clear_error();
        return fail(ERR_UNSUPPORTED, "OpenSSL cannot compute MD5");
    }
    return OK;
}

enum err crypto_hmac(enum crypto_hash hash, struct bytes key, struct bytes data,
                     struct crypto_digest *out)
{
    ASSERT(key.len <= INT32_MAX);
    return hashed(HMAC(digest_of(hash), start_of(key), (int)key.len, start_of(data), data.len,
                       out->at, NULL) != NULL,
                  hash, out);
}

enum err crypto_pbkdf2(enum crypto_hash hash, struct bytes password, struct bytes salt,
                       int32_t iterations, struct crypto_digest *out)
{
    ASSERT(iterations > 0 && password.len <= INT32_MAX && salt.len <= INT32_MAX);
    return hashed(PKCS5_PBKDF2_HMAC((const char *)start_of(password), (int)password.len,
                                    start_of(salt), (int)salt.len, iterations, digest_of(hash),
                                    (int)crypto_hash_bytes(hash), out->at) == 1,
                  hash, out);
}

bool crypto_equal(struct bytes a, struct bytes b)
{
    return a.len == b.len && CRYPTO_memcmp(a.at, b.at, a.len) == 0;
}

void crypto_wipe(void *at, size_t len)
{
    if (len > 0) {
        explicit_bzero(at, len);
    }
}

void crypto_random(struct env *env, uint8_t *to, size_t len)
{
    for (size_t at = 0; at < len; at += sizeof(uint64_t)) {
        uint64_t bits = env_random(env);
        memcpy(to + at, &bits, MIN(sizeof(bits), len - at));
    }
}

/* ---- public keys ---- */

/* Creates a key from the parameters in `builder`, and frees the builder. Returns NULL on any failure. */
static EVP_PKEY *key_from(const char *type, OSSL_PARAM_BLD *builder, bool filled)
{
    OSSL_PARAM *params = filled ? OSSL_PARAM_BLD_to_param(builder) : NULL;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    EVP_PKEY *key = NULL;

    if (params != NULL && context != NULL && EVP_PKEY_fromdata_init(context) == 1 &&
        EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, params) != 1) {
        key = NULL;
    }
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(params);
    OSSL_PARAM_BLD_free(builder);
    return key;
}

static enum err key_wrap(EVP_PKEY *key, const struct curve *curve, struct crypto_key **out)
{
    ERR_clear_error();
    if (key == NULL) {
        return fail(ERR_MALFORMED, "the numbers do not form a public key");
    }
    *out = mem_alloc(sizeof(**out));
    if (*out == NULL) {
        EVP_PKEY_free(key);
        return fail(ERR_NOMEM, "out of memory for a public key");
    }
    **out = (struct crypto_key){key, curve};
    return OK;
}

enum err crypto_key_rsa(struct bytes modulus, struct bytes exponent, struct crypto_key **out)
{
    while (modulus.len > 0 && modulus.at[0] == 0) {
        modulus = bytes_slice(modulus, 1, modulus.len);
    }
    if (modulus.len * 8 < CRYPTO_RSA_BITS_MIN || modulus.len * 8 > CRYPTO_RSA_BITS_MAX ||
        exponent.len == 0 || exponent.len > RSA_EXPONENT_BYTES_MAX) {
        return fail(ERR_MALFORMED, "an RSA key must have %d to %d bits", CRYPTO_RSA_BITS_MIN,
                    CRYPTO_RSA_BITS_MAX);
    }
    BIGNUM *n = BN_bin2bn(modulus.at, (int)modulus.len, NULL);
    BIGNUM *e = BN_bin2bn(exponent.at, (int)exponent.len, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    EVP_PKEY *key = key_from("RSA", builder,
                             n != NULL && e != NULL && builder != NULL && BN_num_bits(e) > 1 &&
                                 OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
                                 OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e) == 1);
    BN_free(n);
    BN_free(e);
    return key_wrap(key, NULL, out);
}

/* Creates an elliptic-curve key. Short coordinates are accepted, because some identity providers drop their leading zeros. */
static EVP_PKEY *point_key(const struct curve *curve, struct bytes x, struct bytes y)
{
    uint8_t point[1 + 2 * COORDINATE_BYTES_MAX] = {POINT_CONVERSION_UNCOMPRESSED};
    size_t size = curve->coordinate_bytes;

    if (x.len == 0 || x.len > size || y.len == 0 || y.len > size) {
        return NULL;
    }
    memcpy(point + 1 + size - x.len, x.at, x.len);
    memcpy(point + 1 + 2 * size - y.len, y.at, y.len);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    return key_from("EC", builder,
                    builder != NULL &&
                        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME,
                                                        curve->name, 0) == 1 &&
                        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point,
                                                         1 + 2 * size) == 1);
}

enum err crypto_key_curve(struct bytes curve, struct bytes x, struct bytes y,
                          struct crypto_key **out)
{
    for (const struct curve *c = curves; c < curves + COUNT_OF(curves); c++) {
        if (bytes_equal(curve, bytes_of(c->name))) {
            return key_wrap(
                c->scheme == CRYPTO_ECDSA
                    ? point_key(c, x, y)
                    : EVP_PKEY_new_raw_public_key_ex(NULL, c->name, NULL, start_of(x), x.len),
                c, out);
        }
    }
    return fail(ERR_MALFORMED, "the curve is not supported");
}

void crypto_key_free(struct crypto_key *key)
{
    if (key != NULL) {
        EVP_PKEY_free(key->key);
        mem_free(key);
    }
}

/* ---- signatures ---- */

static bool verify(EVP_PKEY *key, enum crypto_scheme scheme, enum crypto_hash hash,
                   struct bytes data, struct bytes signature)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    bool valid =
        context != NULL &&
        EVP_DigestVerifyInit(context, &options, scheme == CRYPTO_EDDSA ? NULL : digest_of(hash),
                             NULL, key) == 1;

    if (valid && scheme == CRYPTO_RSA_PSS) {
        valid = EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1 &&
                EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) == 1;
    }
    valid = valid && EVP_DigestVerify(context, start_of(signature), signature.len, start_of(data),
                                      data.len) == 1;
    EVP_MD_CTX_free(context);
    return valid;
}

/* Converts the signature's r and s to DER, which OpenSSL expects, and verifies it. */
static bool verify_ecdsa(const struct crypto_key *key, struct bytes data, struct bytes signature)
{
    size_t size = key->curve->coordinate_bytes;

    if (signature.len != 2 * size) {
        return false;
    }
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(signature.at, (int)size, NULL);
    BIGNUM *s = BN_bin2bn(signature.at + size, (int)size, NULL);
    uint8_t *der = NULL;
    int der_len = 0;
    if (pair != NULL && r != NULL && s != NULL && ECDSA_SIG_set0(pair, r, s) == 1) {
        der_len = i2d_ECDSA_SIG(pair, &der);
    } else {
        BN_free(r);
        BN_free(s);
    }
    bool valid = der_len > 0 && verify(key->key, CRYPTO_ECDSA, key->curve->hash, data,
                                       (struct bytes){der, (size_t)der_len});
    OPENSSL_free(der);
    ECDSA_SIG_free(pair);
    return valid;
}

bool crypto_verify(const struct crypto_key *key, enum crypto_scheme scheme, enum crypto_hash hash,
                   struct bytes data, struct bytes signature)
{
    bool valid;

    if (key->curve == NULL) {
        valid = (scheme == CRYPTO_RSA_PKCS1 || scheme == CRYPTO_RSA_PSS) &&
                verify(key->key, scheme, hash, data, signature);
    } else if (key->curve->scheme == CRYPTO_ECDSA) {
        valid = scheme == CRYPTO_ECDSA && hash == key->curve->hash &&
                verify_ecdsa(key, data, signature);
    } else {
        valid = scheme == CRYPTO_EDDSA && verify(key->key, scheme, hash, data, signature);
    }
    ERR_clear_error();
    return valid;
}
