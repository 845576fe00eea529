/* tests/data/tail_watch_test.c: repeated fetches at the end of partitions: what they skip, and which changes they still see. */
#include "tests/data/rig.h"

#include "broker/partition/tail_watch.h"

static const int64_t at_end[2] = {1, 1};

static struct served *fetch_from(struct rig *rig, const int64_t *offsets)
{
    return rig_fetch(rig, 0, 12, rig_fetch_of(rig, "t", 2, offsets));
}

static void read_all(struct rig *rig)
{
    struct served *s = fetch_from(rig, (int64_t[]){0, 0});

    rig_run(rig);
    served_end(s);
    rig_run(rig);
}

/* Core 0 watches its own partition 0, and partition 1 of the other core. Each has one record. */
static struct rig *watching(struct arena *arena)
{
    struct rig *rig = rig_new(arena, 2);

    rig_topic(rig, "t", 2, NULL);
    rig_fill(rig, "t", 0, 1);
    rig_fill(rig, "t", 1, 1);
    read_all(rig);
    CHECK_EQ(rig->cores[0].partitions.tail_watches.len, 2);
    return rig;
}

/* Delivers no message. */
static void append(struct rig *rig, int32_t partition, int value_bytes)
{
    struct bytes batch = rig_batch(rig, (struct rig_batch){.value_bytes = value_bytes});

    served_end(rig_produce(rig, partition, 9, rig_produce_one(rig, "t", partition, 0, batch)));
    fake_plog_sync(rig_log(rig, "t", partition));
}

static void deliver_one(struct rig *rig)
{
    struct rig_message *m = rig->first;

    ASSERT(m != NULL);
    rig->first = m->next;
    rig->last = m->next == NULL ? NULL : rig->last;
    m->message->run(&rig->cores[m->to], m->message);
}

static void finish(struct rig *rig, struct served *s)
{
    served_end(s);
    rig_end(rig);
}

TEST(a_record_reaches_all_waiting_fetches_of_another_core_with_one_message)
{
    struct rig *rig = watching(arena);
    struct served *a = fetch_from(rig, at_end), *b = fetch_from(rig, at_end);

    CHECK(rig->first == NULL);
    append(rig, 1, 10);
    deliver_one(rig);
    CHECK(rig->first == NULL);
    CHECK_EQ(served_fetched(a, 0)->high_watermark, 1);
    CHECK_EQ(served_fetched(a, 1)->high_watermark, 2);
    CHECK(served_fetched(a, 1)->records.len > 0 && served_fetched(b, 1)->records.len > 0);
    served_end(a);
    finish(rig, b);
}

TEST(records_that_do_not_come_with_the_notice_are_read_by_a_visit)
{
    enum { LARGE, OVER_BUDGET, OVERTAKEN, ON_DISK, CASES };

    for (int why = 0; why < CASES; why++) {
        struct rig *rig = watching(arena);
        struct fetch_request *in = rig_fetch_of(rig, "t", 2, at_end);

        in->max_bytes = why == OVER_BUDGET ? 1 : in->max_bytes;
        struct served *s = rig_fetch(rig, 0, 12, in);
        rig_log(rig, "t", 1)->cold = why == ON_DISK;
        append(rig, 1, why == LARGE ? FETCH_SMALL_BYTES : 10);
        rig_log(rig, "t", 1)->cold = false;
        if (why == OVERTAKEN) {
            append(rig, 1, 10);
        }
        deliver_one(rig);
        CHECK(!s->finished);
        rig_run(rig);
        CHECK(served_fetched(s, 1)->records.len > 0);
        finish(rig, s);
    }
}

TEST(a_fetch_sees_a_durable_record_before_any_message_has_arrived)
{
    struct rig *rig = watching(arena);

    append(rig, 1, 10);
    struct served *s = fetch_from(rig, (int64_t[]){0, 1});
    rig_run(rig);
    CHECK(served_fetched(s, 1)->records.len > 0);
    finish(rig, s);
}

TEST(a_record_that_comes_while_another_part_is_away_is_not_missed)
{
    struct rig *rig = watching(arena);

    rig_topic(rig, "t", 4, NULL);
    struct served *s = rig_fetch(rig, 0, 12, rig_fetch_of(rig, "t", 4, (int64_t[]){1, 1, 0, 0}));
    append(rig, 0, 10);
    rig_run(rig);
    CHECK(served_fetched(s, 0)->records.len > 0);
    finish(rig, s);
}

TEST(a_new_epoch_or_a_deletion_ends_the_watches_and_the_wait)
{
    for (int deletes = 0; deletes < 2; deletes++) {
        struct rig *rig = watching(arena);
        struct fetch_request *in = rig_fetch_of(rig, "t", 2, at_end);

        in->topics.at[0].partitions.at[1].current_leader_epoch = 0;
        struct served *s = rig_fetch(rig, 0, 12, in);
        if (deletes) {
            rig_topic_remove(rig, "t");
        } else {
            rig_topic(rig, "t", 2,
                      &(struct rig_topic_options){.compression = -1, .leader_epoch = 1});
        }
        rig_run(rig);
        CHECK_EQ(served_fetched(s, 1)->error_code,
                 deletes ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_FENCED_LEADER_EPOCH);
        finish(rig, s);
    }
}

TEST(a_watch_does_not_answer_for_another_epoch)
{
    struct rig *rig = watching(arena);
    struct fetch_request *in = rig_fetch_of(rig, "t", 2, at_end);

    in->topics.at[0].partitions.at[0].current_leader_epoch = 1;
    in->topics.at[0].partitions.at[1].last_fetched_epoch = 1;
    struct served *s = rig_fetch(rig, 0, 12, in);
    rig_run(rig);
    CHECK_EQ(served_fetched(s, 0)->error_code, KAFKA_UNKNOWN_LEADER_EPOCH);
    CHECK_EQ(served_fetched(s, 1)->error_code, KAFKA_OFFSET_OUT_OF_RANGE);
    finish(rig, s);
}

TEST(a_watch_shows_the_log_start_once_records_are_deleted)
{
    struct rig *rig = watching(arena);
    struct delete_records_request_partition partition = {.partition_index = 1, .offset = 1};
    struct delete_records_request_topic topic = {.name = BYTES("t"), .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}};
    struct served *s = rig_delete_records(rig, 1, 2, &in);

    fake_plog_sync(rig_log(rig, "t", 1));
    served_end(s);
    s = fetch_from(rig, (int64_t[]){0, 1});
    CHECK_EQ(served_fetched(s, 1)->log_start_offset, 1);
    finish(rig, s);
}

TEST(watches_are_charged_end_when_unused_and_are_not_created_without_memory)
{
    enum { STATE_BYTES = 4 << 20 };
    struct rig *rig = watching(arena);
    struct memory_account *sessions = &rig->cores[0].memory[MEMORY_SESSIONS];
    struct memory_budget budget;

    CHECK(sessions->bytes > 0);
    rig_wait(rig, UINT64_C(2) * TAIL_WATCH_IDLE_US);
    CHECK_EQ(sessions->bytes, 0);
    CHECK(list_empty(&rig_partition(rig, "t", 1)->tail_watches));
    memory_budget_init(&budget, STATE_BYTES, STATE_BYTES, 2);
    memory_account_open(sessions, &budget, MEMORY_SESSIONS);
    memory_charge(sessions, STATE_BYTES);
    read_all(rig);
    CHECK_EQ(sessions->bytes, STATE_BYTES);
    rig_end(rig);
}

TEST(a_topic_may_be_deleted_before_its_watch_is_attached)
{
    struct rig *rig = rig_new(arena, 1);

    rig_topic(rig, "t", 2, NULL);
    struct served *s = fetch_from(rig, (int64_t[]){0, 0});
    CHECK_EQ(rig->cores[0].partitions.tail_watches.len, 2);
    rig_topic_remove(rig, "t");
    rig_run(rig);
    CHECK_EQ(rig->cores[0].partitions.tail_watches.len, 0);
    finish(rig, s);
}
