/* broker/image/client_subscriptions.c: parses, validates and matches subscriptions.
 *
 * Validation and use share one parser, so a stored subscription always parses. Patterns run on the registry's engine, which has a work
 * limit and, like Java's, supports lookaround. A match that exceeds MATCH_STEPS_MAX counts as "does not match".
 */
#include "broker/image/client_subscriptions.h"

#include "base/crc32c.h"
#include "base/sort.h"
#include "base/text.h"
#include "broker/config/config_value.h"
#include "protocol/registry/json_schema/pattern.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    INTERVAL_MS_MIN = 100,
    INTERVAL_MS_DEFAULT = 300 * 1000,
    INTERVAL_MS_MAX = 3600 * 1000,
    MATCH_STEPS_MAX = 20 * 1000,
    MATCH_ENTRIES_MAX = 32,
    COMPILED_BYTES_MAX = 512 << 20, /* more than SUBSCRIPTIONS_MAX valid subscriptions can take */
};

static const struct config_info keys[SUBSCRIPTION_KEY_COUNT] = {
    [SUBSCRIPTION_INTERVAL_MS] = {.name = "interval.ms",
                                  .type = CONFIG_INT,
                                  .default_text = "300000",
                                  .valid = "",
                                  .text = "How often matching clients push their metrics."},
    [SUBSCRIPTION_MATCH] = {.name = "match",
                            .type = CONFIG_LIST,
                            .default_text = "",
                            .valid = "",
                            .text = "The clients to which the subscription applies, as "
                                    "SELECTOR=REGEX. Empty means all clients."},
    [SUBSCRIPTION_METRICS] = {.name = "metrics",
                              .type = CONFIG_LIST,
                              .default_text = "",
                              .valid = "",
                              .text =
                                  "Prefixes of the names of the metrics to push, or * for all."},
};

static const char *const selector_names[SELECTOR_COUNT] = {
    [SELECTOR_INSTANCE_ID] = "client_instance_id",
    [SELECTOR_CLIENT_ID] = "client_id",
    [SELECTOR_SOFTWARE_NAME] = "client_software_name",
    [SELECTOR_SOFTWARE_VERSION] = "client_software_version",
    [SELECTOR_SOURCE_ADDRESS] = "client_source_address",
    [SELECTOR_SOURCE_PORT] = "client_source_port",
};

struct client_subscription {
    struct bytes metrics; /* the list as it was set */
    int32_t interval_ms;
    const struct schema_pattern *patterns[SELECTOR_COUNT]; /* NULL matches every client */
};

const struct config_info *subscription_key_info(enum subscription_key key)
{
    return &keys[key];
}

enum subscription_key subscription_key_find(struct bytes name)
{
    enum subscription_key key = SUBSCRIPTION_INTERVAL_MS;

    while (key < SUBSCRIPTION_KEY_COUNT && !bytes_equal(name, bytes_of(keys[key].name))) {
        key++;
    }
    return key;
}

/* ---- in the image ---- */

int32_t client_subscription_count(const struct image *image)
{
    return image == NULL ? 0
                         : image_resource_lower_bound(image, RESOURCE_CLIENT_METRICS + 1) -
                               image_resource_lower_bound(image, RESOURCE_CLIENT_METRICS);
}

static struct own_configs settings_at(const struct image *image, int32_t at)
{
    const struct image_resource *r =
        image_resource_at(image, image_resource_lower_bound(image, RESOURCE_CLIENT_METRICS) + at);

    return (struct own_configs){r->configs, r->config_count};
}

static struct bytes value_of(struct own_configs settings, enum subscription_key key)
{
    struct bytes value = own_config(settings, bytes_of(keys[key].name));

    return value.at == NULL ? bytes_of(keys[key].default_text) : value;
}

bool client_subscriptions_equal(const struct image *a, const struct image *b)
{
    int32_t count = client_subscription_count(a);
    bool equal = count == client_subscription_count(b);

    for (int32_t i = 0; equal && i < count; i++) {
        struct own_configs x = settings_at(a, i), y = settings_at(b, i);

        for (enum subscription_key k = 0; x.at != y.at && k < SUBSCRIPTION_KEY_COUNT; k++) {
            equal = equal && bytes_equal(value_of(x, k), value_of(y, k));
        }
    }
    return equal;
}

/* ---- parsing ---- */

struct match_parser {
    struct arena *arena;
    struct bytes expressions[SELECTOR_COUNT]; /* as in Kafka, the last entry of a selector wins */
    struct bytes entry;                       /* the entry that was parsed last */
    int entry_count;
    enum err err;
};

static enum err parse_entry(struct match_parser *p, struct bytes entry)
{
    ptrdiff_t equals = bytes_find(entry, '=');
    struct bytes name = bytes_trim(bytes_slice(entry, 0, (size_t)MAX(equals, (ptrdiff_t)0)));
    struct bytes expression = bytes_trim(bytes_slice(entry, (size_t)(equals + 1), entry.len));
    const struct schema_pattern *alone;
    int selector = 0;

    if (equals < 0 || expression.len == 0 || bytes_find(expression, '=') >= 0) {
        return fail(ERR_MALFORMED, "expected SELECTOR=REGEX, without a further = or a comma");
    }
    while (selector < SELECTOR_COUNT && !bytes_equal(name, bytes_of(selector_names[selector]))) {
        selector++;
    }
    if (selector == SELECTOR_COUNT) {
        return fail(ERR_MALFORMED,
                    "the selectors are client_instance_id, client_id, client_software_name, "
                    "client_software_version, client_source_address and client_source_port");
    }
    if (expression.len > SUBSCRIPTION_PATTERN_BYTES_MAX || ++p->entry_count > MATCH_ENTRIES_MAX) {
        return fail(ERR_MALFORMED, "the limit is %d patterns of %d bytes", MATCH_ENTRIES_MAX,
                    SUBSCRIPTION_PATTERN_BYTES_MAX);
    }
    p->expressions[selector] = expression;
    /* Compiled without the anchors first, because their parentheses would make "a)|(b" valid. */
    return schema_pattern_compile(p->arena, expression, &alone);
}

static void take_entry(void *context, struct bytes entry)
{
    struct match_parser *p = context;

    if (p->err == OK) {
        p->entry = entry;
        p->err = parse_entry(p, entry);
    }
}

/* After an error, p->entry is the invalid entry. */
static enum err parse_match(struct match_parser *p, struct bytes list,
                            struct client_subscription *out)
{
    config_list_each(list, take_entry, p);
    for (int i = 0; p->err == OK && i < SELECTOR_COUNT; i++) {
        if (p->expressions[i].at != NULL) {
            /* \E ends a quotation that the expression leaves open, and otherwise does nothing. */
            struct bytes whole =
                arena_format(p->arena, "\\A(?:%.*s\\E)\\z", BYTES_ARG(p->expressions[i]));

            p->entry = p->expressions[i];
            p->err = whole.at == NULL ? fail(ERR_NOMEM, "no memory for a pattern")
                                      : schema_pattern_compile(p->arena, whole, &out->patterns[i]);
        }
    }
    return p->err;
}

enum kafka_error client_subscription_check(struct own_configs settings, struct arena *arena,
                                           struct bytes *why)
{
    struct bytes interval = value_of(settings, SUBSCRIPTION_INTERVAL_MS);
    struct match_parser parser = {.arena = arena};
    struct client_subscription parsed = {0};
    int64_t ms = 0;

    for (int32_t i = 0; i < settings.len; i++) {
        if (settings.at[i].value.len > SUBSCRIPTION_VALUE_BYTES_MAX) {
            *why = arena_format(arena, "The value of %.*s is longer than %d bytes.",
                                BYTES_ARG(settings.at[i].key), SUBSCRIPTION_VALUE_BYTES_MAX);
            return KAFKA_INVALID_CONFIG;
        }
    }
    if (!config_number(CONFIG_INT, interval, &ms)) {
        *why = arena_format(
            arena, "Invalid value %.*s for configuration interval.ms: Not a number of type INT",
            BYTES_ARG(interval));
        return KAFKA_INVALID_CONFIG;
    }
    if (ms < INTERVAL_MS_MIN || ms > INTERVAL_MS_MAX) {
        *why = arena_format(arena,
                            "Invalid value %" PRId64
                            " for interval.ms, interval must be between %d and %d (1 hour)",
                            ms, INTERVAL_MS_MIN, INTERVAL_MS_MAX);
        return KAFKA_INVALID_REQUEST;
    }
    if (parse_match(&parser, value_of(settings, SUBSCRIPTION_MATCH), &parsed) != OK) {
        *why = arena_format(arena, "Illegal client matching pattern: %.*s (%s)",
                            BYTES_ARG(parser.entry), err_reason());
        return KAFKA_INVALID_CONFIG;
    }
    return KAFKA_NONE;
}

enum err client_subscriptions_init(struct client_subscriptions *s, const struct image *image)
{
    int32_t count = client_subscription_count(image);

    *s = (struct client_subscriptions){0};
    arena_init(&s->arena, COMPILED_BYTES_MAX);
    s->at = ARENA_ARRAY(&s->arena, struct client_subscription, count);
    for (int32_t i = 0; i < count && !s->arena.exhausted; i++) {
        struct own_configs settings = settings_at(image, i);
        struct match_parser parser = {.arena = &s->arena};
        struct client_subscription one = {
            .metrics = arena_copy(&s->arena, value_of(settings, SUBSCRIPTION_METRICS))};
        int64_t ms = 0;

        /* A subscription that only a newer version can parse matches no client. */
        if (config_number(CONFIG_INT, value_of(settings, SUBSCRIPTION_INTERVAL_MS), &ms) &&
            parse_match(&parser, value_of(settings, SUBSCRIPTION_MATCH), &one) == OK) {
            one.interval_ms = (int32_t)MAX(ms, (int64_t)INTERVAL_MS_MIN);
            s->at[s->count++] = one;
        } else if (parser.err == ERR_NOMEM) {
            return ERR_NOMEM;
        }
    }
    return s->arena.exhausted ? fail(ERR_NOMEM, "no memory for the telemetry subscriptions") : OK;
}

void client_subscriptions_deinit(struct client_subscriptions *s)
{
    arena_deinit(&s->arena);
    s->at = NULL;
    s->count = 0;
}

/* ---- matching ---- */

static enum err matches(const struct client_subscription *one,
                        const struct bytes client[SELECTOR_COUNT], struct schema_search *search,
                        bool *out)
{
    *out = true;
    for (int i = 0; *out && i < SELECTOR_COUNT; i++) {
        if (one->patterns[i] == NULL) {
            continue;
        }
        *out = false;
        search->steps = MATCH_STEPS_MAX;
        if (client[i].at != NULL && text_is_utf8(client[i]) &&
            schema_pattern_search(one->patterns[i], client[i], search, out) == ERR_NOMEM) {
            return fail(ERR_NOMEM, "no memory to match a telemetry subscription");
        }
    }
    return OK;
}

/* Counts the metric prefix, and also stores it if the array has been allocated. */
static void add_metric(void *context, struct bytes prefix)
{
    struct client_demand *d = context;

    if (d->metrics != NULL) {
        d->metrics[d->metric_count] = prefix;
    }
    d->metric_count++;
}

/* Removes duplicates, copies the rest into the arena, and computes the checksum. */
static void finish_demand(struct client_demand *d, struct arena *arena)
{
    char interval[sizeof("-2147483648")];
    int32_t kept = 0;

    qsort(d->metrics, (size_t)d->metric_count, sizeof(*d->metrics), sort_compare_bytes);
    for (int32_t i = 0; i < d->metric_count; i++) {
        if (bytes_equal(d->metrics[i], BYTES("*"))) {
            d->metrics[0] = BYTES("*");
            kept = 1;
            break;
        }
        if (kept == 0 || !bytes_equal(d->metrics[i], d->metrics[kept - 1])) {
            d->metrics[kept++] = d->metrics[i];
        }
    }
    d->metric_count = kept;
    for (int32_t i = 0; i < kept; i++) {
        d->checksum = crc32c(crc32c(d->checksum, d->metrics[i]), BYTES(","));
        d->metrics[i] = arena_copy(arena, d->metrics[i]);
    }
    (void)snprintf(interval, sizeof(interval), "%" PRId32, d->interval_ms);
    d->checksum = crc32c(d->checksum, bytes_of(interval));
}

enum err client_subscriptions_match(const struct client_subscriptions *s,
                                    const struct bytes client[SELECTOR_COUNT], struct arena *arena,
                                    struct client_demand *out)
{
    bool *applies = ARENA_ARRAY(arena, bool, s->count);
    struct schema_search search = {0};
    enum err e = OK;

    *out = (struct client_demand){.interval_ms = INTERVAL_MS_DEFAULT};
    for (int32_t i = 0; applies != NULL && e == OK && i < s->count; i++) {
        e = matches(&s->at[i], client, &search, &applies[i]);
        if (applies[i]) {
            config_list_each(s->at[i].metrics, add_metric, out);
            out->interval_ms = MIN(out->interval_ms, s->at[i].interval_ms);
        }
    }
    schema_search_deinit(&search);
    TRY(e);
    out->metrics = ARENA_ARRAY(arena, struct bytes, out->metric_count);
    out->metric_count = 0;
    if (applies != NULL && out->metrics != NULL) {
        for (int32_t i = 0; i < s->count; i++) {
            config_list_each(applies[i] ? s->at[i].metrics : BYTES(""), add_metric, out);
        }
        finish_demand(out, arena);
    }
    return arena->exhausted ? fail(ERR_NOMEM, "no memory for a telemetry subscription") : OK;
}
