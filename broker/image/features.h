/* broker/image/features.h: what a cluster has agreed to do (KIP-584).
 *
 * A feature is there if and only if the API that it brings is served; those that mean nothing to clients are left out. Each is at
 * its highest level until an operator says otherwise, and some have only that one. metadata.version is the release of Kafka
 * that the whole cluster behaves like: programs for operators read the cluster's version from it.
 */
#pragma once

#include "broker/image/image.h"

/* From level 2 on each end of a transaction gives the producer its next epoch, and producers add no partitions by themselves
 * (KIP-890). */
#define TRANSACTION_VERSION BYTES("transaction.version")

/* enum feature_level under the name that records, registrations and ApiVersions use. The controller raises it by itself. */
#define WEIR_FEATURE_LEVEL BYTES("weir.feature.level")

struct config;

struct feature {
    struct bytes name;
    int16_t told_from;       /* the lowest level of Kafka's range, which clients are told */
    int16_t lowest, highest; /* that can be had here */
    int16_t api_key;
};

/* The next one from *at on, which moves behind it. NULL: there is none. Begin with 0. */
const struct feature *feature_next(int *at);
/* NULL: it is not known here. */
const struct feature *feature_find(struct bytes name);
/* The highest enum feature_level that this node accepts: that of its build, unless weir.feature.level.max is lower. */
int16_t feature_level_supported(const struct config *config);
/* The level that is in force. image NULL: from the beginning. */
int16_t feature_level(const struct feature *f, const struct image *image);
