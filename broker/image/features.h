/* broker/image/features.h: the cluster's versioned features (KIP-584).
 *
 * A feature is advertised only if Weir serves its API. Features that do not matter to clients are omitted. Each feature is at its
 * highest level unless an operator lowers it, and some features support only that level. metadata.version is the Kafka release that
 * the cluster emulates. Admin tools read the cluster's version from it.
 */
#pragma once

#include "broker/image/image.h"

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

/* Iterator: start with *at = 0. Returns the next advertised feature and advances *at, or returns NULL at the end. */
const struct feature *feature_next(int *at);
/* Returns NULL for an unknown feature. */
const struct feature *feature_find(struct bytes name);
/* Returns the highest enum feature_level that this node accepts. This is the level of its build, capped by weir.feature.level.max. */
int16_t feature_level_supported(const struct config *config);
/* Returns the feature's current level, or its initial level if `image` is NULL. */
int16_t feature_level(const struct feature *f, const struct image *image);
