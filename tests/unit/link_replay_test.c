/* tests/unit/link_replay_test.c: while older versions may run, a promotion leaves no first offset that makes a group read again.
 *
 * The simulator has only this version. tests/clients/mixed_promotion_test.py runs the older one.
 */
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "protocol/first_offsets.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "schema/update_mirrors.h"
#include "tests/sim/link_stage.h"
#include "tests/sim/share_requests.h"

#define LATE BYTES("late")

enum { RECORDS = 10, OTHER_GROUPS = 150, AMPLE_MS = 20000 };

static void call_coordinator(struct trio *t, struct bytes group, struct broker_call call)
{
    const struct image_topic *offsets = stage_topic(t, OFFSETS_TOPIC);
    const int32_t partition = group_partition_of(group, offsets->partition_count);

    CHECK_OK(trio_call(t, stage_any_node(t), leader_of(offsets, partition).broker, call));
}

static void commit(struct trio *t, struct bytes group, int64_t offset, struct bytes metadata,
                   bool is_copied)
{
    struct offset_commit_request_partition partition = {
        .committed_offset = offset, .committed_leader_epoch = -1, .committed_metadata = metadata};
    struct offset_commit_request_topic topic = {.topic_id = stage_topic(t, JOBS)->id,
                                                .partitions = {&partition, 1}};
    struct offset_commit_request in;
    struct offset_commit_response out;

    offset_commit_request_init(&in);
    in.group_id = group;
    in.weir_copied = is_copied;
    in.topics = (struct offset_commit_request_topics){&topic, 1};
    call_coordinator(t, group,
                     (struct broker_call){.api = API_OFFSET_COMMIT, .in = &in, .out = &out});
    CHECK_EQ(out.topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
}

static int64_t position(struct trio *t)
{
    struct offset_fetch_request_group group = {
        .group_id = LATE, .member_epoch = -1, .topics.len = -1};
    struct offset_fetch_request in;
    struct offset_fetch_response out;

    offset_fetch_request_init(&in);
    in.groups = (struct offset_fetch_request_groups){&group, 1};
    call_coordinator(t, LATE,
                     (struct broker_call){.api = API_OFFSET_FETCH, .in = &in, .out = &out});
    CHECK_EQ(out.groups.at->error_code, KAFKA_NONE);
    return out.groups.at->topics.len == 0
               ? -1
               : out.groups.at->topics.at->partitions.at->committed_offset;
}

/* Returns the target, on which an earlier task has given the group LATE this first offset. */
static struct trio *start(struct link_stage *s, struct arena *arena, int64_t first_offset)
{
    static const char *const held[] = {"weir.feature.level.max",
                                       "4",
                                       "offsets.topic.replication.factor",
                                       "1",
                                       "offsets.topic.num.partitions",
                                       "6",
                                       NULL};
    struct create_link_request link = link_request(SOURCE_ADDRESS);
    struct trio *t = &s->target;

    link_stage_start(s, arena, 3, held);
    stage_create(&s->source, JOBS, NULL);
    stage_create(&s->source, BYTES("other"), NULL);
    stage_produce(&s->source, (struct stage_batch){.count = RECORDS});
    stage_find_coordinator(t);
    link.replication_factor = 3;
    CHECK_EQ(link_create(t, NULL, link).error_code, KAFKA_NONE);
    AWAIT(t, mirror_end(t, "jobs") == RECORDS);
    commit(t, LATE, first_offset, FIRST_OFFSET_UNCOMMITTED, true);
    return t;
}

static void promote(struct trio *t)
{
    CHECK_EQ(link_act(t, "promote", NULL), KAFKA_NONE);
    stage_run_ms(t, AMPLE_MS);
}

static struct delete_link_response delete_link(struct trio *t)
{
    struct delete_link_response out;

    link_call(t, NULL, API_DELETE_LINK, &(struct delete_link_request){.name = LINK}, &out);
    return out;
}

TEST(link_replay_holds_a_promotion_until_the_offset_is_set)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, 0);

    for (int i = 0; i < OTHER_GROUPS; i++) {
        commit(t, arena_format(arena, "group-%d", i), 0, BYTES(""), true);
    }
    CHECK_EQ(link_act(t, "promote", "other"), KAFKA_NONE);
    AWAIT(t, mirror_is(t, "other", "promoted"));
    promote(t);
    CHECK(mirror_is(t, "jobs", "promoting"));
    CHECK(text_has(link_mirror(t, "jobs").message, "group seek late --topic jobs -p 0 "));
    commit(t, LATE, RECORDS, BYTES(""), false);
    AWAIT(t, mirror_is(t, "jobs", "promoted"));
    CHECK_EQ(delete_link(t).error_code, KAFKA_NONE);
    CHECK_EQ(position(t), RECORDS);
    link_stage_free(&s);
}

TEST(link_replay_keeps_the_offset_for_a_failover)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, 0);

    promote(t);
    CHECK_EQ(link_act(t, "failover", NULL), KAFKA_NONE);
    CHECK_EQ(delete_link(t).error_code, KAFKA_NONE);
    stage_run_ms(t, AMPLE_MS);
    CHECK_EQ(position(t), 0);
    link_stage_free(&s);
}

TEST(link_replay_is_refused_by_the_controller_for_an_older_task)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, 0);
    struct alter_mirrors_request slow = link_action(t, "promote", NULL);
    struct update_mirrors_response out;

    slow.quiet_ms = 3600000;
    CHECK_EQ(link_send(t, slow), KAFKA_NONE);
    stage_run_ms(t, 1000);
    const struct mirror_record *m = image_mirror(trio_image(t, 0), stage_topic(t, JOBS)->id);
    struct update_mirrors_request_change change = {.topic_id = m->topic_id,
                                                   .revision = m->revision,
                                                   .state = MIRROR_PROMOTED,
                                                   .message = BYTES(""),
                                                   .partitions.len = -1};
    const struct update_mirrors_request in = {
        .link_id = m->link_id, .source_cluster_id = BYTES(""), .changes = {&change, 1}};

    link_call(t, NULL, API_UPDATE_MIRRORS, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_POLICY_VIOLATION);
    CHECK(mirror_is(t, "jobs", "promoting"));
    commit(t, LATE, 1, BYTES(""), true);
    link_call(t, NULL, API_UPDATE_MIRRORS, &in, &out);
    CHECK(mirror_is(t, "jobs", "promoted"));
    link_stage_free(&s);
}

TEST(link_replay_is_not_ruled_out_without_a_coordinator)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, RECORDS);

    trio_down(t, 2);
    stage_run_ms(t, AMPLE_MS);
    promote(t);
    CHECK(text_has(link_mirror(t, "jobs").message, "weir cluster health"));
    trio_up(t, 2);
    AWAIT(t, mirror_is(t, "jobs", "promoted"));
    trio_down(t, 2);
    stage_run_ms(t, AMPLE_MS);
    CHECK(text_has(delete_link(t).error_message, "weir cluster health"));
    trio_up(t, 2);
    stage_run_ms(t, AMPLE_MS);
    CHECK_EQ(delete_link(t).error_code, KAFKA_NONE);
    CHECK_EQ(position(t), -1);
    link_stage_free(&s);
}
