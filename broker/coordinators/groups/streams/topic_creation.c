/* broker/coordinators/groups/streams/topic_creation.c: the CreateTopics request for a layout's missing topics.
 *
 * The request is a copy, because it is used on another core and the layout may be replaced meanwhile.
 */
#include "broker/coordinators/groups/streams/topic_creation.h"

#include "base/limits.h"

enum { DEFAULT_REPLICATION_FACTOR = -1 };

static void describe_topic(struct arena *a, const struct streams_internal_topic *from,
                           struct create_topics_request_topic *to)
{
    const struct streams_group_topology_value_topic_info *info = from->info;

    to->name = arena_copy(a, info->name);
    to->num_partitions = from->partitions;
    to->replication_factor = (int16_t)(info->replication_factor == 0 ? DEFAULT_REPLICATION_FACTOR
                                                                     : info->replication_factor);
    to->configs = create_topics_request_configs_new(a, MAX(info->topic_configs.len, 0));
    for (int32_t i = 0; i < to->configs.len; i++) {
        to->configs.at[i].name = arena_copy(a, info->topic_configs.at[i].key);
        to->configs.at[i].value = arena_copy(a, info->topic_configs.at[i].value);
    }
}

/* The number of missing topics that fit into one request; at least one. */
static int32_t count_batch(const struct streams_layout *l)
{
    int64_t partitions = 0;
    int32_t count = 0;

    for (int32_t i = 0; i < l->internal_topic_count && count < STREAMS_CREATED_TOPICS_MAX; i++) {
        if (l->internal_topics[i].is_missing) {
            partitions += l->internal_topics[i].partitions;
            if (count > 0 && partitions > TOPIC_PARTITIONS_MAX) {
                break;
            }
            count++;
        }
    }
    return count;
}

struct create_topics_request *streams_missing_topics(struct arena *a,
                                                     const struct streams_layout *l)
{
    int32_t filled = 0;

    if (l->status != STREAMS_MISSING_INTERNAL_TOPICS) {
        return NULL;
    }
    struct create_topics_request *request = ARENA_NEW(a, struct create_topics_request);
    if (request == NULL) {
        return NULL;
    }
    create_topics_request_init(request);
    request->topics = create_topics_request_topics_new(a, count_batch(l));
    for (int32_t i = 0; filled < request->topics.len; i++) {
        if (l->internal_topics[i].is_missing) {
            describe_topic(a, &l->internal_topics[i], &request->topics.at[filled++]);
        }
    }
    return a->exhausted ? NULL : request;
}
