/* broker/image/client_subscriptions.h: subscriptions to the metrics of clients (KIP-714), and what they ask of one client.
 *
 * A subscription is a resource of type RESOURCE_CLIENT_METRICS with at least one of three settings: `metrics` (prefixes of metric
 * names, or *), `interval.ms`, and `match` (SELECTOR=REGEX entries, all of which a client must match). Subscriptions are written only
 * from FEATURE_LEVEL_4 on.
 */
#pragma once

#include "broker/image/config_view.h"
#include "schema/errors.h"

enum subscription_key {
    SUBSCRIPTION_INTERVAL_MS,
    SUBSCRIPTION_MATCH,
    SUBSCRIPTION_METRICS,
    SUBSCRIPTION_KEY_COUNT,
};

enum {
    SUBSCRIPTIONS_MAX = 256,
    SUBSCRIPTION_VALUE_BYTES_MAX = 16 << 10,
    SUBSCRIPTION_PATTERN_BYTES_MAX = 1024,
};

const struct config_info *subscription_key_info(enum subscription_key key);
/* Returns SUBSCRIPTION_KEY_COUNT for an unknown name. */
enum subscription_key subscription_key_find(struct bytes name);

/* `image` may be NULL. */
int32_t client_subscription_count(const struct image *image);
/* Returns true if both images have the same subscriptions. Either may be NULL. */
bool client_subscriptions_equal(const struct image *a, const struct image *b);

/* Validates the settings of one subscription, whose keys are known. Returns Kafka's error, and its message in *why. */
enum kafka_error client_subscription_check(struct own_configs settings, struct arena *arena,
                                           struct bytes *why);

/* The properties of a client that the `match` setting can test. */
enum client_selector {
    SELECTOR_INSTANCE_ID,
    SELECTOR_CLIENT_ID,
    SELECTOR_SOFTWARE_NAME,
    SELECTOR_SOFTWARE_VERSION,
    SELECTOR_SOURCE_ADDRESS,
    SELECTOR_SOURCE_PORT,
    SELECTOR_COUNT,
};

/* All subscriptions of an image, with compiled patterns. It does not refer to the image. */
struct client_subscriptions {
    struct arena arena;
    struct client_subscription *at;
    int32_t count;
};

/* Fails with ERR_NOMEM. Call client_subscriptions_deinit() in any case. `image` may be NULL. */
enum err client_subscriptions_init(struct client_subscriptions *s, const struct image *image);
void client_subscriptions_deinit(struct client_subscriptions *s);

/* What the matching subscriptions together ask of a client. */
struct client_demand {
    struct bytes *metrics; /* sorted and distinct; a single "*" for all */
    int32_t metric_count;
    int32_t interval_ms; /* the shortest matching interval, capped at the default as in Kafka */
    uint32_t checksum;   /* checksum of the metrics and the interval; equal on all nodes */
};

/* `client` has a value for each selector; a null one matches no pattern. The result lives in `arena`. Fails with ERR_NOMEM. */
enum err client_subscriptions_match(const struct client_subscriptions *s,
                                    const struct bytes client[SELECTOR_COUNT], struct arena *arena,
                                    struct client_demand *out);
