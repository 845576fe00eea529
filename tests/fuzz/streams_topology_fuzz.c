/* tests/fuzz/streams_topology_fuzz.c: topologies from heartbeats and from the log, through the layout to the assignor.
 *
 * Byte 0 selects the form of the rest: a heartbeat request, a topology record, or a compact form that reaches valid topologies
 * quickly. In that form each pair of bytes adds a topic or a co-partition index to the current subtopology, or starts the next one.
 */
#include "broker/coordinators/groups/streams/sticky.h"
#include "broker/coordinators/groups/streams/topic_creation.h"

enum { ARENA_BYTES = 256 << 20, PAIRS_MAX = 24, ASSIGNED_TASKS_MAX = 10000, MEMBERS = 3 };

typedef struct streams_group_heartbeat_request_subtopology subtopology;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int32_t partitions_by_name(const void *context, struct bytes topic)
{
    (void)context;
    return topic.len == 0 ? 0 : topic.at[0] % 5;
}

static void assign(struct arena *a, const struct streams_topology *t,
                   const struct streams_layout *l)
{
    struct sticky_member members[MEMBERS] = {{.member_id = BYTES("1"), .process_id = BYTES("a")},
                                             {.member_id = BYTES("2"), .process_id = BYTES("a")},
                                             {.member_id = BYTES("3"), .process_id = BYTES("b")}};
    struct sticky_group g = {t, l->task_counts, 2, members, MEMBERS};
    int32_t tasks = 0;

    for (int32_t i = 0; i < t->value.subtopologies.len; i++) {
        ASSERT(l->task_counts[i] > 0);
        tasks += l->task_counts[i];
    }
    if (tasks <= ASSIGNED_TASKS_MAX && sticky_assign(&g, a) == OK) {
        ASSERT(members[0].new_active.len + members[1].new_active.len + members[2].new_active.len ==
               tasks);
    }
}

static void use(struct arena *a, const struct streams_group_topology_value *value, bool is_valid)
{
    struct streams_topology *t = NULL;
    struct streams_layout *l = NULL;
    size_t memory = 0;

    if (streams_topology_new(&memory, value, &t) == OK &&
        streams_layout_new(t, (struct streams_topic_source){partitions_by_name, NULL}, &l) == OK) {
        ASSERT(!is_valid || streams_topology_equal(t, value));
        ASSERT((l->status == STREAMS_READY) == (l->detail.at == NULL));
        for (int32_t i = 0; is_valid && i < l->internal_topic_count; i++) {
            ASSERT(l->internal_topics[i].partitions > 0);
        }
        streams_missing_topics(a, l);
        if (l->task_counts != NULL) {
            assign(a, t, l);
        }
    }
    streams_layout_free(l);
    streams_topology_free(t);
    ASSERT(memory == 0);
}

static void join(struct arena *a, const struct streams_group_heartbeat_request_topology *topology)
{
    struct streams_group_topology_value value;
    struct bytes message = BYTES_NULL;

    if (streams_topology_from_request(a, topology, &value, &message) == KAFKA_NONE) {
        use(a, &value, true);
    } else {
        ASSERT(message.len > 0 && message.len <= INT16_MAX);
    }
}

static void start_subtopology(struct arena *a, subtopology *s, int32_t id)
{
    s->subtopology_id = arena_format(a, "%d", id);
    s->source_topics.at = string_array_new(a, PAIRS_MAX).at;
    s->repartition_sink_topics.at = string_array_new(a, PAIRS_MAX).at;
    s->repartition_source_topics.at =
        streams_group_heartbeat_request_topic_infos_new(a, PAIRS_MAX).at;
    s->state_changelog_topics.at = streams_group_heartbeat_request_topic_infos_new(a, PAIRS_MAX).at;
    s->copartition_groups = streams_group_heartbeat_request_copartition_groups_new(a, 1);
    s->copartition_groups.at->source_topics.at = int16_array_new(a, PAIRS_MAX).at;
    s->copartition_groups.at->repartition_source_topics.at = int16_array_new(a, PAIRS_MAX).at;
}

static void add_to_subtopology(subtopology *s, uint8_t kind, uint8_t argument)
{
    struct bytes name = bytes_slice(BYTES("abcefghi"), argument % 8, 1);
    struct int16_array *sources = &s->copartition_groups.at->source_topics;
    struct int16_array *repartitions = &s->copartition_groups.at->repartition_source_topics;

    if (kind < 2) {
        if (kind == 1) {
            sources->at[sources->len++] = (int16_t)s->source_topics.len;
        }
        s->source_topics.at[s->source_topics.len++] = name;
    } else if (kind < 4) {
        if (kind == 3) {
            repartitions->at[repartitions->len++] = (int16_t)s->repartition_source_topics.len;
        }
        s->repartition_source_topics.at[s->repartition_source_topics.len].name = name;
        s->repartition_source_topics.at[s->repartition_source_topics.len++].partitions =
            argument / 64;
    } else if (kind < 6) {
        s->repartition_sink_topics.at[s->repartition_sink_topics.len++] = name;
    } else {
        s->state_changelog_topics.at[s->state_changelog_topics.len++].name = name;
    }
}

static void join_compact(struct arena *a, struct bytes pairs)
{
    struct streams_group_heartbeat_request_topology t = {
        .subtopologies = streams_group_heartbeat_request_subtopologies_new(a, PAIRS_MAX + 1)};
    int32_t last = 0;

    start_subtopology(a, &t.subtopologies.at[0], 0);
    for (size_t i = 0; i + 1 < pairs.len && i / 2 < PAIRS_MAX; i += 2) {
        if (pairs.at[i] % 8 == 7) {
            last++;
            start_subtopology(a, &t.subtopologies.at[last], last);
        } else {
            add_to_subtopology(&t.subtopologies.at[last], pairs.at[i] % 8, pairs.at[i + 1]);
        }
    }
    t.subtopologies.len = last + 1;
    join(a, &t);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct streams_group_heartbeat_request request;
    struct streams_group_topology_value value;
    struct arena a;

    if (size == 0) {
        return 0;
    }
    struct bytes rest = {data + 1, size - 1};
    arena_init(&a, ARENA_BYTES);
    if (data[0] % 4 == 0) {
        if (streams_group_heartbeat_request_read(&a, rest, 1, &request) == OK &&
            request.topology != NULL) {
            join(&a, request.topology);
        }
    } else if (data[0] % 4 == 1) {
        if (streams_group_topology_value_read(&a, rest, 0, &value) == OK) {
            use(&a, &value, false);
        }
    } else {
        join_compact(&a, rest);
    }
    arena_deinit(&a);
    return 0;
}
