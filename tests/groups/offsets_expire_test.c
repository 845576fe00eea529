/* tests/groups/offsets_expire_test.c: what offsets go by themselves, which an operator may delete, and when a group
 * goes with them.
 */
#include "schema/group_records.h"
#include "schema/join_group.h"
#include "schema/offset_delete.h"
#include "tests/groups/classic_rig.h"
#include "tests/groups/offsets_rig.h"

#include <stdio.h>

enum { DAY_MS = 24 * 3600 * 1000, RETENTION_MS = 60 * 1000, CHECK_MS = 1000 };

static struct fake_host *host_that_expires(struct arena *arena)
{
    struct fake_host *h = fake_host_new(arena);

    fake_set(h, "offsets.retention.minutes", "1");
    fake_set(h, "offsets.retention.check.interval.ms", "1000");
    fake_topic(h, "t", 4);
    fake_topic(h, "u", 4);
    fake_start(h);
    return h;
}

static bool is_there(struct fake_host *h, const char *group)
{
    return group_find(h->groups, bytes_of(group)) != NULL;
}

/* A member that says it is there: it commits, as one that polls does. */
static void stay(struct fake_host *h, int64_t ms)
{
    for (int64_t left = ms; left > 0; left -= SESSION_MS / 2) {
        CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 3, .member = "m",
                                      .generation = 1)),
                 KAFKA_NONE);
        fake_wait(h, MIN(left, SESSION_MS / 2));
    }
}

/* ---- expiry ---- */

TEST(an_offset_committed_by_hand_goes_so_long_after_its_commit_and_the_group_with_the_last_one)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 0, .offset = 1));
    fake_wait(h, RETENTION_MS / 2);
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 1, .offset = 2));
    fake_wait(h, RETENTION_MS / 2 - 1);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/0'' t:1=2/0''"));
    fake_wait(h, CHECK_MS + 1);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:1=2/0''"));
    fake_wait(h, RETENTION_MS);
    CHECK(!is_there(h, "g"));
    CHECK(fake_record_last(h, &group_metadata_key_message)->record.value == NULL);
    fake_restart(h);
    CHECK(!is_there(h, "g"));
    fake_host_end(h);
}

TEST(a_clock_that_is_briefly_wrong_deletes_no_offset_and_keeps_none_for_ever)
{
    static const int64_t jumps_ms[] = {8 * DAY_MS, -8 * DAY_MS};

    for (size_t i = 0; i < COUNT_OF(jumps_ms); i++) {
        struct fake_host *h = host_that_expires(arena);

        (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 0, .offset = 1));
        fake_wait(h, EXPIRY_FORWARD_HOLD_MS); /* the clock is steady from here on */
        (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 0, .offset = 1));
        h->wall_ahead_ms = jumps_ms[i];
        rig_members(h, "left", "consumer", NULL); /* empty since now */
        (void)rig_commit(h, COMMIT(.group = "left", .topic = "t", .offset = 3));
        (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 1, .offset = 2));
        fake_wait(h, 2 * CHECK_MS);
        h->wall_ahead_ms = 0;
        fake_wait(h, RETENTION_MS - 3 * CHECK_MS);
        CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/0'' t:1=2/0''"));
        CHECK_BYTES_EQ(rig_all(h, "left"), BYTES("t:0=3/0''"));
        fake_wait(h, 6 * CHECK_MS);
        CHECK(!is_there(h, "g") && !is_there(h, "left"));
        fake_host_end(h);
    }
}

TEST(offsets_expire_on_time_after_another_node_takes_over)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1));
    rig_members(h, "left", "consumer", NULL); /* empty since now */
    (void)rig_commit(h, COMMIT(.group = "left", .topic = "t", .offset = 3));
    fake_wait(h, RETENTION_MS / 2);
    h->node++;
    fake_restart(h);
    fake_wait(h, RETENTION_MS / 2 - 1);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/0''"));
    CHECK_BYTES_EQ(rig_all(h, "left"), BYTES("t:0=3/0''"));
    fake_wait(h, CHECK_MS + 1);
    CHECK(!is_there(h, "g") && !is_there(h, "left"));
    fake_host_end(h);
}

TEST(records_of_earlier_builds_keep_the_time_that_they_had_left)
{
    const int64_t upgrade_ms = 1700000000000;
    const struct coordinator c = {
        .host = {.node = 7, .upgrade = {.age_ms = 9000, .wall_ms = upgrade_ms}}};
    const struct {
        const char *header;
        int64_t written_ms, stamp_ms; /* after the upgrade */
    } cases[] = {
        {NULL, -DAY_MS, -9000},    {"4000", -DAY_MS, -5000},         {"4000@7", -DAY_MS, -5000},
        {"9001@7", -DAY_MS, 0},    {"4000@8", -DAY_MS, 0},           {"4000@8", DAY_MS, DAY_MS},
        {"nonsense@", -DAY_MS, 0}, {"1699999999000@wall", 0, -1000},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *value = cases[i].header;
        struct bytes headers = value == NULL ? BYTES("")
                                             : arena_format(arena, "\x16weir.age_ms%c%s",
                                                            (int)(2 * strlen(value)), value);

        CHECK_EQ(coordinator_record_stamp(&c, headers, upgrade_ms + cases[i].written_ms),
                 upgrade_ms + cases[i].stamp_ms);
    }
}

TEST(an_offset_that_is_committed_again_goes_so_long_after_the_last_commit)
{
    for (int restart = 0; restart <= 1; restart++) {
        struct fake_host *h = host_that_expires(arena);

        (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1));
        fake_wait(h, RETENTION_MS / 2);
        (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 2));
        if (restart) {
            fake_restart(h);
        }
        fake_wait(h, RETENTION_MS - 1);
        CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=2/0''"));
        fake_wait(h, CHECK_MS + 1);
        CHECK(!is_there(h, "g"));
        fake_host_end(h);
    }
}

TEST(a_retention_that_was_asked_for_overrules)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(
        h, COMMIT(.group = "g", .topic = "t", .partition = 0, .version = 4, .retention_ms = 3000));
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 1, .version = 4,
                               .retention_ms = 2 * RETENTION_MS));
    fake_wait(h, 3000 + CHECK_MS);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:1=0/-1''"));
    fake_wait(h, RETENTION_MS + CHECK_MS);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:1=0/-1''"));
    fake_wait(h, RETENTION_MS);
    CHECK(!is_there(h, "g"));
    fake_host_end(h);
}

TEST(a_retention_that_ends_after_all_dates_keeps_an_offset)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .version = 4, .offset = 1,
                               .retention_ms = INT64_MAX));
    for (int restart = 0; restart <= 1; restart++) {
        fake_wait(h, 2 * RETENTION_MS);
        CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/-1''"));
        fake_restart(h);
    }
    fake_host_end(h);
}

TEST(offsets_of_a_group_that_its_members_left_go_so_long_after_they_left)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 1));
    fake_wait(h, RETENTION_MS - 5000);
    rig_members(h, "g", "consumer", NULL); /* empty since now */
    fake_wait(h, RETENTION_MS - 1);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("u:0=1/0''"));
    fake_wait(h, CHECK_MS + 1);
    CHECK(!is_there(h, "g"));
    fake_host_end(h);
}

/* The group's own record says since when. */
TEST(a_restart_after_the_last_member_left_changes_nothing_for_the_offsets)
{
    struct fake_host *h = host_that_expires(arena);
    const struct join_group_response *m[1];

    fake_wait(h, 2 * RETENTION_MS);
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1));
    classic_stable(h, m, 1);
    CHECK_EQ(classic_leave(h, m[0]->member_id, NULL, NULL), KAFKA_NONE);
    fake_wait(h, RETENTION_MS / 2);
    fake_restart(h);
    fake_wait(h, RETENTION_MS / 2 - 1);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/0''"));
    fake_wait(h, CHECK_MS + 1);
    CHECK(!is_there(h, "g"));
    fake_host_end(h);
}

TEST(offsets_of_topics_that_members_read_stay_and_others_go)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1));
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 2));
    rig_members(h, "g", "consumer", "t");
    stay(h, RETENTION_MS + 2 * CHECK_MS);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/0'' t:3=0/0''"));
    fake_host_end(h);
}

TEST(offsets_of_members_whose_topics_cannot_be_known_stay)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 2));
    rig_members(h, "g", "connect", "t");
    stay(h, RETENTION_MS + 2 * CHECK_MS);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:3=0/0'' u:0=2/0''"));
    fake_host_end(h);
}

TEST(while_members_join_nothing_expires)
{
    struct fake_host *h = host_that_expires(arena);
    struct join_group_request r;

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 2));
    fake_wait(h, RETENTION_MS - SESSION_MS / 2);
    rig_members(h, "g", "consumer", "t");
    join_group_request_init(&r);
    r.group_id = BYTES("g");
    r.session_timeout_ms = r.rebalance_timeout_ms = 3 * SESSION_MS;
    r.protocol_type = BYTES("consumer");
    r.protocols = join_group_request_protocols_new(arena, 1);
    r.protocols.at[0].name = BYTES("range");
    struct fake_call *join = FAKE_RUN(h, group_join, join_group, 3, &r);
    stay(h, SESSION_MS);
    CHECK(!fake_answered(join));
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:3=0/0'' u:0=2/0''"));
    fake_host_end(h);
}

TEST(in_a_consumer_group_topics_that_are_read_stay_until_it_is_left)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "c", .topic = "t", .offset = 1));
    (void)rig_commit(h, COMMIT(.group = "c", .topic = "u", .offset = 2));
    int32_t epoch = rig_heartbeat(h, "c", 0, "t");
    for (int64_t ms = 0; ms < RETENTION_MS + CHECK_MS; ms += SESSION_MS) {
        CHECK_EQ(rig_heartbeat(h, "c", epoch, NULL), epoch);
        fake_wait(h, SESSION_MS);
    }
    CHECK_BYTES_EQ(rig_all(h, "c"), BYTES("t:0=1/0''"));
    (void)rig_heartbeat(h, "c", -1, NULL);
    fake_wait(h, CHECK_MS);
    CHECK(!is_there(h, "c"));
    fake_restart(h);
    CHECK(!is_there(h, "c"));
    fake_host_end(h);
}

TEST(what_does_not_fit_one_batch_expires_in_several)
{
    enum { GROUPS = 30, PARTITIONS = 3000 };
    struct fake_host *h = host_that_expires(arena);
    char name[200] = {0}, group[16];

    memset(name, 'n', sizeof(name) - 1);
    fake_topic(h, name, PARTITIONS);
    for (int i = 0; i < GROUPS; i++) {
        struct offset_commit_request r;

        (void)snprintf(group, sizeof(group), "g%d", i);
        message_init(&offset_commit_request_message, &r);
        r.group_id = bytes_of(group);
        r.topics = offset_commit_request_topics_new(arena, 1);
        r.topics.at[0].name = bytes_of(name);
        r.topics.at[0].partitions = offset_commit_request_partitions_new(arena, PARTITIONS);
        for (int32_t k = 0; k < PARTITIONS; k++) {
            r.topics.at[0].partitions.at[k].partition_index = k;
        }
        (void)fake_answer(FAKE_RUN(h, group_offset_commit, offset_commit, 9, &r));
    }
    int32_t batches = h->batch_count;
    fake_wait(h, RETENTION_MS + CHECK_MS + 500);
    CHECK_EQ(groups_count(h->groups), 0);
    CHECK(h->batch_count >= batches + 4);
    CHECK(!h->lost);
    fake_host_end(h);
}

TEST(an_expiry_without_memory_or_disk_is_done_after_a_restart)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1));
    fake_wait(h, RETENTION_MS - 100);
    h->fail_append = 1;
    fake_wait(h, CHECK_MS);
    CHECK(h->lost);
    fake_restart(h);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=1/0''"));
    fake_wait(h, CHECK_MS);
    CHECK(!is_there(h, "g"));
    fake_host_end(h);
}

TEST(offsets_of_a_topic_that_went_unnoticed_go_in_the_next_run)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 1));
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 2));
    groups_free(h->groups);
    h->groups = NULL;
    fake_topic_remove(h, "t");
    fake_topic_remove(h, "u");
    fake_topic(h, "u", 4); /* another one */
    fake_start(h);
    fake_wait(h, CHECK_MS);
    CHECK(!is_there(h, "g"));
    fake_host_end(h);
}

/* ---- OffsetDelete ---- */

static const struct offset_delete_response *delete_offset(struct fake_host *h, const char *group,
                                                          const char *topic, int32_t partition)
{
    struct offset_delete_request r;

    message_init(&offset_delete_request_message, &r);
    r.group_id = bytes_of(group);
    r.topics = offset_delete_request_topics_new(h->arena, 1);
    r.topics.at[0].name = bytes_of(topic);
    r.topics.at[0].partitions = offset_delete_request_partitions_new(h->arena, 2);
    r.topics.at[0].partitions.at[0].partition_index = partition;
    r.topics.at[0].partitions.at[1].partition_index = 4; /* not there */
    return fake_answer(FAKE_RUN(h, group_offset_delete, offset_delete, 0, &r));
}

TEST(an_offset_is_deleted_whether_or_not_it_is_there)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .partition = 1, .offset = 5));
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 6));
    for (int i = 0; i < 2; i++) {
        const struct offset_delete_response *out = delete_offset(h, "g", "t", 1);

        CHECK_EQ(out->error_code, KAFKA_NONE);
        CHECK_EQ(out->topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
        CHECK_EQ(out->topics.at[0].partitions.at[1].error_code, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    }
    CHECK_EQ(fake_record_count(h), 3); /* two commits, one tombstone */
    CHECK_EQ(group_find(h->groups, BYTES("g"))->offsets.count, 1);
    CHECK_EQ(group_find(h->groups, BYTES("g"))->offsets.topics.len, 1);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("u:0=6/0''"));
    fake_restart(h);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("u:0=6/0''"));
    fake_host_end(h);
}

TEST(offsets_are_deleted_in_groups_that_are_there_and_have_a_name)
{
    struct fake_host *h = host_that_expires(arena);

    CHECK_EQ(delete_offset(h, "g", "t", 1)->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    CHECK_EQ(delete_offset(h, "", "t", 1)->error_code, KAFKA_INVALID_GROUP_ID);
    fake_host_end(h);
}

TEST(offsets_of_topics_that_members_read_are_not_deleted)
{
    struct fake_host *h = host_that_expires(arena);

    (void)rig_commit(h, COMMIT(.group = "g", .topic = "t", .offset = 5));
    (void)rig_commit(h, COMMIT(.group = "g", .topic = "u", .offset = 6));
    rig_members(h, "g", "consumer", "t");
    CHECK_EQ(delete_offset(h, "g", "t", 0)->topics.at[0].partitions.at[0].error_code,
             KAFKA_GROUP_SUBSCRIBED_TO_TOPIC);
    CHECK_EQ(delete_offset(h, "g", "u", 0)->topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
    CHECK_BYTES_EQ(rig_all(h, "g"), BYTES("t:0=5/0''"));
    rig_members(h, "g", "connect", "t");
    CHECK_EQ(delete_offset(h, "g", "t", 0)->error_code, KAFKA_NON_EMPTY_GROUP);
    (void)rig_commit(h, COMMIT(.group = "c", .topic = "t", .offset = 5));
    (void)rig_commit(h, COMMIT(.group = "c", .topic = "u", .offset = 6));
    (void)rig_heartbeat(h, "c", 0, "t");
    CHECK_EQ(delete_offset(h, "c", "t", 0)->topics.at[0].partitions.at[0].error_code,
             KAFKA_GROUP_SUBSCRIBED_TO_TOPIC);
    CHECK_EQ(delete_offset(h, "c", "u", 0)->topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
    CHECK_BYTES_EQ(rig_all(h, "c"), BYTES("t:0=5/0''"));
    fake_host_end(h);
}
