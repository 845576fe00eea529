/* broker/telemetry/telemetry_core.c: the table of client instances, its memory limit and its expiry.
 *
 * The table is created by the first request, and freed when the last subscription is deleted.
 */
#include "broker/telemetry/telemetry_core.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"

enum {
    EXPIRY_INTERVALS = 3,
    EXPIRY_MS_MIN = 60 * 1000,
    WARN_US = 60 * 1000 * 1000,
    DEFAULT_MEMORY_DIVISOR = 64,
    DEFAULT_MEMORY_BYTES_MAX = 64 << 20,
    SUMMARIES_DIVISOR = 4, /* points may not use the last 1/SUMMARIES_DIVISOR of the memory */
};

struct telemetry_core {
    struct map clients;
    struct list reporting; /* clients with metrics, in order of their first push */
    struct list silent;    /* clients without metrics, in order of their last request */
    uint64_t seed;
    size_t bytes;
    struct client_subscriptions subscriptions;
    uint64_t generation;
    uint64_t next_warning_us;
    bool is_current; /* `subscriptions` are those of the core's image */
};

static uint64_t hash_of(struct uuid id, uint64_t seed)
{
    return bytes_hash((struct bytes){id.at, sizeof(id.at)}, seed);
}

int telemetry_core_of(const struct core *c, struct uuid id)
{
    return (int)(hash_of(id, 0) % (uint64_t)node_core_count(c->node));
}

size_t telemetry_bytes_max(const struct core *c)
{
    uint64_t bytes = (uint64_t)config_i64(c->config, CONFIG_WEIR_TELEMETRY_MEMORY_BYTES);

    if (bytes == 0) {
        bytes = MIN(c->node->options.memory_bytes / DEFAULT_MEMORY_DIVISOR,
                    (uint64_t)DEFAULT_MEMORY_BYTES_MAX);
    }
    return MIN((size_t)bytes, memory_budget_limit(&c->node->memory, MEMORY_TELEMETRY));
}

enum err telemetry_subscriptions(struct core *c, const struct client_subscriptions **out,
                                 uint64_t *generation)
{
    struct telemetry_core *t = c->telemetry;

    if (t == NULL) {
        if ((t = mem_zalloc(1, sizeof(*t))) == NULL) {
            return fail(ERR_NOMEM, "no memory for client telemetry");
        }
        t->seed = env_random(c->env);
        c->memory[MEMORY_TELEMETRY].chunk_bytes =
            0; /* the limit may be smaller than a chunk, and pushes are rare */
        c->telemetry = t;
    }
    if (!t->is_current) {
        client_subscriptions_deinit(&t->subscriptions);
        TRY(client_subscriptions_init(&t->subscriptions, c->image));
        t->generation++;
        t->is_current = true;
    }
    *out = &t->subscriptions;
    *generation = t->generation;
    return OK;
}

/* ---- instances ---- */

static void update_gauges(struct core *c)
{
    c->stats.telemetry_clients = c->telemetry->clients.len;
    c->stats.telemetry_bytes = c->memory[MEMORY_TELEMETRY].bytes = c->telemetry->bytes;
    memory_settle(&c->memory[MEMORY_TELEMETRY]);
}

static void forget(struct telemetry_client *client)
{
    struct core *c = client->core;
    struct telemetry_core *t = c->telemetry;

    telemetry_client_store(client, NULL);
    timer_wheel_cancel(&c->timers, &client->expiry);
    list_remove(&t->silent, &client->link);
    map_remove(&t->clients, &client->by_id);
    t->bytes -= client->bytes;
    mem_free(client);
    update_gauges(c);
}

static void expire(struct timer *timer)
{
    forget(CONTAINER_OF(timer, struct telemetry_client, expiry));
}

static bool fits(const struct core *c, size_t bytes)
{
    return memory_budget_used(&c->node->memory, MEMORY_TELEMETRY) + bytes <= telemetry_bytes_max(c);
}

/* Evicts silent clients until `bytes` more fit. Returns false if they still do not. */
static bool make_room(struct core *c, size_t bytes)
{
    update_gauges(c);
    list_for_each (&c->telemetry->silent, link) {
        if (fits(c, bytes)) {
            break;
        }
        c->memory[MEMORY_TELEMETRY].evictions++;
        forget(CONTAINER_OF(link, struct telemetry_client, link));
    }
    return fits(c, bytes);
}

static struct bytes kept_part(struct bytes text)
{
    return text.at == NULL ? BYTES("") : bytes_slice(text, 0, TELEMETRY_NAME_BYTES_KEPT);
}

static struct bytes copy_to(uint8_t **to, struct bytes text)
{
    struct bytes copy = {*to, text.len};

    memcpy(*to, text.at, text.len);
    *to += text.len;
    return copy;
}

static struct telemetry_client *add_client(struct core *c, const struct telemetry_identity *who)
{
    struct telemetry_core *t = c->telemetry;
    struct bytes client_id = kept_part(who->client_id), software = kept_part(who->software),
                 principal = kept_part(who->principal);
    size_t bytes = sizeof(struct telemetry_client) + client_id.len + software.len + principal.len;
    struct telemetry_client *client = make_room(c, bytes) ? mem_zalloc(1, bytes) : NULL;

    if (client == NULL) {
        c->memory[MEMORY_TELEMETRY].refusals++;
        return NULL;
    }
    uint8_t *strings = (uint8_t *)(client + 1);

    client->identity = *who;
    client->identity.client_id = copy_to(&strings, client_id);
    client->identity.software = copy_to(&strings, software);
    client->identity.principal = copy_to(&strings, principal);
    client->core = c;
    client->expiry.fire = expire;
    client->bytes = bytes;
    map_add(&t->clients, hash_of(who->id, t->seed), &client->by_id);
    list_add_last(&t->silent, &client->link);
    t->bytes += bytes;
    memory_user_adds(&c->memory[MEMORY_TELEMETRY], MEMORY_USER_CLIENT, client_id, bytes);
    update_gauges(c);
    return client;
}

static bool has_id(const struct map_link *link, const void *id)
{
    return uuid_equal(CONTAINER_OF(link, const struct telemetry_client, by_id)->identity.id,
                      *(const struct uuid *)id);
}

struct telemetry_client *telemetry_client_get(struct core *c, const struct telemetry_identity *who)
{
    struct telemetry_core *t = c->telemetry;
    struct map_link *link = map_find(&t->clients, hash_of(who->id, t->seed), has_id, &who->id);

    if (link != NULL) {
        struct telemetry_client *client = CONTAINER_OF(link, struct telemetry_client, by_id);
        const struct telemetry_identity *known = &client->identity;

        if (known->peer.port == who->peer.port && strcmp(known->peer.host, who->peer.host) == 0 &&
            bytes_equal(known->principal, kept_part(who->principal))) {
            return client;
        }
        forget(client);
    }
    return add_client(c, who);
}

void telemetry_client_renew(struct telemetry_client *client)
{
    struct core *c = client->core;
    const struct telemetry_session *s = &client->session;
    uint64_t ms = s->is_terminated ? 0 : (uint64_t)s->interval_ms * EXPIRY_INTERVALS;

    if (!client->has_metrics) {
        list_remove(&c->telemetry->silent, &client->link);
        list_add_last(&c->telemetry->silent, &client->link);
    }
    timer_wheel_cancel(&c->timers, &client->expiry);
    core_timer(c, &client->expiry, MAX(ms, (uint64_t)EXPIRY_MS_MIN) * US_PER_MS);
}

void telemetry_client_store(struct telemetry_client *client, struct client_metrics *metrics)
{
    struct core *c = client->core;
    struct telemetry_core *t = c->telemetry;

    t->bytes -= client->metrics.points_bytes;
    c->node->telemetry_points_bytes -= client->metrics.points_bytes;
    client_metrics_drop_points(&client->metrics);
    if (client->has_metrics != (metrics != NULL)) {
        list_remove(client->has_metrics ? &t->reporting : &t->silent, &client->link);
        client->has_metrics = metrics != NULL;
        list_add_last(client->has_metrics ? &t->reporting : &t->silent, &client->link);
    }
    if (metrics != NULL) {
        size_t max = telemetry_bytes_max(c);

        if (c->node->telemetry_points_bytes + metrics->points_bytes >
                max - max / SUMMARIES_DIVISOR ||
            !make_room(c, metrics->points_bytes)) {
            c->memory[MEMORY_TELEMETRY].refusals++;
            client_metrics_drop_points(metrics);
            metrics->problem = PUSH_NO_MEMORY;
        }
        client->metrics = *metrics;
        client->pushed_us = c->now_us;
        t->bytes += metrics->points_bytes;
        c->node->telemetry_points_bytes += metrics->points_bytes;
        memory_user_adds(&c->memory[MEMORY_TELEMETRY], MEMORY_USER_CLIENT,
                         client->identity.client_id, metrics->points_bytes);
    }
    update_gauges(c);
}

void telemetry_warn(struct core *c, const struct telemetry_identity *who, enum push_problem problem)
{
    if (c->now_us >= c->telemetry->next_warning_us) {
        c->telemetry->next_warning_us = c->now_us + WARN_US;
        log_warn("client metrics discarded", "host=%s reason=\"%s\" client_id=%.*s", who->peer.host,
                 push_problem_text(problem).advice, BYTES_ARG(kept_part(who->client_id)));
    }
}

const struct telemetry_client *telemetry_client_next(const struct core *c,
                                                     const struct telemetry_client *after)
{
    if (c->telemetry == NULL) {
        return NULL;
    }
    const struct list *all = &c->telemetry->reporting;
    const struct list_link *link = after == NULL ? list_first(all) : list_next(all, &after->link);

    return link == NULL ? NULL : CONTAINER_OF(link, const struct telemetry_client, link);
}

/* ---- hooks ---- */

void telemetry_image_changed(struct core *c, const struct image *old)
{
    if (c->telemetry == NULL || client_subscriptions_equal(old, c->image)) {
        return;
    }
    c->telemetry->is_current = false;
    if (client_subscription_count(c->image) == 0) {
        telemetry_free(c);
    }
}

void telemetry_free(struct core *c)
{
    struct telemetry_core *t = c->telemetry;

    if (t == NULL) {
        return;
    }
    map_for_each(&t->clients, link)
    {
        forget(CONTAINER_OF(link, struct telemetry_client, by_id));
    }
    map_deinit(&t->clients);
    client_subscriptions_deinit(&t->subscriptions);
    mem_free(t);
    c->telemetry = NULL;
}
