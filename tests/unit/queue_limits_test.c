/* tests/unit/queue_limits_test.c: a queue deletes its finished segments, keeps to its length limit, and expires when it is unused. */
#include "broker/controller/auto_create.h"
#include "broker/image/internal_topics.h"
#include "schema/offset_commit.h"
#include "storage/store.h"
#include "tests/sim/share_replicas.h"
#include "tests/sim/share_requests.h"

#define QUEUE    "weir.queue", "true"
#define DELETING QUEUE, "weir.queue.delete.finished", "true"
#define DROPPING QUEUE, "weir.queue.depth.max", "3", "weir.queue.overflow", "drop-oldest"
#define OFTEN    PAIRS("log.retention.check.interval.ms", "1000")
#define LETTERS  "errors.deadletterqueue.topic.name", "dlq.jobs"

#define PRODUCE(...) stage_produce(&t, (struct stage_batch){__VA_ARGS__})
#define SEND(...)    stage_send(&t, stage_build(&t, (struct stage_batch){__VA_ARGS__})).error_code

static int64_t settled_start(struct trio *t)
{
    stage_run_ms(t, 12000);
    return plog_start(replica_on(t, stage_leader(t))->log);
}

static void start_group(struct trio *t, const char *const *topic, const char *const *group)
{
    stage_start(t, topic, group);
    CHECK_EQ(stage_fetch(t, "a", 1, 5000)->count, 0);
}

static void accept_jobs(struct trio *t, int count)
{
    const struct stage_call *c = stage_fetch(t, "a", count, 5000);

    CHECK_EQ(c->count, count);
    stage_settle(t, c, SHARE_ACK_ACCEPT);
}

static void create_dead_letter_topic(struct trio *t)
{
    stage_create(t, BYTES("dlq.jobs"), PAIRS("errors.deadletterqueue.group.enable", "true"));
}

static void commit(struct trio *t, int64_t offset)
{
    struct offset_commit_request_partition partition = {.committed_offset = offset,
                                                        .committed_leader_epoch = -1};
    struct offset_commit_request_topic topic = {
        .name = JOBS, .topic_id = stage_topic(t, JOBS)->id, .partitions = {&partition, 1}};
    struct offset_commit_request in;
    struct offset_commit_response out;

    offset_commit_request_init(&in);
    in.group_id = BYTES("audit");
    in.topics = (struct offset_commit_request_topics){&topic, 1};
    stage_request(t, NULL, API_OFFSET_COMMIT, &in, &out);
    CHECK_EQ(out.topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
}

/* Below feature level 7 the next leader cannot recognize the letters, so a planned change must not interrupt their write. */
TEST(queue_limits_a_graceful_stop_repeats_no_dead_letter_at_level_6)
{
    enum { COUNT = 300 };

    for (uint64_t seed = 0; seed < 8; seed++) {
        struct trio t = {.count = 3,
                         .arena = arena,
                         .seed = seed,
                         .settings = PAIRS("weir.feature.level.max", "6")};
        struct bytes *letters = arena_alloc(arena, (size_t)2 * COUNT * sizeof(*letters));

        start_group(&t, PAIRS(QUEUE), PAIRS(LETTERS));
        stage_create(
            &t, BYTES("dlq.jobs"),
            PAIRS("errors.deadletterqueue.group.enable", "true", "max.message.bytes", "500"));
        PRODUCE(.count = COUNT);
        stage_run_ms(&t, 2000);
        const int leader = stage_leader(&t);
        struct stage_call *c = stage_call(&t, "a", 0);

        CHECK_EQ(stage_fetch(&t, "a", COUNT, 5000)->count, COUNT);
        c->type = SHARE_ACK_REJECT;
        c->ack = (struct share_ack){0, COUNT - 1, &c->type, 1};
        c->part.request.acks = &c->ack;
        c->part.request.ack_count = 1;
        stage_do(&t, c);
        stage_run_ms(&t, 3 * (int)seed);
        trio_stop(&t, leader);
        trio_up(&t, leader);
        stage_run_ms(&t, 10000);
        CHECK_EQ(trio_read(&t, 0, BYTES("dlq.jobs"), letters, 2 * COUNT), COUNT);
        trio_free(&t);
        arena_reset(arena);
    }
}

/* ---- storage ---- */

TEST(queue_limits_keep_what_any_group_may_need)
{
    struct trio t = {.count = 1, .arena = arena, .settings = OFTEN};

    stage_start(&t, PAIRS(DELETING, "internal.segment.bytes", "1000"), PAIRS(LETTERS));
    stage_find_coordinator(&t);
    for (int i = 0; i < 5; i++) {
        PRODUCE(.value_bytes = 700, .headers = i == 3 ? PAIRS("weir-delay-ms", "200000") : NULL);
    }
    CHECK(!stage_describe(&t).exists);
    CHECK_EQ(settled_start(&t), 0); /* no group */
    commit(&t, 1);
    accept_jobs(&t, 2);
    stage_settle(&t, stage_fetch(&t, "a", 1, 0), SHARE_ACK_REJECT);
    accept_jobs(&t, 1);
    CHECK_EQ(settled_start(&t), 1); /* the consumer group */
    stage_restart(&t);
    CHECK_EQ(settled_start(&t), 1);
    commit(&t, 5);
    CHECK_EQ(settled_start(&t), 2); /* the dead letter */
    create_dead_letter_topic(&t);
    stage_run_ms(&t, 60000);
    CHECK_EQ(settled_start(&t), 3); /* the delayed job */
    stage_run_ms(&t, 100000);
    accept_jobs(&t, 1);
    CHECK_EQ(settled_start(&t), 5);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_REMOVED], 0);
    trio_free(&t);
}

TEST(queue_limits_remember_the_ids_of_deleted_jobs)
{
    struct trio t = {.count = 3, .arena = arena, .settings = OFTEN};

    start_group(&t, PAIRS(DELETING, "weir.queue.dedup.ms", "3600000"), NULL);
    PRODUCE(.headers = PAIRS("weir-id", "x"));
    accept_jobs(&t, 1);
    stage_run_ms(&t, 20000);
    CHECK_EQ(settled_start(&t), 1);
    trio_down(&t, stage_leader(&t));
    stage_run_ms(&t, 15000);
    PRODUCE(.headers = PAIRS("weir-id", "x"));
    PRODUCE(.headers = PAIRS("weir-id", "y"));
    CHECK_ACQUIRED(stage_fetch(&t, "a", 5, 5000), 2);
    trio_free(&t);
}

/* Returns the batch that is refused. */
static struct bytes fill_disks(struct trio *t)
{
    const struct bytes batch = stage_build(t, (struct stage_batch){.value_bytes = 500000});

    for (int i = 0; i < t->count; i++) {
        struct sim_disk *disk = sim_node_disk(t->at[i].machine);

        sim_disk_capacity_set(disk, sim_disk_used(disk) + (24 << 20));
    }
    for (int i = 0, refused = 0; refused < 10; i++) {
        CHECK(i < 400);
        refused = stage_send(t, batch).error_code == KAFKA_NONE ? 0 : refused + 1;
        stage_run_ms(t, 1000);
    }
    return batch;
}

TEST(queue_limits_full_disks_keep_a_retry_beyond_retention)
{
    for (int i = 0; i < 4; i++) {
        struct trio t = {.count = i < 2 ? 3 : 1, .arena = arena, .settings = OFTEN};

        start_group(
            &t, i % 2 == 0 ? PAIRS(QUEUE) : NULL,
            PAIRS("weir.share.backoff.ms", "300000", "weir.share.backoff.max.ms", "300000"));
        PRODUCE(.count = 1);
        stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
        const struct bytes batch = fill_disks(&t);

        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.ms", "5000"));
        if (t.count == 1) {
            stage_restart(&t);
        }
        stage_run_ms(&t, 20000);
        for (int node = 0; node < t.count; node++) {
            CHECK_EQ(plog_start(replica_on(&t, node)->log), 0);
        }
        stage_run_ms(&t, 400000); /* no worker takes the retry, so retention cures the disks */
        for (int node = 0; node < t.count; node++) {
            CHECK(plog_start(replica_on(&t, node)->log) > 0);
        }
        CHECK_EQ(stage_send(&t, batch).error_code, KAFKA_NONE);
        trio_free(&t);
        arena_reset(arena);
    }
}

static void start_with_state_topic(struct trio *t, const char *const *topic)
{
    stage_start(t, topic, NULL);
    topic_auto_create(trio_enter(t, 0, 0), SHARE_STATE_TOPIC);
    trio_leave(node_core(t->at[0].node, 0));
    stage_run_ms(t, 3000);
    CHECK(stage_topic(t, SHARE_STATE_TOPIC) != NULL);
}

/* Another program takes the freed reserve, so the state topic cannot write. Bit i of `full` selects node i. */
static void check_retention_without_reserve(struct trio *t, int full)
{
    start_with_state_topic(t, PAIRS("retention.ms", "200000"));
    (void)fill_disks(t);
    for (int i = 0; i < t->count; i++) {
        struct sim_disk *disk = sim_node_disk(t->at[i].machine);

        if ((full >> i & 1) != 0) {
            sim_disk_capacity_set(disk, sim_disk_used(disk) + (100 << 10));
        }
    }
    CHECK_EQ(settled_start(t), 0);
    stage_run_ms(t, 220000);
    for (int i = 0; i < t->count; i++) {
        CHECK_SAYS(plog_start(replica_on(t, i)->log) > 0, "node %d, full %d", i, full);
    }
    trio_free(t);
}

/* The new log start cannot be stored with the group's state. */
TEST(queue_limits_retention_with_a_group_needs_no_reserve)
{
    struct trio t = {.count = 3, .arena = arena, .settings = OFTEN};

    start_group(&t, PAIRS("retention.ms", "200000"), NULL);
    (void)fill_disks(&t);
    for (int i = 0; i < t.count; i++) {
        struct sim_disk *disk = sim_node_disk(t.at[i].machine);

        sim_disk_capacity_set(disk, sim_disk_used(disk) + (100 << 10));
    }
    stage_run_ms(&t, 220000);
    for (int i = 0; i < t.count; i++) {
        CHECK(plog_start(replica_on(&t, i)->log) > 0);
    }
    trio_free(&t);
}

TEST(queue_limits_retention_without_groups_needs_no_reserve_on_a_single_node)
{
    check_retention_without_reserve(&(struct trio){.count = 1, .arena = arena}, 1);
}

TEST(queue_limits_retention_without_groups_needs_no_reserve_on_a_majority)
{
    check_retention_without_reserve(&(struct trio){.count = 3, .arena = arena}, 6);
}

/* Another core may free its own reserve first. The disks are then no longer full, and retention waits for its next regular check. */
TEST(queue_limits_retention_without_groups_needs_no_reserve_on_any_node)
{
    check_retention_without_reserve(&(struct trio){.count = 3, .arena = arena, .settings = OFTEN},
                                    7);
}

/* A node that is cut off cannot confirm that the cluster has no share group. */
TEST(queue_limits_retention_cures_full_disks_once_nodes_reconnect)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, PAIRS("retention.ms", "200000"), NULL);
    (void)fill_disks(&t);
    for (int i = 0; i < t.count; i++) {
        struct sim_disk *disk = sim_node_disk(t.at[i].machine);

        sim_disk_capacity_set(disk, sim_disk_used(disk) + (100 << 10));
        sim_net_cut_both(t.at[i].machine, t.at[(i + 1) % t.count].machine);
    }
    stage_run_ms(&t, 220000);
    for (int i = 0; i < t.count; i++) {
        CHECK_EQ(plog_start(replica_on(&t, i)->log), 0);
    }
    sim_net_heal_all(t.sim);
    stage_run_ms(&t, 20000);
    for (int i = 0; i < t.count; i++) {
        CHECK(plog_start(replica_on(&t, i)->log) > 0);
    }
    trio_free(&t);
}

TEST(queue_limits_retention_without_a_leader_waits_only_for_groups)
{
    for (int groups = 0; groups < 2; groups++) {
        struct trio t = {.count = 3, .arena = arena};

        start_with_state_topic(&t, NULL);
        PRODUCE(.count = 1);
        if (groups > 0) {
            stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
        }
        const int leader = stage_leader(&t), full = (leader + 1) % t.count;

        fill_disk_of(&t, full);
        trio_down(&t, leader);
        stage_run_ms(&t, 5000);
        CHECK(!replica_on(&t, (leader + 2) % t.count)->replica.role.serving);
        CHECK_EQ(plog_start(replica_on(&t, full)->log), 0);
        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.ms", "1000"));
        stage_run_ms(&t, 5000);
        CHECK_EQ(plog_start(replica_on(&t, full)->log) > 0, groups == 0);
        trio_free(&t);
        arena_reset(arena);
    }
}

/* Only the full follower still knows what is committed. */
TEST(queue_limits_retention_cures_a_full_follower_of_a_restarted_leader)
{
    struct trio t = {.count = 3, .arena = arena};

    start_with_state_topic(&t, PAIRS("segment.bytes", "4000000"));
    const int leader = stage_leader(&t), full = (leader + 1) % t.count;

    fill_disk_of(&t, full);
    trio_down(&t, (leader + 2) % t.count);
    trio_down(&t, leader);
    trio_up(&t, leader);
    stage_run_ms(&t, 10000);
    CHECK(!replica_on(&t, leader)->replica.role.serving);
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.ms", "1000"));
    stage_run_ms(&t, 40000);
    CHECK(plog_start(replica_on(&t, full)->log) > 0);
    CHECK(!store_is_full(replica_on(&t, full)->core->store));
    PRODUCE(.count = 1);
    trio_free(&t);
}

/* The retry begins under the next leader, long before the record expires. */
TEST(queue_limits_a_replaced_leader_keeps_a_retry_that_it_does_not_know)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct trio t = {.count = 3, .arena = arena, .seed = seed, .settings = OFTEN};

        start_group(&t,
                    PAIRS("retention.ms", "40000", "weir.queue", seed % 2 == 0 ? "true" : "false"),
                    PAIRS("weir.share.backoff.ms", "600000"));
        if (stage_leader(&t) == 0) { /* the test's requests need node 0 */
            trio_stop(&t, 0);
            trio_up(&t, 0);
            stage_run_ms(&t, 3000);
            CHECK_EQ(stage_fetch(&t, "a", 1, 1000)->count, 0);
        }
        const int old = stage_leader(&t);

        PRODUCE(.count = 1);
        stage_run_ms(&t, 5000);
        sim_node_pause(t.at[old].machine, (uint64_t)45 * US_PER_S);
        stage_run_ms(&t, 20000);
        const struct stage_call *c = stage_fetch(&t, "a", 1, 5000);

        CHECK_ACQUIRED(c, 0);
        stage_settle(&t, c, SHARE_ACK_RELEASE);
        stage_run_ms(&t, 35000);
        CHECK_EQ(plog_start(replica_on(&t, stage_leader(&t))->log), 0);
        CHECK_EQ(plog_start(replica_on(&t, old)->log), 0);
        trio_free(&t);
        arena_reset(arena);
    }
}

/* The records expire first on the follower, and the group starts while they are still on the leader. */
TEST(queue_limits_a_full_follower_keeps_the_retry_of_a_new_group)
{
    struct trio t = {.count = 3, .arena = arena};

    start_with_state_topic(&t, PAIRS("retention.ms", "3600000"));
    PRODUCE(.count = 1);
    const int leader = stage_leader(&t), full = (leader + 1) % t.count;

    fill_disk_of(&t, full);
    replica_on(&t, full)->settings.retention_ms = 1000;
    stage_run_ms(&t, 4000);
    const struct stage_call *c = stage_fetch(&t, "a", 1, 5000);

    CHECK_ACQUIRED(c, 0);
    stage_settle(&t, c, SHARE_ACK_RELEASE);
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.ms", "1000"));
    stage_run_ms(&t, 4000);
    CHECK_EQ(plog_start(replica_on(&t, leader)->log), 0);
    CHECK_EQ(plog_start(replica_on(&t, full)->log), 0);
    trio_free(&t);
}

TEST(queue_limits_a_full_follower_does_not_wait_for_the_retention_check)
{
    for (int i = 0; i < 2; i++) {
        struct trio t = {.count = 3, .arena = arena};

        start_with_state_topic(&t, i == 0 ? NULL : PAIRS(QUEUE));
        stage_run_ms(&t, 40000); /* past the first check */
        const int follower = (stage_leader(&t) + 1) % t.count;

        fill_disk_of(&t, follower);
        CHECK_EQ(plog_start(replica_on(&t, follower)->log), 0);
        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.ms", "1000"));
        stage_run_ms(&t, 4000);
        CHECK(plog_start(replica_on(&t, follower)->log) > 0);
        trio_free(&t);
        arena_reset(arena);
    }
}

TEST(queue_limits_draining_cures_full_disks)
{
    for (int count = 1; count <= 3; count += 2) {
        struct trio t = {.count = count, .arena = arena};

        start_group(&t, PAIRS(DELETING), NULL);
        const struct bytes batch = fill_disks(&t);

        for (int i = 0; stage_describe(&t).lag > 0; i++) {
            CHECK(i < 200);
            accept_jobs(&t, 1);
        }
        CHECK(settled_start(&t) > 0);
        CHECK_EQ(stage_send(&t, batch).error_code, KAFKA_NONE);
        trio_free(&t);
    }
}

TEST(queue_limits_followers_keep_a_retry_beyond_retention)
{
    struct trio t = {.count = 3, .arena = arena, .settings = OFTEN};

    start_group(&t, PAIRS(QUEUE, "retention.ms", "5000"), PAIRS("weir.share.backoff.ms", "60000"));
    PRODUCE(.count = 1);
    stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
    CHECK_EQ(settled_start(&t), 0);
    CHECK_EQ(plog_start(replica_on(&t, (stage_leader(&t) + 1) % 3)->log), 0);
    trio_free(&t);
}

TEST(queue_limits_plain_topics_keep_a_retry_through_a_failover)
{
    for (int count = 1; count <= 3; count += 2) {
        struct trio t = {.count = count, .arena = arena, .settings = OFTEN};

        start_group(&t, PAIRS("retention.ms", "5000"), PAIRS("weir.share.backoff.ms", "40000"));
        PRODUCE(.count = 1);
        stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
        CHECK_EQ(settled_start(&t), 0);
        const int old = stage_leader(&t);

        trio_down(&t, old);
        stage_run_ms(&t, 5000);
        trio_up(&t, old);
        CHECK_EQ(settled_start(&t), 0);
        stage_run_ms(&t, 25000);
        accept_jobs(&t, 1);
        stage_run_ms(&t, 12000);
        for (int i = 0; i < count; i++) {
            CHECK_EQ(plog_start(replica_on(&t, i)->log), 1);
        }
        trio_free(&t);
    }
}

/* ---- length ---- */

#define DROPPING_BYTES \
    QUEUE, "weir.queue.depth.max.bytes", "25000", "weir.queue.overflow", "drop-oldest"

static uint64_t dropped(struct trio *t)
{
    stage_run_ms(t, 1500);
    return stage_metrics(t, 0).outcomes[SHARE_OVERFLOWED];
}

TEST(queue_limits_drop_nothing_for_the_bytes_of_other_records)
{
    for (int round = 0; round < 3; round++) {
        struct trio t = {.count = 1, .arena = arena};

        start_group(&t, PAIRS(QUEUE), round == 2 ? PAIRS("weir.share.filter", "key != b") : NULL);
        PRODUCE(.count = 10, .value_bytes = 100);
        PRODUCE(.count = 3, .value_bytes = 50000,
                .headers =
                    round == 0 ? PAIRS("weir-delay-ms", "600000") : PAIRS("weir-priority", "9"));
        if (round > 0) {
            accept_jobs(&t, 3);
        }
        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS(DROPPING_BYTES));
        PRODUCE(.count = 1);
        CHECK_EQ(dropped(&t), 0);
        for (int i = 0; i < 40; i++) {
            PRODUCE(.value_bytes = 1000);
        }
        CHECK_EQ(dropped(&t), 11 + 40 - 23);
        trio_free(&t);
    }
}

TEST(queue_limits_keep_the_newest_jobs_that_fit)
{
    enum { COUNT = 1500, LIMIT = 25000, OVERHEAD = 80 };

    for (int round = 0; round < 3; round++) {
        struct trio t = {.count = 1, .arena = arena};
        struct sim_random random = sim_random_of(1, (uint64_t)round);
        size_t *sizes = ARENA_ARRAY(arena, size_t, COUNT), kept = 0;

        start_group(&t, PAIRS(DROPPING_BYTES),
                    round == 1   ? PAIRS("weir.share.order", "key")
                    : round == 2 ? PAIRS("weir.share.filter", "key = a")
                                 : NULL);
        PRODUCE(.key = "a", .headers = round == 0 ? PAIRS("weir-delay-ms", "600000") : NULL);
        (void)stage_fetch(&t, "a", 1, 100);
        for (int i = 0; i < COUNT; i++) {
            sizes[i] = sim_random_below(&random, i % 50 == 0 ? 9000 : 600);
            PRODUCE(.key = "a", .value_bytes = sizes[i]);
            if (round == 2) {
                PRODUCE(.key = "b", .value_bytes = 900);
            }
        }
        const uint64_t count = dropped(&t);

        for (uint64_t i = count; i < COUNT; i++) {
            kept += sizes[i] + OVERHEAD;
        }
        CHECK_SAYS(count > 0 && kept + sizes[count - 1] + OVERHEAD > LIMIT && kept < LIMIT * 5 / 4,
                   "round %d keeps %zu bytes", round, kept);
        trio_free(&t);
    }
}

/* Each block of the index has one job that is due, and an even spread would make nearly all of them due. */
TEST(queue_limits_drop_nothing_for_jobs_that_are_not_due)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(QUEUE), PAIRS("weir.share.order", "key"));
    PRODUCE(.count = 5, .keys = 5);
    for (int i = 0; i < 30; i++) {
        PRODUCE(.key = "a", .headers = PAIRS("weir-delay-ms", "1"));
        PRODUCE(.count = 4000, .key = "b", .headers = PAIRS("weir-delay-ms", "200000"));
    }
    stage_run_ms(&t, 100000);
    stage_configure(&t, RESOURCE_TOPIC, JOBS,
                    PAIRS("weir.queue.depth.max", "100", "weir.queue.overflow", "drop-oldest"));
    CHECK_EQ(dropped(&t), 0);
    stage_restart(&t);
    CHECK_EQ(dropped(&t), 0);
    trio_free(&t);
}

TEST(queue_limits_drop_no_job_in_place_of_one_behind_a_delay)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(QUEUE), PAIRS("weir.share.order", "key"));
    PRODUCE(.key = "c");
    PRODUCE(.key = "a", .headers = PAIRS("weir-delay-ms", "600000"));
    PRODUCE(.key = "a", .count = 10);
    PRODUCE(.count = 2, .keys = 2);
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS(DROPPING));
    CHECK_EQ(dropped(&t), 1);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 12, 13);
    trio_free(&t);
}

TEST(queue_limits_count_only_the_jobs_of_a_group)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(QUEUE, "weir.queue.depth.max", "5"),
                PAIRS("weir.share.filter", "key = a"));
    for (int round = 0; round < 3; round++) {
        for (int i = round == 0 ? 0 : 3; i < 5; i++) {
            PRODUCE(.key = "b", .count = 20);
            PRODUCE(.key = "a");
        }
        CHECK_EQ(SEND(.key = "a"), KAFKA_NOT_ENOUGH_REPLICAS);
        accept_jobs(&t, 2);
    }
    trio_free(&t);
}

TEST(queue_limits_refuse_by_bytes_also_while_loading)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(QUEUE, "weir.queue.depth.max.bytes", "25000"), NULL);
    for (int i = 0; i < 3; i++) {
        PRODUCE(.value_bytes = 10000);
    }
    CHECK_EQ(SEND(.count = 1), KAFKA_NOT_ENOUGH_REPLICAS);
    trio_stop(&t, 0);
    trio_up(&t, 0);
    CHECK_EQ(SEND(.count = 1), KAFKA_NOT_ENOUGH_REPLICAS);
    CHECK_ACQUIRED(stage_fetch(&t, "b", 1, 5000), 0);
    for (int i = 0; i < 5; i++) {
        accept_jobs(&t, 1);
        PRODUCE(.value_bytes = 10000);
    }
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("weir.queue.overflow", "drop-oldest"));
    PRODUCE(.value_bytes = 20000);
    stage_run_ms(&t, 100);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 8);
    trio_free(&t);
}

TEST(queue_limits_drop_the_oldest_waiting_jobs)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(DROPPING), PAIRS("weir.share.filter", "key != b"));
    PRODUCE(.count = 1);
    CHECK_ACQUIRED(stage_fetch(&t, "b", 1, 5000), 0);
    PRODUCE(.count = 4, .headers = PAIRS("weir-delay-ms", "600000"));
    PRODUCE(.count = 5000);
    PRODUCE(.count = 10, .key = "b");
    PRODUCE(.headers = PAIRS("weir-priority", "9"));
    stage_run_ms(&t, 200);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_OVERFLOWED], 4998);
    CHECK_EQ(stage_ack(&t, "b", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);
    stage_restart(&t);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 5015);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 5003, 5004);
    CHECK_EQ(stage_describe(&t).depth.scheduled, 4);
    trio_free(&t);
}

TEST(queue_limits_drop_jobs_that_wait_for_their_key)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(QUEUE), PAIRS("weir.share.order", "key"));
    PRODUCE(.count = 50, .key = "a");
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 0);
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS(DROPPING));
    PRODUCE(.key = "b");
    stage_run_ms(&t, 200);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_OVERFLOWED], 47);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 48, 50);
    trio_free(&t);
}

TEST(queue_limits_refuse_until_overflow_can_become_dead_letters)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(DROPPING, "weir.queue.overflow", "dead-letter"), NULL);
    PRODUCE(.count = 5);
    CHECK_EQ(SEND(.count = 1), KAFKA_NOT_ENOUGH_REPLICAS);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS(LETTERS));
    PRODUCE(.count = 10000);
    stage_run_ms(&t, 2000);
    stage_restart(&t);
    CHECK_EQ(SEND(.count = 1), KAFKA_NOT_ENOUGH_REPLICAS);
    create_dead_letter_topic(&t);
    stage_run_ms(&t, 60000);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_DEAD_LETTERED], 10002);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 10002, 10003, 10004);
    trio_free(&t);
}

TEST(queue_limits_blocked_jobs_have_an_age_and_expire)
{
    struct trio t = {.count = 1, .arena = arena};

    start_group(&t, PAIRS(QUEUE), PAIRS("weir.share.order", "key", "weir.share.ttl.ms", "10000"));
    PRODUCE(.count = 50, .key = "a");
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 0);
    stage_run_ms(&t, 6000);
    PRODUCE(.key = "a");
    stage_run_ms(&t, 2000);
    CHECK(stage_describe(&t).depth.oldest_ready_age_ms >= 8000);
    stage_run_ms(&t, 3000);
    CHECK_EQ(stage_describe(&t).depth.waiting, 1);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 5000), 50);
    CHECK_EQ(stage_metrics(&t, 0).outcomes[SHARE_EXPIRED], 49);
    trio_free(&t);
}

/* ---- expiry ---- */

TEST(queue_limits_downtime_is_not_unused_time)
{
    struct trio t = {.count = 1, .arena = arena};
    int32_t settings = 0;

    stage_start(&t, PAIRS(QUEUE, "weir.queue.unused.ms", "20000"), NULL);
    stage_find_coordinator(&t);
    CHECK_EQ(stage_seek(&t, NULL, 0), KAFKA_NONE);
    stage_run_ms(&t, 60000);
    CHECK(stage_topic(&t, JOBS) != NULL); /* its group does not expire */
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.unused.ms", "20000"));
    stage_run_ms(&t, 19000);
    trio_stop(&t, 0);
    stage_run_ms(&t, 600000);
    trio_up(&t, 0);
    stage_run_ms(&t, 19000);
    CHECK(stage_describe(&t).exists);
    stage_run_ms(&t, 15000);
    CHECK(stage_topic(&t, JOBS) == NULL);
    (void)image_group_configs(trio_image(&t, 0), GROUP, &settings);
    CHECK_EQ(settings, 0);
    trio_free(&t);
}

TEST(queue_limits_expiry_waits_for_the_clients_of_a_fenced_broker)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, PAIRS(QUEUE, "weir.queue.unused.ms", "20000"), NULL);
    sim_net_cut_both(t.at[2].machine, t.at[0].machine);
    sim_net_cut_both(t.at[2].machine, t.at[1].machine);
    for (int i = 0; i < 70; i++) {
        struct fetch_request in = trio_fetch_request(&t, stage_topic(&t, JOBS)->id, 0);
        struct fetch_response out;

        CHECK_OK(
            trio_call(&t, 2, 2, (struct broker_call){.api = API_FETCH, .in = &in, .out = &out}));
        stage_run_ms(&t, 10000);
        CHECK(stage_topic(&t, JOBS) != NULL);
    }
    sim_net_heal_all(t.sim);
    stage_run_ms(&t, 9000);
    CHECK(stage_topic(&t, JOBS) != NULL);
    stage_run_ms(&t, 60000);
    CHECK(stage_topic(&t, JOBS) == NULL);
    trio_free(&t);
}

TEST(queue_limits_a_fetch_from_a_follower_is_a_use)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, PAIRS(QUEUE, "weir.queue.unused.ms", "5000"), NULL);
    for (int i = 0; i < 20; i++) {
        const int follower = (stage_leader(&t) + 1) % 3;
        struct fetch_request in = trio_fetch_request(&t, stage_topic(&t, JOBS)->id, 0);
        struct fetch_response out;

        CHECK_OK(trio_call(&t, follower, follower,
                           (struct broker_call){.api = API_FETCH, .in = &in, .out = &out}));
        stage_run_ms(&t, 1000);
        CHECK(stage_topic(&t, JOBS) != NULL);
    }
    trio_free(&t);
}
