/* tests/unit/lost_queue_state_test.c: faults while a node records that its queue state is lost. */
#include "tests/sim/share_stage.h"
#include "tests/sim/sim_disk_copy.h"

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
    sim_disk_remove(sim_node_disk(t->at[0].machine), "/data/topics/__share_group_state");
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
