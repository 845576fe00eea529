/* broker/image/image.h: what the cluster is: brokers, topics, partitions, settings. Immutable.
 *
 * Core 0 builds a new image from the last one and the records it applied (broker/metadata/metadata.c), and sends
 * the pointer to every core. Parts that did not change are shared between images. An image lives as long
 * as somebody holds a reference: a core holds its newest, a request the one it began with, so a handler
 * sees one consistent world from start to end.
 */
#pragma once

#include "base/bytes.h"
#include "base/uuid.h"
#include "broker/core/feature_level.h"

enum image_cleanup { CLEANUP_DELETE = 1, CLEANUP_COMPACT = 2 };

enum subject_strategy { SUBJECT_BY_TOPIC, SUBJECT_BY_RECORD, SUBJECT_BY_TOPIC_AND_RECORD };

/* A topic's settings, resolved: topic, else broker, else default. Raw values are in image_topic.configs. */
struct topic_settings {
    uint32_t cleanup; /* enum image_cleanup bits, 0: keep all */
    int64_t segment_bytes, segment_ms, retention_ms, retention_bytes, delete_delay_ms;
    int64_t min_compaction_lag_ms, max_compaction_lag_ms, delete_retention_ms;
    double min_dirty_ratio;
    int32_t max_message_bytes, index_interval_bytes, min_insync_replicas;
    int8_t compression; /* enum codec, -1: "producer" */
    int32_t gzip_level, lz4_level, zstd_level;
    int32_t max_decompressed_bytes;
    bool log_append_time;
    bool unclean_election; /* unclean.leader.election.enable */
    int64_t timestamp_before_max_ms, timestamp_after_max_ms;
    int64_t flush_messages;
    bool relaxed;               /* weir.durability=relaxed */
    bool retention_from_record; /* weir.retention.from=record */
    struct queue_settings {
        bool enabled;            /* weir.queue */
        bool keeps_dedup_window; /* at dedup_max ids, refuse records instead of forgetting ids */
        bool dedups_transactions;
        bool takes_dead_letters; /* errors.deadletterqueue.group.enable */
        int32_t dedup_max;
        int64_t dedup_ms, delay_max_ms;
        int64_t depth_max, depth_bytes_max; /* -1: no limit */
        int64_t unused_ms;                  /* -1: the topic never expires */
        enum queue_overflow { OVERFLOW_REFUSE, OVERFLOW_DROP, OVERFLOW_DEAD_LETTER } overflow;
        bool deletes_finished;
        bool is_closing; /* broker/image/queue_expiry.h */
    } queue;
    struct remote_settings {
        bool enabled;                        /* remote.storage.enable */
        bool is_paused;                      /* remote.log.copy.disable */
        bool deletes_on_disable;             /* remote.log.delete.on.disable */
        int64_t local_ms, local_bytes;       /* local.retention.*, with -2 resolved; -1: no limit */
        int64_t copy_lag_ms, copy_lag_bytes; /* remote.copy.lag.*; -1: the local retention */
        int64_t lag_max_ms;                  /* weir.remote.lag.max.ms; -1: no limit */
    } remote;
    struct validation_settings {
        bool keys, values;      /* must have the id of a registered schema */
        bool data;              /* and match it */
        bool only_reports;      /* invalid records are counted and accepted */
        bool accepts_unchecked; /* if a schema cannot be checked, its id is enough */
        char context[64];       /* the prefix of the subjects, as in ":.name:"; empty by default */
        enum subject_strategy key_strategy, value_strategy;
    } validation; /* broker/image/validation_settings.h */
};

struct image_config {
    struct bytes key, value;
};

/* What a replica is beside its node. */
struct image_membership {
    uint32_t nonce;  /* broker/replica/replica_id.h */
    bool unfinished; /* it leaves, and was still to join when that was decided */
    /* It is to become a member; to be none any more; both: in place of one whose disk is lost. */
    bool joins, leaves;
};

/* The last takeover that the controller has granted (broker/controller/takeover.h). Zeroes: none. */
struct image_takeover {
    uint64_t replica_id;
    int32_t term;
    int32_t forced_term; /* of the last one that was a forced recovery */
    /* The term of the first forced recovery from feature level 6 on. */
    int32_t first_forced_term;
};

struct image_partition {
    /* As its record has them; who leads it now: broker/image/leaders.h. */
    int32_t leader, leader_epoch;
    const int32_t *replicas; /* their nodes; the first is to lead if it can */
    /* One for each replica. NULL: all are the first that their nodes have had, and stay. */
    const struct image_membership *memberships;
    int32_t replica_count;
    int32_t epoch; /* changes of this partition so far */
    struct image_takeover takeover;
};
/* broker/replica/replica_id.h */
uint64_t image_replica_id(const struct image_partition *p, int32_t at);
bool image_replica_joins(const struct image_partition *p, int32_t at);
bool image_replica_leaves(const struct image_partition *p, int32_t at);

struct image_topic {
    struct uuid id;
    struct bytes name;
    bool internal;
    const struct image_partition *partitions;
    int32_t partition_count;
    const struct image_config *configs; /* set on the topic, sorted by key */
    int32_t config_count;
    struct topic_settings settings;
    uint64_t revision;       /* metadata offset that created it */
    struct leaders *leaders; /* the image's own, set by it; broker/image/leaders.h */
};

/* Kinds of things that have settings, with the protocol's numbers. Those of topics stand in image_topic. */
enum image_resource_type {
    RESOURCE_TOPIC = 2,
    RESOURCE_BROKER = 4,
    RESOURCE_CLIENT_METRICS = 16,
    RESOURCE_GROUP = 32,
};

/* Settings of a broker ("1", or "" for all of them), of a subscription to client metrics, or of a group. */
struct image_resource {
    int8_t type; /* any but RESOURCE_TOPIC */
    struct bytes name;
    const struct image_config *configs; /* sorted by key; at least one */
    int32_t config_count;
};

/* Where clients find a broker that come by the listener of this name, at whichever broker. */
struct image_endpoint {
    struct bytes listener;
    struct bytes host; /* "": the address that the client has reached; only of this broker itself */
    uint16_t port;     /* 0: the port that it has reached; likewise */
};

struct image_broker {
    int32_t id;
    const struct image_endpoint *endpoints;
    int32_t endpoint_count;
    struct bytes rack; /* null: none */
    /* Its registration: the offset of that record in the metadata log. -1: it has none, being alone; clients find it as
     * its settings say. */
    int64_t epoch;
    struct uuid
        incarnation; /* of its process; zero: it has not registered since the quorum was rebuilt */
    struct uuid directory; /* of its data */
    bool fenced;           /* it is not alive, or not up to date: no new replicas, no clients */
    bool stopping;         /* it is about to end, and leads nothing any more */
    /* process.roles: it has no replicas of partitions, and no clients but those of controllers; or it has no vote about
     * metadata. Neither: it is both. */
    bool only_controls, never_controls;
    bool starts_cordoned; /* by its static settings; see broker/image/cordon.h */
    /* The directories for replicas. 0 if the node has one directory in all, and below FEATURE_LEVEL_8. */
    uint8_t log_dir_count;
    int16_t feature_level; /* the highest that it supports, as it has registered */
};

/* The features of Kafka whose level an operator can change (broker/image/features.h). */
enum kafka_feature {
    GROUP_VERSION_FEATURE,
    SHARE_VERSION_FEATURE,
    STREAMS_VERSION_FEATURE,
    TRANSACTION_VERSION_FEATURE,
    KAFKA_FEATURE_COUNT,
};

struct image;

const struct image *image_ref(const struct image *i); /* any core */
void image_unref(const struct image *i);

/* Metadata offset of the last record in it; grows. */
int64_t image_version(const struct image *i);
struct bytes image_cluster_id(const struct image *i);
int32_t image_controller_id(const struct image *i);
/* The level that an operator has set, or -1 if the feature has its initial level. Most callers want feature_is_on() in features.h. */
int16_t image_kafka_feature(const struct image *i, enum kafka_feature feature);
/* The cluster's level (enum feature_level). It never falls. */
int16_t image_feature_level(const struct image *i);
/* May what belongs to this level be written and sent? `i` NULL: no. */
static inline bool image_allows(const struct image *i, enum feature_level level)
{
    return i != NULL && image_feature_level(i) >= (int16_t)level;
}
/* In order of id; nodes that are controllers only are among them. */
int32_t image_broker_count(const struct image *i);
/* Those that can have replicas. */
int32_t image_host_count(const struct image *i);
const struct image_broker *image_broker_at(const struct image *i, int32_t at);
/* NULL when there is none. */
const struct image_broker *image_broker_find(const struct image *i, int32_t id);
/* NULL when there is none that can have replicas. */
static inline const struct image_broker *image_host_find(const struct image *i, int32_t id)
{
    const struct image_broker *b = image_broker_find(i, id);

    return b == NULL || b->only_controls ? NULL : b;
}
/* May it lead, and are clients sent to it? */
static inline bool image_broker_is_live(const struct image_broker *b)
{
    return !b->fenced && !b->stopping && !b->only_controls;
}
/* NULL: the broker has no listener of this name. */
const struct image_endpoint *image_broker_endpoint(const struct image_broker *b,
                                                   struct bytes listener);

int32_t image_topic_count(const struct image *i);
int64_t image_partition_count(const struct image *i);                 /* of all topics */
const struct broker_loads *image_broker_loads(const struct image *i); /* broker_loads.h */
/* In order of name. */
const struct image_topic *image_topic_at(const struct image *i, int32_t at);
/* NULL when there is none. */
const struct image_topic *image_topic_by_name(const struct image *i, struct bytes name);
const struct image_topic *image_topic_by_id(const struct image *i, struct uuid id);
/* Index of the first topic whose name is >= `name` (paging). */
int32_t image_topic_lower_bound(const struct image *i, struct bytes name);
/* A topic whose name equals this one when '.' and '_' count as one character; NULL: none. */
const struct image_topic *image_topic_alike(const struct image *i, struct bytes name);

/* A topic that is not the same in both images; NULL: that one has none of this id. */
typedef void image_topic_changed(void *context, const struct image_topic *old,
                                 const struct image_topic *now);
/* Calls fn for each, in order of id; `old` NULL: an empty world. Costs what changed, not what there is, when one
 * image was made from the other. */
void image_topics_changed(const struct image *old, const struct image *now, image_topic_changed *fn,
                          void *context);

/* In order of type, then name; only those that have settings. */
int32_t image_resource_count(const struct image *i);
const struct image_resource *image_resource_at(const struct image *i, int32_t at);
/* Returns the index of the first resource whose type is not below `type`, or the count. */
int32_t image_resource_lower_bound(const struct image *i, int8_t type);
/* NULL when nothing is set. */
const struct image_resource *image_resource_find(const struct image *i, int8_t type,
                                                 struct bytes name);
/* What is set for a group, sorted by key; NULL and 0 when nothing is. */
const struct image_config *image_group_configs(const struct image *i, struct bytes group,
                                               int32_t *count);
