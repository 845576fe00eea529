/* tests/unit/retention_guard_test.c: retention on a node that cannot update its metadata. */
#include "broker/image/internal_topics.h"
#include "tests/sim/share_replicas.h"

/* Its old metadata cannot tell whether the unreachable node has stored a retry. */
TEST(queue_limits_a_full_node_without_the_controller_deletes_only_what_its_leader_does)
{
    struct trio t = {.count = 3, .arena = arena};

    trio_start(&t);
    stage_create(&t, BYTES("first"), NULL); /* the controller leads this one */
    stage_create(&t, JOBS, NULL);
    const int controller = image_controller_id(trio_image(&t, 0)),
              full = 3 - controller - stage_leader(&t);

    CHECK(stage_leader(&t) != controller);
    fill_disk_of(&t, full);
    sim_net_cut_both(t.at[full].machine, t.at[controller].machine);
    stage_run_ms(&t, 3000);
    replica_on(&t, full)->settings.retention_ms = 1000; /* so that no leader deletes for it */
    stage_run_ms(&t, 8000);
    CHECK_EQ(plog_start(replica_on(&t, full)->log), 0);
    replica_on(&t, stage_leader(&t))->settings.retention_ms = 1000;
    stage_run_ms(&t, 20000);
    CHECK(plog_start(replica_on(&t, full)->log) > 0);
    trio_free(&t);
}

/* Another program takes the node's reserve, so it can write neither metadata nor a new log start. */
TEST(queue_limits_retention_cures_a_node_without_reserve_once_it_has_a_megabyte)
{
    struct trio t = {
        .count = 3, .arena = arena, .settings = PAIRS("log.retention.check.interval.ms", "5000")};

    stage_start(&t, NULL, NULL);
    const int full = stage_leader(&t) == 2 ? 1 : 2;
    struct sim_disk *disk = sim_node_disk(t.at[full].machine);

    fill_disk_of(&t, full);
    for (int i = 0; image_version(trio_image(&t, full)) + 20 > image_version(trio_image(&t, 0));
         i++) {
        CHECK(i < 1000);
        sim_disk_capacity_set(disk, sim_disk_used(disk));
        stage_configure(&t, RESOURCE_TOPIC, JOBS,
                        PAIRS("max.message.bytes", i % 2 == 0 ? "1000000" : "2000000"));
    }
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.ms", "1000"));
    stage_run_ms(&t, 60000);
    sim_disk_capacity_set(disk, sim_disk_used(disk) + (1 << 20));
    stage_run_ms(&t, 60000);
    CHECK(plog_start(replica_on(&t, full)->log) > 0);
    CHECK(!store_is_full(replica_on(&t, full)->core->store));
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

static void restart_without_level_limit(struct trio *t, int node)
{
    trio_stop(t, node);
    trio_set(t->at[node].config, "weir.feature.level.max", "-1");
    trio_up(t, node);
    stage_run_ms(t, 5000);
}

/* At level 0 a node passes no request on, so node 0 must be the controller and the leader. */
static void start_at_level_0_with_a_job(struct trio *t)
{
    static const char *const settings[] = {"weir.feature.level.max", "0",
                                           "log.retention.check.interval.ms", "1000", NULL};

    for (t->settings = settings;; t->seed++) {
        CHECK(t->seed < 100);
        trio_start(t);
        if (image_controller_id(trio_image(t, 0)) == 0) {
            stage_create(t, JOBS, PAIRS("retention.ms", "80000"));
            if (stage_leader(t) == 0) {
                break;
            }
        }
        trio_free(t);
    }
    stage_produce(t, (struct stage_batch){0});
}

TEST(queue_limits_retention_applies_at_level_0_without_a_node)
{
    struct trio t = {.count = 3, .arena = arena};

    start_at_level_0_with_a_job(&t);
    trio_down(&t, 0);
    stage_run_ms(&t, 90000);
    CHECK_EQ(plog_start(replica_on(&t, 1)->log), 1);
    CHECK_EQ(plog_start(replica_on(&t, 2)->log), 1);
    trio_free(&t);
}

/* The level can rise without a node that has registered its support. */
TEST(queue_limits_a_node_that_is_cut_off_since_level_0_keeps_a_retry)
{
    struct trio t = {.count = 3, .arena = arena};

    start_at_level_0_with_a_job(&t);
    restart_without_level_limit(&t, 1);
    restart_without_level_limit(&t, 2);
    sim_net_cut_both(t.at[2].machine, t.at[0].machine);
    sim_net_cut_both(t.at[2].machine, t.at[1].machine);
    restart_without_level_limit(&t, 0);
    stage_run_ms(&t, 15000);
    stage_configure(
        &t, RESOURCE_GROUP, GROUP,
        PAIRS("share.auto.offset.reset", "earliest", "weir.share.backoff.ms", "600000"));
    const struct stage_call *c = stage_fetch(&t, "a", 1, 10000);

    CHECK_ACQUIRED(c, 0);
    stage_settle(&t, c, SHARE_ACK_RELEASE);
    for (int i = 0; i < 4; i++) {
        stage_run_ms(&t, 20000);
        (void)stage_fetch(&t, "a", 1, 1000);
    }
    CHECK_EQ(image_feature_level(trio_image(&t, 2)), FEATURE_LEVEL_0);
    for (int i = 0; i < t.count; i++) {
        CHECK_SAYS(plog_start(replica_on(&t, i)->log) == 0, "node %d", i);
    }
    trio_free(&t);
}
