/* base/tls_inspect.c: reads a context's own certificate, and tests whether a peer would accept it.
 *
 * Nothing here uses the network, so a broker can test a certificate before any peer sees it.
 */
#include "base/tls_internal.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

enum { HANDSHAKE_ROUNDS_MAX = 32, MS_PER_S = 1000, SECONDS_PER_DAY = 24 * 60 * 60 };

/* ---- certificate fields ---- */

int64_t tls_time_ms(const ASN1_TIME *time)
{
    struct tm epoch = {.tm_year = 70, .tm_mday = 1}, parts;
    int days = 0, seconds = 0;

    if (ASN1_TIME_to_tm(time, &parts) != 1 ||
        OPENSSL_gmtime_diff(&days, &seconds, &epoch, &parts) != 1) {
        return 0;
    }
    return ((int64_t)days * SECONDS_PER_DAY + seconds) * MS_PER_S;
}

void tls_context_certificate(const struct tls_context *c, struct tls_certificate *out)
{
    const X509 *x = SSL_CTX_get0_certificate(c->native);
    struct buf subject;

    *out = (struct tls_certificate){0};
    if (x == NULL) {
        return;
    }
    buf_init(&subject, sizeof(out->subject) - 1);
    (void)tls_subject(x, &subject); /* a subject that is too long is truncated */
    if (subject.len > 0) {
        memcpy(out->subject, subject.at, subject.len);
    }
    buf_deinit(&subject);
    out->not_before_ms = tls_time_ms(X509_get0_notBefore(x));
    out->not_after_ms = tls_time_ms(X509_get0_notAfter(x));
}

static GENERAL_NAMES *names_of(const struct tls_context *c)
{
    const X509 *x = SSL_CTX_get0_certificate(c->native);

    return x == NULL ? NULL : X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL);
}

bool tls_context_keeps_names(const struct tls_context *old, const struct tls_context *next)
{
    GENERAL_NAMES *before = names_of(old), *after = names_of(next);
    bool found = true;

    for (int i = 0; found && i < sk_GENERAL_NAME_num(before); i++) {
        found = false;
        for (int j = 0; !found && j < sk_GENERAL_NAME_num(after); j++) {
            found = GENERAL_NAME_cmp(sk_GENERAL_NAME_value(before, i),
                                     sk_GENERAL_NAME_value(after, j)) == 0;
        }
    }
    GENERAL_NAMES_free(before);
    GENERAL_NAMES_free(after);
    return found;
}

bool tls_context_has_host(const struct tls_context *c, const char *host)
{
    X509 *x = SSL_CTX_get0_certificate(c->native);
    int by_address = x == NULL ? 0 : X509_check_ip_asc(x, host, 0); /* < 0: not an IP */
    bool found = by_address < 0
                     ? X509_check_host(x, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) == 1
                     : by_address == 1;

    ERR_clear_error();
    return found;
}

enum err tls_context_trusts_itself(struct env *e, const struct tls_context *client)
{
    X509 *x = SSL_CTX_get0_certificate(client->native);
    STACK_OF(X509) *chain = NULL;

    if (x == NULL) {
        return fail(ERR_USAGE, "there is no certificate");
    }
    X509_STORE_CTX *v = X509_STORE_CTX_new();
    enum err result = OK;
    (void)SSL_CTX_get0_chain_certs(client->native, &chain);
    if (v == NULL ||
        X509_STORE_CTX_init(v, SSL_CTX_get_cert_store(client->native), x, chain) != 1 ||
        X509_STORE_CTX_set_default(v, "ssl_client") != 1) {
        result = fail(ERR_NOMEM, "out of memory for a certificate check");
    } else {
        X509_STORE_CTX_set_flags(v,
                                 X509_VERIFY_PARAM_get_flags(SSL_CTX_get0_param(client->native)));
        X509_STORE_CTX_set_time(v, 0, (time_t)(env_wall_ms(e) / MS_PER_S));
        if (tls_verify(client, v) != 1) {
            result = fail(ERR_USAGE, "%s", tls_verify_reason(X509_STORE_CTX_get_error(v)));
        }
    }
    X509_STORE_CTX_free(v);
    ERR_clear_error();
    return result;
}

/* ---- a handshake in memory ---- */

static enum err run_handshake(SSL *const sides[2])
{
    for (int round = 0; round < HANDSHAKE_ROUNDS_MAX; round++) {
        SSL *ssl = sides[round % 2];
        int result = SSL_do_handshake(ssl);

        if (result != 1 && SSL_get_error(ssl, result) != SSL_ERROR_WANT_READ &&
            SSL_get_error(ssl, result) != SSL_ERROR_WANT_WRITE) {
            long verified = SSL_get_verify_result(ssl);

            return fail(ERR_USAGE, "%s",
                        verified != X509_V_OK ? tls_verify_reason(verified) : tls_library_reason());
        }
        if (SSL_is_init_finished(sides[0]) && SSL_is_init_finished(sides[1])) {
            return OK;
        }
    }
    return fail(ERR_USAGE, "the handshake does not finish");
}

enum err tls_contexts_agree(struct env *e, struct tls_context *client, struct tls_context *server)
{
    SSL *const sides[2] = {SSL_new(client->native), SSL_new(server->native)};
    BIO *ends[2];
    enum err result;

    if (sides[0] == NULL || sides[1] == NULL || BIO_new_bio_pair(&ends[0], 0, &ends[1], 0) != 1) {
        result = fail(ERR_NOMEM, "out of memory for a TLS handshake");
    } else {
        for (int i = 0; i < 2; i++) {
            SSL_set_bio(sides[i], ends[i], ends[i]);
            X509_VERIFY_PARAM_set_time(SSL_get0_param(sides[i]),
                                       (time_t)(env_wall_ms(e) / MS_PER_S));
        }
        SSL_set_connect_state(sides[0]);
        SSL_set_accept_state(sides[1]);
        result = run_handshake(sides);
    }
    SSL_free(sides[0]);
    SSL_free(sides[1]);
    ERR_clear_error();
    return result;
}
