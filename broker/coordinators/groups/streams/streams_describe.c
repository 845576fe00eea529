/* broker/coordinators/groups/streams/streams_describe.c: StreamsGroupDescribe: a group's topology, members and tasks.
 *
 * Internal topics are shown with their computed partition counts if the group's topics are ready, and otherwise as the members sent
 * them. Weir stores no topology descriptions, like Kafka without a plugin for them.
 */
#include "broker/coordinators/groups/streams/streams_internal.h"
#include "schema/streams_group_describe.h"

enum { DESCRIPTION_NOT_STORED = 1 };

DEFINE_TASK_WRITER(describe_ids, streams_group_describe_response)

/* ---- the topology ---- */

static struct string_array show_names(struct arena *a, struct string_array names)
{
    struct string_array out = string_array_new(a, names.len);

    for (int32_t i = 0; i < out.len; i++) {
        out.at[i] = arena_copy(a, names.at[i]);
    }
    return out;
}

static struct streams_group_describe_response_topic_infos
show_topics(struct arena *a, const struct streams_layout *layout,
            struct streams_group_topology_value_topic_infos topics)
{
    struct streams_group_describe_response_topic_infos all =
        streams_group_describe_response_topic_infos_new(a, topics.len);

    for (int32_t i = 0; i < all.len; i++) {
        const struct streams_group_topology_value_topic_info *from = &topics.at[i];
        struct streams_group_describe_response_topic_info *out = &all.at[i];
        int32_t computed =
            layout->status == STREAMS_READY ? streams_layout_partitions(layout, from->name) : 0;

        out->name = arena_copy(a, from->name);
        out->partitions = computed > 0 ? computed : from->partitions;
        out->replication_factor = from->replication_factor;
        out->topic_configs =
            streams_group_describe_response_key_values_new(a, from->topic_configs.len);
        for (int32_t k = 0; k < out->topic_configs.len; k++) {
            out->topic_configs.at[k].key = arena_copy(a, from->topic_configs.at[k].key);
            out->topic_configs.at[k].value = arena_copy(a, from->topic_configs.at[k].value);
        }
    }
    return all;
}

static struct streams_group_describe_response_topology *
show_topology(struct arena *a, const struct streams_group *sg)
{
    const struct streams_group_topology_value *value = &sg->topology->value;
    struct streams_group_describe_response_topology *topology =
        ARENA_NEW(a, struct streams_group_describe_response_topology);

    if (topology == NULL) {
        return NULL;
    }
    topology->epoch = value->epoch;
    topology->subtopologies =
        streams_group_describe_response_subtopologies_new(a, value->subtopologies.len);
    for (int32_t i = 0; i < topology->subtopologies.len; i++) {
        const struct streams_group_topology_value_subtopology *from = &value->subtopologies.at[i];
        struct streams_group_describe_response_subtopology *out = &topology->subtopologies.at[i];

        out->subtopology_id = arena_copy(a, from->subtopology_id);
        out->source_topics = show_names(a, from->source_topics);
        out->repartition_sink_topics = show_names(a, from->repartition_sink_topics);
        out->state_changelog_topics = show_topics(a, sg->layout, from->state_changelog_topics);
        out->repartition_source_topics =
            show_topics(a, sg->layout, from->repartition_source_topics);
    }
    return topology;
}

/* ---- members ---- */

static struct streams_group_describe_response_assignment
show_tasks(struct arena *a, const struct streams_topology *t, struct group_parts parts)
{
    return (struct streams_group_describe_response_assignment){
        .active_tasks = describe_ids(a, task_lists_of(a, t, parts, TASK_ACTIVE)),
        .standby_tasks = describe_ids(a, task_lists_of(a, t, parts, TASK_STANDBY)),
        .warmup_tasks = describe_ids(a, task_lists_of(a, t, parts, TASK_WARMUP)),
    };
}

static struct streams_group_describe_response_task_offsets
show_offsets(struct arena *a, const struct streams_topology *t, struct streams_offsets offsets)
{
    struct streams_group_describe_response_task_offsets out =
        streams_group_describe_response_task_offsets_new(a, offsets.len);

    for (int32_t i = 0; i < out.len; i++) {
        struct streams_task task = offsets.at[i].task;

        out.at[i].subtopology_id =
            arena_copy(a, t->value.subtopologies.at[task.subtopology].subtopology_id);
        out.at[i].partition = task.partition;
        out.at[i].offset = offsets.at[i].offset;
    }
    return out;
}

static void show_member(struct arena *a, const struct streams_member *m,
                        struct streams_group_describe_response_member *out)
{
    const struct streams_topology *t = m->base.group->streams->topology;

    out->member_id = arena_copy(a, m->base.id);
    out->member_epoch = m->base.epoch;
    out->instance_id = arena_copy(a, m->base.instance_id);
    out->rack_id = arena_copy(a, m->base.rack_id);
    out->client_id = arena_copy(a, m->base.client_id);
    out->client_host = arena_copy(a, m->base.client_host);
    out->topology_epoch = m->topology_epoch;
    out->process_id = arena_copy(a, m->process_id);
    struct streams_group_describe_response_endpoint *endpoint =
        m->endpoint.host.at == NULL ? NULL
                                    : ARENA_NEW(a, struct streams_group_describe_response_endpoint);
    if (endpoint != NULL) {
        endpoint->host = arena_copy(a, m->endpoint.host);
        endpoint->port = m->endpoint.port;
    }
    out->user_endpoint = endpoint;
    out->client_tags = streams_group_describe_response_key_values_new(a, m->tags.len);
    for (int32_t i = 0; i < out->client_tags.len; i++) {
        out->client_tags.at[i].key = arena_copy(a, m->tags.at[i].key);
        out->client_tags.at[i].value = arena_copy(a, m->tags.at[i].value);
    }
    out->task_offsets = show_offsets(a, t, m->offsets);
    out->task_end_offsets = show_offsets(a, t, m->end_offsets);
    out->assignment = show_tasks(a, t, m->base.assigned);
    out->target_assignment = show_tasks(a, t, m->base.target);
}

static void show_group(struct groups *g, struct streams_group *sg, struct arena *a,
                       struct streams_group_describe_response_group *out)
{
    int32_t at = 0;

    out->group_state = streams_state(sg);
    out->group_epoch = sg->base.epoch;
    out->assignment_epoch = sg->base.target_epoch;
    out->assignor_name = BYTES("sticky");
    if (sg->topology == NULL || !streams_layout_update(g, sg)) {
        return;
    }
    out->topology = show_topology(a, sg);
    out->members = streams_group_describe_response_members_new(a, (int32_t)sg->base.members.len);
    list_for_each (&sg->base.members, link) {
        if (at < out->members.len) { /* else the arena is exhausted */
            show_member(a, streams_member_of(epoch_member_of(link)), &out->members.at[at++]);
        }
    }
}

void group_streams_describe(struct groups *g, struct coordinator_call *c)
{
    const struct streams_group_describe_request *in = c->in;
    struct streams_group_describe_response *response = c->out;
    struct streams_group_describe_response_group *out = &response->groups.at[c->at];
    struct group *group = group_find(g, in->group_ids.at[c->at]);

    out->group_id = in->group_ids.at[c->at];
    if (!group_id_ok(out->group_id)) {
        out->error_code = KAFKA_INVALID_GROUP_ID;
    } else if (group == NULL || group->streams == NULL) {
        out->error_code = KAFKA_GROUP_ID_NOT_FOUND;
        out->error_message = arena_format(c->arena, "Group %.*s %s.", BYTES_ARG(out->group_id),
                                          group == NULL ? "not found" : "is not a streams group");
    } else {
        show_group(g, group->streams, c->arena, out);
        if (in->weir_include_status) {
            streams_describe_status(group->streams, c->arena, out);
        }
        if (in->include_topology_description) {
            out->topology_description_status = DESCRIPTION_NOT_STORED;
        }
    }
    group_call_end(g, group, c);
}
