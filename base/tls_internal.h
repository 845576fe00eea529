/* base/tls_internal.h: what the files that call OpenSSL's TLS functions share.
 *
 *     tls.c          contexts
 *     tls_store.c    key stores and trust stores
 *     tls_subject.c  a certificate's subject as text
 *     tls_session.c  one connection, behind base/transport.h
 */
#pragma once

#include "base/transport.h"

#include <openssl/ssl.h>

/* A struct tls_context is OpenSSL's context under another name. */
static inline SSL_CTX *tls_native(const struct tls_context *c)
{
    return (SSL_CTX *)(uintptr_t)c;
}

/* OpenSSL's reason for the first error of this thread, as a static text. Clears its error queue. */
const char *tls_library_reason(void);

/* tls_settings.any_host_name */
bool tls_accepts_any_host(const struct tls_context *c);

/* ---- tls_store.c ---- */

/* Starts zeroed. Each call adds to it; the first key is kept. */
struct tls_store {
    EVP_PKEY *key;
    STACK_OF(X509) * certificates;
};

struct tls_source {
    const char *setting; /* for error texts */
    struct bytes password, key_password;
    bool wants_key;
};

/* B. The caller initialises `out`, and frees it with tls_secret_free(). */
enum err tls_file_read(struct env *e, struct bytes path, struct buf *out);
void tls_secret_free(struct buf *b);
enum err tls_store_add_pem(struct tls_store *s, const struct tls_source *from, struct bytes text);
/* B. */
enum err tls_store_add_file(struct env *e, struct tls_store *s, const struct tls_source *from,
                            struct bytes path);
/* The same for the content of that file. */
enum err tls_store_add(struct tls_store *s, const struct tls_source *from, struct bytes path,
                       struct bytes content);
void tls_store_deinit(struct tls_store *s);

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
