/* base/tls_revocation.c: certificate revocation lists, for handshakes and for connections that are open already.
 *
 * HANDSHAKE  OpenSSL checks the chain. The issuer of the peer's own certificate must have a list, so that a wrong file cannot go
 *            unnoticed. An intermediate CA certificate is checked only if its issuer has a list.
 * DATES      A list applies even if it has expired. Otherwise a late renewal of the list would lock out every client and every node.
 * OPEN       A context and its replacements share one `struct tls_revocations`, which has the newest lists. An open connection
 *            compares a generation number before each read and write, and takes the lock only after a change.
 */
#include "base/tls_internal.h"

#include "base/mem.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

struct tls_revocations {
    _Atomic uint32_t references, generation;
    CRYPTO_RWLOCK *lock;
    STACK_OF(X509_CRL) * lists; /* NULL: none */
};

/* ---- loading ---- */

/* Takes ownership of `list`. */
static enum err add_list(STACK_OF(X509_CRL) * lists, X509_CRL *list)
{
    if (list == NULL) {
        return fail(ERR_USAGE, "it is damaged, or is neither PEM nor DER");
    }
    if (sk_X509_CRL_push(lists, list) <= 0) {
        X509_CRL_free(list);
        return fail(ERR_NOMEM, "out of memory");
    }
    sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(
        list)); /* otherwise the first lookup sorts it, racing with other threads */
    return OK;
}

/* Also counts the PEM blocks, because OpenSSL silently skips some damaged ones. The certificates on a skipped list would then be
 * accepted. */
static enum err parse_pem(struct bytes content, STACK_OF(X509_CRL) * lists)
{
    struct bytes mark = BYTES("-----BEGIN X509 CRL-----");
    const uint8_t *at, *end = content.at + content.len;
    enum err e = OK;

    for (at = memmem(content.at, content.len, mark.at, mark.len); e == OK && at != NULL;) {
        const uint8_t *next = memmem(at + 1, (size_t)(end - at - 1), mark.at, mark.len);
        BIO *bio = BIO_new_mem_buf(at, (int)((next == NULL ? end : next) - at));

        e = bio == NULL ? fail(ERR_NOMEM, "out of memory")
                        : add_list(lists, PEM_read_bio_X509_CRL(bio, NULL, NULL, (char[]){""}));
        BIO_free(bio);
        at = next;
    }
    return e;
}

enum err tls_crl_parse(struct bytes content, STACK_OF(X509_CRL) * lists)
{
    const uint8_t *at = content.at;

    if (content.len == 0) {
        return fail(ERR_USAGE, "the file is empty");
    }
    TRY(parse_pem(content, lists));
    for (bool is_der = sk_X509_CRL_num(lists) == 0; is_der && at < content.at + content.len;) {
        TRY(add_list(lists, d2i_X509_CRL(NULL, &at, content.at + content.len - at)));
    }
    return OK;
}

/* Verifies the list's signature at load time, because a bad list would fail every handshake. If the list's issuer is not in the
 * trust store, the signature is verified only during handshakes. */
static enum err check_signature(X509_CRL *list, const STACK_OF(X509) * trusted)
{
    bool is_named = false;

    for (int i = 0; i < sk_X509_num(trusted); i++) {
        X509 *x = sk_X509_value(trusted, i);

        if (X509_NAME_cmp(X509_get_subject_name(x), X509_CRL_get_issuer(list)) != 0) {
            continue;
        }
        if (X509_CRL_verify(list, X509_get0_pubkey(x)) == 1) {
            return (X509_get_key_usage(x) & KU_CRL_SIGN) != 0
                       ? OK
                       : fail(ERR_USAGE, "its authority's certificate lacks the key usage cRLSign");
        }
        is_named = true;
    }
    return is_named ? fail(ERR_USAGE, "its signature is not that of the trusted authority") : OK;
}

static bool is_listed(const STACK_OF(X509_CRL) * lists, const STACK_OF(X509) * chain)
{
    X509_REVOKED *entry;

    for (int i = 0; i < sk_X509_CRL_num(lists); i++) {
        for (int k = 0; k < sk_X509_num(chain); k++) {
            if (X509_CRL_get0_by_cert(sk_X509_CRL_value(lists, i), &entry,
                                      sk_X509_value(chain, k)) == 1) {
                return true;
            }
        }
    }
    return false;
}

static int tolerate(int is_valid, X509_STORE_CTX *verification)
{
    int error = X509_STORE_CTX_get_error(verification);
    bool is_authority = X509_STORE_CTX_get_error_depth(verification) > 0 ||
                        sk_X509_num(X509_STORE_CTX_get0_chain(verification)) == 1;

    if (!is_valid &&
        (error == X509_V_ERR_CRL_HAS_EXPIRED || error == X509_V_ERR_CRL_NOT_YET_VALID ||
         (error == X509_V_ERR_UNABLE_TO_GET_CRL && is_authority))) {
        X509_STORE_CTX_set_error(verification, X509_V_OK);
        return 1;
    }
    return is_valid;
}

/* OpenSSL alone would accept a revoked intermediate authority that is in the trust store, because the chain ends there. */
static int verify_chain(X509_STORE_CTX *verification, void *lists)
{
    X509_STORE_CTX_set_verify_cb(verification, tolerate);
    X509_STORE_CTX_set_flags(verification, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    X509_STORE_CTX_set0_crls(verification, lists);
    if (X509_verify_cert(verification) != 1) {
        return 0;
    }
    if (is_listed(lists, X509_STORE_CTX_get0_chain(verification))) {
        X509_STORE_CTX_set_error(verification, X509_V_ERR_CERT_REVOKED);
        return 0;
    }
    return 1;
}

int tls_verify(const struct tls_context *c, X509_STORE_CTX *verification)
{
    return c->lists == NULL ? X509_verify_cert(verification) : verify_chain(verification, c->lists);
}

const char *tls_verify_reason(long result)
{
    return result == X509_V_ERR_UNABLE_TO_GET_CRL
               ? "there is no revocation list of the certificate's issuer"
               : X509_verify_cert_error_string(result);
}

enum err tls_crl_load(struct env *e, struct tls_context *c, struct bytes path,
                      const STACK_OF(X509) * trusted)
{
    struct buf content;

    if ((c->lists = sk_X509_CRL_new_null()) == NULL) {
        return fail(ERR_NOMEM, "out of memory for revocation lists");
    }
    buf_init(&content, TLS_STORE_BYTES_MAX);
    enum err result = tls_file_read(e, path, &content);
    result = result == OK ? tls_crl_parse(buf_view(&content), c->lists) : result;
    buf_deinit(&content);
    for (int i = 0; result == OK && i < sk_X509_CRL_num(c->lists); i++) {
        result = check_signature(sk_X509_CRL_value(c->lists, i), trusted);
    }
    if (result != OK) {
        return fail(result == ERR_NOMEM ? result : ERR_USAGE,
                    "cannot use the revocation list %.*s: %s", BYTES_ARG(path), err_reason());
    }
    SSL_CTX_set_cert_verify_callback(c->native, verify_chain, c->lists);
    return OK;
}

int64_t tls_context_crl_expiry_ms(const struct tls_context *c)
{
    int64_t first_ms = 0;

    for (int i = 0; i < sk_X509_CRL_num(c->lists); i++) {
        const ASN1_TIME *next = X509_CRL_get0_nextUpdate(sk_X509_CRL_value(c->lists, i));
        int64_t ms = next == NULL ? 0 : tls_time_ms(next);

        first_ms = first_ms == 0 || (ms != 0 && ms < first_ms) ? ms : first_ms;
    }
    return first_ms;
}

/* ---- open connections ---- */

enum err tls_revocations_init(struct tls_context *c)
{
    struct tls_revocations *r = c->revocations = mem_zalloc(1, sizeof(*r));

    if (r != NULL) {
        atomic_init(&r->references, 1);
        r->lock = CRYPTO_THREAD_lock_new();
    }
    return r == NULL || r->lock == NULL ? fail(ERR_NOMEM, "out of memory for TLS") : OK;
}

static void revocations_unref(struct tls_revocations *r)
{
    if (r != NULL && atomic_fetch_sub(&r->references, 1) == 1) {
        sk_X509_CRL_pop_free(r->lists, X509_CRL_free);
        CRYPTO_THREAD_lock_free(r->lock);
        mem_free(r);
    }
}

void tls_revocations_deinit(struct tls_context *c)
{
    sk_X509_CRL_pop_free(c->lists, X509_CRL_free);
    revocations_unref(c->revocations);
}

enum err tls_context_replaces(struct tls_context *next, const struct tls_context *old)
{
    struct tls_revocations *r = old->revocations;
    STACK_OF(X509_CRL) *lists = next->lists == NULL ? NULL : sk_X509_CRL_dup(next->lists);

    if ((next->lists != NULL && lists == NULL) || CRYPTO_THREAD_write_lock(r->lock) != 1) {
        sk_X509_CRL_free(lists);
        return fail(ERR_NOMEM, "out of memory for revocation lists");
    }
    for (int i = 0; i < sk_X509_CRL_num(lists); i++) {
        (void)X509_CRL_up_ref(sk_X509_CRL_value(lists, i));
    }
    STACK_OF(X509_CRL) *replaced = r->lists;
    r->lists = lists;
    next->generation = atomic_fetch_add(&r->generation, 1) + 1;
    (void)CRYPTO_THREAD_unlock(r->lock);
    sk_X509_CRL_pop_free(replaced, X509_CRL_free);
    atomic_fetch_add(&r->references, 1);
    revocations_unref(next->revocations);
    next->revocations = r;
    return OK;
}

bool tls_peer_is_revoked(const struct tls_context *c, const SSL *ssl, uint32_t *checked_generation)
{
    struct tls_revocations *r = c->revocations;
    uint32_t generation = atomic_load(&r->generation);

    if (generation == *checked_generation || CRYPTO_THREAD_read_lock(r->lock) != 1) {
        return false;
    }
    bool is_revoked = is_listed(r->lists, SSL_get0_verified_chain(ssl));
    (void)CRYPTO_THREAD_unlock(r->lock);
    *checked_generation = generation;
    return is_revoked;
}
