/* base/tls_internal.h: declarations shared by the files that call OpenSSL's TLS functions.
 *
 *     tls.c             contexts
 *     tls_inspect.c     reads and tests a context's own certificate
 *     tls_store.c       key stores and trust stores
 *     tls_chain.c       the certificates that a context presents
 *     tls_revocation.c  revocation lists
 *     tls_subject.c     a certificate's subject as text
 *     tls_session.c     one connection; implements the TLS half of base/transport.h
 */
#pragma once

#include "base/transport.h"

#include <openssl/ssl.h>
#include <stdatomic.h>

struct tls_revocations;

struct tls_context {
    _Atomic uint32_t references;
    SSL_CTX *native;
    bool any_host_name;
    STACK_OF(X509_CRL) * lists; /* revocation lists that handshakes check; NULL: no check */
    struct tls_revocations *revocations; /* the newest lists, which open connections check */
    uint32_t generation;                 /* the generation of `revocations` that matches `lists` */
};

/* OpenSSL's reason for the first error of this thread, as a static text. Clears its error queue. */
const char *tls_library_reason(void);

/* Milliseconds since 1970; 0 if the time is invalid. */
int64_t tls_time_ms(const ASN1_TIME *time);

/* ---- tls_store.c ---- */

/* The key and certificates read so far. Must be zero-initialized. Each tls_store_add*() call adds to it. Only the first key
 * is kept. */
struct tls_store {
    EVP_PKEY *key;
    STACK_OF(X509) * certificates;
};

struct tls_source {
    const char *setting; /* for error texts */
    struct bytes password, key_password;
    bool wants_key;
};

/* Blocks. The caller initialises `out`, and frees it with tls_secret_free(). */
enum err tls_file_read(struct env *e, struct bytes path, struct buf *out);
void tls_secret_free(struct buf *b);
enum err tls_store_add_pem(struct tls_store *s, const struct tls_source *from, struct bytes text);
/* Blocks. Adds the key and the certificates of a PEM or PKCS12 file. */
enum err tls_store_add_file(struct env *e, struct tls_store *s, const struct tls_source *from,
                            struct bytes path);
/* Like tls_store_add_file(), for a file whose content has already been read. */
enum err tls_store_add(struct tls_store *s, const struct tls_source *from, struct bytes path,
                       struct bytes content);
void tls_store_deinit(struct tls_store *s);

/* ---- tls_chain.c ---- */

/* Gives the context the store's key, its certificate and their issuers. It prefers certificates that are valid at `now_ms`. */
enum err tls_chain_use(SSL_CTX *ctx, const struct tls_store *store, int64_t now_ms);

/* ---- tls_revocation.c ---- */

enum err tls_revocations_init(struct tls_context *c);
/* Safe to call even if tls_revocations_init() or tls_crl_load() failed. */
void tls_revocations_deinit(struct tls_context *c);
/* Blocks. Makes the context's handshakes check the revocation lists in that file. `trusted` may be NULL. */
enum err tls_crl_load(struct env *e, struct tls_context *c, struct bytes path,
                      const STACK_OF(X509) * trusted);
/* Adds the revocation lists of a PEM or DER file to `lists`, which must be empty. Fails with ERR_USAGE if the file has no list or a
 * damaged one. */
enum err tls_crl_parse(struct bytes content, STACK_OF(X509_CRL) * lists);
/* X509_verify_cert() with the context's lists. */
int tls_verify(const struct tls_context *c, X509_STORE_CTX *verification);
/* A static text for a result of certificate verification. */
const char *tls_verify_reason(long result);
/* Returns true, only once, if a context that replaced `c` has revoked the peer of this established connection.
 * Initialize *checked_generation to c->generation. It keeps the call cheap while the revocation lists do not change. */
bool tls_peer_is_revoked(const struct tls_context *c, const SSL *ssl, uint32_t *checked_generation);

/* ---- tls_subject.c ---- */

enum err tls_subject(const X509 *certificate, struct buf *out);

/* ---- tls_session.c: the TLS half of the functions of base/transport.h ---- */

enum err tls_session_new(const struct transport *t, struct tls_context *context, const char *host,
                         struct tls_session **out);
void tls_session_close(struct tls_session *s);
enum err tls_session_handshake(struct tls_session *s);
enum err tls_session_subject(const struct tls_session *s, struct buf *out);
enum err tls_session_receive(struct tls_session *s, uint8_t *to, size_t len, size_t *got);
enum err tls_session_send(struct tls_session *s, const struct env_slice *slices, int count,
                          size_t *sent);
enum err tls_session_flush(struct tls_session *s);
bool tls_session_has_buffered(const struct tls_session *s);
bool tls_session_has_unsent(const struct tls_session *s);
