/* tests/unit/tls_pipe.h: two transports joined in memory, and a certificate for them. Sockets 0 and 1 are the two ends. Every call
 * moves a random part of what it could, or nothing. Also used by tests/fuzz/tls_fuzz.c. */
#pragma once

#include "base/transport.h"

#include <openssl/pem.h>
#include <openssl/x509.h>

enum { TLS_PIPE_BYTES = 200 << 10, TLS_PIPE_WALL_S = 1700000000 };

struct tls_pipe {
    struct env env;
    struct env_vtable calls;
    uint64_t random;
    struct buf to[2]; /* what each socket has not received */
    bool closed[2];
};

/* Returns a random number in 1 .. most, biased towards the extremes. */
static inline size_t tls_pipe_draw(struct tls_pipe *p, size_t most)
{
    p->random = p->random * 6364136223846793005ULL + 1442695040888963407ULL;
    size_t drawn = (size_t)(p->random >> 40);
    return drawn % 3 == 0 ? most : 1 + drawn / 3 % (drawn % 3 == 1 ? MIN(most, (size_t)9) : most);
}

static inline enum err tls_pipe_receive(struct env *e, int socket, void *to, size_t len,
                                        size_t *got)
{
    struct tls_pipe *p = CONTAINER_OF(e, struct tls_pipe, env);
    struct buf *b = &p->to[socket];

    if (b->len == 0) {
        return p->closed[1 - socket] ? ERR_CLOSED : ERR_AGAIN;
    }
    *got = tls_pipe_draw(p, MIN(len, b->len));
    memcpy(to, b->at, *got);
    b->len -= *got;
    memmove(b->at, b->at + *got, b->len);
    return OK;
}

static inline enum err tls_pipe_send(struct env *e, int socket, const struct env_slice *slices,
                                     int count, size_t *sent)
{
    struct tls_pipe *p = CONTAINER_OF(e, struct tls_pipe, env);
    struct buf *b = &p->to[1 - socket];

    ASSERT(count == 1 && slices[0].len > 0);
    if (b->len == b->max) {
        return ERR_AGAIN;
    }
    *sent = tls_pipe_draw(p, MIN(slices[0].len, b->max - b->len));
    return buf_add(b, (struct bytes){slices[0].at, *sent});
}

static inline void tls_pipe_close(struct env *e, int socket)
{
    CONTAINER_OF(e, struct tls_pipe, env)->closed[socket] = true;
}

static inline int64_t tls_pipe_wall_ms(struct env *e)
{
    (void)e;
    return (int64_t)TLS_PIPE_WALL_S * 1000;
}

static inline void tls_pipe_init(struct tls_pipe *p, uint64_t seed)
{
    *p = (struct tls_pipe){.env.v = &p->calls,
                           .calls = {.receive = tls_pipe_receive,
                                     .send = tls_pipe_send,
                                     .close_socket = tls_pipe_close,
                                     .wall_ms = tls_pipe_wall_ms},
                           .random = seed};
    for (int i = 0; i < 2; i++) {
        buf_init(&p->to[i], TLS_PIPE_BYTES);
        ASSERT(buf_reserve(&p->to[i], TLS_PIPE_BYTES) == OK);
    }
}

static inline void tls_pipe_deinit(struct tls_pipe *p)
{
    buf_deinit(&p->to[0]);
    buf_deinit(&p->to[1]);
}

/* Appends a new key and its self-signed certificate, as PEM. `names` are pairs of type and value, and end with NULL. A type that
 * starts with '+' joins the previous relative name. */
static inline void tls_pipe_identity(const char *const *names, struct buf *out)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *x = X509_new();
    X509_NAME *name = X509_get_subject_name(x);
    BIO *text = BIO_new(BIO_s_mem());
    char *at = NULL;

    for (; *names != NULL; names += 2) {
        int joins = names[0][0] == '+';
        ASSERT(X509_NAME_add_entry_by_txt(name, names[0] + joins, MBSTRING_UTF8,
                                          (const uint8_t *)names[1], -1, -1, -joins) == 1);
    }
    ASSERT(X509_set_issuer_name(x, name) == 1 && X509_set_pubkey(x, key) == 1);
    ASSERT(ASN1_TIME_set(X509_getm_notBefore(x), TLS_PIPE_WALL_S - 1) != NULL);
    ASSERT(ASN1_TIME_set(X509_getm_notAfter(x), TLS_PIPE_WALL_S + 1) != NULL);
    ASSERT(X509_sign(x, key, EVP_sha256()) > 0 && PEM_write_bio_X509(text, x) == 1);
    ASSERT(PEM_write_bio_PrivateKey(text, key, NULL, NULL, 0, NULL, NULL) == 1);
    long len = BIO_get_mem_data(text, &at);
    ASSERT(buf_add(out, (struct bytes){(const uint8_t *)at, (size_t)len}) == OK);
    BIO_free(text);
    X509_free(x);
    EVP_PKEY_free(key);
}
