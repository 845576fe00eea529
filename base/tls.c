/* base/tls.c: builds OpenSSL contexts from Kafka's settings.
 *
 * PROTOCOLS  TLS 1.2 and 1.3. Older versions in ssl.enabled.protocols are skipped, as current Java does.
 * CIPHERS    The server chooses. By default AES-128-GCM comes first because it is the fastest, unless the client prefers ChaCha20,
 *            which means that it has no AES instructions.
 * TRUST      As in Java, every certificate of the trust store is an anchor, also one that is not self-signed.
 * SESSIONS   There is no resumption and no renegotiation, so every connection is verified against the current trust store.
 */
#include "base/tls.h"

#include "base/tls_internal.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#define DEFAULT_SUITES_1_3 \
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define DEFAULT_SUITES_1_2 "ECDHE+AESGCM+AES128:ECDHE+AESGCM:ECDHE+CHACHA20"

enum {
    SUITE_NAME_BYTES = 128,
    SUITES_BYTES_MAX = 16 << 10,
    CHAIN_LENGTH_MAX = 10,
    AUTHORITY_NAMES_MAX = 64, /* that a server lists in its request for a certificate */
    HANDSHAKE_ROUNDS_MAX = 32,
    MS_PER_S = 1000,
    SECONDS_PER_DAY = 24 * 60 * 60,
};

const char *tls_library_reason(void)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    ERR_clear_error();
    return reason != NULL ? reason : "unknown error";
}

/* The next element of a comma-separated list; false at the end. */
static bool next_element(struct bytes *list, struct bytes *element)
{
    while (list->len > 0) {
        ptrdiff_t comma = bytes_find(*list, ',');
        size_t len = comma < 0 ? list->len : (size_t)comma;

        *element = bytes_trim(bytes_slice(*list, 0, len));
        *list = bytes_slice(*list, len + 1, list->len);
        if (element->len > 0) {
            return true;
        }
    }
    return false;
}

/* ---- protocols and cipher suites ---- */

struct versions {
    bool v1_2, v1_3;
};

static enum err parse_protocols(struct bytes list, struct versions *out)
{
    struct bytes name;

    out->v1_2 = out->v1_3 = bytes_trim(list).len == 0;
    while (next_element(&list, &name)) {
        if (bytes_equal(name, BYTES("TLSv1.2"))) {
            out->v1_2 = true;
        } else if (bytes_equal(name, BYTES("TLSv1.3"))) {
            out->v1_3 = true;
        } else if (!bytes_equal(name, BYTES("TLSv1")) && !bytes_equal(name, BYTES("TLSv1.1")) &&
                   !bytes_starts_with(name, BYTES("SSLv"))) {
            return fail(ERR_USAGE, "ssl.enabled.protocols: unknown protocol '%.*s'",
                        BYTES_ARG(name));
        }
    }
    return out->v1_2 || out->v1_3
               ? OK
               : fail(ERR_USAGE, "ssl.enabled.protocols must include TLSv1.2 or TLSv1.3");
}

/* OpenSSL's lists for the two versions, each with a final NUL. Suites that it does not have are skipped. */
static enum err translate_suites(struct bytes list, struct buf *v1_2, struct buf *v1_3)
{
    char standard[SUITE_NAME_BYTES];
    struct bytes name;

    while (next_element(&list, &name)) {
        if (bytes_to_cstr(name, standard, sizeof(standard)) != OK ||
            !(bytes_starts_with(name, BYTES("TLS_")) || bytes_starts_with(name, BYTES("SSL_")))) {
            return fail(ERR_USAGE,
                        "ssl.cipher.suites: '%.*s' is not a standard name such as "
                        "TLS_AES_128_GCM_SHA256",
                        BYTES_ARG(name));
        }
        const char *own = OPENSSL_cipher_name(standard);
        struct buf *to = strstr(standard, "_WITH_") != NULL ? v1_2 : v1_3;
        if (strcmp(own, "(NONE)") != 0 && strstr(standard, "_SCSV") == NULL) {
            TRY(buf_add_format(to, "%s:", own));
        }
    }
    TRY(buf_add(v1_2, BYTES("!aNULL:!eNULL\0")));
    return buf_add_u8(v1_3, 0);
}

/* Turns off a version for which the list has no suite. */
static enum err set_suites(SSL_CTX *ctx, struct bytes list, struct versions *v)
{
    struct buf v1_2, v1_3;

    buf_init(&v1_2, SUITES_BYTES_MAX);
    buf_init(&v1_3, SUITES_BYTES_MAX);
    enum err e = translate_suites(list, &v1_2, &v1_3);
    if (e == OK) {
        v->v1_2 = v->v1_2 && SSL_CTX_set_cipher_list(ctx, (const char *)v1_2.at) == 1;
        v->v1_3 =
            v->v1_3 && v1_3.len > 1 && SSL_CTX_set_ciphersuites(ctx, (const char *)v1_3.at) == 1;
    }
    buf_deinit(&v1_2);
    buf_deinit(&v1_3);
    if (e == OK && !v->v1_2 && !v->v1_3) {
        return fail(ERR_USAGE,
                    "ssl.cipher.suites has no supported suite for the enabled protocols");
    }
    return e;
}

static enum err set_algorithms(SSL_CTX *ctx, const struct tls_settings *s)
{
    struct versions v;

    TRY(parse_protocols(s->protocols, &v));
    if (bytes_trim(s->cipher_suites).len > 0) {
        TRY(set_suites(ctx, s->cipher_suites, &v));
    } else if (SSL_CTX_set_cipher_list(ctx, DEFAULT_SUITES_1_2) != 1 ||
               SSL_CTX_set_ciphersuites(ctx, DEFAULT_SUITES_1_3) != 1) {
        return fail(ERR_USAGE, "cannot select cipher suites: %s", tls_library_reason());
    }
    (void)SSL_CTX_set_min_proto_version(ctx, v.v1_2 ? TLS1_2_VERSION : TLS1_3_VERSION);
    (void)SSL_CTX_set_max_proto_version(ctx, v.v1_3 ? TLS1_3_VERSION : TLS1_2_VERSION);
    (void)SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
                                       SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET |
                                       SSL_OP_NO_COMPRESSION);
    (void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    (void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_num_tickets(ctx, 0);
    (void)SSL_CTX_set_dh_auto(ctx, 1);
    return OK;
}

/* ---- the own key and certificate ---- */

static enum err load_keystore(struct env *e, const struct tls_settings *s, struct tls_store *out)
{
    struct tls_source from = {"ssl.keystore.location", s->keystore_password, s->key_password, true};

    if (s->keystore_location.len > 0 && s->key.len > 0) {
        return fail(ERR_USAGE, "set either ssl.keystore.location or ssl.keystore.key, not both");
    }
    TRY(s->keystore_location.len > 0 ? tls_store_add_file(e, out, &from, s->keystore_location)
                                     : OK);
    from.setting = "ssl.key.location";
    TRY(s->key_location.len > 0 ? tls_store_add_file(e, out, &from, s->key_location) : OK);
    from.setting = "ssl.keystore.key";
    TRY(s->key.len > 0 ? tls_store_add_pem(out, &from, s->key) : OK);
    from.setting = "ssl.keystore.certificate.chain";
    return s->certificate_chain.len > 0 ? tls_store_add_pem(out, &from, s->certificate_chain) : OK;
}

/* The store's certificate that has signed `x`; NULL if there is none, or `x` has signed itself. */
static X509 *issuer_of(const struct tls_store *store, X509 *x)
{
    for (int i = 0; i < sk_X509_num(store->certificates); i++) {
        X509 *candidate = sk_X509_value(store->certificates, i);

        if (X509_check_issued(candidate, x) == X509_V_OK) {
            return X509_cmp(candidate, x) == 0 ? NULL : candidate;
        }
    }
    return NULL;
}

/* A store may list its certificates in any order, and may hold others as well. */
static enum err use_keystore(SSL_CTX *ctx, const struct tls_store *store)
{
    X509 *x = NULL;

    if (store->key == NULL) {
        return fail(ERR_USAGE, "the key store has no private key");
    }
    for (int i = sk_X509_num(store->certificates) - 1; i >= 0; i--) {
        X509 *candidate = sk_X509_value(store->certificates, i);

        x = X509_check_private_key(candidate, store->key) == 1 ? candidate : x;
    }
    ERR_clear_error();
    if (x == NULL) {
        return fail(ERR_USAGE, "the key store has no certificate that matches its private key");
    }
    bool used =
        SSL_CTX_use_certificate(ctx, x) == 1 && SSL_CTX_use_PrivateKey(ctx, store->key) == 1;
    for (int i = 0; used && i < CHAIN_LENGTH_MAX && (x = issuer_of(store, x)) != NULL; i++) {
        used = SSL_CTX_add1_chain_cert(ctx, x) == 1;
    }
    return used ? OK : fail(ERR_USAGE, "cannot use the key store: %s", tls_library_reason());
}

static enum err set_identity(struct env *e, SSL_CTX *ctx, const struct tls_settings *s,
                             bool is_server)
{
    struct tls_store store = {0};

    if (s->keystore_location.len + s->key_location.len + s->key.len + s->certificate_chain.len ==
        0) {
        return !is_server ? OK
                          : fail(ERR_USAGE,
                                 "there is no certificate: set ssl.keystore.location, or "
                                 "ssl.keystore.key and ssl.keystore.certificate.chain");
    }
    enum err result = load_keystore(e, s, &store);
    result = result == OK ? use_keystore(ctx, &store) : result;
    tls_store_deinit(&store);
    return result;
}

/* ---- whom to trust ---- */

static enum err use_truststore(SSL_CTX *ctx, const struct tls_store *store, bool is_server)
{
    int count = sk_X509_num(store->certificates);

    if (count <= 0) {
        return fail(ERR_USAGE, "the trust store has no certificate");
    }
    for (int i = 0; i < count; i++) {
        X509 *x = sk_X509_value(store->certificates, i);

        if (X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), x) != 1 ||
            (is_server && count <= AUTHORITY_NAMES_MAX && SSL_CTX_add_client_CA(ctx, x) != 1)) {
            return fail(ERR_USAGE, "cannot use the trust store: %s", tls_library_reason());
        }
    }
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx), X509_V_FLAG_PARTIAL_CHAIN);
    return OK;
}

static enum err set_trust(struct env *e, SSL_CTX *ctx, const struct tls_settings *s, bool is_server)
{
    struct tls_source from = {.setting = "ssl.truststore.location",
                              .password = s->truststore_password};
    struct tls_store store = {0};
    enum err result;

    if (s->truststore_location.len > 0 && s->truststore_certificates.len > 0) {
        return fail(ERR_USAGE,
                    "set either ssl.truststore.location or ssl.truststore.certificates, not both");
    }
    if (s->truststore_location.len > 0) {
        result = tls_store_add_file(e, &store, &from, s->truststore_location);
    } else if (s->truststore_certificates.len > 0) {
        from.setting = "ssl.truststore.certificates";
        result = tls_store_add_pem(&store, &from, s->truststore_certificates);
    } else {
        if (SSL_CTX_get_verify_mode(ctx) != SSL_VERIFY_NONE) {
            (void)SSL_CTX_set_default_verify_paths(ctx);
        }
        return OK;
    }
    result = result == OK ? use_truststore(ctx, &store, is_server) : result;
    tls_store_deinit(&store);
    return result;
}

static int verify_mode(const struct tls_settings *s, bool is_server)
{
    if (is_server ? s->client_auth == TLS_CLIENT_AUTH_NONE : s->any_certificate) {
        return SSL_VERIFY_NONE;
    }
    return is_server && s->client_auth == TLS_CLIENT_AUTH_REQUIRED
               ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
               : SSL_VERIFY_PEER;
}

/* ---- contexts ---- */

static enum err context_new(struct env *e, const struct tls_settings *s, bool is_server,
                            struct tls_context **out)
{
    SSL_CTX *ctx = SSL_CTX_new(is_server ? TLS_server_method() : TLS_client_method());

    if (ctx == NULL) {
        return fail(ERR_NOMEM, "cannot initialise TLS: %s", tls_library_reason());
    }
    SSL_CTX_set_verify(ctx, verify_mode(s, is_server), NULL);
    enum err result = set_algorithms(ctx, s);
    if (result == OK && s->any_host_name && SSL_CTX_set_app_data(ctx, ctx) != 1) {
        result = fail(ERR_NOMEM, "out of memory for TLS");
    }
    result = result == OK ? set_identity(e, ctx, s, is_server) : result;
    result = result == OK ? set_trust(e, ctx, s, is_server) : result;
    ERR_clear_error();
    if (result != OK) {
        SSL_CTX_free(ctx);
        return result;
    }
    *out = (struct tls_context *)ctx;
    return OK;
}

bool tls_accepts_any_host(const struct tls_context *c)
{
    return SSL_CTX_get_app_data(tls_native(c)) != NULL;
}

enum err tls_server_new(struct env *e, const struct tls_settings *s, struct tls_context **out)
{
    return context_new(e, s, true, out);
}

enum err tls_client_new(struct env *e, const struct tls_settings *s, struct tls_context **out)
{
    return context_new(e, s, false, out);
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
    int counted = SSL_CTX_up_ref(tls_native(c));

    ASSERT(counted == 1);
    return c;
}

void tls_context_unref(struct tls_context *c)
{
    SSL_CTX_free(tls_native(c));
}

static uint64_t hash_text(struct bytes text, uint64_t hash)
{
    return bytes_hash(text.len > 0 ? text : BYTES(""), hash + text.len + 1);
}

uint64_t tls_settings_hash(struct env *e, const struct tls_settings *s)
{
    const struct bytes files[] = {s->keystore_location, s->key_location, s->truststore_location};
    const struct bytes texts[] = {
        s->keystore_password,   s->key,       s->certificate_chain,       s->key_password,
        s->truststore_password, s->protocols, s->truststore_certificates, s->cipher_suites};
    uint64_t hash = (uint64_t)s->client_auth << 2 | (uint64_t)s->any_host_name << 1 |
                    (uint64_t)s->any_certificate;

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        hash = hash_text(texts[i], hash);
    }
    for (size_t i = 0; i < COUNT_OF(files); i++) {
        struct buf content;

        buf_init(&content, TLS_STORE_BYTES_MAX);
        hash = hash_text(files[i], hash);
        if (files[i].len > 0 && tls_file_read(e, files[i], &content) == OK) {
            hash = hash_text(buf_view(&content), hash);
        }
        tls_secret_free(&content);
    }
    return hash;
}

/* ---- looking at certificates ---- */

static int64_t time_ms(const ASN1_TIME *time)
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
    const X509 *x = SSL_CTX_get0_certificate(tls_native(c));
    struct buf subject;

    *out = (struct tls_certificate){0};
    if (x == NULL) {
        return;
    }
    buf_init(&subject, sizeof(out->subject) - 1);
    (void)tls_subject(x, &subject); /* a longer one is truncated */
    if (subject.len > 0) {
        memcpy(out->subject, subject.at, subject.len);
    }
    buf_deinit(&subject);
    out->not_before_ms = time_ms(X509_get0_notBefore(x));
    out->not_after_ms = time_ms(X509_get0_notAfter(x));
}

static GENERAL_NAMES *names_of(const struct tls_context *c)
{
    const X509 *x = SSL_CTX_get0_certificate(tls_native(c));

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
                        verified != X509_V_OK ? X509_verify_cert_error_string(verified)
                                              : tls_library_reason());
        }
        if (SSL_is_init_finished(sides[0]) && SSL_is_init_finished(sides[1])) {
            return OK;
        }
    }
    return fail(ERR_USAGE, "the handshake does not finish");
}

enum err tls_contexts_agree(struct env *e, struct tls_context *client, struct tls_context *server)
{
    SSL *const sides[2] = {SSL_new(tls_native(client)), SSL_new(tls_native(server))};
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
