/* base/tls.c: builds OpenSSL contexts from Kafka's settings.
 *
 * PROTOCOLS  TLS 1.2 and 1.3. Older versions in ssl.enabled.protocols are skipped, as current Java does.
 * CIPHERS    The server chooses. By default AES-128-GCM comes first because it is the fastest, unless the client prefers ChaCha20,
 *            which means that it has no AES instructions.
 * TRUST      As in Java, every certificate of the trust store is an anchor, also one that is not self-signed.
 * SESSIONS   There is no resumption and no renegotiation, so every connection is verified against the current trust store.
 */
#include "base/tls.h"

#include "base/mem.h"
#include "base/tls_internal.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#define DEFAULT_SUITES_1_3 \
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define DEFAULT_SUITES_1_2 "ECDHE+AESGCM+AES128:ECDHE+AESGCM:ECDHE+CHACHA20"

enum {
    SUITE_NAME_BYTES = 128,
    SUITES_BYTES_MAX = 16 << 10,
    AUTHORITY_NAMES_MAX = 64, /* most CA names that a server lists in a certificate request */
};

const char *tls_library_reason(void)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    ERR_clear_error();
    return reason != NULL ? reason : "unknown error";
}

/* ---- protocols and cipher suites ---- */

struct versions {
    bool v1_2, v1_3;
};

static enum err parse_protocols(struct bytes list, struct versions *out)
{
    struct bytes name;

    out->v1_2 = out->v1_3 = bytes_trim(list).len == 0;
    while (bytes_take_item(&list, ',', &name)) {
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

/* Translates Java's cipher suite names to OpenSSL's NUL-terminated lists for TLS 1.2 and 1.3. Skips suites that OpenSSL lacks. */
static enum err translate_suites(struct bytes list, struct buf *v1_2, struct buf *v1_3)
{
    char standard[SUITE_NAME_BYTES];
    struct bytes name;

    while (bytes_take_item(&list, ',', &name)) {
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

/* Sets the cipher suites, and disables any TLS version for which `list` has no suite. */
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

/* ---- key store ---- */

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
    result = result == OK ? tls_chain_use(ctx, &store, env_wall_ms(e)) : result;
    tls_store_deinit(&store);
    return result;
}

/* ---- trust store ---- */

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

static enum err set_trust(struct env *e, struct tls_context *c, const struct tls_settings *s,
                          bool is_server)
{
    struct tls_source from = {.setting = "ssl.truststore.location",
                              .password = s->truststore_password};
    struct tls_store store = {0};
    enum err result = OK;

    if (s->truststore_location.len > 0 && s->truststore_certificates.len > 0) {
        return fail(ERR_USAGE,
                    "set either ssl.truststore.location or ssl.truststore.certificates, not both");
    }
    if (s->crl_location.len > 0 && s->any_certificate) {
        return fail(ERR_USAGE, "a revocation list needs enable.ssl.certificate.verification=true");
    }
    if (s->truststore_location.len > 0) {
        result = tls_store_add_file(e, &store, &from, s->truststore_location);
    } else if (s->truststore_certificates.len > 0) {
        from.setting = "ssl.truststore.certificates";
        result = tls_store_add_pem(&store, &from, s->truststore_certificates);
    } else if (SSL_CTX_get_verify_mode(c->native) != SSL_VERIFY_NONE) {
        (void)SSL_CTX_set_default_verify_paths(c->native);
    }
    if (result == OK && s->truststore_location.len + s->truststore_certificates.len > 0) {
        result = use_truststore(c->native, &store, is_server);
    }
    if (result == OK && s->crl_location.len > 0) {
        result = tls_crl_load(e, c, s->crl_location, store.certificates);
    }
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

static enum err context_init(struct env *e, struct tls_context *c, const struct tls_settings *s,
                             bool is_server)
{
    atomic_init(&c->references, 1);
    c->any_host_name = s->any_host_name;
    c->native = SSL_CTX_new(is_server ? TLS_server_method() : TLS_client_method());
    if (c->native == NULL) {
        return fail(ERR_NOMEM, "cannot initialise TLS: %s", tls_library_reason());
    }
    SSL_CTX_set_verify(c->native, verify_mode(s, is_server), NULL);
    TRY(tls_revocations_init(c));
    TRY(set_algorithms(c->native, s));
    TRY(set_identity(e, c->native, s, is_server));
    return set_trust(e, c, s, is_server);
}

static enum err context_new(struct env *e, const struct tls_settings *s, bool is_server,
                            struct tls_context **out)
{
    struct tls_context *c = mem_zalloc(1, sizeof(*c));

    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for TLS");
    }
    enum err result = context_init(e, c, s, is_server);
    ERR_clear_error();
    if (result != OK) {
        tls_context_unref(c);
        return result;
    }
    *out = c;
    return OK;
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
    atomic_fetch_add(&c->references, 1);
    return c;
}

bool tls_context_requests_certificates(const struct tls_context *c)
{
    return SSL_CTX_get_verify_mode(c->native) != SSL_VERIFY_NONE;
}

void tls_context_unref(struct tls_context *c)
{
    if (c != NULL && atomic_fetch_sub(&c->references, 1) == 1) {
        SSL_CTX_free(c->native);
        tls_revocations_deinit(c);
        mem_free(c);
    }
}

static uint64_t hash_text(struct bytes text, uint64_t hash)
{
    return bytes_hash(text.len > 0 ? text : BYTES(""), hash + text.len + 1);
}

uint64_t tls_settings_hash(struct env *e, const struct tls_settings *s)
{
    const struct bytes files[] = {s->keystore_location, s->key_location, s->truststore_location,
                                  s->crl_location};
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
