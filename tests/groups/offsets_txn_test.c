/* tests/groups/offsets_txn_test.c: offsets that are committed by a transaction. */
#include "schema/consumer_group_heartbeat.h"
#include "schema/delete_groups.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "schema/txn_offset_commit.h"
#include "tests/groups/fake_host.h"

enum { NOT_STABLE = -2 };

static struct fake_host *host_with_topic(struct arena *arena)
{
    struct fake_host *h = fake_host_new(arena);

    fake_topic(h, "t", 4);
    fake_start(h);
    return h;
}

static enum kafka_error txn_commit(struct fake_host *h, int64_t producer_id, int32_t partition,
                                   int64_t offset)
{
    struct txn_offset_commit_request_partition p = {
        .partition_index = partition, .committed_offset = offset, .committed_leader_epoch = -1};
    struct txn_offset_commit_request_topic t = {.name = BYTES("t"), .partitions = {&p, 1}};
    struct txn_offset_commit_request in;

    txn_offset_commit_request_init(&in);
    in.transactional_id = BYTES("id");
    in.group_id = BYTES("g");
    in.producer_id = producer_id;
    in.topics = (struct txn_offset_commit_request_topics){&t, 1};
    const struct txn_offset_commit_response *out =
        fake_answer(FAKE_RUN(h, group_txn_offset_commit, txn_offset_commit, 3, &in));
    return out->topics.at[0].partitions.at[0].error_code;
}

static void plain_commit(struct fake_host *h, int32_t partition, int64_t offset)
{
    struct offset_commit_request_partition p = {
        .partition_index = partition, .committed_offset = offset, .committed_leader_epoch = -1};
    struct offset_commit_request_topic t = {.name = BYTES("t"), .partitions = {&p, 1}};
    struct offset_commit_request in;

    offset_commit_request_init(&in);
    in.group_id = BYTES("g");
    in.topics = (struct offset_commit_request_topics){&t, 1};
    const struct offset_commit_response *out =
        fake_answer(FAKE_RUN(h, group_offset_commit, offset_commit, 8, &in));
    CHECK_EQ(out->topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
}

/* Returns the offset, NOT_STABLE if a transaction has a pending commit, or -1 if there is none. */
static int64_t fetched(struct fake_host *h, int32_t partition, bool stable)
{
    struct offset_fetch_request_group_topic t = {.name = BYTES("t"),
                                                 .partition_indexes = {&partition, 1}};
    struct offset_fetch_request_group g = {
        .group_id = BYTES("g"), .member_epoch = -1, .topics = {&t, 1}};
    struct offset_fetch_request in;

    offset_fetch_request_init(&in);
    in.require_stable = stable;
    in.groups = (struct offset_fetch_request_groups){&g, 1};
    const struct offset_fetch_response *out =
        fake_answer(FAKE_RUN(h, group_offset_fetch, offset_fetch, 8, &in));
    const struct offset_fetch_response_group_partition *p =
        &out->groups.at[0].topics.at[0].partitions.at[0];
    CHECK(p->error_code == KAFKA_NONE || p->error_code == KAFKA_UNSTABLE_OFFSET_COMMIT);
    return p->error_code == KAFKA_NONE ? p->committed_offset : NOT_STABLE;
}

/* Appends the marker and notifies the coordinator. */
static void end(struct fake_host *h, int64_t producer_id, bool commit)
{
    struct batch_end_transaction m = {.commit = commit, .producer_id = producer_id};
    struct buf out;

    buf_init(&out, 1000);
    CHECK_OK(batch_end_transaction_build(&out, &m));
    fake_append(h, buf_view(&out));
    buf_deinit(&out);
    groups_transaction_ended(h->groups, producer_id, commit);
}

TEST(offsets_of_a_transaction_are_committed_by_its_marker)
{
    for (int restart = 0; restart < 8; restart++) {
        struct fake_host *h = host_with_topic(arena);

        plain_commit(h, 0, 5);
        CHECK_EQ(txn_commit(h, 9, 0, 10), KAFKA_NONE);
        CHECK_EQ(txn_commit(h, 9, 1, 11), KAFKA_NONE);
        CHECK_EQ(txn_commit(h, 8, 2, 12), KAFKA_NONE);
        if ((restart & 1) != 0) {
            fake_restart(h);
        }
        CHECK_EQ(fetched(h, 0, false), 5);
        CHECK_EQ(fetched(h, 0, true), NOT_STABLE);
        CHECK_EQ(fetched(h, 1, true), NOT_STABLE);
        CHECK_EQ(fetched(h, 3, true), -1);
        end(h, 9, true);
        if ((restart & 2) != 0) {
            fake_restart(h);
        }
        CHECK_EQ(fetched(h, 0, true), 10);
        CHECK_EQ(fetched(h, 1, true), 11);
        CHECK_EQ(fetched(h, 2, true), NOT_STABLE);
        end(h, 8, false);
        if ((restart & 4) != 0) {
            fake_restart(h);
        }
        CHECK_EQ(fetched(h, 2, true), -1);
        CHECK_EQ(fetched(h, 0, true), 10);
        fake_host_end(h);
    }
}

TEST(the_youngest_record_of_a_partition_counts)
{
    for (int restart = 0; restart < 2; restart++) {
        struct fake_host *h = host_with_topic(arena);

        CHECK_EQ(txn_commit(h, 9, 0, 10), KAFKA_NONE);
        plain_commit(h, 0, 20); /* newer than the pending commit */
        CHECK_EQ(txn_commit(h, 9, 1, 11), KAFKA_NONE);
        CHECK_EQ(txn_commit(h, 8, 1, 12), KAFKA_NONE);
        end(h, 8, true);
        end(h, 9, true);
        if (restart == 1) {
            fake_restart(h);
        }
        CHECK_EQ(fetched(h, 0, true), 20);
        CHECK_EQ(fetched(h, 1, true), 12);
        fake_host_end(h);
    }
}

TEST(a_group_and_its_offsets_stay_while_a_transaction_has_some)
{
    struct fake_host *h = host_with_topic(arena);
    const int64_t week_ms = 7 * 24 * 3600 * 1000LL;

    plain_commit(h, 0, 5);
    CHECK_EQ(txn_commit(h, 9, 0, 10), KAFKA_NONE);
    fake_wait(h, 2 * week_ms);
    CHECK_EQ(fetched(h, 0, false), 5);
    end(h, 9, false);
    CHECK_EQ(fetched(h, 0, true), 5);
    fake_wait(h, week_ms);
    CHECK_EQ(fetched(h, 0, true), -1);
    fake_host_end(h);
}

TEST(a_deleted_group_is_not_brought_back_by_a_marker)
{
    struct bytes name = BYTES("g");
    struct delete_groups_request in = {.groups_names = {&name, 1}};

    for (int restart = 0; restart < 2; restart++) {
        struct fake_host *h = host_with_topic(arena);

        CHECK_EQ(txn_commit(h, 9, 0, 10), KAFKA_NONE);
        const struct delete_groups_response *out =
            fake_answer(FAKE_RUN(h, group_delete, delete_groups, 2, &in));
        CHECK_EQ(out->results.at[0].error_code, KAFKA_NONE);
        if (restart == 1) {
            fake_restart(h);
        }
        end(h, 9, true);
        CHECK_EQ(groups_count(h->groups), 0);
        fake_host_end(h);
    }
}

static enum kafka_error commit_as_member(struct fake_host *h, int16_t version, int32_t epoch)
{
    struct txn_offset_commit_request_partition p = {.committed_leader_epoch = -1};
    struct txn_offset_commit_request_topic t = {
        .name = BYTES("t"), .topic_id = fake_topic_id(h, "t"), .partitions = {&p, 1}};
    struct txn_offset_commit_request in;

    txn_offset_commit_request_init(&in);
    in.transactional_id = BYTES("id");
    in.group_id = BYTES("g");
    in.member_id = BYTES("m");
    in.generation_id_or_member_epoch = epoch;
    in.topics = (struct txn_offset_commit_request_topics){&t, 1};
    const struct txn_offset_commit_response *out =
        fake_answer(FAKE_RUN(h, group_txn_offset_commit, txn_offset_commit, version, &in));
    return out->topics.at[0].partitions.at[0].error_code;
}

TEST(only_producers_that_know_them_get_the_errors_of_the_consumer_protocol)
{
    struct fake_host *h = host_with_topic(arena);
    struct bytes topic = BYTES("t");
    struct consumer_group_heartbeat_request join;

    CHECK_EQ(commit_as_member(h, 5, 1), KAFKA_ILLEGAL_GENERATION);
    CHECK_EQ(commit_as_member(h, 6, 1), KAFKA_GROUP_ID_NOT_FOUND);

    consumer_group_heartbeat_request_init(&join);
    join.group_id = BYTES("g");
    join.member_id = BYTES("m");
    join.rebalance_timeout_ms = 1000;
    join.subscribed_topic_names.at = &topic;
    join.subscribed_topic_names.len = 1;
    join.topic_partitions.len = 0;
    const struct consumer_group_heartbeat_response *joined =
        fake_answer(FAKE_RUN(h, group_consumer_heartbeat, consumer_group_heartbeat, 1, &join));
    CHECK_EQ(joined->error_code, KAFKA_NONE);
    int32_t epoch = joined->member_epoch;

    CHECK_EQ(commit_as_member(h, 5, epoch + 1), KAFKA_ILLEGAL_GENERATION);
    CHECK_EQ(commit_as_member(h, 6, epoch + 1), KAFKA_STALE_MEMBER_EPOCH);
    CHECK_EQ(commit_as_member(h, 5, epoch), KAFKA_NONE);
    fake_host_end(h);
}
