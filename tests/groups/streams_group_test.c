/* tests/groups/streams_group_test.c: streams groups: offsets, administration, changes of type, loading, and failures. */
#include "broker/coordinators/groups/streams/streams.h"
#include "schema/delete_groups.h"
#include "schema/offset_delete.h"
#include "schema/txn_offset_commit.h"
#include "tests/groups/classic_rig.h"
#include "tests/groups/consumer_rig.h"
#include "tests/groups/offsets_rig.h"
#include "tests/groups/streams_rig.h"

enum { FAILURE_POINTS_MAX = 400, DAY_MS = 24 * 60 * 60 * 1000 };

static enum kafka_error commit(struct fake_host *h, const char *member, int32_t epoch,
                               const char *topic, int32_t partition)
{
    return rig_commit(h, COMMIT(.group = "g", .member = member, .generation = epoch, .topic = topic,
                                .partition = partition, .offset = 7));
}

static enum kafka_error commit_in_transaction(struct fake_host *h, int32_t epoch, int32_t partition)
{
    struct txn_offset_commit_request_partition p = {.partition_index = partition};
    struct txn_offset_commit_request_topic t = {.name = BYTES("t"), .partitions = {&p, 1}};
    struct txn_offset_commit_request in;

    txn_offset_commit_request_init(&in);
    in.group_id = BYTES("g");
    in.member_id = BYTES("a");
    in.generation_id_or_member_epoch = epoch;
    in.topics = (struct txn_offset_commit_request_topics){&t, 1};
    const struct txn_offset_commit_response *out =
        fake_answer(FAKE_RUN(h, group_txn_offset_commit, txn_offset_commit, 5, &in));
    return out->topics.at[0].partitions.at[0].error_code;
}

static enum kafka_error fetch_as(struct fake_host *h, const char *member, int32_t epoch)
{
    struct offset_fetch_request in;

    offset_fetch_request_init(&in);
    in.groups = offset_fetch_request_groups_new(h->arena, 1);
    in.groups.at[0].group_id = BYTES("g");
    in.groups.at[0].member_id = bytes_of(member);
    in.groups.at[0].member_epoch = epoch;
    const struct offset_fetch_response *out =
        fake_answer(FAKE_RUN(h, group_offset_fetch, offset_fetch, 9, &in));
    return out->groups.at[0].error_code;
}

TEST(a_streams_member_commits_with_any_epoch_since_it_got_the_task)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a");
    CHECK_STREAMS(h, "3 ", .member = "b", .offsets = "23");
    CHECK_STREAMS(h, "2 01", .member = "a", .epoch = 2);
    CHECK_STREAMS(h, "3 -", .member = "a", .epoch = 2, .owned = "01");
    CHECK_EQ(commit(h, "a", 2, "t", 2), KAFKA_STALE_MEMBER_EPOCH);
    CHECK_STREAMS(h, "-1 -", .member = "b", .epoch = -1);
    CHECK_STREAMS(h, "4 0123", .member = "a", .epoch = 3);
    fake_restart(h);
    CHECK_EQ(commit(h, "a", 2, "t", 1), KAFKA_NONE);
    CHECK_EQ(commit(h, "a", 3, "t", 2), KAFKA_STALE_MEMBER_EPOCH);
    CHECK_EQ(commit(h, "a", 4, "t", 2), KAFKA_NONE);
    CHECK_EQ(commit(h, "a", 5, "t", 2), KAFKA_STALE_MEMBER_EPOCH);
    CHECK_EQ(commit(h, "a", 3, "log", 1), KAFKA_STALE_MEMBER_EPOCH);
    CHECK_EQ(commit(h, "b", 3, "t", 2), KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_EQ(commit(h, NULL, 0, "t", 2), KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_EQ(commit_in_transaction(h, 2, 1), KAFKA_NONE);
    CHECK_EQ(commit_in_transaction(h, 2, 2), KAFKA_ILLEGAL_GENERATION);
    CHECK_EQ(fetch_as(h, "a", 4), KAFKA_NONE);
    CHECK_EQ(fetch_as(h, "a", 3), KAFKA_STALE_MEMBER_EPOCH);
    CHECK_EQ(fetch_as(h, "b", 3), KAFKA_UNKNOWN_MEMBER_ID);
    fake_host_end(h);
}

static enum kafka_error delete_offset(struct fake_host *h, const char *topic)
{
    struct offset_delete_request_partition p = {0};
    struct offset_delete_request_topic t = {.name = bytes_of(topic), .partitions = {&p, 1}};
    struct offset_delete_request in = {.group_id = BYTES("g"), .topics = {&t, 1}};
    const struct offset_delete_response *out =
        fake_answer(FAKE_RUN(h, group_offset_delete, offset_delete, 0, &in));

    return out->topics.at[0].partitions.at[0].error_code;
}

static enum kafka_error delete_group(struct fake_host *h)
{
    struct bytes id = BYTES("g");
    struct delete_groups_request in = {.groups_names = {&id, 1}};
    const struct delete_groups_response *out =
        fake_answer(FAKE_RUN(h, group_delete, delete_groups, 2, &in));

    return out->results.at[0].error_code;
}

static void keep_listing(void *context, const struct group_listing *l)
{
    *(struct group_listing *)context = *l;
}

TEST(a_streams_group_and_its_offsets_can_be_deleted_once_it_is_empty)
{
    struct fake_host *h = streams_host(arena);
    struct group_listing listing = {0};

    CHECK_STREAMS(h, "2 0123abcd", .member = "a", .two = true);
    groups_list(h->groups, keep_listing, &listing);
    CHECK_BYTES_EQ(listing.type, BYTES("streams"));
    CHECK_BYTES_EQ(listing.protocol_type, BYTES("streams"));
    CHECK_BYTES_EQ(listing.state, BYTES("Stable"));
    CHECK_EQ(commit(h, "a", 2, "t", 0), KAFKA_NONE);
    CHECK_EQ(delete_offset(h, "t"), KAFKA_GROUP_SUBSCRIBED_TO_TOPIC);
    CHECK_EQ(delete_offset(h, "mid"), KAFKA_GROUP_SUBSCRIBED_TO_TOPIC);
    CHECK_EQ(delete_offset(h, "log"), KAFKA_NONE);
    CHECK_EQ(delete_group(h), KAFKA_NON_EMPTY_GROUP);
    CHECK_STREAMS(h, "-1 -", .member = "a", .epoch = -1);
    CHECK_EQ(delete_offset(h, "t"), KAFKA_NONE);
    CHECK_EQ(commit(h, NULL, 0, "t", 1), KAFKA_NONE);
    CHECK_EQ(delete_group(h), KAFKA_NONE);
    fake_restart(h);
    CHECK_EQ(groups_count(h->groups), 0);
    streams_compact(h, COMPACT_SHUFFLED);
    CHECK_EQ(groups_count(h->groups), 0);
    CHECK_STREAMS(h, "2 0123", .member = "a"); /* with another topology */
    fake_host_end(h);
}

TEST(the_offsets_of_a_streams_group_expire_unless_its_members_read_the_topic)
{
    struct fake_host *h = streams_host(arena);

    fake_set(h, "group.streams.session.timeout.ms", "2000000000");
    fake_set(h, "group.streams.max.session.timeout.ms", "2000000000");
    CHECK_STREAMS(h, "2 0123", .member = "a");
    CHECK_EQ(commit(h, "a", 2, "t", 0), KAFKA_NONE);
    CHECK_EQ(commit(h, "a", 2, "mid", 0), KAFKA_NONE);
    fake_wait(h, 8 * (int64_t)DAY_MS);
    CHECK_EQ(rig_fetch(h, 8, "g", "t", 0).offset, 7);
    CHECK_EQ(rig_fetch(h, 8, "g", "mid", 0).offset, -1);
    CHECK_STREAMS(h, "-1 -", .member = "a", .epoch = -1);
    fake_wait(h, DAY_MS);
    CHECK_EQ(groups_count(h->groups), 0);
    fake_host_end(h);
}

TEST(a_streams_group_is_described_with_its_topology_and_members)
{
    struct fake_host *h = streams_host(arena);

    CHECK_BYTES_EQ(streams_described(h)->error_message, BYTES("Group g not found."));
    STREAMS_BEAT(h, .member = "a", .instance = "i", .process = "p", .two = true, .port = 80,
                 .tag = "zone", .offsets = "3", .topology_epoch = 5);
    CHECK_EQ(streams_described(h)->members.at[0].task_offsets.at[0].partition, 3);
    fake_restart(h);
    const struct streams_group_describe_response_group *g = streams_described(h);
    const struct streams_group_describe_response_subtopology *s = g->topology->subtopologies.at;
    const struct streams_group_describe_response_member *m = g->members.at;
    CHECK_BYTES_EQ(g->assignor_name, BYTES("sticky"));
    CHECK_EQ(g->topology_description_status, 1);
    CHECK_EQ(g->topology->epoch, 5);
    CHECK_BYTES_EQ(s[0].source_topics.at[0], BYTES("t"));
    CHECK_BYTES_EQ(s[0].repartition_sink_topics.at[0], BYTES("mid"));
    CHECK_EQ(s[0].state_changelog_topics.at[0].partitions, 4);
    CHECK_EQ(s[1].repartition_source_topics.at[0].partitions, 4);
    CHECK_BYTES_EQ(m->instance_id, BYTES("i"));
    CHECK_BYTES_EQ(m->process_id, BYTES("p"));
    CHECK_BYTES_EQ(m->client_id, BYTES("client"));
    CHECK_BYTES_EQ(m->client_tags.at[0].key, BYTES("zone"));
    CHECK_EQ(m->user_endpoint->port, 80);
    CHECK_EQ(m->topology_epoch, 5);
    fake_host_end(h);
}

TEST(the_records_of_a_streams_group_have_kafkas_values)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a");
    const struct streams_group_current_member_assignment_value *current =
        fake_record_last(h, &streams_group_current_member_assignment_key_message)->record.value;
    CHECK_EQ(current->state, 1);
    CHECK_EQ(current->active_tasks.at[0].assignment_epochs.at[3], 2);
    const struct fake_record *r = fake_record_last(h, &streams_group_metadata_key_message);
    const struct streams_group_metadata_value *epoch = r->record.value;
    CHECK_EQ(epoch->validated_topology_epoch, 0);
    CHECK_EQ(epoch->stored_description_topology_epoch, -1);
    CHECK_BYTES_EQ(epoch->last_assignment_configs.at[0].key, BYTES("num.standby.replicas"));
    CHECK_BYTES_EQ(fake_header(r, "weir.reason"), BYTES("a joined"));
    fake_host_end(h);
}

TEST(only_an_empty_group_changes_between_classic_and_streams)
{
    for (int how = 0; how < COMPACTION_COUNT; how++) {
        struct fake_host *h = streams_host(arena);
        const struct join_group_response *member;

        CHECK_EQ(commit(h, NULL, 0, "t", 0), KAFKA_NONE);
        classic_stable(h, &member, 1);
        CHECK_STREAMS(h, "69 Group g is not a streams group.", .member = "a");
        CHECK_BYTES_EQ(streams_described(h)->error_message,
                       BYTES("Group g is not a streams group."));
        CHECK_EQ(classic_leave(h, member->member_id, NULL, NULL), KAFKA_NONE);
        CHECK_STREAMS(h, "2 0123", .member = "a");
        streams_compact(h, (enum compaction)how);
        CHECK_SHOWN(h, "Stable 2/2 a@2 0123 -> 0123");

        CHECK_EQ(joined(JOIN(h, .group = "g"))->error_code, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
        CHECK_EQ(classic_beat(h, BYTES("a"), 2), KAFKA_UNKNOWN_MEMBER_ID);
        CHECK_EQ(classic_leave(h, BYTES("a"), NULL, NULL), KAFKA_UNKNOWN_MEMBER_ID);
        CHECK_STREAMS(h, "-1 -", .member = "a", .epoch = -1);
        CHECK_BEAT(h, "69 Group g is not a consumer group.", .member = "a", .topic = "t");
        CHECK_EQ(joined(JOIN(h, .id = BYTES("old"), .instance = "i"))->error_code,
                 KAFKA_UNKNOWN_MEMBER_ID);
        CHECK_SHOWN(h, "Empty 3/3");
        classic_stable(h, &member, 1);
        fake_restart(h);
        streams_compact(h, (enum compaction)how);
        CHECK_BYTES_EQ(classic_state(h), BYTES("Stable"));
        CHECK_EQ(rig_fetch(h, 8, "g", "t", 0).offset, 7);
        fake_host_end(h);
    }
}

/* Appends a record to the log, as another implementation could have written it. */
static void put_foreign(struct fake_host *h, const struct group_record *r)
{
    coordinator_begin(&h->groups->base);
    groups_put(h->groups, NULL, r);
    coordinator_end(&h->groups->base);
    fake_sync(h);
    fake_restart(h);
}

TEST(streams_members_whose_topology_is_gone_from_the_log_must_rejoin)
{
    struct fake_host *h = streams_host(arena);
    const struct streams_group_topology_key key = {.group_id = BYTES("g")};

    CHECK_STREAMS(h, "2 0123abcd", .member = "a", .two = true);
    put_foreign(h, &GROUP_RECORD(streams_group_topology, 0, &key, NULL));
    CHECK_SHOWN(h, "Empty 3/3");
    CHECK_EQ(STREAMS_BEAT(h, .member = "a", .epoch = 2, .owned = "0a")->error_code,
             KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_STREAMS(h, "4 0123", .member = "b");
    streams_compact(h, COMPACT_IN_ORDER);
    CHECK_SHOWN(h, "Stable 4/4 b@4 0123 -> 0123");
    fake_host_end(h);
}

/* Writes every kind of record, from requests and from timers. */
static void run_script(struct fake_host *h)
{
    STREAMS_BEAT(h, .member = "a", .instance = "i", .two = true, .port = 80, .tag = "zone");
    STREAMS_BEAT(h, .member = "b", .two = true, .offsets = "23");
    fake_wait(h, 2000);
    STREAMS_BEAT(h, .member = "a", .instance = "i", .epoch = 1, .owned = "");
    STREAMS_BEAT(h, .member = "a", .instance = "i", .epoch = -2, .shutdown = true);
    STREAMS_BEAT(h, .member = "c", .instance = "i", .two = true, .port = 81);
    fake_wait(h, STREAMS_SESSION_MS - 1000);
}

TEST(a_streams_group_is_loaded_from_its_log_after_any_failure)
{
    for (int fails_append = 0; fails_append < 2; fails_append++) {
        int nth = 1;

        for (int survived = 0; survived < 3; nth++) {
            struct fake_host *h = streams_host(arena);

            CHECK(nth < FAILURE_POINTS_MAX);
            fake_set(h, "group.streams.initial.rebalance.delay.ms", "1000");
            fake_set(h, "group.streams.num.standby.replicas", "1");
            h->fail_allocation = fails_append ? 0 : (uint64_t)nth;
            h->fail_append = fails_append ? nth : 0;
            run_script(h);
            h->fail_allocation = 0;
            h->fail_append = 0;
            survived = h->lost ? 0 : survived + 1;
            fake_restart(h);
            struct bytes loaded = streams_shown(h);
            streams_compact(h, COMPACT_SHUFFLED);
            CHECK_BYTES_EQ(streams_shown(h), loaded);
            fake_host_end(h);
        }
    }
}
