/* tests/groups/limits_test.c: very large requests and groups are refused or served in steps, and never reload the coordinator. */
#include "broker/coordinators/groups/consumer/consumer_internal.h"
#include "broker/coordinators/groups/share/share_internal.h"
#include "broker/coordinators/groups/streams/streams_internal.h"
#include "schema/delete_groups.h"
#include "schema/offset_delete.h"
#include "schema/share_group_heartbeat.h"
#include "schema/share_group_records.h"
#include "schema/txn_offset_commit.h"
#include "tests/groups/consumer_old_rig.h"
#include "tests/groups/offsets_rig.h"
#include "tests/groups/streams_rig.h"
#include "tests/groups/txn_rig.h"

#include <stdio.h>

enum { LONG_BYTES = 32767, LONG_MEMBERS = 256, PER_COMMIT = 700, COMMITS = 3, MIB = 1 << 20 };

/* The number, padded to `bytes`. */
static const char *name_of(struct fake_host *h, int number, int bytes)
{
    char *name = arena_alloc(h->arena, (size_t)bytes + 1);

    (void)snprintf(name, (size_t)bytes + 1, "%0*d", bytes, number);
    return name;
}

static struct string_array names_of(struct fake_host *h, int32_t count, int bytes)
{
    struct string_array names = string_array_new(h->arena, count);

    for (int32_t i = 0; i < count; i++) {
        names.at[i] = bytes_of(name_of(h, i, bytes));
    }
    return names;
}

static void end_unharmed(struct fake_host *h)
{
    CHECK(!h->lost);
    fake_host_end(h);
}

/* ---- offsets, and room in the log ---- */

/* With a group id of LONG_BYTES, each partition takes that much in the batch. */
static struct fake_call *commit(struct fake_host *h, const char *group, int32_t first,
                                int32_t count)
{
    struct offset_commit_request in;

    offset_commit_request_init(&in);
    in.group_id = bytes_of(group);
    in.topics = offset_commit_request_topics_new(h->arena, 1);
    in.topics.at[0].name = BYTES("t");
    in.topics.at[0].partitions = offset_commit_request_partitions_new(h->arena, count);
    for (int32_t i = 0; i < count; i++) {
        in.topics.at[0].partitions.at[i].partition_index = first + i;
    }
    return FAKE_RUN(h, group_offset_commit, offset_commit, 9, &in);
}

static enum kafka_error txn_commit(struct fake_host *h, const char *group, int32_t first,
                                   int32_t count)
{
    struct txn_offset_commit_request in;

    txn_offset_commit_request_init(&in);
    in.group_id = bytes_of(group);
    in.topics = txn_offset_commit_request_topics_new(h->arena, 1);
    in.topics.at[0].name = BYTES("t");
    in.topics.at[0].partitions = txn_offset_commit_request_partitions_new(h->arena, count);
    for (int32_t i = 0; i < count; i++) {
        in.topics.at[0].partitions.at[i].partition_index = first + i;
    }
    const struct txn_offset_commit_response *out =
        fake_answer(FAKE_RUN(h, group_txn_offset_commit, txn_offset_commit, 3, &in));
    CHECK(!h->lost);
    return out->topics.at[0].partitions.at[0].error_code;
}

TEST(a_large_batch_waits_for_room_in_the_log)
{
    struct fake_host *h = streams_host(arena);
    const char *group = name_of(h, 0, LONG_BYTES);

    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "mid")), KAFKA_NONE);
    h->room_bytes = COORDINATOR_ROOM_BYTES;
    struct fake_call *c = commit(h, group, 0, 4);
    fake_topic_remove(h, "mid");
    fake_wait(h, 100);
    CHECK(!fake_answered(c));
    CHECK_EQ(rig_fetch_start(h, 8, group, "t", 3)->refused, KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    h->room_bytes = 0;
    h->slow = true;
    fake_wait(h, 100);
    CHECK(!fake_answered(c));
    fake_sync(h);
    CHECK(fake_answered(c) && c->refused == KAFKA_NONE);
    CHECK(fake_record_last(h, &offset_commit_key_message)->record.value == NULL);
    fake_restart(h);
    CHECK_EQ(rig_fetch(h, 8, group, "t", 3).offset, 0);
    end_unharmed(h);
}

TEST(a_batch_waits_neither_in_a_transaction_nor_for_ever)
{
    struct fake_host *h = consumer_host(arena);
    const char *group = name_of(h, 0, LONG_BYTES);

    h->room_bytes = COORDINATOR_ROOM_BYTES;
    CHECK_EQ(txn_commit(h, group, 0, 4), KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    struct fake_call *c = commit(h, group, 0, 4);
    fake_restart(h);
    CHECK_EQ(c->refused, KAFKA_NOT_COORDINATOR);
    c = commit(h, group, 0, 4);
    fake_wait(h, TEN_SECONDS);
    CHECK(h->lost && c->refused == KAFKA_NOT_COORDINATOR);
    fake_host_end(h);
}

TEST(offsets_that_fill_several_batches_are_deleted_in_several_tries)
{
    struct fake_host *h = consumer_host(arena);
    const char *group = name_of(h, 0, LONG_BYTES);
    struct offset_delete_request_topic t = {
        .name = BYTES("t"),
        .partitions = offset_delete_request_partitions_new(arena, COMMITS * PER_COMMIT)};
    struct offset_delete_request in = {.group_id = bytes_of(group), .topics = {&t, 1}};

    fake_topic(h, "t", t.partitions.len);
    for (int32_t i = 0; i < t.partitions.len; i++) {
        t.partitions.at[i].partition_index = i;
    }
    for (int i = 0; i < COMMITS; i++) {
        commit(h, group, i * PER_COMMIT, PER_COMMIT);
    }
    for (int left = 2; left >= 0; left--) {
        CHECK_EQ(FAKE_RUN(h, group_offset_delete, offset_delete, 0, &in)->refused,
                 left > 0 ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS : KAFKA_NONE);
    }
    CHECK_EQ(group_find(h->groups, in.group_id)->offsets.count, 0);
    end_unharmed(h);
}

TEST(pending_offsets_that_fill_several_batches_are_deleted_in_several_tries)
{
    struct fake_host *h = consumer_host(arena);
    struct delete_groups_request in = {.groups_names = names_of(h, 1, LONG_BYTES)};

    fake_topic(h, "t", COMMITS * PER_COMMIT);
    for (int i = 0; i < COMMITS; i++) {
        CHECK_EQ(txn_commit(h, name_of(h, 0, LONG_BYTES), i * PER_COMMIT, PER_COMMIT), KAFKA_NONE);
    }
    for (int left = 2; left >= 0; left--) {
        FAKE_RUN(h, group_delete, delete_groups, 2, &in);
        CHECK_EQ(groups_count(h->groups), left > 0 ? 1 : 0);
    }
    end_unharmed(h);
}

/* ---- members ---- */

static enum kafka_error share_join(struct fake_host *h, const char *group, const char *member,
                                   struct string_array topics)
{
    struct share_group_heartbeat_request in = {.group_id = bytes_of(group),
                                               .member_id = bytes_of(member),
                                               .subscribed_topic_names = topics};
    struct share_work work = {.arena = h->arena, .group = in.group_id};
    const struct share_group_heartbeat_response *out = fake_answer(
        fake_run(h, &(struct fake_request){.operation = group_share_heartbeat,
                                           .request = &share_group_heartbeat_request_message,
                                           .response = &share_group_heartbeat_response_message,
                                           .version = 1,
                                           .in = &in,
                                           .share_work = &work}));

    return out->error_code;
}

static struct fake_host *default_host(struct arena *arena)
{
    struct fake_host *h = fake_host_new(arena);

    fake_set(h, "group.share.max.size", "1000");
    fake_set(h, "group.streams.max.standby.replicas", "100");
    fake_topic(h, "t", 4);
    fake_topic(h, "log", 4);
    fake_start(h);
    return h;
}

TEST(long_ids_fill_a_consumer_group_early)
{
    struct fake_host *h = default_host(arena);
    const char *last = name_of(h, 0, LONG_BYTES);

    BEAT(h, .member = "a", .instance = "i", .topic = "t");
    BEAT(h, .member = "a", .instance = "i", .epoch = -2);
    for (int i = 1; i < LONG_MEMBERS; i++) {
        CHECK_EQ(BEAT(h, .member = name_of(h, i, LONG_BYTES), .topic = "t")->error_code,
                 KAFKA_NONE);
    }
    CHECK_EQ(BEAT(h, .member = "b", .topic = "t")->error_code, KAFKA_NONE);
    CHECK_EQ(BEAT(h, .member = last, .topic = "t")->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(OLD_JOIN(h, .id = bytes_of(last))->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(BEAT(h, .member = last, .instance = "i", .topic = "t")->error_code,
             KAFKA_GROUP_MAX_SIZE_REACHED);
    BEAT(h, .member = "b", .epoch = -1);
    CHECK_EQ(BEAT(h, .member = last, .instance = "i", .topic = "t")->error_code, KAFKA_NONE);
    end_unharmed(h);
}

TEST(long_ids_fill_streams_groups_and_share_groups_early)
{
    struct fake_host *h = default_host(arena);

    for (int i = 0; i <= LONG_MEMBERS; i++) {
        const char *id = name_of(h, i, LONG_BYTES);
        enum kafka_error want = i < LONG_MEMBERS ? KAFKA_NONE : KAFKA_GROUP_MAX_SIZE_REACHED;

        CHECK_EQ(STREAMS_BEAT(h, .member = id)->error_code, want);
        CHECK_EQ(share_join(h, "s", id, names_of(h, 1, 1)), want);
    }
    fake_wait(h, TEN_SECONDS);
    end_unharmed(h);
}

TEST(the_subscriptions_of_a_share_group_are_limited)
{
    enum { TOPICS = 2000, MEMBERS = 250 };
    struct fake_host *h = default_host(arena);
    const struct share_group_member_metadata_value v = {.client_id = BYTES(""),
                                                        .client_host = BYTES(""),
                                                        .subscribed_topic_names =
                                                            names_of(h, TOPICS, 4)};

    CHECK_EQ(share_join(h, "s", "first", v.subscribed_topic_names), KAFKA_NONE);
    /* Add the members directly, because each join would sort all subscriptions. */
    coordinator_begin(&h->groups->base);
    for (int i = 1; i < MEMBERS; i++) {
        share_put_member(h->groups, group_find(h->groups, BYTES("s")), bytes_of(name_of(h, i, 4)),
                         &v);
    }
    coordinator_end(&h->groups->base);
    CHECK_EQ(share_join(h, "s", "last", names_of(h, 1, 1)), KAFKA_GROUP_MAX_SIZE_REACHED);
    end_unharmed(h);
}

TEST(a_topic_is_deleted_under_more_share_groups_than_fit_a_batch)
{
    enum { GROUPS = 2100 };
    struct fake_host *h = default_host(arena);
    struct share_topic t = {fake_topic_id(h, "t"), BYTES("t"), 4};

    for (int i = 0; i < GROUPS; i++) {
        coordinator_begin(&h->groups->base);
        share_put_topics(h->groups, share_add(h->groups, bytes_of(name_of(h, i, LONG_BYTES))),
                         (struct share_topics){&t, 1});
        coordinator_end(&h->groups->base);
    }
    fake_topic_remove(h, "t");
    end_unharmed(h);
}

/* ---- consumer groups ---- */

static enum kafka_error consumer_send(struct fake_host *h,
                                      const struct consumer_group_heartbeat_request *in)
{
    const struct consumer_group_heartbeat_response *out =
        fake_answer(FAKE_RUN(h, group_consumer_heartbeat, consumer_group_heartbeat, 1, in));

    return out->error_code;
}

TEST(huge_consumer_heartbeats_are_refused)
{
    struct fake_host *h = consumer_host(arena);
    struct consumer_group_heartbeat_request in = {
        .group_id = BYTES("g"), .member_id = BYTES("a"), .member_epoch = 2};

    CHECK_BEAT(h, "2 0123", .member = "a", .topic = "t");
    in.subscribed_topic_names = names_of(h, 200, LONG_BYTES);
    CHECK_EQ(consumer_send(h, &in), KAFKA_INVALID_REQUEST);
    in.subscribed_topic_names.len = -1;
    in.topic_partitions = consumer_group_heartbeat_request_topic_partitions_new(arena, 9);
    for (int32_t i = 0; i < in.topic_partitions.len; i++) {
        in.topic_partitions.at[i].partitions = int32_array_new(arena, 1000000);
    }
    CHECK(consumer_send(h, &in) != KAFKA_NONE);
    end_unharmed(h);
}

/* A classic member whose subscription has `bytes`: zeros after the count are topics with empty names, and then padding. */
static struct fake_call *classic_join_with(struct fake_host *h, size_t bytes, int32_t topics)
{
    uint8_t *at = arena_alloc(h->arena, bytes);
    struct wire_writer w = wire_writer_of(at, bytes);
    struct join_group_request_protocol offer = {.name = BYTES("range"), .metadata = {at, bytes}};
    struct join_group_request in = {.group_id = BYTES("g"),
                                    .member_id = BYTES(""),
                                    .session_timeout_ms = SESSION,
                                    .rebalance_timeout_ms = SESSION,
                                    .protocol_type = BYTES("consumer"),
                                    .protocols = {&offer, 1}};

    wire_put_i16(&w, 0);
    wire_put_i32(&w, topics);
    return FAKE_RUN(h, group_join, join_group, 3, &in);
}

TEST(a_classic_group_that_is_too_large_is_not_upgraded)
{
    struct fake_host *h = consumer_host(arena);

    for (int i = 0; i < 3; i++) {
        classic_join_with(h, 2 * MIB, 1000000);
    }
    CHECK_EQ(BEAT(h, .member = "a", .topic = "t")->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    fake_restart(h);
    classic_join_with(h, 9 * MIB, 0);
    classic_join_with(h, 9 * MIB, 0);
    CHECK_EQ(BEAT(h, .member = "a", .topic = "t")->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    end_unharmed(h);
}

TEST(a_consumer_group_that_is_too_large_is_not_downgraded)
{
    struct fake_host *h = consumer_host(arena);

    BEAT(h, .member = "a", .topic = "t");
    CHECK_EQ(joined(classic_join_with(h, 5 * MIB, 0))->error_code,
             KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    for (int i = 0; i < 11; i++) {
        CHECK_EQ(joined(classic_join_with(h, 3 * MIB, 0))->error_code, KAFKA_NONE);
    }
    BEAT(h, .member = "a", .epoch = -1);
    CHECK(group_find(h->groups, BYTES("g"))->consumer != NULL);
    end_unharmed(h);
}

/* With a limit of `bytes_max`, sends a larger subscription for a member of each type. Returns how many were refused. */
static int refused_growths(struct arena *arena, size_t (*bytes_max)(size_t held))
{
    struct fake_host *h = default_host(arena);
    const char *longer = name_of(h, 0, 200);
    const struct fake_call *first = JOIN(h, .group = "k", .version = 3);
    int refused = 0;

    fake_wait(h, DELAY_MS);
    struct bytes classic = joined(first)->member_id;
    BEAT(h, .group = "c", .member = "a", .topic = "t");
    BEAT(h, .group = "c", .member = "b", .topic = "t");
    share_join(h, "s", "a", names_of(h, 1, 1));
    STREAMS_BEAT(h, .member = "a");
    h->memory.bytes_max = bytes_max(h->memory.bytes);

    CHECK_EQ(BEAT(h, .group = "c", .member = "a", .topic = "t")->error_code, KAFKA_NONE);
    CHECK_EQ(share_join(h, "s", "a", names_of(h, 1, 1)), KAFKA_NONE);
    CHECK_EQ(STREAMS_BEAT(h, .member = "a")->error_code, KAFKA_NONE);
    CHECK_EQ(joined(JOIN(h, .group = "k", .id = classic))->error_code, KAFKA_NONE);

    const int errors[] = {
        BEAT(h, .group = "c", .member = "a", .topic = longer)->error_code,
        BEAT(h, .group = "c", .member = "b", .regex = longer)->error_code,
        share_join(h, "s", "a", names_of(h, 2, 200)),
        STREAMS_BEAT(h, .member = "a", .tag = longer)->error_code,
        joined(JOIN(h, .group = "k", .id = classic, .metadata = longer))->error_code,
    };
    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        CHECK(errors[i] == KAFKA_NONE || errors[i] == KAFKA_GROUP_MAX_SIZE_REACHED);
        refused += errors[i] != KAFKA_NONE;
    }
    end_unharmed(h);
    return refused;
}

static size_t just_below(size_t held)
{
    return held - 1;
}

static size_t half_of(size_t held)
{
    return held / 2;
}

TEST(subscriptions_stop_growing_well_above_the_memory_limit)
{
    CHECK_EQ(refused_growths(arena, just_below), 0);
    CHECK_EQ(refused_growths(arena, half_of), 5);
}

static void add_topics(struct fake_host *h, int count, int name_bytes)
{
    for (int i = 0; i < count; i++) {
        fake_topic(h, name_of(h, i, name_bytes), 1);
    }
}

TEST(regular_expressions_are_resolved_in_several_batches)
{
    enum { MEMBERS = 100, TOPICS = 250 };
    struct fake_host *h = default_host(arena);

    for (int i = 0; i < MEMBERS; i++) {
        char regex[32];

        (void)snprintf(regex, sizeof(regex), "0.*|x%d", i);
        BEAT(h, .member = regex, .regex = regex);
    }
    add_topics(h, TOPICS, 240);
    fake_wait(h, TEN_SECONDS);
    for (int32_t i = 0; i < h->batch_count; i++) {
        CHECK(h->batches[i].bytes.len < 5 * MIB);
    }
    list_for_each (&group_find(h->groups, BYTES("g"))->consumer->base.members, link) {
        CHECK_EQ(consumer_regex_topics(consumer_member_of(epoch_member_of(link))).len, TOPICS);
    }
    end_unharmed(h);
}

TEST(an_assignor_without_memory_delays_only_its_group)
{
    bool was_delayed = false;

    for (uint64_t n = 1; n < 100 && !was_delayed; n++) {
        struct fake_host *h = consumer_host(arena);

        h->fail_allocation = n;
        const struct consumer_group_heartbeat_response *r = BEAT(h, .member = "a", .topic = "t");
        h->fail_allocation = 0;
        was_delayed = r->error_code == KAFKA_NONE && r->member_epoch == 1;
        if (was_delayed) {
            CHECK_BEAT(h, "2 0123", .member = "a", .epoch = 1);
        }
        fake_host_end(h);
    }
    CHECK(was_delayed);
}

/* ---- streams groups ---- */

/* Almost every task is the only one of its subtopology on its member, which makes the records as large as they can be. */
TEST(the_largest_streams_assignment_fits_a_batch)
{
    enum { MEMBERS = 400, PARTITIONS = 100, ID_BYTES = 64 };
    struct fake_host *h = default_host(arena);
    struct streams_group_heartbeat_request in =
        streams_request(h, &(struct streams_beat){.member = "first"});
    const struct streams_group_heartbeat_request_topology t = {
        .epoch = 1,
        .subtopologies = streams_group_heartbeat_request_subtopologies_new(
            arena, STREAMS_TASKS_MAX / PARTITIONS)};
    int32_t copies = 0;

    fake_topic(h, "t", PARTITIONS);
    fake_topic(h, "log", PARTITIONS);
    fake_group_set(h, "g", "streams.num.standby.replicas", "10");
    for (int32_t i = 0; i < t.subtopologies.len; i++) {
        t.subtopologies.at[i] = in.topology->subtopologies.at[0];
        t.subtopologies.at[i].subtopology_id = bytes_of(name_of(h, i, ID_BYTES));
    }
    in.topology = &t;
    CHECK_EQ(streams_send(h, &in)->error_code, KAFKA_NONE);
    for (int i = 1; i < MEMBERS; i++) {
        CHECK_EQ(STREAMS_BEAT(h, .member = name_of(h, i, 20000), .process = name_of(h, i, 4))
                     ->error_code,
                 KAFKA_NONE);
    }
    fake_wait(h, TEN_SECONDS);
    CHECK(!h->lost);
    list_for_each (&group_find(h->groups, BYTES("g"))->streams->base.members, link) {
        copies += epoch_member_of(link)->target.len;
    }
    CHECK_EQ(copies, 3 * STREAMS_TASKS_MAX);
    fake_host_end(h);
}

/* ---- transactions ---- */

TEST(transactional_ids_expire_in_several_batches)
{
    enum { IDS = 200, EIGHT_DAYS_MS = 8 * 24 * 3600 * 1000 };
    struct txn_rig *r = txn_rig_new(arena);

    for (int i = 0; i < IDS; i++) {
        CHECK_EQ(txn_init(r, name_of(r->host, i, LONG_BYTES)).error, KAFKA_NONE);
    }
    fake_wait(r->host, EIGHT_DAYS_MS);
    CHECK_EQ(txns_count(r->txns), 0);
    CHECK_EQ(r->host->batch_count, IDS + 2);
    txn_rig_end(r);
}

TEST(repeated_and_empty_topics_do_not_inflate_a_transaction)
{
    enum { PARTITIONS = 9999, REPEATS = 8000 };
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");
    struct add_partitions_to_txn_request_topics topics =
        add_partitions_to_txn_request_topics_new(arena, REPEATS);
    struct add_partitions_to_txn_request in = {.v3_and_below_transactional_id = BYTES("id"),
                                               .v3_and_below_producer_id = p.id,
                                               .v3_and_below_producer_epoch = p.epoch,
                                               .v3_and_below_topics = topics};

    fake_topic(r->host, "t", PARTITIONS);
    for (int32_t i = 0; i < REPEATS; i++) {
        topics.at[i].name = i == 1 ? BYTES("unknown") : BYTES("t");
        topics.at[i].partitions = int32_array_new(arena, i == 0 ? PARTITIONS : MIN(i - 1, 1));
    }
    for (int32_t i = 0; i < PARTITIONS; i++) {
        topics.at[0].partitions.at[i] = i;
    }
    r->operation = txn_add_partitions;
    FAKE_RUN(r->host, NULL, add_partitions_to_txn, 3, &in);
    CHECK(!r->host->lost);
    CHECK_EQ(txn_find(r->txns, BYTES("id"))->topic_count, 0);
    in.v3_and_below_topics.len = 3;
    FAKE_RUN(r->host, NULL, add_partitions_to_txn, 3, &in);
    CHECK_EQ(txn_find(r->txns, BYTES("id"))->topic_count, 1);
    txn_rig_end(r);
}
