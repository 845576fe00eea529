/* tests/unit/share_expiry_test.c: a record that retention has deleted on a leader is not delivered by the next one. */
#include "broker/image/internal_topics.h"
#include "broker/maps/durable_map_store.h"
#include "broker/maps/durable_map_wire.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "tests/sim/share_requests.h"

static const struct partition *replica_on(const struct trio *t, int id)
{
    const struct node *n = t->at[id].node;
    const struct uuid *topic = &stage_topic(t, JOBS)->id;

    return partition_find(node_core(n, core_of_partition(n, topic, 0)), topic, 0);
}

static bool has_deleted(void *log)
{
    return plog_start(log) > 0;
}

/* Offset 0 expires, and the leader is cut off in the moment in which it deletes it. Returns that leader. */
static int lose_a_deletion(struct trio *t, bool is_queue)
{
    stage_start(t, PAIRS("retention.ms", "20000", "weir.queue", is_queue ? "true" : "false"),
                PAIRS("weir.share.backoff.ms", "600000"));
    if (stage_leader(t) == 0) { /* the test's requests need node 0 */
        trio_stop(t, 0);
        trio_up(t, 0);
        stage_run_ms(t, 3000);
    }
    CHECK_EQ(stage_fetch(t, "a", 1, 5000)->count, 0);
    const int old = stage_leader(t);

    stage_produce(t, (struct stage_batch){0});
    CHECK(sim_run_until(t->sim, has_deleted, replica_on(t, old)->log, (uint64_t)400 * US_PER_S));
    sim_net_cut_both(t->at[old].machine, t->at[0].machine);
    sim_net_cut_both(t->at[old].machine, t->at[3 - old].machine);
    stage_run_ms(t, 15000);
    CHECK(stage_leader(t) != old);
    return old;
}

TEST(share_expired_records_stay_deleted_after_a_failover)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct trio t = {.count = 3,
                         .arena = arena,
                         .seed = seed,
                         .settings = PAIRS("log.retention.check.interval.ms", "40000",
                                           "auto.leader.rebalance.enable", "false")};

        const int old = lose_a_deletion(&t, seed % 2 == 0);
        struct stage_call *c = stage_call(&t, "a", 9);

        if (seed % 4 >= 2) {
            c->call.group = BYTES("new");
            stage_configure(&t, RESOURCE_GROUP, c->call.group,
                            PAIRS("share.auto.offset.reset", "earliest"));
        }
        stage_produce(&t, (struct stage_batch){0});
        c->call.wait_us = 5 * US_PER_S;
        CHECK_ACQUIRED(stage_do(&t, c), 1);
        sim_net_heal_all(t.sim);
        stage_run_ms(&t, 3000);
        CHECK_EQ(plog_start(replica_on(&t, 0)->log), plog_start(replica_on(&t, old)->log));
        trio_free(&t);
        arena_reset(arena);
    }
}

enum unstored { NO_GROUP, FULL_DISK };

/* Like lose_a_deletion(), but the leader deletes without storing the start. */
static int lose_an_unstored_deletion(struct trio *t, enum unstored why)
{
    stage_start(t, PAIRS("retention.ms", "20000"), PAIRS("weir.share.backoff.ms", "600000"));
    if (stage_leader(t) == 0) {
        trio_stop(t, 0);
        trio_up(t, 0);
        stage_run_ms(t, 3000);
    }
    stage_run_ms(t, 35000); /* past the first retention check */
    if (why == NO_GROUP) {  /* only creates the state topic */
        struct partition *p = stage_enter_partition(t, 0);

        CHECK_EQ(share_leader_get(p, &(struct share_leader *){NULL}), KAFKA_NONE);
        trio_leave(p->core);
        stage_produce(t, (struct stage_batch){0});
    } else {
        CHECK_EQ(stage_fetch(t, "a", 1, 5000)->count, 0);
        stage_produce(t, (struct stage_batch){0});
        stage_run_ms(t, 21000);
        struct partition *p = stage_enter_partition(t, 0);

        /* What retention does when it gives up waiting for the write. */
        CHECK_OK(plog_retain(p->log, &(struct plog_retention){.ms = 20000, .bytes = -1}, 1));
        trio_leave(p->core);
    }
    const int old = stage_leader(t);

    CHECK(sim_run_until(t->sim, has_deleted, replica_on(t, old)->log, (uint64_t)400 * US_PER_S));
    sim_net_cut_both(t->at[old].machine, t->at[(old + 1) % 3].machine);
    sim_net_cut_both(t->at[old].machine, t->at[(old + 2) % 3].machine);
    stage_run_ms(t, 8000);
    sim_net_heal_all(t->sim);
    stage_run_ms(t, 5000);
    return old;
}

/* If a replica lacks a record that waits for a retry, the record is lost when that replica leads. */
static void check_retry_is_on_all_replicas(struct arena *arena, enum unstored why)
{
    for (uint64_t seed = 0; seed < 3; seed++) {
        struct trio t = {.count = 3,
                         .arena = arena,
                         .seed = seed,
                         .settings = PAIRS("log.retention.check.interval.ms", "60000",
                                           "auto.leader.rebalance.enable", "false")};
        const int old = lose_an_unstored_deletion(&t, why);

        stage_produce(&t, (struct stage_batch){0});
        const struct stage_call *c = stage_fetch(&t, "a", 1, 5000);

        CHECK_EQ(c->count, 1);
        stage_settle(&t, c, SHARE_ACK_RELEASE);
        CHECK(plog_start(replica_on(&t, old)->log) <= c->offsets[0]);
        trio_free(&t);
        arena_reset(arena);
    }
}

TEST(share_expired_records_are_not_retried_by_a_first_group)
{
    check_retry_is_on_all_replicas(arena, NO_GROUP);
}

TEST(share_expired_records_are_not_retried_after_a_full_disk)
{
    check_retry_is_on_all_replicas(arena, FULL_DISK);
}

TEST(share_expired_offsets_beyond_the_log_delete_no_new_record)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, NULL, NULL);
    CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->count, 0);
    struct partition *p = stage_enter_partition(&t, 0);

    share_expiry_begin(share_leader_active(p), 2); /* as if the log had lost two records since */
    trio_leave(p->core);
    stage_run_ms(&t, 1000);
    for (int i = 0; i < 2; i++) {
        const int leader = stage_leader(&t);

        trio_stop(&t, leader);
        trio_up(&t, leader);
        stage_run_ms(&t, 15000);
        stage_produce(&t, (struct stage_batch){.count = 3});
        stage_settle(&t, stage_fetch(&t, "a", 3, 5000), SHARE_ACK_ACCEPT);
        CHECK_EQ(plog_start(replica_on(&t, stage_leader(&t))->log), 0);
    }
    trio_free(&t);
}

/* The absent node's metadata has no share group yet. The retry begins long before the record expires. */
TEST(share_retries_survive_on_a_node_that_missed_the_first_group)
{
    for (uint64_t seed = 0; seed < 12; seed++) {
        struct trio t = {.count = 3,
                         .arena = arena,
                         .seed = seed,
                         .settings = PAIRS("log.retention.check.interval.ms", "1000",
                                           "auto.leader.rebalance.enable", "false")};

        stage_start(&t, PAIRS("retention.ms", "40000", "weir.queue", seed < 8 ? "false" : "true"),
                    PAIRS("weir.share.backoff.ms", "600000"));
        if (stage_leader(&t) == 0) {
            trio_stop(&t, 0);
            trio_up(&t, 0);
            stage_run_ms(&t, 3000);
        }
        const int absent = seed % 2 == 0 ? 3 - stage_leader(&t) : stage_leader(&t);

        stage_produce(&t, (struct stage_batch){0});
        stage_run_ms(&t, 5000);
        CHECK(stage_topic(&t, SHARE_STATE_TOPIC) == NULL);
        if (seed % 4 < 2) {
            sim_net_cut_both(t.at[absent].machine, t.at[0].machine);
            sim_net_cut_both(t.at[absent].machine, t.at[3 - absent].machine);
        } else {
            sim_node_pause(t.at[absent].machine, (uint64_t)45 * US_PER_S);
        }
        stage_run_ms(&t, 20000);
        const struct stage_call *c = stage_fetch(&t, "a", 1, 10000);

        CHECK_ACQUIRED(c, 0);
        stage_settle(&t, c, SHARE_ACK_RELEASE);
        stage_run_ms(&t, 25000);
        sim_net_heal_all(t.sim);
        stage_run_ms(&t, 20000);
        for (int i = 0; i < t.count; i++) {
            CHECK_SAYS(plog_start(replica_on(&t, i)->log) == 0, "seed %d, node %d", (int)seed, i);
        }
        trio_free(&t);
        arena_reset(arena);
    }
}

static void note_response(struct core *on, void *out, struct bytes response)
{
    (void)on;
    CHECK_OK(durable_map_response_parse(response, out));
}

/* Asks a leader of the state topic, which has no room, about a partition that it does not know. */
static bool is_reported_empty(struct trio *t, int node)
{
    const struct uuid *topic = &stage_topic(t, SHARE_STATE_TOPIC)->id;
    struct core *c = trio_enter(t, node, core_of_partition(t->at[node].node, topic, 0));
    struct durable_map_response response = {0};
    uint8_t open[DURABLE_MAP_REQUEST_HEAD_BYTES];

    durable_map_request_put(&(struct durable_map_request){.kind = DURABLE_MAP_OPEN,
                                                          .topic_id = stage_topic(t, JOBS)->id,
                                                          .partition = 7},
                            open);
    struct partition *p = partition_find(c, topic, 0);

    p->replica.role.serving = false; /* makes machine_has_room() fail */
    durable_map_store_serve(c, p, (struct bytes){open, sizeof(open)},
                            (struct durable_map_reply){note_response, &response});
    p->replica.role.serving = true;
    trio_leave(c);
    stage_run_ms(t, 8000);
    CHECK_EQ(response.status, DURABLE_MAP_RETRY);
    return response.session == DURABLE_MAP_SEEN_EMPTY;
}

/* Its successor may have stored a group with retries. */
TEST(share_state_is_not_reported_empty_by_a_leader_that_is_cut_off)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, NULL, NULL);
    CHECK_EQ(stage_fetch(&t, "a", 1, 5000)->count, 0);
    const int node = leader_of(stage_topic(&t, SHARE_STATE_TOPIC), 0).broker;

    CHECK(is_reported_empty(&t, node));
    sim_net_cut_both(t.at[node].machine, t.at[(node + 1) % 3].machine);
    sim_net_cut_both(t.at[node].machine, t.at[(node + 2) % 3].machine);
    CHECK(!is_reported_empty(&t, node));
    trio_free(&t);
}
