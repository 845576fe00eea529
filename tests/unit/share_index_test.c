/* tests/unit/share_index_test.c: share groups whose band index is behind the log, missing or damaged. */
#include "broker/queues/share_acquire.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "tests/sim/share_stage.h"

enum { HISTORY = 9000, HISTORY_BATCH = 1000, BEHIND_KEY = 60, SLOW_READ_US = 100 * 1000 };

static struct sim_disk *disk(struct trio *t)
{
    return sim_node_disk(t->at[0].machine);
}

static enum share_limit limit(struct trio *t)
{
    struct uuid id = stage_topic(t, JOBS)->id;
    struct core *c = trio_enter(t, 0, core_of_partition(t->at[0].node, &id, 0));
    struct share_leader *l = share_leader_active(partition_find(c, &id, 0));
    enum share_limit reached = share_limit_reached(share_leader_find(l, GROUP));

    trio_leave(c);
    return reached;
}

/* The index needs many reads of the log to get past these records. */
static void finish_history(struct trio *t)
{
    for (int i = 0; i < HISTORY / HISTORY_BATCH; i++) {
        stage_produce(t, (struct stage_batch){.count = HISTORY_BATCH, .value_bytes = 300});
        stage_settle(t, stage_fetch(t, "a", HISTORY_BATCH, 5000), SHARE_ACK_ACCEPT);
    }
}

static void slow_down_reads(struct trio *t)
{
    struct sim_profile profile = *sim_profile_of(t->sim);

    profile.cache_miss_ppm = 1000 * 1000;
    sim_profile_set(t->sim, &profile);
    sim_disk_fault_add(disk(t), &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                         .path_part = "/jobs/",
                                                         .nth = 1,
                                                         .for_ever = true,
                                                         .slow_us = SLOW_READ_US});
}

static void empty_index_files(struct trio *t)
{
    struct buf paths;
    int count = 0;

    buf_init(&paths, 1 << 20);
    CHECK_OK(sim_disk_files(disk(t), &paths));
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        if (strstr((const char *)paths.at + at, ".lanes") != NULL) {
            sim_disk_put(disk(t), (const char *)paths.at + at, BYTES(""));
            count++;
        }
    }
    buf_deinit(&paths);
    CHECK(count > 0);
}

enum lag_cause { LAG_RESTART, LAG_MISSING_FILES, LAG_NEW_QUEUE };

static void make_index_lag(struct trio *t, enum lag_cause cause)
{
    if (cause == LAG_NEW_QUEUE) {
        trio_stop(t, 0);
        trio_up(t, 0);
        stage_run_ms(t, 100);
        slow_down_reads(t);
        stage_configure(t, RESOURCE_TOPIC, JOBS, PAIRS("weir.queue", "true"));
        return;
    }
    trio_stop(t, 0);
    if (cause == LAG_MISSING_FILES) {
        empty_index_files(t);
    }
    trio_up(t, 0);
    slow_down_reads(t);
    stage_run_ms(t, 100);
}

TEST(share_key_order_loses_no_record_while_the_index_lags)
{
    for (enum lag_cause cause = LAG_RESTART; cause <= LAG_NEW_QUEUE; cause++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, cause == LAG_NEW_QUEUE ? NULL : PAIRS("weir.queue", "true"),
                    PAIRS("weir.share.order", "key"));
        finish_history(&t);
        stage_produce(&t, (struct stage_batch){.count = BEHIND_KEY, .key = "k"});
        stage_settle(&t, stage_fetch(&t, "a", 9, 5000), SHARE_ACK_ACCEPT);
        make_index_lag(&t, cause);
        for (int i = 1; i < BEHIND_KEY; i++) {
            struct stage_call *c = stage_fetch(&t, "a", 9, 20000);

            CHECK_ACQUIRED(c, HISTORY + i);
            stage_settle(&t, c, SHARE_ACK_ACCEPT);
        }
        CHECK_EQ(stage_describe(&t).lag, 0);
        trio_free(&t);
    }
}

TEST(share_lag_and_depth_limit_do_not_overlook_due_records_while_the_index_lags)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true", "weir.queue.depth.max", "2000"), NULL);
    finish_history(&t);
    stage_produce(&t,
                  (struct stage_batch){.count = 2000, .headers = PAIRS("weir-delay-ms", "3000")});
    stage_run_ms(&t, 100);
    stage_produce(&t, (struct stage_batch){0});
    stage_settle(&t, stage_fetch(&t, "a", 9, 1000), SHARE_ACK_ACCEPT);
    stage_run_ms(&t, 3000);
    make_index_lag(&t, LAG_MISSING_FILES);

    struct share_summary summary = stage_describe(&t);

    CHECK_EQ(summary.lag, -1);
    CHECK(summary.depth.ready >= 2000 && summary.start_offset <= HISTORY);
    CHECK_EQ(limit(&t), SHARE_LIMIT_INDEX_BEHIND);
    CHECK_EQ(stage_send(&t, stage_build(&t, (struct stage_batch){0})).error_code,
             KAFKA_NOT_ENOUGH_REPLICAS);
    stage_run_ms(&t, 20000);
    CHECK_EQ(stage_describe(&t).lag, 2000);
    CHECK_EQ(limit(&t), SHARE_LIMIT_NONE);
    trio_free(&t);
}

TEST(share_groups_name_the_limit_that_stops_them)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true"),
                PAIRS("weir.share.waiting.max", "100", "share.partition.max.record.locks", "100",
                      "weir.share.backoff.ms", "900000"));
    stage_produce(&t, (struct stage_batch){.count = 100});

    struct stage_call *c = stage_fetch(&t, "a", 200, 5000);

    CHECK_EQ(limit(&t), SHARE_LIMIT_NONE);
    stage_produce(&t, (struct stage_batch){0});
    CHECK_EQ(limit(&t), SHARE_LIMIT_LOCKS);
    stage_settle(&t, c, SHARE_ACK_RELEASE);
    CHECK_EQ(limit(&t), SHARE_LIMIT_WAITING);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.waiting.max", "101"));
    CHECK_EQ(limit(&t), SHARE_LIMIT_NONE);
    trio_free(&t);
}

TEST(share_groups_say_when_their_index_cannot_be_built)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true"), NULL);
    finish_history(&t);
    stage_produce(&t, (struct stage_batch){0});
    make_index_lag(&t, LAG_MISSING_FILES);
    sim_disk_faults_clear(disk(&t));
    sim_disk_fault_add(
        disk(&t),
        &(struct sim_disk_fault){
            .op = SIM_DISK_READ, .path_part = "/jobs/", .nth = 1, .for_ever = true, .err = ERR_IO});
    stage_run_ms(&t, 2000);
    CHECK_EQ(limit(&t), SHARE_LIMIT_INDEX_FAILED);
    trio_free(&t);
}

static void turn_queue_off(struct trio *t, bool restarts)
{
    stage_configure(t, RESOURCE_TOPIC, JOBS, PAIRS("weir.queue", "false"));
    if (restarts) {
        trio_stop(t, 0);
        trio_up(t, 0);
        slow_down_reads(t);
        stage_run_ms(t, 100);
    }
}

TEST(share_jobs_stay_scheduled_when_weir_queue_is_turned_off)
{
    enum { RESTARTS = 1, WAS_PASSED = 2, WAS_PLAIN = 4, CASES = 8, DELAY_MS = 60000 };

    for (int how = 0; how < CASES; how++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, PAIRS("weir.queue", (how & WAS_PLAIN) != 0 ? "false" : "true"), NULL);
        finish_history(&t);
        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("weir.queue", "true"));

        int64_t sent_ms = stage_now_ms(&t);

        stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-delay-ms", "60000")});
        if ((how & WAS_PASSED) != 0) {
            CHECK_EQ(stage_fetch(&t, "a", 9, 2000)->count, 0);
        }
        turn_queue_off(&t, (how & RESTARTS) != 0);
        CHECK_SAYS(stage_fetch(&t, "a", 9, 20000)->count == 0, "case %d", how);
        CHECK_EQ(stage_describe(&t).depth.scheduled, 1);
        stage_run_ms(&t, sent_ms + DELAY_MS - stage_now_ms(&t));
        CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), HISTORY);
        CHECK_EQ(stage_ack(&t, "a", HISTORY, HISTORY, SHARE_ACK_ACCEPT), KAFKA_NONE);
        stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-delay-ms", "60000")});
        CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), HISTORY + 1);
        trio_free(&t);
    }
}

/* The group has not reached the delayed job yet, or the job waits for an earlier one of its key. */
TEST(share_jobs_with_key_order_keep_a_delay_that_was_not_seen_when_weir_queue_is_turned_off)
{
    enum { RESTARTS = 1, IS_DEFERRED = 2, CASES = 4 };

    for (int how = 0; how < CASES; how++) {
        struct trio t = {.count = 1, .arena = arena};
        const char *key = (how & IS_DEFERRED) != 0 ? "a" : "b";

        stage_start(&t, PAIRS("weir.queue", "true"), PAIRS("weir.share.order", "key"));
        CHECK_EQ(stage_fetch(&t, "a", 9, 2000)->count, 0);
        stage_produce(&t, (struct stage_batch){.key = "a"});
        stage_produce(&t,
                      (struct stage_batch){.key = key, .headers = PAIRS("weir-delay-ms", "60000")});
        if ((how & IS_DEFERRED) != 0) {
            stage_settle(&t, stage_fetch(&t, "a", 9, 2000), SHARE_ACK_RELEASE);
        }
        turn_queue_off(&t, (how & RESTARTS) != 0);

        struct stage_call *c = stage_fetch(&t, "a", 9, 10000);

        CHECK_ACQUIRED(c, 0);
        stage_settle(&t, c, SHARE_ACK_ACCEPT);
        CHECK_SAYS(stage_fetch(&t, "a", 9, 20000)->count == 0, "case %d", how);
        stage_run_ms(&t, 40000);
        CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 10000), 1);
        trio_free(&t);
    }
}

TEST(share_jobs_with_key_order_stay_scheduled_when_weir_queue_is_turned_off)
{
    for (int restarts = 0; restarts <= 1; restarts++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, PAIRS("weir.queue", "true"), NULL);
        CHECK_EQ(stage_fetch(&t, "a", 9, 2000)->count, 0);
        stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.order", "key"));
        stage_produce(&t,
                      (struct stage_batch){.key = "k", .headers = PAIRS("weir-delay-ms", "60000")});
        stage_produce(&t, (struct stage_batch){.count = 2, .key = "k"});
        CHECK_EQ(stage_fetch(&t, "a", 9, 2000)->count, 0);
        turn_queue_off(&t, restarts != 0);
        CHECK_EQ(stage_fetch(&t, "a", 9, 20000)->count, 0);
        CHECK_EQ(stage_describe(&t).depth.scheduled, 1);
        stage_run_ms(&t, 40000);
        for (int i = 0; i < 3; i++) {
            struct stage_call *c = stage_fetch(&t, "a", 9, 10000);

            CHECK_ACQUIRED(c, i);
            stage_settle(&t, c, SHARE_ACK_ACCEPT);
        }
        trio_free(&t);
    }
}
