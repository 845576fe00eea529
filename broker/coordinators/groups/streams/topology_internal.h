/* broker/coordinators/groups/streams/topology_internal.h: shared by the topology and layout files. */
#pragma once

#include "broker/coordinators/groups/streams/topology.h"

/* A decoded topology is up to about 40 times as large as its record. */
enum { STREAMS_ARENA_BYTES_MAX = 64 * STREAMS_TOPOLOGY_BYTES_MAX };

typedef struct streams_group_topology_value_subtopology subtopology;
typedef struct streams_group_topology_value_topic_info topic_info;
typedef struct streams_group_topology_value_copartition_group copartition_group;

/* A subtopology's inputs are its source topics followed by its repartition source topics. */
static inline int32_t subtopology_input_count(const subtopology *s)
{
    return s->source_topics.len + s->repartition_source_topics.len;
}

static inline struct bytes subtopology_input(const subtopology *s, int32_t at)
{
    return at < s->source_topics.len
               ? s->source_topics.at[at]
               : s->repartition_source_topics.at[at - s->source_topics.len].name;
}

/* Returns true for a topic that the user creates. A source topic may also serve as a changelog. */
static inline bool streams_topic_is_external(const struct streams_topology *t, int32_t topic)
{
    return (t->topic_roles[topic] & (STREAMS_TOPIC_SOURCE | STREAMS_TOPIC_REPARTITION)) ==
           STREAMS_TOPIC_SOURCE;
}

void streams_sort_subtopologies(struct streams_group_topology_value *value);

/* Computes the partition counts of repartition topics. `counts` has an element for each of t->topics. On entry, only external topics
 * have a nonzero count. A topic whose count cannot be derived keeps 0. Fails with ERR_NOMEM if `scratch` is exhausted. */
enum err streams_repartition_counts(const struct streams_topology *t, struct arena *scratch,
                                    int32_t *counts);
