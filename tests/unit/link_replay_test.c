/* tests/unit/link_replay_test.c: while older versions may run, a promotion leaves no first offset that makes a group read again.
 *
 * This covers feature levels 5 to 7. tests/clients/mixed_promotion_test.py covers level 4.
 */
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/links/replay_search.h"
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
                                       "6",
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

TEST(link_replay_advises_no_command_that_a_shell_would_misread)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, RECORDS);

    commit(t, BYTES("billing; eu"), 0, FIRST_OFFSET_UNCOMMITTED, true);
    promote(t);
    CHECK(text_has(link_mirror(t, "jobs").message, "group seek GROUP --topic jobs -p 0 "));
    CHECK(text_has(link_mirror(t, "jobs").message, "billing; eu"));
    link_stage_free(&s);
}

struct probe {
    struct replay_search search;
    bool has_ended;
};

static bool covers_all(struct replay_search *s, const struct mirror_record *mirror)
{
    (void)s;
    (void)mirror;
    return true;
}

static void probe_ended(struct task *t)
{
    CONTAINER_OF(t, struct probe, search.task)->has_ended = true;
}

static void start_probe(struct trio *t, int node, struct probe *p)
{
    struct core *c = trio_enter(t, node, 0);

    *p = (struct probe){0};
    replay_search_start(&p->search, c, SEARCH_REPLAYS, covers_all, probe_ended);
    trio_leave(c);
}

/* The search must not pass. Returns true if it has found the group. */
static bool end_probe(struct trio *t, int node, struct probe *p)
{
    AWAIT(t, p->has_ended);
    CHECK(task_failure(&p->search.task) != NULL);
    const bool has_found = strstr(p->search.task.failure, "group seek late") != NULL;
    struct core *c = trio_enter(t, node, 0);

    replay_search_end(&p->search);
    trio_leave(c);
    return has_found;
}

TEST(link_replay_is_not_ruled_out_without_memory)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, 0);
    struct probe p;

    for (int limits_page = 0; limits_page <= 1; limits_page++) {
        size_t bytes = 0;

        do {
            bytes += 8 + bytes / 16;
            start_probe(t, 0, &p);
            (limits_page ? &p.search.page : p.search.task.arena)->bytes_max = bytes;
        } while (!end_probe(t, 0, &p));
        CHECK(bytes > 8);
    }
    link_stage_free(&s);
}

static int32_t coordinator(struct trio *t)
{
    const struct image_topic *offsets = stage_topic(t, OFFSETS_TOPIC);

    return leader_of(offsets, group_partition_of(LATE, offsets->partition_count)).broker;
}

static bool has_coordinators(void *probe)
{
    return ((struct probe *)probe)->search.coordinators != NULL;
}

TEST(link_replay_is_not_ruled_out_if_a_coordinator_changes)
{
    struct link_stage s;
    struct trio *t = start(&s, arena, 0);
    const int lost = coordinator(t), node = (lost + 1) % 3;
    struct probe p;

    start_probe(t, node, &p);
    CHECK(sim_run_until(t->sim, has_coordinators, &p, TRIO_PATIENCE_US));
    for (int32_t i = 0; i < p.search.coordinator_count; i++) { /* as if the groups had just moved */
        p.search.coordinators[i].broker = node;
    }
    (void)end_probe(t, node, &p);
    start_probe(t, node, &p);
    CHECK(sim_run_until(t->sim, has_coordinators, &p, TRIO_PATIENCE_US));
    trio_down(t, lost);
    CHECK(!end_probe(t, node, &p));
    link_stage_free(&s);
}
