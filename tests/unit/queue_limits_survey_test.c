/* tests/unit/queue_limits_survey_test.c: retention on a full node that cannot update its metadata. */
#include "broker/image/internal_topics.h"
#include "tests/sim/share_replicas.h"

static int64_t start_of_full_node_without_controller(struct trio *t)
{
    stage_start(t, NULL, NULL);
    const int controller = image_controller_id(trio_image(t, 0)),
              next = (controller + 1) % t->count;
    const int full = next == stage_leader(t) ? (next + 1) % t->count : next;

    fill_disk_of(t, full);
    sim_net_cut_both(t->at[full].machine, t->at[controller].machine);
    stage_run_ms(t, 3000);
    replica_on(t, full)->settings.retention_ms = 1000; /* so that no leader deletes for it */
    stage_run_ms(t, 8000);
    return plog_start(replica_on(t, full)->log);
}

TEST(queue_limits_retention_cures_a_full_disk_without_the_controller)
{
    struct trio t = {.count = 3, .arena = arena};

    CHECK(start_of_full_node_without_controller(&t) > 0);
    trio_free(&t);
}

/* The full node reaches only a node that is not the controller, so its metadata never gets the state topic. */
TEST(queue_limits_a_full_node_that_missed_the_first_group_keeps_a_retry)
{
    int stale = 0;

    for (uint64_t seed = 0; seed < 4; seed++) {
        struct trio t = {.count = 3, .arena = arena, .seed = seed};

        stage_start(&t, PAIRS("retention.ms", "200000"), PAIRS("weir.share.backoff.ms", "600000"));
        const int controller = image_controller_id(trio_image(&t, 0)),
                  full = controller == 1 ? 2 : 1;

        if (stage_leader(&t) == full) {
            trio_stop(&t, full);
            trio_up(&t, full);
            stage_run_ms(&t, 3000);
        }
        fill_disk_of(&t, full);
        sim_net_cut_both(t.at[full].machine, t.at[controller].machine);
        stage_run_ms(&t, 20000);
        const struct stage_call *c = stage_fetch(&t, "a", 1, 10000);

        CHECK_ACQUIRED(c, 0);
        stage_settle(&t, c, SHARE_ACK_RELEASE);
        for (int i = 0; i < 11; i++) { /* a retry is kept only while a worker fetches */
            stage_run_ms(&t, 20000);
            (void)stage_fetch(&t, "a", 1, 1000);
        }
        stale += image_topic_by_name(trio_image(&t, full), SHARE_STATE_TOPIC) == NULL;
        CHECK_EQ(plog_start(replica_on(&t, stage_leader(&t))->log), 0);
        CHECK_EQ(plog_start(replica_on(&t, full)->log), 0);
        trio_free(&t);
        arena_reset(arena);
    }
    CHECK(stale > 0);
}

/* With fewer than three replicas of the state topic, the unreachable node could have stored a retry alone. */
TEST(queue_limits_a_full_node_waits_for_a_node_that_could_hold_a_retry)
{
    for (int i = 0; i < 2; i++) {
        struct trio t = {.count = 3,
                         .arena = arena,
                         .settings = PAIRS("share.coordinator.state.topic.replication.factor",
                                           i == 0 ? "1" : "2")};

        CHECK_EQ(start_of_full_node_without_controller(&t), 0);
        trio_free(&t);
        arena_reset(arena);
    }
}
