/* broker/http/http_identity.c: a cache of verified Authorization headers in front of the login queue.
 *
 * KEY      A keyed hash of the header and the client's address, so each address logs in, and is audited, separately. The password is
 *          wiped when its check ends.
 * FAILURE  A failed login gets its response a fixed time after the check began, with the same text for every cause.
 * THROTTLE Looking up a header in the cache also tests a password. So the throttle applies to hits as well, and a miss that is not
 *          checked counts as a failed login.
 */
#include "broker/http/http_identity.h"

#include "base/mem.h"
#include "broker/http/http_origin.h"
#include "broker/security/login_throttle.h"

enum {
    LOGIN_WORK_MS = 200, /* longer than the slowest SASL mechanism takes */
    ENTRY_ARENA_BYTES_MAX = 64 << 10,
};

struct entry {
    struct http_identities *ids;
    struct map_link by_digest;
    struct list_link link; /* in ids->verified or ids->checking */
    struct crypto_digest digest;
    struct arena arena;
    struct http_login_check check;
    struct bytes listener; /* the Kafka listener that checks the credentials */
    uint64_t stamp;        /* http_login_stamp() from before the check */
    uint64_t began_us, expires_us;
    bool is_verified;
    bool is_form;        /* the entry is not in ids->by_digest, and is freed when its check ends */
    struct list waiters; /* struct http_identity */
    struct timer delay;
};

/* ---- results ---- */

static void refuse(struct http_identity *identity, enum http_status status, const char *why)
{
    identity->status = status;
    identity->why = why;
    identity->done(identity);
}

static void accept_as(struct http_identity *identity, struct bytes principal)
{
    identity->principal = arena_copy(&identity->rq->arena, principal);
    if (identity->rq->arena.exhausted) {
        refuse(identity, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    identity->status = HTTP_OK;
    identity->done(identity);
}

/* If the attempt is throttled, refuses the request and returns true. */
static bool is_throttled(struct http_identity *identity, const struct login_attempt *attempt)
{
    identity->retry_us = login_throttle_wait_us(identity->rq->core, attempt);
    if (identity->retry_us == 0) {
        return false;
    }
    identity->rq->core->stats.sasl_logins_throttled++;
    refuse(identity, HTTP_TOO_MANY_REQUESTS,
           "too many logins from this address have failed; try again later");
    return true;
}

static void refuse_unchecked(struct http_identity *identity, const struct login_attempt *attempt)
{
    if (!is_throttled(identity, attempt)) {
        refuse(identity, HTTP_UNAVAILABLE, "the login cannot be checked now; try again");
    }
}

static void count_unchecked(struct core *c, const struct login_attempt *attempt, bool is_form)
{
    if (!is_form && attempt->user.at != NULL) {
        login_throttle_failed(c, attempt);
    }
}

/* ---- entries ---- */

static struct login_attempt attempt_of(const struct entry *e)
{
    return (struct login_attempt){&e->check.peer, e->listener, e->check.credentials.username};
}

static uint64_t stamp_of(const struct entry *e)
{
    struct bytes user = e->check.credentials.username;

    return user.at == NULL ? 0 : http_login_stamp(e->ids->core, user);
}

static uint64_t hash_of(const struct crypto_digest *digest)
{
    return bytes_hash(crypto_digest_view(digest), 0);
}

/* The digest is keyed, so the timing of the comparison leaks nothing. */
static bool has_digest(const struct map_link *link, const void *digest)
{
    const struct entry *e = CONTAINER_OF(link, const struct entry, by_digest);

    return bytes_equal(crypto_digest_view(&e->digest), crypto_digest_view(digest));
}

static void wipe_secrets(const struct sasl_credentials *c)
{
    crypto_wipe((void *)(uintptr_t)c->password.at, c->password.len);
    crypto_wipe((void *)(uintptr_t)c->token.at, c->token.len);
}

static void entry_free(struct entry *e)
{
    struct http_identities *ids = e->ids;

    ASSERT(list_empty(&e->waiters));
    timer_wheel_cancel(&ids->core->timers, &e->delay);
    if (!e->is_form) {
        map_remove(&ids->by_digest, &e->by_digest);
    }
    list_remove(e->is_verified ? &ids->verified : &ids->checking, &e->link);
    arena_deinit(&e->arena);
    mem_free(e);
}

/* Returns the entry that is valid or being checked, or NULL. */
static struct entry *entry_find(struct http_identities *ids, const struct crypto_digest *digest)
{
    struct map_link *link = map_find(&ids->by_digest, hash_of(digest), has_digest, digest);
    struct entry *e = link == NULL ? NULL : CONTAINER_OF(link, struct entry, by_digest);

    if (e != NULL && e->is_verified &&
        (ids->core->now_us >= e->expires_us || e->stamp != stamp_of(e))) {
        entry_free(e);
        return NULL;
    }
    return e;
}

/* ---- checks ---- */

static void wait_for(struct entry *e, struct http_identity *identity)
{
    identity->waits_in = &e->waiters;
    list_add_last(&e->waiters, &identity->link);
}

static struct http_identity *next_waiter(struct entry *e)
{
    return CONTAINER_OF(list_take(&e->waiters), struct http_identity, link);
}

static void reject_waiters(struct timer *t)
{
    struct entry *e = CONTAINER_OF(t, struct entry, delay);

    while (!list_empty(&e->waiters)) {
        if (e->check.may_lack_user) {
            refuse(next_waiter(e), HTTP_UNAVAILABLE,
                   "this node has not joined its cluster yet, so it cannot check the login; try "
                   "another broker");
        } else {
            refuse(next_waiter(e), HTTP_UNAUTHORIZED, "the login failed: invalid credentials");
        }
    }
    entry_free(e);
}

static void accept_waiters(struct entry *e)
{
    struct http_identities *ids = e->ids;

    if (ids->verified.len >= HTTP_IDENTITIES_MAX) {
        entry_free(CONTAINER_OF(list_first(&ids->verified), struct entry, link));
    }
    e->expires_us = ids->core->now_us + HTTP_IDENTITY_US;
    e->expires_us =
        e->check.expires_us == 0 ? e->expires_us : MIN(e->expires_us, e->check.expires_us);
    e->is_verified = true;
    list_remove(&ids->checking, &e->link);
    list_add_last(&ids->verified, &e->link);
    while (!list_empty(&e->waiters)) {
        accept_as(next_waiter(e), e->check.principal);
    }
}

static void accept_form(struct entry *e)
{
    struct bytes principal = e->check.principal;
    struct bytes user = bytes_slice(principal, strlen("User:"), principal.len);

    if (!list_empty(&e->waiters)) {
        struct http_identity *identity = next_waiter(e);

        identity->expires_us = e->check.expires_us;
        identity->stamp =
            e->check.credentials.token.len == 0 ? e->stamp : http_login_stamp(e->ids->core, user);
        accept_as(identity, principal);
    }
    entry_free(e);
}

static void check_done(struct http_login_check *check)
{
    struct entry *e = CONTAINER_OF(check, struct entry, check);
    struct core *c = check->home;
    const struct login_attempt attempt = attempt_of(e);

    wipe_secrets(&check->credentials);
    if (check->result == HTTP_LOGIN_ACCEPTED && e->is_form) {
        accept_form(e);
    } else if (check->result == HTTP_LOGIN_ACCEPTED) {
        accept_waiters(e);
    } else if (check->result == HTTP_LOGIN_REJECTED) {
        int64_t ms =
            config_i64(c->config, CONFIG_CONNECTION_FAILED_AUTHENTICATION_DELAY_MS) + LOGIN_WORK_MS;

        e->delay.fire = reject_waiters;
        core_timer(c, &e->delay,
                   MAX(e->began_us + (uint64_t)ms * US_PER_MS, c->now_us) - c->now_us);
    } else {
        count_unchecked(c, &attempt, e->is_form);
        while (!list_empty(&e->waiters)) {
            refuse_unchecked(next_waiter(e), &attempt);
        }
        entry_free(e);
    }
}

/* Returns NULL if too many checks are under way, or if out of memory. */
static struct entry *entry_new(struct http_identities *ids, const struct crypto_digest *digest,
                               const struct sasl_credentials *given)
{
    struct entry *e =
        ids->checking.len < HTTP_IDENTITY_CHECKS_MAX ? mem_zalloc(1, sizeof(*e)) : NULL;

    if (e == NULL) {
        return NULL;
    }
    e->ids = ids;
    e->is_form = digest == NULL;
    if (digest != NULL) {
        e->digest = *digest;
        map_add(&ids->by_digest, hash_of(digest), &e->by_digest);
    }
    list_add_last(&ids->checking, &e->link);
    arena_init(&e->arena, ENTRY_ARENA_BYTES_MAX);
    e->check = (struct http_login_check){
        .home = ids->core,
        .credentials = {.username = arena_copy(&e->arena, given->username),
                        .password = arena_copy(&e->arena, given->password),
                        .token = arena_copy(&e->arena, given->token)},
        .arena = &e->arena,
        .done = check_done};
    if (e->arena.exhausted) {
        entry_free(e);
        return NULL;
    }
    e->stamp = stamp_of(e);
    e->began_us = ids->core->now_us;
    return e;
}

/* `digest` is the cache key of the Authorization header, or NULL for a login form. */
static void start_check(struct http_identities *ids, struct http_identity *identity,
                        const struct crypto_digest *digest, struct http_scope scope)
{
    struct http_request *rq = identity->rq;
    const struct login_methods *methods = scope.is_local ? &ids->local : &ids->remote;
    struct sasl_credentials given;
    enum err parsed = digest == NULL
                          ? http_credentials_from_json(&rq->arena, rq->message->body, &given)
                          : http_credentials_from_header(
                                &rq->arena, http_header(rq->message, "Authorization"), &given);

    if (parsed != OK) {
        identity->refusal = HTTP_REFUSAL_MALFORMED;
        refuse(identity, HTTP_UNAUTHORIZED,
               "the Authorization header needs Basic with a user and a password, or Bearer with a "
               "token");
        return;
    }
    if (!(given.token.len > 0 ? methods->token : methods->password)) {
        refuse(identity, HTTP_UNAUTHORIZED,
               given.token.len > 0 ? "this broker takes no OAuth tokens"
                                   : "this broker takes no passwords");
        return;
    }
    const struct login_attempt attempt = {&rq->peer, http_login_listener(rq->core, &given, scope),
                                          given.username};
    if (is_throttled(identity, &attempt)) {
        return;
    }
    struct entry *e = entry_new(ids, digest, &given);
    if (e == NULL) {
        count_unchecked(rq->core, &attempt, digest == NULL);
        identity->refusal = HTTP_REFUSAL_OVERLOADED;
        refuse_unchecked(identity, &attempt);
        return;
    }
    e->listener = attempt.listener;
    e->check.scope = scope;
    e->check.peer = rq->peer;
    e->check.local = rq->local;
    wait_for(e, identity);
    http_login_check_start(ids->queue, &e->check);
}

/* ---- requests ---- */

static enum err digest_of(const struct http_identities *ids, const struct http_request *rq,
                          bool is_local, struct crypto_digest *out)
{
    struct bytes header = http_header(rq->message, "Authorization");
    struct {
        uint8_t key[sizeof(ids->key)], is_local;
        char host[sizeof(rq->peer.host)];
        uint8_t header[HTTP_HEAD_BYTES_MAX];
    } text;

    ASSERT(header.len <= sizeof(text.header));
    memcpy(text.key, ids->key, sizeof(text.key));
    text.is_local = is_local;
    memset(text.host, 0, sizeof(text.host));
    memcpy(text.host, rq->peer.host, strlen(rq->peer.host));
    memcpy(text.header, header.at, header.len);
    return crypto_hash(
        CRYPTO_SHA_256,
        (struct bytes){(const uint8_t *)&text, sizeof(text) - sizeof(text.header) + header.len},
        out);
}

static void identify_by_header(struct http_identities *ids, struct http_identity *identity,
                               bool is_local)
{
    struct crypto_digest digest;

    if (digest_of(ids, identity->rq, is_local, &digest) != OK) {
        refuse(identity, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    struct entry *e = entry_find(ids, &digest);
    if (e == NULL) {
        start_check(ids, identity, &digest,
                    (struct http_scope){ids->settings.tls_listener, is_local});
        return;
    }
    const struct login_attempt attempt = attempt_of(e);
    if (is_throttled(identity, &attempt)) {
        return;
    }
    if (!e->is_verified) {
        wait_for(e, identity);
        return;
    }
    list_remove(&ids->verified, &e->link);
    list_add_last(&ids->verified, &e->link);
    accept_as(identity, e->check.principal);
}

/* If the credentials crossed the network without TLS, and no setting allows that, refuses the request and returns true. */
static bool lacks_tls(const struct http_identities *ids, struct http_identity *identity,
                      bool is_local)
{
    if (identity->rq->is_tls || is_local ||
        config_bool(ids->core->config, ids->settings.plaintext_login)) {
        return false;
    }
    struct bytes why = arena_format(
        &identity->rq->arena,
        "logins from other machines need HTTPS: set %s, or %s=true behind a proxy that adds TLS%c",
        config_info(ids->settings.tls_listener)->name,
        config_info(ids->settings.plaintext_login)->name, 0);

    refuse(identity, HTTP_FORBIDDEN, why.at == NULL ? "out of memory" : (const char *)why.at);
    return true;
}

void http_identify(struct http_identities *ids, struct http_identity *identity)
{
    const struct http_request *rq = identity->rq;
    const struct config *config = ids->core->config;
    bool is_required = ids->remote.is_required;

    /* If the broker requires no login, ignore the header: it is meant for a proxy, or for the registry that this one replaces. */
    if (is_required && http_header(rq->message, "Authorization").at != NULL) {
        bool is_local = http_is_local(rq->message, &rq->peer);

        if (!lacks_tls(ids, identity, is_local)) {
            identify_by_header(ids, identity, is_local);
        }
    } else if (rq->certified.len > 0) {
        accept_as(identity, rq->certified);
    } else if (!is_required || config_bool(config, ids->settings.allow_anonymous)) {
        accept_as(identity, BYTES_NULL);
    } else {
        refuse(identity, HTTP_UNAUTHORIZED,
               "log in with a user and a password, an OAuth token or a client certificate of this "
               "cluster");
    }
}

void http_identify_form(struct http_identities *ids, struct http_identity *identity)
{
    bool is_local = http_is_local(identity->rq->message, &identity->rq->peer);

    if (!lacks_tls(ids, identity, is_local)) {
        start_check(ids, identity, NULL, (struct http_scope){ids->settings.tls_listener, is_local});
    }
}

const char *http_identity_retry_header(const struct http_identity *identity)
{
    return identity->retry_us == 0
               ? NULL
               : (const char *)arena_format(&identity->rq->arena, "Retry-After: %" PRIu64 "\r\n%c",
                                            identity->retry_us / US_PER_S + 1, 0)
                     .at;
}

void http_identity_cancel(struct http_identity *identity)
{
    if (list_linked(&identity->link)) {
        list_remove(identity->waits_in, &identity->link);
    }
}

void http_identities_refresh(struct http_identities *ids)
{
    ids->remote =
        http_login_methods(ids->core, (struct http_scope){ids->settings.tls_listener, false});
    ids->local =
        http_login_methods(ids->core, (struct http_scope){ids->settings.tls_listener, true});
}

void http_identities_init(struct core *c, struct http_identities *ids,
                          const struct http_identity_settings *settings,
                          struct http_login_queue *queue)
{
    ids->core = c;
    ids->settings = *settings;
    ids->queue = queue;
    crypto_random(c->env, ids->key, sizeof(ids->key));
    http_identities_refresh(ids);
}

void http_identities_deinit(struct http_identities *ids)
{
    map_for_each(&ids->by_digest, link)
    {
        entry_free(CONTAINER_OF(link, struct entry, by_digest));
    }
    while (!list_empty(&ids->checking)) {
        entry_free(CONTAINER_OF(list_first(&ids->checking), struct entry, link));
    }
    map_deinit(&ids->by_digest);
}
