/* tests/unit/lost_queue_state_test.c: a node whose queue state is lost. */
#include "broker/image/internal_topics.h"
#include "storage/plog_raft.h"
#include "tests/sim/share_requests.h"
#include "tests/sim/sim_disk_copy.h"

#define STATE_FOLDER "/data/topics/__share_group_state"

/* The group would start at the end if it were new. Its job at offset 0 is waiting. */
static void lose_state(struct trio *t)
{
    static const char *const settings[] = {"share.coordinator.state.topic.num.partitions", "1",
                                           NULL};

    t->settings = settings;
    stage_start(t, NULL, PAIRS("share.auto.offset.reset", "latest"));
    CHECK_EQ(stage_fetch(t, "a", 1, 5000)->count, 0);
    CHECK_EQ(stage_produce(t, (struct stage_batch){0}), 0);
    trio_stop(t, 0);
    sim_disk_remove(sim_node_disk(t->at[0].machine), STATE_FOLDER);
    trio_up(t, 0);
}

TEST(lost_queue_state_skips_no_job_after_a_power_failure)
{
    for (uint64_t us = 0; us < 2 * (uint64_t)SECOND_US; us += 100 + us / 3) {
        struct trio t = {.count = 1, .arena = arena, .seed = us};

        lose_state(&t);
        sim_run_for(t.sim, us);
        trio_down(&t, 0);
        trio_up(&t, 0);
        stage_run_ms(&t, 5000);
        CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
        trio_free(&t);
        arena_reset(arena);
    }
}

static void count_failure(void *count, const char *text, size_t len)
{
    static const char failure[] = "its groups wait until that can be recorded";

    *(int *)count += memmem(text, len, failure, sizeof(failure) - 1) != NULL;
}

TEST(lost_queue_state_skips_no_job_if_its_markers_cannot_be_written)
{
    struct trio t = {.count = 1, .arena = arena};
    int failures = 0;

    lose_state(&t);
    struct sim_disk *disk = sim_node_disk(t.at[0].machine);

    log_level_set(LOG_ERROR);
    log_sink(count_failure, &failures);
    sim_disk_capacity_set(disk, sim_disk_used(disk));
    stage_run_ms(&t, 10000);
    CHECK(failures > 0);
    CHECK_EQ(stage_do(&t, stage_call(&t, "a", 1))->count, 0);
    sim_disk_capacity_set(disk, UINT64_C(1) << 40);
    stage_run_ms(&t, 30000);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    trio_free(&t);
}

static int64_t log_start(struct trio *t)
{
    const struct partition *p = stage_enter_partition(t, 0);
    const int64_t start = plog_start(p->log);

    trio_leave(p->core);
    return start;
}

/* Another group may have been lost entirely, and its workers need time to return. The second loss leaves the first markers. */
TEST(lost_queue_state_keeps_finished_jobs_for_an_hour)
{
    enum { MINUTE_MS = 60 * 1000 };
    struct trio t = {.count = 1, .arena = arena};
    char id[UUID_TEXT_BYTES + 1], folder[ENV_PATH_BYTES];

    lose_state(&t);
    stage_run_ms(&t, 5000);
    stage_configure(&t, RESOURCE_TOPIC, JOBS,
                    PAIRS("weir.queue", "true", "weir.queue.delete.finished", "true"));
    uuid_text(stage_topic(&t, SHARE_STATE_TOPIC)->id, id);
    (void)snprintf(folder, sizeof(folder), STATE_FOLDER "/%s-0", id);
    for (int64_t job = 0; job < 2; job++) {
        CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), job);
        CHECK_EQ(stage_ack(&t, "a", job, job, SHARE_ACK_ACCEPT), KAFKA_NONE);
        stage_run_ms(&t, (int64_t)40 * MINUTE_MS);
        stage_restart(&t);
        stage_run_ms(&t, (int64_t)15 * MINUTE_MS);
        CHECK_EQ(log_start(&t), job);
        stage_run_ms(&t, (int64_t)15 * MINUTE_MS);
        CHECK_EQ(log_start(&t), job + 1);
        CHECK_EQ(stage_produce(&t, (struct stage_batch){0}), job + 1);
        trio_stop(&t, 0);
        CHECK_OK(plog_mark_replaced(sim_node_env(t.at[0].machine), folder));
        trio_up(&t, 0);
        stage_run_ms(&t, 5000);
    }
    trio_free(&t);
}

TEST(lost_queue_state_keeps_no_finished_jobs_on_a_full_disk)
{
    struct trio t = {.count = 1, .arena = arena};

    lose_state(&t);
    stage_run_ms(&t, 5000);
    stage_configure(&t, RESOURCE_TOPIC, JOBS,
                    PAIRS("weir.queue", "true", "weir.queue.delete.finished", "true"));
    const struct bytes batch = stage_build(&t, (struct stage_batch){.value_bytes = 500000});
    struct sim_disk *disk = sim_node_disk(t.at[0].machine);

    sim_disk_capacity_set(disk, sim_disk_used(disk) + (8 << 20));
    for (int i = 0; log_start(&t) == 0; i++) {
        CHECK(i < 200);
        (void)stage_send(&t, batch);
        stage_settle(&t, stage_fetch(&t, "a", 10, 1000), SHARE_ACK_ACCEPT);
        stage_run_ms(&t, 1000);
    }
    trio_free(&t);
}
