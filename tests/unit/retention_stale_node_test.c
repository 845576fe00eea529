/* tests/unit/retention_stale_node_test.c: retention on a node that has missed the cluster's first share group. */
#include "broker/image/internal_topics.h"
#include "schema/dispatch.h"
#include "tests/sim/bucket.h"
#include "tests/sim/share_replicas.h"

struct tiered_trio {
    struct trio trio;
    struct bucket *bucket;
};

static const struct object_backend *backend_of(struct trio *t)
{
    struct tiered_trio *s = CONTAINER_OF(t, struct tiered_trio, trio);

    s->bucket = s->bucket != NULL ? s->bucket : bucket_new(t->sim);
    return bucket_backend(s->bucket);
}

static void start_with_a_job(struct trio *t, const char *is_tiered)
{
    stage_start(t, PAIRS("retention.ms", "60000", "remote.storage.enable", is_tiered),
                PAIRS("weir.share.backoff.ms", "600000"));
    stage_run_ms(t, 5000);
    stage_produce(t, (struct stage_batch){0});
    stage_run_ms(t, 1000);
}

/* A retry is kept only while a worker fetches. */
static void keep_a_retry_past_retention(struct trio *t)
{
    stage_run_ms(t, 20000);
    const struct stage_call *c = stage_fetch(t, "a", 1, 10000);

    CHECK_ACQUIRED(c, 0);
    stage_settle(t, c, SHARE_ACK_RELEASE);
    for (int i = 0; i < 3; i++) {
        stage_run_ms(t, 20000);
        (void)stage_fetch(t, "a", 1, 1000);
    }
}

static bool knows_share_state(const struct trio *t, int node)
{
    return image_topic_by_name(trio_image(t, node), SHARE_STATE_TOPIC) != NULL;
}

/* Node 0 is the only controller. Once it is down, node 2 can win an election with its old metadata. */
TEST(retention_on_a_tiered_leader_that_missed_the_first_group_keeps_a_retry)
{
    struct tiered_trio s = {
        .trio = {.count = 3,
                 .voter_count = 1,
                 .arena = arena,
                 .object_backend = backend_of,
                 .settings = PAIRS("weir.remote.url", "file:///simulated",
                                   "weir.remote.state.topic.num.partitions", "1",
                                   "log.retention.check.interval.ms", "100")}};
    struct trio *t = &s.trio;

    start_with_a_job(t, "true");
    sim_net_cut_both(t->at[2].machine, t->at[0].machine);
    keep_a_retry_past_retention(t);
    trio_down(t, 0);
    stage_run_ms(t, 5000);
    int led = 0;

    for (int i = 0; i < 100; i++) {
        struct partition *p = replica_on(t, 1);

        if (p->replica.role.serving) {
            struct core *c = trio_enter(t, 1, p->core->index);

            replica_transfer_leadership(&p->replica, 0);
            trio_leave(c);
        }
        stage_run_ms(t, 200);
        led += replica_on(t, 2)->replica.role.serving;
    }
    CHECK(led > 0 && !knows_share_state(t, 2));
    CHECK_EQ(plog_start(replica_on(t, 1)->log), 0);
    CHECK_EQ(plog_start(replica_on(t, 2)->log), 0);
    trio_down(t, 1);
    trio_down(t, 2);
    bucket_free(s.bucket);
    trio_free(t);
}

static const struct dispatch_row *find_as_level_1(int16_t key)
{
    return key == API_REGISTRY_SYNC ? NULL : dispatch_find(key);
}

/* When the network is back, the controller's refusal of RegistrySync arrives before the metadata. */
TEST(retention_under_a_controller_of_level_1_keeps_a_retry_and_deletes_the_rest)
{
    for (uint64_t seed = 0; seed < 3; seed++) {
        struct trio t = {.count = 3,
                         .voter_count = 1,
                         .seed = seed,
                         .arena = arena,
                         .settings = PAIRS("weir.feature.level.max", "1",
                                           "log.retention.check.interval.ms", "100")};
        const bool has_retry = seed > 0;

        start_with_a_job(&t, "false");
        t.at[0].node->options.api_find = find_as_level_1;
        if (has_retry) {
            sim_net_cut_both(t.at[2].machine, t.at[0].machine);
            keep_a_retry_past_retention(&t);
            CHECK(!knows_share_state(&t, 2));
            sim_net_heal_all(t.sim);
        }
        stage_run_ms(&t, has_retry ? 20000 : 70000);
        CHECK_EQ(plog_start(replica_on(&t, 2)->log), has_retry ? 0 : 1);
        trio_free(&t);
    }
}
