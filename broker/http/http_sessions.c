/* broker/http/http_sessions.c: a bounded list of sessions, in LRU order.
 *
 * An expired session is removed only when it is looked up or evicted.
 */
#include "broker/http/http_sessions.h"

#include "base/mem.h"
#include "broker/http/http_login.h"

struct session {
    struct list_link link;
    struct crypto_digest hash;
    uint64_t expires_us, used_us, stamp;
    size_t principal_len;
    uint8_t principal[];
};

static struct bytes principal_of(const struct session *one)
{
    return (struct bytes){one->principal, one->principal_len};
}

static void session_free(struct http_sessions *s, struct session *one)
{
    list_remove(&s->all, &one->link);
    mem_free(one);
}

void http_sessions_init(struct core *zero, struct http_sessions *s)
{
    s->core = zero;
    crypto_random(zero->env, s->key, sizeof(s->key));
}

void http_sessions_deinit(struct http_sessions *s)
{
    list_for_each (&s->all, link) {
        session_free(s, CONTAINER_OF(link, struct session, link));
    }
}

static enum err hash_secret(const struct http_sessions *s, struct bytes secret,
                            struct crypto_digest *out)
{
    return crypto_hmac(CRYPTO_SHA_256, (struct bytes){s->key, sizeof(s->key)}, secret, out);
}

/* The hash is keyed, so the timing of the comparison leaks nothing. */
static struct session *session_of(const struct http_sessions *s, struct bytes secret)
{
    struct crypto_digest hash;

    if (s->all.len == 0 || secret.len == 0 || hash_secret(s, secret, &hash) != OK) {
        return NULL;
    }
    list_for_each (&s->all, link) {
        struct session *one = CONTAINER_OF(link, struct session, link);

        if (bytes_equal(crypto_digest_view(&one->hash), crypto_digest_view(&hash))) {
            return one;
        }
    }
    return NULL;
}

static void make_room(struct http_sessions *s, struct bytes principal)
{
    struct session *oldest_own = NULL;
    int own = 0;

    list_for_each (&s->all, link) {
        struct session *one = CONTAINER_OF(link, struct session, link);

        if (bytes_equal(principal_of(one), principal) && own++ == 0) {
            oldest_own = one;
        }
    }
    if (oldest_own != NULL && own >= HTTP_USER_SESSIONS_MAX) {
        session_free(s, oldest_own);
    } else if (s->all.len >= HTTP_SESSIONS_MAX) {
        ASSERT(list_first(&s->all) != NULL);
        session_free(s, CONTAINER_OF(list_first(&s->all), struct session, link));
    }
}

enum err http_session_add(struct http_sessions *s, struct bytes secret,
                          const struct http_login *login)
{
    const struct bytes principal = login->principal;
    struct session *one = mem_zalloc(1, sizeof(*one) + principal.len);

    if (one == NULL || hash_secret(s, secret, &one->hash) != OK) {
        mem_free(one);
        return fail(ERR_NOMEM, "out of memory for a session");
    }
    http_session_end(s, secret);
    make_room(s, principal);
    one->expires_us = login->expires_us;
    one->used_us = s->core->now_us;
    one->stamp = login->stamp;
    one->principal_len = principal.len;
    memcpy(one->principal, principal.at, principal.len);
    list_add_last(&s->all, &one->link);
    return OK;
}

struct bytes http_session_find(struct http_sessions *s, struct bytes secret)
{
    struct session *one = session_of(s, secret);
    uint64_t now_us = s->core->now_us;

    if (one == NULL) {
        return BYTES_NULL;
    }
    if (now_us >= one->expires_us || (now_us - one->used_us) / US_PER_S >= HTTP_SESSION_IDLE_S ||
        one->stamp != http_login_stamp(s->core, bytes_slice(principal_of(one), strlen("User:"),
                                                            one->principal_len))) {
        session_free(s, one);
        return BYTES_NULL;
    }
    one->used_us = now_us;
    list_remove(&s->all, &one->link);
    list_add_last(&s->all, &one->link);
    return principal_of(one);
}

void http_session_end(struct http_sessions *s, struct bytes secret)
{
    struct session *one = session_of(s, secret);

    if (one != NULL) {
        session_free(s, one);
    }
}
