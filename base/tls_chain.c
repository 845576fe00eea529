/* base/tls_chain.c: chooses the certificates that a context presents, from a key store that may list more, in any order.
 *
 * The best path to a root comes first, as TLS 1.2 demands. Cross certificates and renewals follow, so that a peer can build another
 * path: to another root, or after a certificate of the first path has expired.
 */
#include "base/tls_internal.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

enum { CHAIN_LENGTH_MAX = 10 }; /* Java rejects longer chains */

enum validity { TOO_WEAK, EXPIRED, NOT_YET_VALID, VALID };

struct chain {
    SSL_CTX *ctx; /* the context that will get the chain */
    const struct tls_store *store;
    int64_t now_ms;
    X509 *at[CHAIN_LENGTH_MAX]; /* borrowed from the store */
    int len;
};

/* OpenSSL refuses to send a key or a signature that is below its security level, such as SHA-1. */
static bool is_too_weak(const struct chain *c, X509 *x)
{
    bool is_refused = SSL_CTX_add1_chain_cert(c->ctx, x) != 1;

    (void)SSL_CTX_clear_chain_certs(c->ctx);
    return is_refused;
}

static enum validity validity_of(const struct chain *c, X509 *x)
{
    if (is_too_weak(c, x)) {
        return TOO_WEAK;
    }
    return tls_time_ms(X509_get0_notAfter(x)) < c->now_ms    ? EXPIRED
           : tls_time_ms(X509_get0_notBefore(x)) > c->now_ms ? NOT_YET_VALID
                                                             : VALID;
}

static bool is_root(X509 *x)
{
    return X509_self_signed(x, 0) == 1;
}

/* Returns true if `x` is a better issuer than `best`. Validity decides first. Next, a cross certificate beats the root with the same
 * key, because a peer that trusts that root needs neither. Of two renewals, the later expiry wins. Otherwise the store's order
 * decides. */
static bool is_better(const struct chain *c, X509 *x, X509 *best)
{
    if (best == NULL || validity_of(c, x) != validity_of(c, best)) {
        return best == NULL || validity_of(c, x) > validity_of(c, best);
    }
    if (is_root(x) != is_root(best)) {
        return is_root(best);
    }
    return X509_issuer_name_cmp(x, best) == 0 && X509_subject_name_cmp(x, best) == 0 &&
           ASN1_TIME_compare(X509_get0_notAfter(x), X509_get0_notAfter(best)) > 0;
}

/* The best certificate that has signed `x` and is not in the chain yet; NULL if there is none. */
static X509 *next_issuer(const struct chain *c, X509 *x)
{
    X509 *best = NULL;

    for (int i = 0; !is_root(x) && i < sk_X509_num(c->store->certificates); i++) {
        X509 *candidate = sk_X509_value(c->store->certificates, i);
        bool is_new = true;

        for (int k = 0; k < c->len; k++) {
            is_new = is_new && X509_cmp(c->at[k], candidate) != 0;
        }
        if (is_new && X509_check_issued(candidate, x) == X509_V_OK &&
            is_better(c, candidate, best) && X509_verify(x, X509_get0_pubkey(candidate)) == 1) {
            best = candidate;
        }
    }
    return best;
}

/* Adds the issuers to the chain. A weak certificate causes an error only if the preferred path to a root needs it. A weak root is
 * left out, because peers never need to be sent a root. */
static void add_issuers(struct chain *c)
{
    X509 *x;

    while (c->len < CHAIN_LENGTH_MAX && (x = next_issuer(c, c->at[c->len - 1])) != NULL &&
           !(is_root(x) && is_too_weak(c, x))) {
        c->at[c->len++] = x;
    }
    for (int i = 0; i < c->len; i++) {
        while (c->len < CHAIN_LENGTH_MAX && (x = next_issuer(c, c->at[i])) != NULL &&
               validity_of(c, x) > EXPIRED) {
            c->at[c->len++] = x;
        }
    }
}

enum err tls_chain_use(SSL_CTX *ctx, const struct tls_store *store, int64_t now_ms)
{
    struct chain c = {.ctx = ctx, .store = store, .now_ms = now_ms, .len = 1};

    if (store->key == NULL) {
        return fail(ERR_USAGE, "the key store has no private key");
    }
    for (int i = 0; i < sk_X509_num(store->certificates); i++) {
        X509 *x = sk_X509_value(store->certificates, i);

        if (X509_check_private_key(x, store->key) == 1 &&
            (c.at[0] == NULL || validity_of(&c, x) > validity_of(&c, c.at[0]))) {
            c.at[0] = x;
        }
    }
    if (c.at[0] == NULL) {
        return fail(ERR_USAGE, "the key store has no certificate that matches its private key");
    }
    add_issuers(&c);
    ERR_clear_error();
    bool used =
        SSL_CTX_use_certificate(ctx, c.at[0]) == 1 && SSL_CTX_use_PrivateKey(ctx, store->key) == 1;
    for (int i = 1; used && i < c.len; i++) {
        used = SSL_CTX_add1_chain_cert(ctx, c.at[i]) == 1;
    }
    return used ? OK : fail(ERR_USAGE, "cannot use the key store: %s", tls_library_reason());
}
