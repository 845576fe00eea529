/* broker/coordinators/groups/streams/streams_endpoints.c: tells members which endpoint serves which partitions, for interactive queries.
 *
 * A member gets the map only when its endpoint epoch differs from the group's. The map is written straight from the members'
 * assignments. A cached copy would cost almost as much to put into a response.
 *
 * The threads of an instance share an endpoint and get one entry. Kafka sends one for each thread, of which Streams 4.3 keeps only the
 * last (KAFKA-20782).
 */
#include "broker/coordinators/groups/streams/streams_internal.h"

#include <stdlib.h>

typedef struct streams_group_heartbeat_response_topic_partitions topic_partitions;
typedef struct streams_group_topology_value_subtopology subtopology;

void streams_endpoints_changed(struct streams_group *sg)
{
    sg->endpoint_epoch = sg->endpoint_epoch % INT32_MAX + 1;
}

void streams_endpoints_loaded(struct groups *g, struct streams_group *sg)
{
    uint32_t random = 0;

    if (sg->endpoint_count > 0) {
        g->base.host.random(g->base.host.context, &random, sizeof(random));
    }
    sg->endpoint_epoch = (int32_t)(random >> 1);
}

static const subtopology *subtopology_of(const struct streams_topology *t, struct group_part part)
{
    return &t->value.subtopologies.at[task_of(part).subtopology];
}

/* Adds the partitions that tasks of one subtopology have in a topic. The topic may have fewer partitions than there are tasks. */
static void add_topic(struct arena *a, const struct image_topic *topic, struct group_parts tasks,
                      topic_partitions *out)
{
    if (topic == NULL) {
        return;
    }
    struct int32_array list = int32_array_new(a, tasks.len);
    int32_t count = 0;

    while (count < list.len && tasks.at[count].partition < topic->partition_count) {
        list.at[count] = tasks.at[count].partition;
        count++;
    }
    if (count > 0) {
        out->at[out->len].topic = arena_copy(a, topic->name);
        out->at[out->len++].partitions = (struct int32_array){list.at, count};
    }
}

static topic_partitions partitions_of(struct arena *a, const struct image *image,
                                      const struct streams_topology *t, struct group_parts tasks)
{
    int32_t count = 0;

    for (int32_t from = 0; from < tasks.len; from += group_parts_run_length(tasks, from)) {
        const subtopology *s = subtopology_of(t, tasks.at[from]);

        count += s->source_topics.len + s->repartition_source_topics.len;
    }
    topic_partitions out = streams_group_heartbeat_response_topic_partitions_new(a, count);
    out.len = 0;
    for (int32_t from = 0; from < tasks.len && !a->exhausted;) {
        const subtopology *s = subtopology_of(t, tasks.at[from]);
        struct group_parts run = {&tasks.at[from], group_parts_run_length(tasks, from)};

        for (int32_t i = 0; i < s->source_topics.len; i++) {
            add_topic(a, image_topic_by_name(image, s->source_topics.at[i]), run, &out);
        }
        for (int32_t i = 0; i < s->repartition_source_topics.len; i++) {
            add_topic(a, image_topic_by_name(image, s->repartition_source_topics.at[i].name), run,
                      &out);
        }
        from += run.len;
    }
    return out;
}

static int by_endpoint(const void *a, const void *b)
{
    const struct streams_member *const *x = a, *const *y = b;
    int order = bytes_compare((*x)->endpoint.host, (*y)->endpoint.host);

    return order != 0 ? order : (*x)->endpoint.port - (*y)->endpoint.port;
}

/* Returns the sg->endpoint_count members that have an endpoint, sorted by endpoint. Returns NULL if the arena is exhausted. */
static const struct streams_member **sorted_members(struct arena *a, const struct streams_group *sg)
{
    const struct streams_member **members =
        ARENA_ARRAY(a, const struct streams_member *, sg->endpoint_count);
    int32_t count = 0;

    if (members == NULL) {
        return NULL;
    }
    list_for_each (&sg->base.members, link) {
        const struct streams_member *m = streams_member_of(epoch_member_of(link));

        if (m->endpoint.host.at != NULL) {
            ASSERT(count < sg->endpoint_count);
            members[count++] = m;
        }
    }
    ASSERT(count == sg->endpoint_count);
    qsort(members, (size_t)count, sizeof(members[0]), by_endpoint);
    return members;
}

/* The tasks of several members, sorted. */
static struct group_parts tasks_of(struct arena *a, const struct streams_member *const *members,
                                   int32_t count)
{
    int32_t total = 0;

    if (count == 1) {
        return members[0]->base.assigned;
    }
    for (int32_t i = 0; i < count; i++) {
        total += members[i]->base.assigned.len;
    }
    struct group_parts all = group_parts_new(a, total);
    for (int32_t i = 0, at = 0; at < all.len; i++) {
        for (int32_t k = 0; k < members[i]->base.assigned.len; k++) {
            all.at[at++] = members[i]->base.assigned.at[k];
        }
    }
    group_parts_sort(all);
    return all;
}

struct streams_group_heartbeat_response_endpoint_assignments
streams_endpoints(const struct image *image, const struct streams_group *sg, struct arena *a)
{
    struct streams_group_heartbeat_response_endpoint_assignments all =
        streams_group_heartbeat_response_endpoint_assignments_new(a, sg->endpoint_count);
    const struct streams_member **members = all.len == 0 ? NULL : sorted_members(a, sg);

    all.len = 0;
    for (int32_t first = 0, end = 0; members != NULL && first < sg->endpoint_count; first = end) {
        while (end < sg->endpoint_count && by_endpoint(&members[first], &members[end]) == 0) {
            end++;
        }
        struct streams_group_heartbeat_response_endpoint_assignment *out = &all.at[all.len++];
        struct group_parts tasks = tasks_of(a, &members[first], end - first);

        out->user_endpoint.host = arena_copy(a, members[first]->endpoint.host);
        out->user_endpoint.port = members[first]->endpoint.port;
        out->active_partitions =
            partitions_of(a, image, sg->topology, tasks_in_role(tasks, TASK_ACTIVE));
        out->standby_partitions =
            partitions_of(a, image, sg->topology, tasks_in_role(tasks, TASK_STANDBY));
    }
    return all;
}
