/* tests/unit/share_call_test.c: Kafka's rules for share partitions, on simulated nodes. */
#include "broker/queues/share_call.h"

#include "base/mem.h"
#include "schema/delete_records.h"
#include "schema/delete_topics.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "tests/sim/share_stage.h"

static struct stage_call *begin_waiting(struct trio *t, const char *member, int records_max)
{
    struct stage_call *c = stage_call(t, member, records_max);

    c->call.wait_us = 100 * (uint64_t)SECOND_US;
    return stage_begin(t, stage_leader(t), c);
}

TEST(share_records_are_accepted_released_renewed_and_timed_out)
{
    struct trio t = {.count = 1, .arena = arena};
    struct stage_call *closing;

    stage_start(&t, NULL, PAIRS("share.delivery.count.limit", "2"));
    stage_produce(&t, (struct stage_batch){.count = 6});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 4, 5000), 0, 1, 2, 3);
    CHECK_ACQUIRED(stage_fetch(&t, "b", 9, 0), 4, 5);
    CHECK_EQ(stage_ack(&t, "a", 3, 4, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    CHECK_EQ(stage_ack(&t, "b", 5, 6, SHARE_ACK_ACCEPT), KAFKA_INVALID_REQUEST);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_EQ(stage_ack(&t, "a", 0, 1, SHARE_ACK_REJECT), KAFKA_NONE); /* 0 is below the start */
    CHECK_EQ(stage_ack(&t, "a", 2, 2, SHARE_ACK_RELEASE), KAFKA_NONE);
    CHECK_EQ(stage_describe(&t).start_offset, 2);
    CHECK_EQ(stage_describe(&t).lag, 4);
    CHECK_EQ(stage_fetch(&t, "a", 9, 0)->delivery_count, 2);
    /* Reaches the delivery limit. */
    CHECK_EQ(stage_ack(&t, "a", 2, 2, SHARE_ACK_RELEASE), KAFKA_NONE);

    stage_run_ms(&t, 20000);
    CHECK_EQ(stage_ack(&t, "b", 4, 5, SHARE_ACK_RENEW), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "c", 9, 15000), 3);
    CHECK_EQ(stage_ack(&t, "a", 3, 3, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("share.renew.acknowledge.enable", "false"));
    CHECK_EQ(stage_ack(&t, "b", 4, 5, SHARE_ACK_RENEW), KAFKA_INVALID_RECORD_STATE);
    closing = stage_call(&t, "b", 0);
    closing->part.request.release = true;
    CHECK_EQ(stage_do(&t, closing)->part.result.ack_error, KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "c", 9, 0), 4, 5);
    trio_free(&t);
}

TEST(share_locks_are_counted_so_that_one_slow_record_blocks_nothing)
{
    struct trio t = {.count = 1, .arena = arena};
    int delivered = 0;

    stage_start(&t, NULL, PAIRS("share.partition.max.record.locks", "1000"));
    for (int i = 0; i < 10; i++) {
        stage_produce(&t, (struct stage_batch){.count = 10000});
    }
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    for (struct stage_call *c; (c = stage_fetch(&t, "b", 2000, 0))->count > 0;) {
        CHECK(c->count <= 999);
        CHECK_EQ(stage_fetch(&t, "c", 1, 0)->count, 0);
        delivered += c->count;
        stage_settle(&t, c, SHARE_ACK_ACCEPT);
    }
    CHECK_EQ(delivered, 99999);
    CHECK_EQ(stage_describe(&t).start_offset, 0);
    CHECK_EQ(stage_describe(&t).lag, 1);
    trio_free(&t);
}

TEST(share_replies_have_only_the_acquired_part_of_a_large_batch)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, NULL);
    for (enum codec codec = CODEC_NONE; codec <= CODEC_ZSTD; codec++) {
        int64_t first = stage_produce(
            &t, (struct stage_batch){.count = 900, .value_bytes = 1000, .codec = codec});
        struct stage_call *c = NULL;

        for (int i = 0; i < 5; i++) {
            c = stage_fetch(&t, "a", 1, 5000);
            CHECK_ACQUIRED(c, first + i);
            CHECK(c->bytes < 2000);
        }
        /* Without a record limit, the batch is acquired to its end. */
        c = stage_call(&t, "a", 1);
        c->call.record_limit = false;
        CHECK_EQ(stage_do(&t, c)->count, 895);
        CHECK_EQ(stage_ack(&t, "a", first, first + 899, SHARE_ACK_ACCEPT), KAFKA_NONE);
    }
    trio_free(&t);
}

TEST(share_fetches_keep_to_their_bytes_and_split_ranges_at_the_batch_size)
{
    struct trio t = {.count = 1, .arena = arena};
    struct stage_call *c;

    stage_start(&t, NULL, NULL);
    for (int i = 0; i < 8; i++) {
        stage_produce(&t, (struct stage_batch){.count = 5, .value_bytes = 100});
    }
    c = stage_call(&t, "a", 100);
    c->call.bytes_max = 1;
    CHECK_EQ(stage_do(&t, c)->count, 5);
    c = stage_call(&t, "a", 100);
    c->call.record_limit = false;
    c->call.batch_size = 8;
    CHECK_EQ(stage_do(&t, c)->count, 35);
    CHECK_EQ(c->part.result.acquired_count, 4);
    trio_free(&t);
}

TEST(share_records_that_keep_failing_are_delivered_in_smaller_portions)
{
    struct trio t = {.count = 1, .arena = arena};
    static const int sizes[] = {64, 64, 64, 64, 32, 16, 8, 1};

    stage_start(&t, NULL, PAIRS("share.delivery.count.limit", "8"));
    stage_produce(&t, (struct stage_batch){.count = 64});
    for (int i = 0; i < 8; i++) {
        struct stage_call *c = stage_fetch(&t, "a", 500, 5000);

        CHECK_EQ(c->count, sizes[i]);
        CHECK_EQ(c->delivery_count, i + 1);
        stage_settle(&t, c, SHARE_ACK_RELEASE);
    }
    CHECK_ACQUIRED(stage_fetch(&t, "a", 500, 0), 1);
    trio_free(&t);
}

/* A record that would have been delivered alone turns out to have expired. It must not restrict the rest of the response. */
TEST(share_responses_are_not_limited_by_a_failing_record_that_expired)
{
    enum { TTL_MS = 20000, OTHERS = 4 };

    for (int are_retries = 0; are_retries < 2; are_retries++) {
        struct trio t = {.count = 1, .arena = arena};

        stage_start(&t, NULL,
                    PAIRS("share.delivery.count.limit", "8", "weir.share.ttl.ms", "20000"));
        stage_produce(&t, (struct stage_batch){.age_ms = TTL_MS / 2});
        for (int i = 0; i < 4; i++) {
            stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_RELEASE);
        }
        const struct stage_call *failing = stage_fetch(&t, "a", 1, 5000);

        stage_produce(&t, (struct stage_batch){.count = OTHERS});
        const struct stage_call *others = are_retries ? stage_fetch(&t, "b", 9, 5000) : NULL;

        stage_run_ms(&t, TTL_MS / 2);
        if (others != NULL) {
            stage_settle(&t, others, SHARE_ACK_RELEASE);
        }
        struct stage_call *c = stage_call(&t, "a", 9); /* releases and fetches before any sweep */

        c->type = SHARE_ACK_RELEASE;
        c->ack = (struct share_ack){failing->offsets[0], failing->offsets[0], &c->type, 1};
        c->part.request.acks = &c->ack;
        c->part.request.ack_count = 1;
        c->call.retries_first = true;
        CHECK_ACQUIRED(stage_do(&t, c), 1, 2, 3, 4);
        trio_free(&t);
    }
}

TEST(share_fetches_wait_in_line_and_end_with_the_topic)
{
    struct trio t = {.count = 1, .arena = arena};
    struct stage_call *calls[5];
    struct delete_topics_request_topic topic = {.name = JOBS};
    struct delete_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_topics_response out;

    stage_start(&t, NULL, NULL);
    CHECK_EQ(stage_fetch(&t, "a", 1, 2000)->count, 0);
    for (int i = 0; i < 5; i++) {
        calls[i] = begin_waiting(&t, &"abcde"[i], 1);
        stage_run_ms(&t, 10);
    }
    struct core *core = trio_enter(&t, 0, calls[0]->call.core->index);

    share_call_stop_waiting(&calls[0]->call);
    trio_leave(core);
    CHECK_EQ(stage_wait(&t, calls[0])->count, 0);
    stage_produce(&t, (struct stage_batch){.count = 3});
    for (int i = 1; i < 4; i++) {
        CHECK_ACQUIRED(stage_wait(&t, calls[i]), i - 1);
    }
    CHECK(!calls[4]->ended);
    CHECK_OK(trio_call(&t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_DELETE_TOPICS, .in = &in, .out = &out}));
    CHECK_EQ(stage_wait(&t, calls[4])->part.result.error, KAFKA_NOT_LEADER_OR_FOLLOWER);
    trio_free(&t);
}

static enum kafka_error change(struct trio *t, enum share_admin_action action, int32_t epoch,
                               int64_t offset)
{
    struct share_admin a = {.action = action, .state_epoch = epoch, .start_offset = offset};

    return stage_admin(t, a).error;
}

static void restart(struct trio *t)
{
    trio_down(t, 0);
    trio_up(t, 0);
    stage_run_ms(t, 2000);
}

TEST(share_state_is_started_and_listed)
{
    struct trio t = {.count = 1, .arena = arena};
    struct share_inflight inflight[1];
    struct share_admin list = {.action = SHARE_ADMIN_LIST, .inflight = inflight, .inflight_max = 1};
    struct stage_call *c;

    stage_start(&t, NULL, PAIRS("share.auto.offset.reset", "by_duration:PT1H"));
    stage_produce(&t, (struct stage_batch){.count = 2, .age_ms = 7200000});
    stage_produce(&t, (struct stage_batch){.count = 2});
    CHECK(!stage_describe(&t).exists);
    c = stage_call(&t, "a", 1);
    c->call.may_create = false;
    CHECK_EQ(stage_do(&t, c)->part.result.error, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK_EQ(change(&t, SHARE_ADMIN_INITIALIZE, 3, -1), KAFKA_NONE);
    restart(&t);
    CHECK_EQ(stage_describe(&t).start_offset, -1);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 0), 2);
    CHECK_ACQUIRED(stage_fetch(&t, "b", 1, 0), 3);
    CHECK(stage_admin(&t, list).has_more);
    CHECK(inflight[0].first_offset == 2 && inflight[0].state == SHARE_RECORD_LOCKED);
    CHECK(strcmp(inflight[0].member, "a") == 0 && inflight[0].remaining_ms > 29000);
    trio_stop(&t, 0);
    trio_free(&t);
}

TEST(share_state_is_reset_and_deleted)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS("share.auto.offset.reset", "earliest"));
    stage_produce(&t, (struct stage_batch){.count = 4});
    CHECK_EQ(change(&t, SHARE_ADMIN_INITIALIZE, 3, 2), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 2, 3);
    CHECK_EQ(change(&t, SHARE_ADMIN_INITIALIZE, 2, 0), KAFKA_FENCED_STATE_EPOCH);
    CHECK_EQ(change(&t, SHARE_ADMIN_INITIALIZE, 3, 0), KAFKA_NONE);
    CHECK_EQ(stage_describe(&t).depth.locked, 2);
    CHECK_EQ(change(&t, SHARE_ADMIN_INITIALIZE, 4, 1), KAFKA_NONE);
    restart(&t);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 1, 2, 3);
    CHECK_EQ(change(&t, SHARE_ADMIN_DELETE, 3, 0), KAFKA_FENCED_STATE_EPOCH);
    CHECK_EQ(change(&t, SHARE_ADMIN_DELETE, -1, 0), KAFKA_NONE);
    restart(&t);
    CHECK(!stage_describe(&t).exists);

    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("share.auto.offset.reset", "latest"));
    CHECK_EQ(stage_fetch(&t, "a", 9, 0)->count, 0);
    restart(&t);
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 4);
    trio_stop(&t, 0);
    trio_free(&t);
}

TEST(share_groups_follow_the_log_start_offset)
{
    struct trio t = {.count = 1, .arena = arena};
    struct delete_records_request_partition partition = {.offset = 7};
    struct delete_records_request_topic topic = {.name = JOBS, .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_records_response out;

    stage_start(&t, NULL, NULL);
    stage_produce(&t, (struct stage_batch){.count = 10});
    CHECK_EQ(stage_fetch(&t, "a", 4, 5000)->count, 4);
    CHECK_EQ(stage_ack(&t, "a", 0, 1, SHARE_ACK_RELEASE), KAFKA_NONE);
    CHECK_OK(trio_call(&t, 0, 0,
                       (struct broker_call){.api = API_DELETE_RECORDS, .in = &in, .out = &out}));
    CHECK_EQ(stage_describe(&t).start_offset, 7);
    CHECK_EQ(stage_ack(&t, "a", 2, 2, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_EQ(stage_ack(&t, "a", 3, 3, SHARE_ACK_RELEASE), KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 7, 8, 9);
    CHECK_EQ(stage_describe(&t).lag, 3);
    trio_free(&t);
}

/* Writes a transaction of one record, followed by its commit or abort marker. */
static void produce_transaction(struct trio *t, bool commit)
{
    struct init_producer_id_request init;
    struct init_producer_id_response producer = {.error_code = KAFKA_NOT_COORDINATOR};
    struct find_coordinator_request find = {
        .key_type = 1, .coordinator_keys = {&(struct bytes){(const uint8_t *)"t", 1}, 1}};
    struct find_coordinator_response found;
    struct end_txn_response ended;

    init_producer_id_request_init(&init);
    init.transactional_id = BYTES("t");
    init.transaction_timeout_ms = 60000;
    CHECK_OK(trio_call(
        t, 0, 0, (struct broker_call){.api = API_FIND_COORDINATOR, .in = &find, .out = &found}));
    stage_run_ms(t, 1000);
    CHECK_OK(trio_call(
        t, 0, 0, (struct broker_call){.api = API_INIT_PRODUCER_ID, .in = &init, .out = &producer}));
    CHECK_EQ(producer.error_code, KAFKA_NONE);
    stage_produce(t, (struct stage_batch){.producer = &producer});

    struct end_txn_request end = {.transactional_id = BYTES("t"),
                                  .producer_id = producer.producer_id,
                                  .producer_epoch = producer.producer_epoch,
                                  .committed = commit};

    CHECK_OK(
        trio_call(t, 0, 0, (struct broker_call){.api = API_END_TXN, .in = &end, .out = &ended}));
    CHECK_EQ(ended.error_code, KAFKA_NONE);
    stage_run_ms(t, 100);
}

TEST(share_groups_skip_aborted_records_and_hand_out_a_marker_only_once)
{
    struct trio t = {.count = 1, .arena = arena};
    struct stage_call *c;

    stage_start(&t, NULL, PAIRS("share.isolation.level", "read_committed"));
    produce_transaction(&t, false);
    produce_transaction(&t, true);
    c = stage_fetch(&t, "a", 9, 5000);
    CHECK_ACQUIRED(c, 1, 2, 3);
    stage_settle(&t, c, SHARE_ACK_RELEASE);
    c = stage_fetch(&t, "a", 9, 0);
    CHECK_ACQUIRED(c, 2);
    stage_settle(&t, c, SHARE_ACK_ACCEPT);
    produce_transaction(&t, false);
    stage_run_ms(&t, 25000);
    CHECK_EQ(stage_describe(&t).lag, 0);
    stage_configure(&t, RESOURCE_GROUP, GROUP,
                    PAIRS("share.isolation.level", "read_uncommitted", "weir.share.order", "key"));
    produce_transaction(&t, false);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 6);
    trio_free(&t);
}

static bool has_live_leader(void *context)
{
    const struct trio *t = context;

    return stage_leader(t) >= 0 && t->at[stage_leader(t)].node != NULL;
}

TEST(share_acknowledgements_survive_the_leader)
{
    struct trio t = {.count = 3, .arena = arena};
    struct stage_call *c;

    stage_start(&t, NULL, NULL);
    stage_produce(&t, (struct stage_batch){.count = 6});
    CHECK_EQ(stage_fetch(&t, "a", 5, 10000)->count, 5);
    CHECK_EQ(stage_ack(&t, "a", 1, 3, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_RELEASE), KAFKA_NONE);
    trio_down(&t, stage_leader(&t));
    CHECK(sim_run_until(t.sim, has_live_leader, &t, TRIO_PATIENCE_US));
    stage_run_ms(&t, 100);
    CHECK_EQ(stage_ack(&t, "a", 4, 4, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    c = stage_fetch(&t, "b", 9, 2000);
    CHECK_ACQUIRED(c, 0, 4, 5);
    CHECK_EQ(c->delivery_count, 2);
    trio_free(&t);
}

TEST(share_leaders_that_are_cut_off_hand_out_nothing)
{
    struct trio t = {.count = 3, .arena = arena};
    struct stage_call *plain = NULL, *with_ack = NULL;

    stage_start(&t, NULL, NULL);
    stage_produce(&t, (struct stage_batch){.count = 3});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 10000), 0);

    int old = stage_leader(&t);

    sim_net_cut_both(t.at[old].machine, t.at[(old + 1) % 3].machine);
    sim_net_cut_both(t.at[old].machine, t.at[(old + 2) % 3].machine);
    with_ack = stage_call(&t, "a", 1);
    with_ack->type = SHARE_ACK_ACCEPT;
    with_ack->ack = (struct share_ack){0, 0, &with_ack->type, 1};
    with_ack->part.request.acks = &with_ack->ack;
    with_ack->part.request.ack_count = 1;
    plain = stage_begin(&t, old, stage_call(&t, "b", 1));
    CHECK_EQ(stage_wait(&t, stage_begin(&t, old, with_ack))->count, 0);
    CHECK_EQ(with_ack->part.result.ack_error, KAFKA_NOT_LEADER_OR_FOLLOWER);
    CHECK_EQ(stage_wait(&t, plain)->count, 0);
    CHECK_EQ(plain->part.result.error, KAFKA_NOT_LEADER_OR_FOLLOWER);
    trio_free(&t);
}

/* A different allocation fails in each fetch. */
TEST(share_partitions_lose_no_record_when_memory_runs_out)
{
    struct trio t = {.count = 1, .arena = arena};
    bool is_settled[200] = {false};

    stage_start(&t, NULL, PAIRS("weir.share.filter", "key exists", "weir.share.order", "key"));
    stage_produce(&t, (struct stage_batch){.count = 200, .keys = 2, .codec = CODEC_GZIP});
    CHECK(!stage_describe(&t).exists);
    for (uint64_t round = 1; round < 1000 && stage_describe(&t).lag != 0; round++) {
        struct stage_call *c = stage_call(&t, round % 2 == 0 ? "a" : "b", 2);

        (void)mem_fail_nth(round < 60 ? 1 + round / 2 : 0);
        stage_do(&t, c);
        (void)mem_fail_nth(0);
        stage_run_ms(&t, 1000); /* lets the group's state reload */
        for (int i = 0; i < c->count; i++) {
            CHECK(!is_settled[c->offsets[i]]);
            is_settled[c->offsets[i]] =
                stage_ack(&t, (const char *)c->call.member.at, c->offsets[i], c->offsets[i],
                          SHARE_ACK_ACCEPT) == KAFKA_NONE;
        }
    }
    for (size_t i = 0; i < COUNT_OF(is_settled); i++) {
        CHECK(is_settled[i]);
    }
    trio_free(&t);
}

TEST(share_leaders_wait_for_acknowledgements_before_they_shut_down)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, NULL, NULL);
    stage_produce(&t, (struct stage_batch){.count = 3});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 2, 10000), 0, 1);

    int old = stage_leader(&t);

    node_stop_begin(t.at[old].node);
    stage_run_ms(&t, 200);
    CHECK_EQ(stage_leader(&t), old);
    CHECK_EQ(stage_fetch(&t, "b", 1, 0)->count, 0);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);
    trio_stop(&t, old); /* shutdown does not wait forever for the other record */
    CHECK(sim_run_until(t.sim, has_live_leader, &t, TRIO_PATIENCE_US));
    CHECK_ACQUIRED(stage_fetch(&t, "b", 9, 2000), 1, 2);
    trio_free(&t);
}
