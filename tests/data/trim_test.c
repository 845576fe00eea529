/* tests/data/trim_test.c: DeleteRecords. */
#include "tests/data/rig.h"

static struct served *ask(struct rig *rig, const char *topic, int32_t partition, int64_t offset)
{
    struct delete_records_request *in = ARENA_NEW(rig->arena, struct delete_records_request);

    delete_records_request_init(in);
    in->topics = delete_records_request_topics_new(rig->arena, 1);
    in->topics.at[0].name = bytes_of(topic);
    in->topics.at[0].partitions = delete_records_request_partitions_new(rig->arena, 1);
    in->topics.at[0].partitions.at[0].partition_index = partition;
    in->topics.at[0].partitions.at[0].offset = offset;
    struct served *s = rig_delete_records(rig, 0, 2, in);
    rig_run(rig);
    return s;
}

static void answers(struct served *s, enum kafka_error error, int64_t low_watermark)
{
    CHECK(s->finished);
    const struct delete_records_response_partition *p =
        &s->out.deletions.topics.at[0].partitions.at[0];
    CHECK_EQ(p->error_code, error);
    CHECK_EQ(p->low_watermark, low_watermark);
    served_end(s);
}

TEST(records_are_deleted_when_no_crash_can_show_them_again)
{
    struct rig *rig = rig_new(arena, 2);

    rig_topic(rig, "t", 2, NULL);
    rig_fill(rig, "t", 1, 5);
    struct served *first = ask(rig, "t", 1, 2), *second = ask(rig, "t", 1, -1);
    CHECK(!first->finished && !second->finished);
    fake_plog_sync(rig_log(rig, "t", 1));
    rig_run(rig);
    answers(first, KAFKA_NONE, 2);
    answers(second, KAFKA_NONE, 5);
    answers(ask(rig, "t", 1, 3), KAFKA_NONE, 5); /* those records are already deleted */
    CHECK_EQ(plog_start(rig_log(rig, "t", 1)), 5);
    rig_end(rig);
}

TEST(a_repeated_deletion_waits_like_the_first)
{
    struct rig *rig = rig_new(arena, 2);

    rig_topic(rig, "t", 1, NULL);
    rig_fill(rig, "t", 0, 5);
    struct served *first = ask(rig, "t", 0, 2), *again = ask(rig, "t", 0, 2);
    CHECK(!again->finished);
    fake_plog_sync(rig_log(rig, "t", 0));
    rig_run(rig);
    answers(first, KAFKA_NONE, 2);
    answers(again, KAFKA_NONE, 2);
    rig_end(rig);
}

TEST(what_must_stay_is_not_deleted)
{
    struct rig *rig = rig_new(arena, 2);

    rig_topic(rig, "t", 1, NULL);
    rig_topic(rig, "keys", 1, &(struct rig_topic_options){.compression = -1, .compacts = true});
    rig_topic(rig, "__consumer_offsets", 1,
              &(struct rig_topic_options){.compression = -1, .internal = true});
    rig_fill(rig, "t", 0, 3);
    answers(ask(rig, "t", 0, 4), KAFKA_OFFSET_OUT_OF_RANGE, -1);
    answers(ask(rig, "t", 0, -2), KAFKA_OFFSET_OUT_OF_RANGE, -1);
    answers(ask(rig, "t", 1, 0), KAFKA_UNKNOWN_TOPIC_OR_PARTITION, -1);
    answers(ask(rig, "x", 0, 0), KAFKA_UNKNOWN_TOPIC_OR_PARTITION, -1);
    answers(ask(rig, "keys", 0, 0), KAFKA_POLICY_VIOLATION, -1);
    answers(ask(rig, "__consumer_offsets", 0, 0), KAFKA_INVALID_TOPIC_EXCEPTION, -1);
    rig_log(rig, "t", 0)->state = ERR_IO;
    answers(ask(rig, "t", 0, 1), KAFKA_STORAGE_ERROR, -1);
    CHECK_EQ(plog_start(rig_log(rig, "t", 0)), 0);
    rig_log(rig, "t", 0)->unknown = true;
    answers(ask(rig, "t", 0, -1), KAFKA_STORAGE_ERROR, -1);
    rig_end(rig);
}

TEST(a_deletion_that_waits_hears_of_a_failed_disk_and_of_a_deleted_topic)
{
    struct rig *rig = rig_new(arena, 2);

    rig_topic(rig, "t", 2, NULL);
    rig_fill(rig, "t", 0, 3);
    rig_fill(rig, "t", 1, 3);
    struct served *failed = ask(rig, "t", 0, 1), *gone = ask(rig, "t", 1, 1);
    fake_plog_fail(rig_log(rig, "t", 0), ERR_IO);
    rig_run(rig);
    answers(failed, KAFKA_STORAGE_ERROR, -1);
    rig_topic_remove(rig, "t");
    rig_run(rig);
    answers(gone, KAFKA_UNKNOWN_TOPIC_OR_PARTITION, -1);
    rig_end(rig);
}
