/* broker/security/oauth_keys.c: one shared key source, read on a helper thread, and a cache on each core.
 *
 * The keys lane has one thread, so its jobs can share `struct source` without a lock. A job that reads a new key set parses a copy for
 * every core, and leaves it in that core's `offered`. A core checks there before each use of its keys.
 */
#include "broker/security/oauth_keys.h"

#include "base/backoff.h"
#include "base/log.h"
#include "protocol/sasl/resource.h"

#include <stdatomic.h>

enum {
    HTTP_OK = 200,
    FILE_REFRESH_MS = 1000, /* a file is cheap to read, and its changes should apply at once */
    INTERVAL_MS_MAX = INT32_MAX / 2,
};

struct source {
    struct buf text; /* the last valid key set */
    uint64_t read_us, pause_us;
    int64_t doublings; /* how often the pause after the next failed read is doubled */
    bool failing;
};

struct cache {
    struct oauth_keys *keys;
    struct jwks *set;
    _Atomic(struct jwks *)
        offered; /* a key set newer than `set`; the thread that swaps it out becomes its owner */
    uint64_t due_us;
    bool failing, reading;
    struct list waiters;

    struct core_job job;
    struct { /* the job's result */
        bool failing, read_failed;
    } read;
};

struct oauth_keys {
    const struct node *node;
    struct bytes url;
    struct http_call call;
    uint64_t refresh_us, pause_min_us, pause_max_us;
    struct source source;
    struct cache caches[];
};

/* ---- on the helper thread ---- */

static enum err fetch(const struct oauth_keys *k, struct buf *text)
{
    struct http_client_response response = {.body = text};

    if (sasl_url_is_file(k->url)) {
        return sasl_url_read_file(k->node->env, k->url, text);
    }
    TRY(sasl_http_send(k->call, &response));
    return response.status == HTTP_OK
               ? OK
               : fail(ERR_IO, "the endpoint answered with HTTP status %d", response.status);
}

/* Gives the key set to all cores, or to none. */
static enum err publish(struct oauth_keys *k, struct bytes text)
{
    struct jwks *copies[CORE_COUNT_MAX] = {0};
    enum err e = OK;

    for (int i = 0; e == OK && i < k->node->core_count; i++) {
        e = jwks_parse(text, &copies[i]);
    }
    if (e == OK && jwks_check_usable(copies[0]) != OK) {
        log_warn("every OAuth token is rejected until the key set has a key", "reason=\"%s\"",
                 err_reason());
    }
    for (int i = 0; i < k->node->core_count; i++) {
        jwks_free(e == OK ? atomic_exchange(&k->caches[i].offered, copies[i]) : copies[i]);
    }
    return e;
}

static enum err source_read(struct oauth_keys *k)
{
    struct source *s = &k->source;
    struct buf text;

    buf_init(&text, JWKS_BYTES_MAX);
    enum err e = fetch(k, &text);
    bool is_new = text.len == 0 || !bytes_equal(buf_view(&text), buf_view(&s->text));
    e = e == OK && is_new ? publish(k, buf_view(&text)) : e;
    s->failing = e != OK;
    s->read_us = env_now_us(k->node->env);
    if (e == OK && is_new) {
        buf_deinit(&s->text);
        s->text = text;
        s->pause_us = k->pause_min_us;
        s->doublings = 1;
    } else {
        buf_deinit(&text);
        s->pause_us = backoff(k->pause_min_us, k->pause_max_us, s->doublings++);
    }
    return e;
}

static void job_run(struct env_job *job)
{
    struct cache *cache = CONTAINER_OF(job, struct cache, job.job);
    struct oauth_keys *k = cache->keys;
    struct source *s = &k->source;

    if (env_now_us(k->node->env) >= s->read_us + s->pause_us && source_read(k) != OK) {
        cache->read.read_failed = true;
        log_warn("cannot read the OAuth keys from sasl.oauthbearer.jwks.endpoint.url",
                 "old_keys_in_use=%s reason=\"%s\"", s->text.len > 0 ? "yes" : "no", err_reason());
    }
    cache->read.failing = s->failing;
}

/* ---- on a core ---- */

static void job_done(struct core *c, struct core_job *job)
{
    struct cache *cache = CONTAINER_OF(job, struct cache, job);
    const struct oauth_keys *k = cache->keys;

    c->stats.oauth_key_reads_failed += cache->read.read_failed;
    cache->failing = cache->read.failing;
    cache->due_us = c->now_us + (cache->failing ? k->pause_max_us : k->refresh_us);
    cache->reading = false;
    while (!list_empty(&cache->waiters)) {
        struct oauth_wait *w =
            CONTAINER_OF(list_take_first(&cache->waiters), struct oauth_wait, link);
        w->ready(w);
    }
}

static void begin_read(struct oauth_keys *k, struct core *c)
{
    struct cache *cache = &k->caches[c->index];

    if (!cache->reading) {
        cache->reading = true;
        cache->read.read_failed = false;
        cache->job =
            (struct core_job){.job = {.run = job_run, .home = c->poller}, .done = job_done};
        env_job_submit(c->env, k->node->sasl->keys_lane, &cache->job.job);
    }
}

const struct jwks *oauth_keys_current(struct oauth_keys *keys, const struct core *c)
{
    struct cache *cache = &keys->caches[c->index];
    struct jwks *newer = atomic_exchange(&cache->offered, NULL);

    if (newer != NULL) {
        jwks_free(cache->set);
        cache->set = newer;
    }
    return cache->set;
}

bool oauth_keys_due(struct oauth_keys *keys, struct core *c)
{
    const struct cache *cache = &keys->caches[c->index];
    bool has_keys = oauth_keys_current(keys, c) != NULL;

    if (has_keys && cache->failing && c->now_us >= cache->due_us) {
        begin_read(keys, c);
        return false;
    }
    return !has_keys || c->now_us >= cache->due_us;
}

void oauth_keys_refresh(struct oauth_keys *keys, struct core *c, struct oauth_wait *w)
{
    list_add_last(&keys->caches[c->index].waiters, &w->link);
    begin_read(keys, c);
}

/* ---- lifecycle ---- */

static enum err read_interval(const struct sasl_offer *offer, enum config_key key, int64_t max_ms,
                              uint64_t *us)
{
    int64_t ms = 0;

    TRY(sasl_setting_number(&offer->scope, key, &ms));
    *us = (uint64_t)MIN(ms, max_ms) * US_PER_MS;
    return OK;
}

static enum err configure_http(const struct sasl_offer *offer, struct oauth_keys *k)
{
    struct arena *a = &k->node->sasl->arena;
    struct http_client *client = NULL;
    struct bytes ca_file = BYTES_NULL;
    uint64_t connect_us = 0, read_us = 0;
    char *url = arena_alloc(a, k->url.len + 1);

    if (url == NULL) {
        return fail(ERR_NOMEM, "out of memory for a URL");
    }
    TRY(sasl_trust_file(offer->module, &ca_file));
    TRY(read_interval(offer, CONFIG_SASL_LOGIN_CONNECT_TIMEOUT_MS, INTERVAL_MS_MAX, &connect_us));
    TRY(read_interval(offer, CONFIG_SASL_LOGIN_READ_TIMEOUT_MS, INTERVAL_MS_MAX, &read_us));
    k->call.url = memcpy(url, k->url.at, k->url.len);
    k->call.ca_file = ca_file.len > 0 ? (const char *)ca_file.at : NULL;
    k->call.connect_timeout_ms =
        connect_us > 0 ? (uint32_t)(connect_us / US_PER_MS) : SASL_CONNECT_TIMEOUT_MS;
    k->call.timeout_ms = k->call.connect_timeout_ms +
                         (read_us > 0 ? (uint32_t)(read_us / US_PER_MS) : SASL_READ_TIMEOUT_MS);
    TRY(http_client_open(&client));
    http_client_close(client);
    return OK;
}

/* An empty key set may be intentional, but one with only unusable keys is a mistake. */
static enum err read_first_file(struct oauth_keys *k)
{
    TRY(source_read(k));
    enum err e = jwks_check_usable(atomic_load(&k->caches[0].offered));
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err oauth_keys_new(const struct sasl_offer *offer, struct bytes url, struct oauth_keys **out)
{
    const struct node *n = offer->scope.node;
    int64_t max_ms = sasl_url_is_file(url) ? FILE_REFRESH_MS : INTERVAL_MS_MAX;
    struct oauth_keys *k =
        arena_alloc(&n->sasl->arena, sizeof(*k) + (size_t)n->core_count * sizeof(struct cache));

    if (k == NULL) {
        return fail(ERR_NOMEM, "out of memory for OAuth keys");
    }
    *out = k;
    k->node = n;
    k->url = url;
    for (int i = 0; i < n->core_count; i++) {
        k->caches[i].keys = k;
    }
    TRY(read_interval(offer, CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_REFRESH_MS, max_ms,
                      &k->refresh_us));
    TRY(read_interval(offer, CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_RETRY_BACKOFF_MS, max_ms,
                      &k->pause_min_us));
    TRY(read_interval(offer, CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_RETRY_BACKOFF_MAX_MS, max_ms,
                      &k->pause_max_us));
    if (!sasl_url_is_file(url) && !sasl_url_is_http(url)) {
        return fail(
            ERR_USAGE,
            "sasl.oauthbearer.jwks.endpoint.url must start with https://, http:// or file:");
    }
    enum err e = sasl_url_is_file(url) ? read_first_file(k) : configure_http(offer, k);
    return e == OK ? OK : fail(ERR_USAGE, "sasl.oauthbearer.jwks.endpoint.url: %s", err_reason());
}

void oauth_keys_free(struct oauth_keys *keys)
{
    if (keys != NULL) {
        for (int i = 0; i < keys->node->core_count; i++) {
            jwks_free(keys->caches[i].set);
            jwks_free(atomic_load(&keys->caches[i].offered));
        }
        buf_deinit(&keys->source.text);
    }
}
