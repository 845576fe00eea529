/* tests/unit/reused_offsets_test.c: the leader epoch shows that a sole replica has started again on an empty disk. */
#include "protocol/reused_offsets.h"
#include "tests/sim/share_stage.h"

static int32_t epoch_after_restart(struct trio *t, int node, bool loses_disk)
{
    stage_produce(t, (struct stage_batch){0});
    trio_down(t, node);
    if (loses_disk) {
        sim_disk_wipe(sim_node_disk(t->at[node].machine));
    }
    trio_up(t, node);
    stage_run_ms(t, 20000);
    return leader_of(stage_topic(t, JOBS), 0).epoch;
}

TEST(reused_offsets_are_shown_after_a_lost_disk_but_not_after_a_crash)
{
    struct trio t = {.count = 3, .arena = arena};
    int32_t node = 2;
    struct create_topics_request_assignment place = {.broker_ids = {&node, 1}};
    struct create_topics_request_topic topic = {
        .name = JOBS, .num_partitions = -1, .replication_factor = -1, .assignments = {&place, 1}};
    struct create_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct create_topics_response out;

    trio_start(&t);
    CHECK_OK(trio_call(&t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_CREATE_TOPICS, .in = &in, .out = &out}));
    stage_run_ms(&t, 1000);
    const struct uuid id = stage_topic(&t, JOBS)->id;

    CHECK(!offset_may_be_reused(id, epoch_after_restart(&t, node, false)));
    const int32_t epoch = epoch_after_restart(&t, node, true);

    CHECK(offset_may_be_reused(id, epoch));
    CHECK(epoch_after_restart(&t, node, false) > epoch);
    trio_free(&t);
}
