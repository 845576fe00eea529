/* broker/coordinators/groups/streams/streams_endpoints.c: tells members which endpoint serves which partitions, for interactive queries.
 *
 * A member gets the map only when its endpoint epoch differs from the group's. The map is written straight from the members'
 * assignments, in time proportional to its size. A cached copy would cost as much to put into a response.
 */
#include "broker/coordinators/groups/streams/streams_internal.h"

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

struct streams_group_heartbeat_response_endpoint_assignments
streams_endpoints(const struct image *image, const struct streams_group *sg, struct arena *a)
{
    struct streams_group_heartbeat_response_endpoint_assignments all =
        streams_group_heartbeat_response_endpoint_assignments_new(a, sg->endpoint_count);
    int32_t at = 0;

    list_for_each (&sg->base.members, link) {
        const struct streams_member *m = streams_member_of(epoch_member_of(link));

        if (at == all.len) {
            break;
        }
        if (m->endpoint.host.at == NULL) {
            continue;
        }
        struct streams_group_heartbeat_response_endpoint_assignment *out = &all.at[at++];
        out->user_endpoint.host = arena_copy(a, m->endpoint.host);
        out->user_endpoint.port = m->endpoint.port;
        out->active_partitions =
            partitions_of(a, image, sg->topology, tasks_in_role(m->base.assigned, TASK_ACTIVE));
        out->standby_partitions =
            partitions_of(a, image, sg->topology, tasks_in_role(m->base.assigned, TASK_STANDBY));
    }
    return all;
}
