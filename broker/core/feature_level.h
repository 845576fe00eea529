/* broker/core/feature_level.h: what nodes of different versions may write and send to each other.
 *
 * A new metadata record, stored field, log entry kind or peer message belongs to a new level. It is produced only once the
 * cluster has that level: ask image_allows(), or compare core.feature_level in modules that cannot see images. A receiver accepts
 * it whatever its own image says, because that image may lag. broker/metadata/metadata_level.h says when the level rises, and
 * docs/upgrades.md lists what each level adds.
 */
#pragma once

enum feature_level {
    FEATURE_LEVEL_0, /* basic clustering */
    FEATURE_LEVEL_1, /* security, share groups, failover with two replicas */
    FEATURE_LEVEL_2, /* owners of background work, more state of share groups */
    FEATURE_LEVEL_3, /* cluster links, tiered storage */
    FEATURE_LEVEL_4, /* the SQS API, stored locks, streams groups, client telemetry */
    FEATURE_LEVEL_5, /* protection against copied and outdated state, truncation of mirrors */
    FEATURE_LEVEL_6, /* the balancer */
    FEATURE_LEVEL_7, /* checkpoints, backups, fair and bounded queues */
    FEATURE_LEVEL_8, /* a broker's number of log directories; offline replicas */
    FEATURE_LEVEL_LATEST = FEATURE_LEVEL_8,
};

/* For the message that refuses a feature which the cluster's level does not allow yet. */
#define FEATURE_LEVEL_ADVICE                                                                       \
    "the cluster's feature level is too low: upgrade all nodes and unset weir.feature.level.max, " \
    "or wait until all nodes of a new cluster have started"
