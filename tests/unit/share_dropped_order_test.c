/* tests/unit/share_dropped_order_test.c: a job that overflows, expires or is filtered never runs after a later job of its key. */
#include "tests/sim/share_requests.h"

#define QUEUE    "weir.queue", "true"
#define DROPPING QUEUE, "weir.queue.depth.max", "3", "weir.queue.overflow", "drop-oldest"

#define PRODUCE(...) stage_produce(&t, (struct stage_batch){__VA_ARGS__})

/* If the drop were lost in a failover, the dropped jobs would run after a later job of their key. */
TEST(share_delivers_no_later_job_of_a_key_before_a_drop_is_committed)
{
    for (int expires = 0; expires < 2; expires++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, expires ? PAIRS(QUEUE) : PAIRS(DROPPING),
                    PAIRS("weir.share.order", "key", "weir.share.ttl.ms", "60000"));
        CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->count, 0);
        PRODUCE(.count = 7, .key = "a", .age_ms = expires ? 58000 : 0,
                .headers = expires ? NULL : PAIRS("weir-delay-ms", "2000"));
        PRODUCE(.count = 3, .key = "a", .headers = PAIRS("weir-delay-ms", "2000"));
        stage_run_ms(&t, 1900);
        sim_disk_fault_add(sim_node_disk(t.at[0].machine),
                           &(struct sim_disk_fault){
                               .op = SIM_DISK_ANY, .nth = 1, .slow_us = 9 * (uint64_t)SECOND_US});
        stage_run_ms(&t, 2500);
        CHECK_EQ(stage_do(&t, stage_call(&t, "a", 1))->part.result.error, KAFKA_REQUEST_TIMED_OUT);
        stage_run_ms(&t, 8000);
        const struct stage_call *c = stage_fetch(&t, "a", 1, 1000);

        CHECK_EQ(c->count, 1);
        CHECK_EQ(c->offsets[0], 7);
        CHECK_EQ(c->delivery_count, 1);
        trio_free(&t);
    }
}

TEST(share_filtered_job_does_not_return_after_a_later_job_of_its_key)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS(QUEUE),
                PAIRS("weir.share.order", "key", "weir.share.filter", "header.step = b"));
    CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->count, 0);
    PRODUCE(.key = "a", .headers = PAIRS("step", "a"));
    PRODUCE(.key = "a", .headers = PAIRS("step", "b"));
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 1);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.filter", "key = a"));
    stage_restart(&t);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 1);
    trio_free(&t);
}
