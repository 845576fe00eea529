/* broker/coordinators/groups/streams/layout.h: a topology applied to the cluster's topics (Kafka's "configured topology").
 *
 * A subtopology has as many tasks as its largest input topic has partitions, and each of its changelog topics has that many
 * partitions. A repartition topic without a fixed partition count takes the largest task count of the subtopologies that write it.
 * The topics of a co-partition group must have equal counts; repartition topics without a fixed count are adjusted to the others.
 *
 * A layout depends only on the topology and on the partition counts of topology->topics, so compute it again when one of those topics
 * changes. The time is near-linear in the size of the topology. These functions do no I/O and may be called on any core.
 */
#pragma once

#include "broker/coordinators/groups/streams/topology.h"

/* A topology with more tasks is reported as STREAMS_INCORRECTLY_PARTITIONED_TOPICS. A whole assignment must fit into one batch. */
enum { STREAMS_TASKS_MAX = 100000 };

/* The status codes of StreamsGroupHeartbeat. */
enum streams_status {
    STREAMS_READY = -1, /* internal; never sent to clients */
    STREAMS_STALE_TOPOLOGY = 0,
    STREAMS_MISSING_SOURCE_TOPICS = 1,
    STREAMS_INCORRECTLY_PARTITIONED_TOPICS = 2,
    STREAMS_MISSING_INTERNAL_TOPICS = 3,
    STREAMS_SHUTDOWN_APPLICATION = 4,
    STREAMS_ASSIGNMENT_DELAYED = 5,
    STREAMS_MISSING_CLIENT_TAGS = 6,
};

struct streams_internal_topic {
    const struct streams_group_topology_value_topic_info *info; /* name, replication, settings */
    int32_t partitions;                                         /* the required count */
    bool is_missing;
};

/* Immutable, except for `failure`. A layout points into its topology, so free the layout before the topology. */
struct streams_layout {
    /* STREAMS_READY, or one of the three statuses about topics. Tasks are assigned only if it is STREAMS_READY. */
    enum streams_status status;
    struct bytes detail; /* the text of the status; null if ready */
    /* The number of tasks, indexed by subtopology. NULL unless the status is STREAMS_READY or
     * STREAMS_MISSING_INTERNAL_TOPICS. */
    const int32_t *task_counts;
    int32_t task_total;
    /* Sorted by name. Empty if task_counts is NULL. */
    const struct streams_internal_topic *internal_topics;
    int32_t internal_topic_count;
    char
        *failure; /* why the missing topics were not created, to be appended to `detail`; or NULL */
    struct arena arena;
    size_t *memory;
};

/* Where partition counts come from. */
struct streams_topic_source {
    /* The topic's partition count, or 0 if it does not exist. */
    int32_t (*partitions)(const void *context, struct bytes topic);
    const void *context;
};

struct image;

/* The topics of a metadata image. Valid as long as the image. */
struct streams_topic_source streams_topics_of_image(const struct image *image);

/* Computes the layout, whose size is counted in t->memory until it is freed. Can fail with ERR_NOMEM. */
enum err streams_layout_new(const struct streams_topology *t, struct streams_topic_source source,
                            struct streams_layout **out);
/* Frees the layout. `l` may be NULL. */
void streams_layout_free(struct streams_layout *l);

/* Replaces l->failure with a copy of the text, or with NULL if there is no memory. */
void streams_layout_set_failure(struct streams_layout *l, struct bytes text);

/* The required partition count of an internal topic, or 0 if it is not known. */
int32_t streams_layout_partitions(const struct streams_layout *l, struct bytes topic);
