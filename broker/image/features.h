/* broker/image/features.h: the cluster's versioned features (KIP-584).
 *
 * A feature is advertised only if Weir serves its API. Features that do not matter to clients are omitted. Each feature is at its
 * highest level unless an operator lowers it, and some features support only that level. metadata.version is the Kafka release that
 * the cluster emulates. Admin tools read the cluster's version from it.
 */
#pragma once

#include "broker/image/image.h"

/* At level 0, the cluster refuses the consumer protocol (KIP-848), share groups (KIP-932) or streams groups (KIP-1071). */
#define GROUP_VERSION   BYTES("group.version")
#define SHARE_VERSION   BYTES("share.version")
#define STREAMS_VERSION BYTES("streams.version")

/* From level 2, the producer epoch is bumped at the end of every transaction, and producers no longer send AddPartitionsToTxn
 * (KIP-890). */
#define TRANSACTION_VERSION BYTES("transaction.version")

/* The name under which Weir's own feature level (enum feature_level) appears in records, registrations and ApiVersions. The controller
 * raises the level automatically. */
#define WEIR_FEATURE_LEVEL BYTES("weir.feature.level")

struct config;

struct feature {
    struct bytes name;
    int16_t advertised_lowest; /* Kafka's minimum level, which is advertised to clients */
    int16_t lowest, highest;   /* the levels that Weir supports */
    int16_t api_key;
};

/* Returns the name under which the feature appears in records and requests. */
static inline struct bytes kafka_feature_name(enum kafka_feature feature)
{
    const struct bytes names[KAFKA_FEATURE_COUNT] = {
        [GROUP_VERSION_FEATURE] = GROUP_VERSION,
        [SHARE_VERSION_FEATURE] = SHARE_VERSION,
        [STREAMS_VERSION_FEATURE] = STREAMS_VERSION,
        [TRANSACTION_VERSION_FEATURE] = TRANSACTION_VERSION,
    };

    return names[feature];
}

/* Returns KAFKA_FEATURE_COUNT if no changeable feature has this name. */
static inline enum kafka_feature kafka_feature_find(struct bytes name)
{
    enum kafka_feature feature = GROUP_VERSION_FEATURE;

    while (feature < KAFKA_FEATURE_COUNT && !bytes_equal(kafka_feature_name(feature), name)) {
        feature++;
    }
    return feature;
}

/* Returns the cluster's feature level from which all nodes implement the feature. */
static inline enum feature_level kafka_feature_since(enum kafka_feature feature)
{
    return feature == STREAMS_VERSION_FEATURE ? FEATURE_LEVEL_4
           : feature == SHARE_VERSION_FEATURE ? FEATURE_LEVEL_1
                                              : FEATURE_LEVEL_0;
}

/* Returns true if all nodes implement the feature and no operator has set it to level 0. `image` may be NULL. */
static inline bool feature_is_on(const struct image *image, enum kafka_feature feature)
{
    enum feature_level since = kafka_feature_since(feature);

    return image == NULL ? since == FEATURE_LEVEL_0
                         : image_allows(image, since) && image_kafka_feature(image, feature) != 0;
}

/* Iterator: start with *at = 0. Returns the next advertised feature and advances *at, or returns NULL at the end. */
const struct feature *feature_next(int *at);
/* Returns NULL for an unknown feature. */
const struct feature *feature_find(struct bytes name);
/* Returns the highest enum feature_level that this node accepts. This is the level of its build, capped by weir.feature.level.max. */
int16_t feature_level_supported(const struct config *config);
/* Parses weir.initial.features. A feature that it does not name gets -1. Returns ERR_USAGE if the setting is invalid. */
enum err features_initial(const struct config *config, int16_t levels[KAFKA_FEATURE_COUNT]);
/* Returns the feature's current level, or its initial level if `image` is NULL. */
int16_t feature_level(const struct feature *f, const struct image *image);
