/* tests/unit/share_removal_test.c: unfinished records that retention or a trim deletes are held back, dead-lettered or counted. */
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "schema/delete_records.h"
#include "tests/sim/share_requests.h"

#define LETTERS BYTES("dlq.jobs")
#define WITH_LETTERS                                                                              \
    "errors.deadletterqueue.topic.name", "dlq.jobs", "errors.deadletterqueue.copy.record.enable", \
        "true"
#define OFTEN PAIRS("log.retention.check.interval.ms", "1000", "log.initial.task.delay.ms", "0")
#define QUEUE "weir.queue", "true"

static void trim(struct trio *t, int64_t offset)
{
    struct delete_records_request_partition partition = {.offset = offset};
    struct delete_records_request_topic topic = {.name = JOBS, .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_records_response out;

    CHECK_OK(trio_call(t, stage_leader(t), stage_leader(t),
                       (struct broker_call){.api = API_DELETE_RECORDS, .in = &in, .out = &out}));
    CHECK_EQ(out.topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 3000);
}

static uint64_t removed(struct trio *t)
{
    return stage_metrics(t, 0).outcomes[SHARE_REMOVED];
}

static void start_with_letters(struct trio *t, const char *const *topic, const char *const *group)
{
    stage_start(t, topic, group);
    stage_create(t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
}

/* The length of the value of the only dead letter. */
static size_t letter_bytes(struct trio *t)
{
    struct bytes values[2];

    CHECK_EQ(trio_read(t, 0, LETTERS, values, 2), 1);
    return values[0].len;
}

TEST(share_removed_records_are_counted_exactly_with_priorities_and_delays)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, PAIRS(QUEUE), NULL);
    stage_produce(&t,
                  (struct stage_batch){.count = 3, .headers = PAIRS("weir-delay-ms", "3600000")});
    stage_produce(&t, (struct stage_batch){.count = 10});
    stage_produce(&t, (struct stage_batch){.count = 5, .headers = PAIRS("weir-priority", "7")});
    stage_produce(&t, (struct stage_batch){.count = 2});
    stage_settle(&t, stage_fetch(&t, "a", 5, 5000), SHARE_ACK_ACCEPT);
    stage_settle(&t, stage_fetch(&t, "a", 4, 5000), SHARE_ACK_ACCEPT);
    trim(&t, 18);
    CHECK_EQ(removed(&t), 3 + 6);

    int leader = stage_leader(&t);

    trio_down(&t, leader);
    stage_run_ms(&t, 10000);
    CHECK(stage_leader(&t) != leader && stage_metrics(&t, 0).has_values);
    CHECK_EQ(removed(&t), 0);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 18, 19);
    trio_free(&t);
}

/* The trim ends inside a block whose details are on disk, and all of that block's jobs are at its start. */
TEST(share_removed_records_are_not_undercounted_by_an_estimate)
{
    enum { JOB_COUNT = 2 * 4096 + 100 };
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS(QUEUE, "weir.queue.dedup.ms", "600000"), NULL);
    CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->count, 0);
    stage_produce(&t, (struct stage_batch){.count = JOB_COUNT});
    stage_produce(&t, (struct stage_batch){.count = 10000, .headers = PAIRS("weir-id", "same")});
    stage_run_ms(&t, 60000);
    stage_restart(&t);
    stage_run_ms(&t, 10000);
    trim(&t, JOB_COUNT);
    CHECK_EQ(removed(&t), JOB_COUNT);
    trio_free(&t);
}

TEST(share_removed_records_are_counted_for_both_retention_limits_on_any_topic)
{
    const char *const *topics[] = {
        PAIRS("retention.ms", "5000"), PAIRS("retention.ms", "5000", QUEUE),
        PAIRS("retention.bytes", "0"), PAIRS("retention.bytes", "0", QUEUE)};

    for (size_t i = 0; i < COUNT_OF(topics); i++) {
        struct trio t = {.count = 1, .arena = arena, .settings = OFTEN};

        stage_start(&t, NULL, NULL);
        stage_produce(&t, (struct stage_batch){.count = 30});
        stage_settle(&t, stage_fetch(&t, "a", 10, 5000), SHARE_ACK_ACCEPT);
        stage_configure(&t, RESOURCE_TOPIC, JOBS, topics[i]);
        stage_run_ms(&t, 20000);
        CHECK_EQ(removed(&t), 20);
        trio_free(&t);
    }
}

static void count_behind_a_key(struct arena *arena, const char *feature_level)
{
    struct trio t = {
        .count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", feature_level)};

    stage_start(&t, PAIRS(QUEUE), PAIRS("weir.share.order", "key"));
    stage_produce(&t, (struct stage_batch){.count = 100, .key = "k"});

    struct stage_call *first = stage_fetch(&t, "a", 100, 5000);

    CHECK_ACQUIRED(first, 0);
    trim(&t, 100);
    stage_settle(&t, first, SHARE_ACK_ACCEPT);
    stage_run_ms(&t, 3000);
    CHECK_EQ(removed(&t), 99);
    CHECK_EQ(stage_describe(&t).lag, 0);
    trio_free(&t);
}

TEST(share_removed_records_are_counted_behind_a_blocked_key)
{
    count_behind_a_key(arena, "1");
    count_behind_a_key(arena, "2");
}

TEST(share_removed_records_behind_a_key_are_counted_after_a_restart)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "1")};

    stage_start(&t, PAIRS(QUEUE), PAIRS("weir.share.order", "key"));
    stage_produce(&t, (struct stage_batch){.count = 100, .key = "k"});
    struct stage_call *first = stage_fetch(&t, "a", 100, 5000);

    trim(&t, 96);
    stage_settle(&t, first, SHARE_ACK_ACCEPT);
    stage_settle(&t, stage_fetch(&t, "a", 100, 5000), SHARE_ACK_ACCEPT);
    const uint64_t before = (uint64_t)removed(&t);

    stage_restart(&t);
    for (int i = 0; i < 3; i++) {
        stage_settle(&t, stage_fetch(&t, "a", 100, 5000), SHARE_ACK_ACCEPT);
    }
    stage_run_ms(&t, 3000);
    CHECK_EQ(stage_describe(&t).lag, 0);
    CHECK_EQ(before + (uint64_t)removed(&t), 95);
    trio_free(&t);
}

TEST(share_records_that_were_removed_before_the_load_are_counted_once)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, NULL);
    stage_produce(&t, (struct stage_batch){.count = 30});
    stage_settle(&t, stage_fetch(&t, "a", 10, 5000), SHARE_ACK_ACCEPT);
    stage_restart(&t);
    trim(&t, 25);
    CHECK_EQ(stage_describe(&t).lag, 5);
    CHECK_EQ(removed(&t), 15);
    stage_restart(&t);
    CHECK_EQ(stage_describe(&t).lag, 5);
    CHECK_EQ(removed(&t), 0);
    trio_free(&t);
}

/* The group has passed the delayed records, and the log start moves while no leader has loaded the group. */
TEST(share_delayed_records_that_were_removed_before_the_load_are_counted)
{
    for (int is_finished = 0; is_finished <= 1; is_finished++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, PAIRS(QUEUE), NULL);
        stage_produce(&t,
                      (struct stage_batch){.count = 3, .headers = PAIRS("weir-delay-ms", "60000")});
        stage_produce(&t, (struct stage_batch){.count = 10});
        stage_settle(&t, stage_fetch(&t, "a", 20, 5000), SHARE_ACK_ACCEPT);
        if (is_finished) {
            stage_run_ms(&t, 61000);
            stage_settle(&t, stage_fetch(&t, "a", 20, 5000), SHARE_ACK_ACCEPT);
        }
        struct partition *p = stage_enter_partition(&t, 0);

        share_leader_reload(share_leader_active(p), "test");
        trio_leave(p->core);
        trim(&t, 3);
        CHECK_EQ(stage_describe(&t).depth.scheduled, 0);
        CHECK_EQ(removed(&t), is_finished ? 0 : 3);
        stage_restart(&t);
        CHECK_EQ(stage_describe(&t).lag, 0);
        CHECK_EQ(removed(&t), 0);
        trio_free(&t);
    }
}

TEST(share_retries_outlast_their_retention_time)
{
    struct trio t = {.count = 1, .arena = arena, .settings = OFTEN};

    start_with_letters(&t, PAIRS("retention.ms", "3000"),
                       PAIRS(WITH_LETTERS, "weir.share.backoff.ms", "2000"));
    stage_produce(&t, (struct stage_batch){.value_bytes = 7});
    stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
    for (int attempt = 2; attempt <= 5; attempt++) {
        stage_run_ms(&t, 30000);

        struct stage_call *c = stage_fetch(&t, "a", 1, 5000);

        CHECK_EQ(c->delivery_count, attempt);
        stage_run_ms(&t, 5000);
        stage_settle(&t, c, SHARE_ACK_RELEASE);
    }
    stage_run_ms(&t, 5000);
    CHECK_EQ(letter_bytes(&t), 7);
    CHECK_EQ(removed(&t), 0);
    trio_free(&t);
}

TEST(share_retries_without_a_worker_do_not_hold_retention_for_ever)
{
    for (int has_letters = 0; has_letters <= 1; has_letters++) {
        struct trio t = {.count = 1, .arena = arena, .settings = OFTEN};

        start_with_letters(&t, PAIRS("retention.ms", "100000"),
                           has_letters ? PAIRS(WITH_LETTERS) : NULL);
        stage_produce(&t, (struct stage_batch){.count = 3, .value_bytes = 7});
        stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
        stage_run_ms(&t, 90000);
        CHECK_EQ(stage_describe(&t).depth.ready, 3);
        stage_run_ms(&t, 30000);
        CHECK_EQ(stage_describe(&t).start_offset, 3);
        CHECK_EQ(removed(&t), 3 - has_letters);
        CHECK(!has_letters || letter_bytes(&t) == 7);
        trio_free(&t);
    }
}

TEST(share_delivered_records_that_are_trimmed_get_a_dead_letter)
{
    for (int is_locked = 0; is_locked <= 1; is_locked++) {
        struct trio t = {.count = 1, .arena = arena};

        start_with_letters(&t, NULL, PAIRS(WITH_LETTERS));
        stage_produce(&t, (struct stage_batch){.count = 2, .value_bytes = 7});

        struct stage_call *c = stage_fetch(&t, "a", 1, 5000);

        if (!is_locked) {
            stage_settle(&t, c, SHARE_ACK_RELEASE);
        }
        trim(&t, 2);
        stage_run_ms(&t, 40000);
        CHECK_EQ(letter_bytes(&t), 0);
        CHECK_EQ(removed(&t), 2);
        trio_free(&t);
    }
}

TEST(share_dead_records_without_a_topic_are_counted_as_discarded)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS(WITH_LETTERS));
    stage_produce(&t, (struct stage_batch){.count = 5});
    stage_settle(&t, stage_fetch(&t, "a", 2, 5000), SHARE_ACK_REJECT);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_DISCARDED], 0);
    CHECK_EQ(stage_metrics(&t, 0).stop, QUEUE_STOP_DEAD_LETTER_TOPIC);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("errors.deadletterqueue.topic.name", ""));
    stage_settle(&t, stage_fetch(&t, "a", 3, 5000), SHARE_ACK_REJECT);
    stage_run_ms(&t, 3000);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_DISCARDED], 5);
    CHECK_EQ(stage_metrics(&t, 0).stop, QUEUE_RUNNING);
    trio_free(&t);
}
