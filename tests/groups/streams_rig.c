/* tests/groups/streams_rig.c: builds the requests of streams members, and turns responses into text.
 *
 * streams_rig.h describes the topology and the notation.
 */
#include "tests/groups/streams_rig.h"

#include "broker/coordinators/groups/streams/tasks.h"

#include <stdlib.h>

enum { TASKS_MAX = 20, COMPACTED_MAX = 1000, BATCH_BYTES_MAX = 1 << 20 };

DEFINE_TASK_WRITER(request_ids, streams_group_heartbeat_request)
DEFINE_TASK_READER(response_lists, streams_group_heartbeat_response)
DEFINE_TASK_READER(describe_lists, streams_group_describe_response)

/* ---- requests ---- */

static struct string_array one_name(struct arena *a, const char *name)
{
    struct string_array names = string_array_new(a, 1);

    names.at[0] = bytes_of(name);
    return names;
}

static struct streams_group_heartbeat_request_topic_infos one_topic(struct arena *a,
                                                                    const char *name)
{
    struct streams_group_heartbeat_request_topic_infos topics =
        streams_group_heartbeat_request_topic_infos_new(a, 1);

    topics.at[0].name = bytes_of(name);
    return topics;
}

static struct streams_group_heartbeat_request_topology *topology_of(struct arena *a,
                                                                    const struct streams_beat *b)
{
    struct streams_group_heartbeat_request_topology *t =
        ARENA_NEW(a, struct streams_group_heartbeat_request_topology);

    t->epoch = b->topology_epoch;
    t->subtopologies = streams_group_heartbeat_request_subtopologies_new(a, b->two ? 2 : 1);
    struct streams_group_heartbeat_request_subtopology *s = t->subtopologies.at;
    s[0].subtopology_id = BYTES("s0");
    s[0].source_topics = one_name(a, "t");
    s[0].state_changelog_topics = one_topic(a, "log");
    if (b->two) {
        s[0].repartition_sink_topics = one_name(a, "mid");
        s[1].subtopology_id = BYTES("s1");
        s[1].repartition_source_topics = one_topic(a, "mid");
    }
    return t;
}

static struct bytes subtopology_of(char task)
{
    return task >= 'a' ? BYTES("s1") : BYTES("s0");
}

static int32_t partition_of(char task)
{
    return task >= 'a' ? task - 'a' : task - '0';
}

/* Parses tasks up to a slash or the end of the text. Each task gets a list of its own. */
static struct streams_group_heartbeat_request_task_ids ids_of(struct arena *a, const char *text)
{
    struct task_lists lists = task_lists_new(a, (int32_t)strcspn(text, "/"));

    for (int32_t i = 0; i < lists.len; i++) {
        lists.at[i].subtopology_id = subtopology_of(text[i]);
        lists.at[i].partitions = int32_array_new(a, 1);
        lists.at[i].partitions.at[0] = partition_of(text[i]);
    }
    return request_ids(a, lists);
}

struct streams_group_heartbeat_request streams_request(struct fake_host *h,
                                                       const struct streams_beat *b)
{
    struct streams_group_heartbeat_request in;
    const char *owned = b->owned == NULL && b->epoch == 0 ? "" : b->owned;
    struct arena *a = h->arena;

    streams_group_heartbeat_request_init(&in);
    in.group_id = BYTES("g");
    in.member_id = bytes_of(b->member);
    in.member_epoch = b->epoch;
    in.endpoint_information_epoch = b->endpoint_epoch;
    in.instance_id = b->instance == NULL ? BYTES_NULL : bytes_of(b->instance);
    in.shutdown_application = b->shutdown;
    if (b->epoch == 0) {
        in.rebalance_timeout_ms = STREAMS_REBALANCE_MS;
        in.topology = topology_of(a, b);
        in.process_id = bytes_of(b->process == NULL ? b->member : b->process);
    }
    if (owned != NULL) {
        const char *slash = strchr(owned, '/');

        in.active_tasks = ids_of(a, owned);
        in.standby_tasks = ids_of(a, slash == NULL ? "" : slash + 1);
        in.warmup_tasks = ids_of(a, "");
    }
    if (b->port != 0) {
        struct streams_group_heartbeat_request_endpoint *endpoint =
            ARENA_NEW(a, struct streams_group_heartbeat_request_endpoint);

        *endpoint = (struct streams_group_heartbeat_request_endpoint){.host = BYTES("host"),
                                                                      .port = b->port};
        in.user_endpoint = endpoint;
    }
    if (b->tag != NULL) {
        in.client_tags = streams_group_heartbeat_request_key_values_new(a, 1);
        in.client_tags.at[0].key = bytes_of(b->tag);
        in.client_tags.at[0].value = BYTES("value");
    }
    if (b->offsets != NULL) {
        in.task_offsets =
            streams_group_heartbeat_request_task_offsets_new(a, (int32_t)strlen(b->offsets));
    }
    for (int32_t i = 0; b->offsets != NULL && i < in.task_offsets.len; i++) {
        in.task_offsets.at[i].subtopology_id = subtopology_of(b->offsets[i]);
        in.task_offsets.at[i].partition = partition_of(b->offsets[i]);
        in.task_offsets.at[i].offset = 100;
    }
    return in;
}

const struct streams_group_heartbeat_response *
streams_send(struct fake_host *h, const struct streams_group_heartbeat_request *in)
{
    return fake_answer(FAKE_RUN(h, group_streams_heartbeat, streams_group_heartbeat, 1, in));
}

const struct streams_group_heartbeat_response *streams_beat(struct fake_host *h,
                                                            const struct streams_beat *b)
{
    struct streams_group_heartbeat_request in = streams_request(h, b);

    return streams_send(h, &in);
}

/* ---- responses ---- */

static struct bytes lists_text(struct arena *a, struct task_lists lists)
{
    uint8_t text[TASKS_MAX];
    size_t len = 0;

    for (int32_t i = 0; i < lists.len; i++) {
        int first = bytes_equal(lists.at[i].subtopology_id, BYTES("s1")) ? 'a' : '0';

        for (int32_t k = 0; k < lists.at[i].partitions.len; k++) {
            CHECK(len < sizeof(text));
            text[len++] = (uint8_t)(first + lists.at[i].partitions.at[k]);
        }
    }
    return len == 0 ? BYTES("") : arena_copy(a, (struct bytes){text, len});
}

static struct bytes roles_text(struct arena *a, struct task_lists active, struct task_lists standby)
{
    struct bytes first = lists_text(a, active), second = lists_text(a, standby);

    return arena_format(a, "%.*s%s%.*s", BYTES_ARG(first), second.len > 0 ? "/" : "",
                        BYTES_ARG(second));
}

struct bytes streams_tasks_text(struct fake_host *h,
                                const struct streams_group_heartbeat_response *r)
{
    CHECK_EQ(r->standby_tasks.len < 0, r->active_tasks.len < 0);
    CHECK_EQ(r->warmup_tasks.len, r->active_tasks.len < 0 ? -1 : 0);
    return r->active_tasks.len < 0 ? BYTES("-")
                                   : roles_text(h->arena, response_lists(h->arena, r->active_tasks),
                                                response_lists(h->arena, r->standby_tasks));
}

struct bytes streams_said(struct fake_host *h, const struct streams_group_heartbeat_response *r)
{
    if (r->error_code != KAFKA_NONE) {
        return arena_format(h->arena, "%d %.*s", r->error_code, BYTES_ARG(r->error_message));
    }
    struct bytes tasks = streams_tasks_text(h, r);
    struct bytes text = arena_format(h->arena, "%d %.*s", r->member_epoch, BYTES_ARG(tasks));
    for (int32_t i = 0; i < r->status.len; i++) {
        text = arena_format(h->arena, "%.*s !%d", BYTES_ARG(text), r->status.at[i].status_code);
    }
    return text;
}

const struct streams_group_describe_response_group *streams_described(struct fake_host *h)
{
    struct streams_group_describe_request in;

    streams_group_describe_request_init(&in);
    in.group_ids = one_name(h->arena, "g");
    in.include_topology_description = true;
    const struct streams_group_describe_response *out =
        fake_answer(FAKE_RUN(h, group_streams_describe, streams_group_describe, 1, &in));
    return &out->groups.at[0];
}

static int by_member_id(const void *a, const void *b)
{
    const struct streams_group_describe_response_member *x = a, *y = b;

    return bytes_compare(x->member_id, y->member_id);
}

static struct bytes assignment_text(struct arena *a,
                                    struct streams_group_describe_response_assignment tasks)
{
    return roles_text(a, describe_lists(a, tasks.active_tasks),
                      describe_lists(a, tasks.standby_tasks));
}

struct bytes streams_shown(struct fake_host *h)
{
    const struct streams_group_describe_response_group *group = streams_described(h);
    struct arena *a = h->arena;

    if (group->error_code != KAFKA_NONE) {
        return arena_format(a, "error %d", group->error_code);
    }
    struct bytes text = arena_format(a, "%.*s %d/%d", BYTES_ARG(group->group_state),
                                     group->group_epoch, group->assignment_epoch);
    if (group->members.len > 1) {
        qsort(group->members.at, (size_t)group->members.len, sizeof(group->members.at[0]),
              by_member_id);
    }
    for (int32_t i = 0; i < group->members.len; i++) {
        const struct streams_group_describe_response_member *m = &group->members.at[i];
        struct bytes now = assignment_text(a, m->assignment);
        struct bytes target = assignment_text(a, m->target_assignment);

        text = arena_format(a, "%.*s%s %.*s@%d %.*s -> %.*s", BYTES_ARG(text), i == 0 ? "" : ",",
                            BYTES_ARG(m->member_id), m->member_epoch, BYTES_ARG(now),
                            BYTES_ARG(target));
    }
    return text;
}

/* ---- the host ---- */

struct fake_host *streams_host(struct arena *arena)
{
    struct fake_host *h = fake_host_new(arena);

    fake_topic(h, "t", 4);
    fake_topic(h, "log", 4);
    fake_topic(h, "mid", 4);
    fake_set(h, "group.streams.assignment.interval.ms", "0");
    fake_set(h, "group.streams.initial.rebalance.delay.ms", "0");
    fake_start(h);
    return h;
}

/* Adds the record at the end, and removes an older one with the same key. */
static void keep_last(struct record *kept, size_t *count, const struct record *r)
{
    for (size_t i = 0; i < *count; i++) {
        if (bytes_equal(kept[i].key, r->key)) {
            memmove(&kept[i], &kept[i + 1], (--*count - i) * sizeof(*kept));
            break;
        }
    }
    CHECK(*count < COMPACTED_MAX);
    kept[(*count)++] = *r;
}

static void append_record(struct fake_host *h, const struct record *r)
{
    const struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder builder;
    struct buf batch;

    batch_builder_init(&builder, BATCH_BYTES_MAX);
    buf_init(&batch, BATCH_BYTES_MAX);
    CHECK_OK(batch_builder_add_record(&builder, 1, r));
    CHECK_OK(batch_builder_finish(&builder, &options, &batch));
    fake_append(h, buf_view(&batch));
    buf_deinit(&batch);
    batch_builder_deinit(&builder);
}

void streams_compact(struct fake_host *h, enum compaction how)
{
    struct record *kept = ARENA_ARRAY(h->arena, struct record, COMPACTED_MAX);
    size_t count = 0;

    for (int32_t i = 0; i < h->batch_count; i++) {
        struct batch_header header;
        struct record_reader reader;
        struct record r;

        CHECK_OK(batch_header_read(h->batches[i].bytes, &header));
        record_reader_init(&reader, batch_records(h->batches[i].bytes), header.record_count);
        while (record_next(&reader, &r) == OK) {
            keep_last(kept, &count, &r);
        }
    }
    groups_free(h->groups);
    h->groups = NULL;
    h->batch_count = 0;
    for (size_t i = 0; i < count; i++) {
        size_t pick = how == COMPACT_SHUFFLED ? i + test_random_below(count - i) : i;
        struct record r = kept[pick];

        kept[pick] = kept[i];
        if (r.value.at != NULL || how != COMPACT_WITHOUT_TOMBSTONES) {
            append_record(h, &r);
        }
    }
    fake_restart(h);
}
