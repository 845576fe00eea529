/* tests/unit/share_receipt_test.c: receipts, stored locks of members, and purging, on simulated nodes. */
#include "broker/queues/share_receipt.h"

#include "base/expiry_clock.h"
#include "base/mem.h"
#include "schema/delete_records.h"
#include "tests/unit/share_receipt_stage.h"

#define LETTERS BYTES("dlq.jobs")
#define WITH_LETTERS                                                                              \
    "errors.deadletterqueue.topic.name", "dlq.jobs", "errors.deadletterqueue.copy.record.enable", \
        "true"

/* Loads the group's state, so that a receive without a wait finds what is there. */
__attribute__((noinline)) static void start(struct trio *t, const char *const *group)
{
    stage_start(t, QUEUE_TOPIC, group);
    CHECK_EQ(
        stage_admin(t, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE, .may_create = true})
            .summary.start_offset,
        0);
}

static int letter_count(struct trio *t)
{
    struct bytes values[8];

    return trio_read(t, 0, LETTERS, values, COUNT_OF(values));
}

TEST(share_receipts_hide_each_record_for_its_own_time_across_a_failover)
{
    struct trio t = {.count = 3, .arena = arena};

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 4});

    int64_t before_ms = stage_now_ms(&t);
    struct receive *first = receive(&t, 3, 60000), *again;

    CHECK_RECEIVED(first, 0, 1, 2);
    CHECK(first->first_received_ms[0] >= before_ms - 1 &&
          first->first_received_ms[0] <= stage_now_ms(&t));
    crash_leader(&t);
    CHECK_EQ(erase(&t, first->receipts[1]), SHARE_RECEIPT_DONE);
    CHECK_EQ(hide(&t, first->receipts[2], HOUR_MS), SHARE_RECEIPT_DONE);
    crash_leader(&t);
    CHECK_RECEIVED(receive(&t, 10, HOUR_MS), 3);
    CHECK_EQ(stage_describe(&t).depth.locked, 3);

    again = receive_new(&t, 10, HOUR_MS);
    again->c.call.wait_us = 100 * (uint64_t)SECOND_US;
    CHECK_ACQUIRED(stage_do(&t, &again->c), 0);
    CHECK(stage_now_ms(&t) >= before_ms + 60000 && stage_now_ms(&t) < before_ms + 60500);
    CHECK_EQ(again->receipts[0].delivery_count, 2);
    CHECK_EQ(again->first_received_ms[0], first->first_received_ms[0]);
    CHECK_EQ(erase(&t, first->receipts[1]), SHARE_RECEIPT_GONE);
    trio_free(&t);
}

TEST(share_receipts_that_are_outdated_delete_but_never_shorten_a_newer_one)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 2});

    struct receive *old = receive(&t, 2, 1000);

    stage_run_ms(&t, 1500);
    CHECK_EQ(erase(&t, old->receipts[1]), SHARE_RECEIPT_DONE);
    CHECK_EQ(hide(&t, old->receipts[0], 1000), SHARE_RECEIPT_DONE);
    CHECK_EQ(receive(&t, 2, 1000)->c.count, 0);
    stage_run_ms(&t, 1500);
    CHECK_RECEIVED(receive(&t, 2, 5000), 0);
    CHECK_EQ(hide(&t, old->receipts[0], 0), SHARE_RECEIPT_DONE);
    CHECK_EQ(use(&t, old->receipts[0], SHARE_RECEIPT_UNDO, 0), SHARE_RECEIPT_EXPIRED);
    CHECK_EQ(receive(&t, 2, 1000)->c.count, 0);
    CHECK_EQ(hide(&t, old->receipts[0], 10000), SHARE_RECEIPT_DONE);
    stage_run_ms(&t, 9000);
    CHECK_EQ(receive(&t, 2, 1000)->c.count, 0);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 2000), 0);
    CHECK_EQ(hide(&t, old->receipts[0], 1000), SHARE_RECEIPT_EXPIRED);
    CHECK_EQ(erase(&t, old->receipts[0]), SHARE_RECEIPT_DONE);
    CHECK_EQ(stage_describe(&t).lag, 0);
    trio_free(&t);
}

TEST(share_receipts_that_were_never_issued_change_nothing)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, QUEUE_TOPIC, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 3});
    CHECK_EQ(erase(&t, (struct share_receipt){.delivery_count = 1}), SHARE_RECEIPT_GONE);
    CHECK(!stage_describe(&t).exists);

    struct share_receipt good = receive(&t, 1, HOUR_MS)->receipts[0];

    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 0), 1);
    CHECK_EQ(erase(&t, (struct share_receipt){.offset = 1, .delivery_count = 1}),
             SHARE_RECEIPT_INVALID);
    CHECK_EQ(erase(&t, (struct share_receipt){.offset = 2, .delivery_count = 1}),
             SHARE_RECEIPT_GONE);
    CHECK_EQ(erase(&t, (struct share_receipt){.offset = INT64_MAX, .delivery_count = 1}),
             SHARE_RECEIPT_GONE);
    CHECK_EQ(erase(&t, (struct share_receipt){.offset = INT64_MIN, .delivery_count = 1}),
             SHARE_RECEIPT_INVALID);
    CHECK_EQ(erase(&t, (struct share_receipt){.delivery_count = 0}), SHARE_RECEIPT_INVALID);
    CHECK_EQ(erase(&t, (struct share_receipt){.delivery_count = 2}), SHARE_RECEIPT_INVALID);
    CHECK_EQ(erase(&t, (struct share_receipt){.state_epoch = 1, .delivery_count = 1}),
             SHARE_RECEIPT_GONE);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    CHECK_EQ(stage_ack(&t, "b", 0, 0, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    CHECK_EQ(hide(&t, good, SHARE_HIDE_MS_MAX), SHARE_RECEIPT_DONE);
    stage_run_ms(&t, 5000);
    CHECK_EQ(hide(&t, good, SHARE_HIDE_MS_MAX), SHARE_RECEIPT_TOO_LONG);
    CHECK_EQ(hide(&t, good, INT32_MAX), SHARE_RECEIPT_TOO_LONG);
    CHECK_EQ(stage_describe(&t).lag, 3);
    trio_free(&t);
}

TEST(share_receives_without_a_limit_or_a_time_get_the_record_every_time)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 2});
    for (int count = 1; count <= 30; count++) {
        struct receive *r = receive(&t, 10, count % 2 == 0 ? 0 : HOUR_MS);

        CHECK_RECEIVED(r, 0, 1);
        CHECK_EQ(r->receipts[1].delivery_count, count);
        CHECK_EQ(hide(&t, r->receipts[0], 0), SHARE_RECEIPT_DONE);
        CHECK_EQ(hide(&t, r->receipts[1], 0), SHARE_RECEIPT_DONE);
    }
    CHECK_EQ(use(&t, receive(&t, 1, HOUR_MS)->receipts[0], SHARE_RECEIPT_UNDO, 0),
             SHARE_RECEIPT_DONE);
    CHECK_EQ(receive(&t, 1, HOUR_MS)->receipts[0].delivery_count, 31);
    trio_free(&t);
}

TEST(share_receives_end_in_a_dead_letter_at_the_limit_but_not_at_expiry)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(WITH_LETTERS, "weir.share.attempts.max", "40", "weir.share.expired", "drop",
                    "weir.share.ttl.ms", "60000"));
    stage_create(&t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
    stage_produce(&t, (struct stage_batch){0});
    for (int count = 1; count <= 40; count++) {
        CHECK_RECEIVED(receive(&t, 1, 0), 0);
    }
    stage_produce(&t, (struct stage_batch){.count = 2});
    CHECK_RECEIVED(receive(&t, 1, 70000), 1);
    stage_run_ms(&t, 75000);
    CHECK_EQ(stage_describe(&t).lag, 0);
    CHECK_EQ(letter_count(&t), 1);
    trio_free(&t);
}

TEST(share_receipts_of_the_last_attempt_work_until_the_next_receive)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *last;

    start(&t, PAIRS(WITH_LETTERS, "weir.share.attempts.max", "1"));
    stage_create(&t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
    stage_produce(&t, (struct stage_batch){.count = 4});
    last = receive(&t, 4, 1000);
    stage_run_ms(&t, 5000);
    crash_leader(&t);
    CHECK_EQ(stage_describe(&t).depth.ready, 4);
    CHECK_EQ(erase(&t, last->receipts[0]), SHARE_RECEIPT_DONE);
    CHECK_EQ(hide(&t, last->receipts[3], 10000), SHARE_RECEIPT_DONE);
    CHECK_EQ(letter_count(&t), 0);
    CHECK_EQ(receive(&t, 1, 1000)->c.count, 0);
    CHECK_EQ(letter_count(&t), 2); /* the receive has waited for the dead letters */
    stage_run_ms(&t, 11000);
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 4);
    stage_run_ms(&t, 1000);
    CHECK_EQ(letter_count(&t), 3);
    check_invariants(&t);
    trio_free(&t);
}

TEST(share_receives_go_on_with_the_key_of_a_dead_letter_unless_it_cannot_be_written)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(WITH_LETTERS, FIFO, "weir.share.attempts.max", "1"));
    stage_produce(&t, (struct stage_batch){.count = 5, .key = "a"});
    CHECK_RECEIVED(receive(&t, 1, 0), 0);

    int64_t before_ms = stage_now_ms(&t);

    CHECK_EQ(receive(&t, 1, 0)->c.count, 0);
    CHECK(stage_now_ms(&t) < before_ms + 500);
    stage_create(&t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
    stage_run_ms(&t, 10000);
    CHECK_RECEIVED(receive(&t, 3, 0), 1, 2, 3);
    CHECK_RECEIVED(receive(&t, 3, HOUR_MS), 4);
    CHECK_EQ(letter_count(&t), 4);
    check_invariants(&t);
    trio_free(&t);
}

/* After a long shutdown, the clock for expiry goes on from the old time for some minutes, and then jumps. */
TEST(share_receipts_last_their_time_after_a_long_shutdown)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *r;

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){0});
    CHECK_RECEIVED(receive(&t, 1, HOUR_MS), 0);
    trio_stop(&t, 0);
    sim_node_wall_jump(t.at[0].machine, 20 * (int64_t)HOUR_MS);
    trio_up(&t, 0);
    stage_run_ms(&t, 500);
    stage_produce(&t, (struct stage_batch){0});
    r = receive(&t, 2, HOUR_MS);
    CHECK_RECEIVED(r, 0, 1);
    CHECK(r->first_received_ms[1] > stage_now_ms(&t) - 1000);
    stage_run_ms(&t, EXPIRY_FORWARD_HOLD_MS + 70000);
    CHECK_EQ(receive(&t, 2, 0)->c.count, 0);
    CHECK_EQ(hide(&t, r->receipts[0], HOUR_MS), SHARE_RECEIPT_DONE);
    trio_free(&t);
}

TEST(share_receipts_last_their_time_when_the_leaders_clock_steps)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){0});
    CHECK_RECEIVED(receive(&t, 1, 10000), 0);
    sim_node_wall_jump(t.at[0].machine, HOUR_MS / 2);
    CHECK_EQ(receive(&t, 1, 10000)->c.count, 0);
    sim_node_wall_jump(t.at[0].machine, -HOUR_MS * 3 / 4);
    stage_run_ms(&t, 10100);
    CHECK_RECEIVED(receive(&t, 1, 10000), 0);
    trio_free(&t);
}

TEST(share_locks_that_were_stored_by_a_clock_in_the_future_still_end)
{
    struct trio t = {.count = 1, .arena = arena};
    struct share_inflight inflight[2] = {0};

    start(&t, PAIRS(UNLIMITED, "weir.share.lock.ms", "200000"));
    stage_produce(&t, (struct stage_batch){.count = 2});
    sim_node_wall_jump(t.at[0].machine, 100 * (int64_t)HOUR_MS);
    stage_run_ms(&t, 1000);
    CHECK_RECEIVED(receive(&t, 1, 10000), 0);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 0), 1);
    sim_node_wall_jump(t.at[0].machine, -100 * (int64_t)HOUR_MS);
    crash_leader(&t);
    (void)stage_admin(&t, (struct share_admin){
                              .action = SHARE_ADMIN_LIST, .inflight = inflight, .inflight_max = 2});
    CHECK(inflight[0].remaining_ms > 8000 && inflight[0].remaining_ms <= 10002);
    CHECK(inflight[1].remaining_ms > 200000 && inflight[1].remaining_ms < SHARE_HIDE_MS_MAX + 2000);
    trio_free(&t);
}

TEST(share_receipts_do_not_reach_the_records_that_a_reset_brings_back)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *before, *after;

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 2});
    before = receive(&t, 2, HOUR_MS);
    CHECK_EQ(erase(&t, before->receipts[0]), SHARE_RECEIPT_DONE);
    CHECK_EQ(stage_admin(&t, (struct share_admin){.state_epoch = 1}).error, KAFKA_NONE);
    after = receive(&t, 2, HOUR_MS);
    CHECK_RECEIVED(after, 0, 1);
    crash_leader(&t);
    CHECK_EQ(erase(&t, before->receipts[0]), SHARE_RECEIPT_GONE);
    CHECK_EQ(hide(&t, before->receipts[1], 0), SHARE_RECEIPT_GONE);
    CHECK_EQ(erase(&t, after->receipts[0]), SHARE_RECEIPT_DONE);
    CHECK_EQ(stage_describe(&t).depth.locked, 1);
    trio_free(&t);
}

TEST(share_receives_take_runs_of_a_key_and_block_it_until_all_are_back)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *r;

    start(&t, PAIRS(UNLIMITED, FIFO));
    stage_produce(&t, (struct stage_batch){.count = 4, .key = "a"});
    stage_produce(&t, (struct stage_batch){.count = 2, .key = "b"});
    r = receive(&t, 3, HOUR_MS);
    CHECK_RECEIVED(r, 0, 1, 2);
    CHECK_RECEIVED(receive(&t, 10, HOUR_MS), 4, 5);
    CHECK_EQ(erase(&t, r->receipts[0]), SHARE_RECEIPT_DONE);
    CHECK_EQ(hide(&t, r->receipts[1], 0), SHARE_RECEIPT_DONE);
    CHECK_EQ(erase(&t, r->receipts[1]), SHARE_RECEIPT_EXPIRED);
    crash_leader(&t);
    CHECK_EQ(receive(&t, 10, HOUR_MS)->c.count, 0);
    CHECK_EQ(stage_fetch(&t, "a", 10, 0)->count, 0);
    CHECK_EQ(stage_describe(&t).depth.waiting, 2);
    CHECK_EQ(hide(&t, r->receipts[2], 0), SHARE_RECEIPT_DONE);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 10, 0), 1); /* a member gets one record of a key */
    CHECK_EQ(receive(&t, 10, HOUR_MS)->c.count, 0);
    CHECK_EQ(stage_ack(&t, "a", 1, 1, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_RECEIVED(receive(&t, 10, HOUR_MS), 2);
    CHECK_EQ(hide(&t, r->receipts[2], 1000), SHARE_RECEIPT_EXPIRED);
    check_invariants(&t);
    trio_free(&t);
}

TEST(share_receives_drain_a_long_backlog_of_one_key_in_full_runs)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(UNLIMITED, FIFO));
    stage_produce(&t, (struct stage_batch){.count = 100, .key = "a"});
    for (int64_t next = 0; next < 100;) {
        struct receive *r = receive(&t, 10, HOUR_MS);

        CHECK_EQ(r->c.count, 10);
        CHECK_EQ(receive(&t, 10, HOUR_MS)->c.count, 0);
        for (int i = 0; i < 10; i++) {
            CHECK_EQ(r->receipts[i].offset, next++);
            CHECK_EQ(erase(&t, r->receipts[i]), SHARE_RECEIPT_DONE);
        }
    }
    trio_free(&t);
}

TEST(share_receives_without_a_wait_still_wait_for_the_index)
{
    struct trio t = {.count = 1, .arena = arena};

    start(&t, PAIRS(UNLIMITED, FIFO));
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("weir.durability", "relaxed"));
    sim_disk_fault_add(sim_node_disk(t.at[0].machine),
                       &(struct sim_disk_fault){.op = SIM_DISK_ANY, .nth = 1, .slow_us = 300000});
    /* the record is indexed only after it is synced */
    stage_produce(&t, (struct stage_batch){.key = "a"});
    CHECK_RECEIVED(receive(&t, 1, HOUR_MS), 0);
    trio_free(&t);
}

TEST(share_receives_are_repeated_by_their_attempt_id_until_a_receipt_is_used)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *r;

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 2});
    stage_produce(&t, (struct stage_batch){.count = 20, .codec = CODEC_GZIP});
    CHECK_RECEIVED(receive_as(&t, "x", 3, 10000), 0, 1, 2);
    stage_run_ms(&t, 8000);
    crash_leader(&t);
    r = receive_as(&t, "x", 3, 10000);
    CHECK_RECEIVED(r, 0, 1, 2);
    CHECK_EQ(r->receipts[2].delivery_count, 1);
    stage_run_ms(&t, 8000);
    CHECK_EQ(stage_ack(&t, "x", 0, 0, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    CHECK_RECEIVED(receive_as(&t, "y", 2, HOUR_MS), 3, 4);
    CHECK_RECEIVED(receive_as(&t, "y", 1, HOUR_MS), 5);
    CHECK_EQ(hide(&t, r->receipts[0], HOUR_MS), SHARE_RECEIPT_DONE);
    crash_leader(&t);
    CHECK_RECEIVED(receive_as(&t, "x", 3, HOUR_MS), 6, 7, 8);
    stage_run_ms(&t, SHARE_ATTEMPT_MS + 1000);
    CHECK_RECEIVED(receive_as(&t, "x", 3, HOUR_MS), 1, 2, 9);
    trio_free(&t);
}

TEST(share_receives_are_not_repeated_once_their_records_are_deleted_from_the_log)
{
    struct trio t = {.count = 1, .arena = arena};
    struct delete_records_request_partition partition = {.offset = 2};
    struct delete_records_request_topic topic = {.name = JOBS, .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct delete_records_response out;
    struct receive *r;

    start(&t, PAIRS(UNLIMITED, FIFO));
    stage_produce(&t, (struct stage_batch){.count = 2, .key = "a"});
    stage_produce(&t, (struct stage_batch){.key = "a"});
    stage_produce(&t, (struct stage_batch){.key = "b"});
    r = receive_as(&t, "x", 2, 10000);
    CHECK_EQ(hide(&t, receive(&t, 1, 1000)->receipts[0], 0), SHARE_RECEIPT_DONE);
    CHECK_OK(trio_call(&t, 0, 0,
                       (struct broker_call){.api = API_DELETE_RECORDS, .in = &in, .out = &out}));
    CHECK_RECEIVED(receive_as(&t, "x", 2, HOUR_MS), 3);
    CHECK_EQ(erase(&t, r->receipts[1]), SHARE_RECEIPT_DONE);
    stage_run_ms(&t, 12000);
    CHECK_RECEIVED(receive(&t, 10, HOUR_MS), 2);
    check_invariants(&t);
    trio_free(&t);
}

TEST(share_receives_whose_commit_is_late_hide_nothing)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *r;

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 2});
    CHECK_RECEIVED(receive(&t, 1, HOUR_MS), 0);
    sim_disk_fault_add(
        sim_node_disk(t.at[0].machine),
        &(struct sim_disk_fault){.op = SIM_DISK_ANY, .nth = 1, .slow_us = 8 * (uint64_t)SECOND_US});
    r = receive_new(&t, 1, HOUR_MS);
    CHECK_EQ(stage_do(&t, &r->c)->part.result.error, KAFKA_REQUEST_TIMED_OUT);
    stage_run_ms(&t, 5000);
    r = receive(&t, 1, HOUR_MS);
    CHECK_RECEIVED(r, 1);
    CHECK_EQ(r->receipts[0].delivery_count, 1);
    trio_free(&t);
}

TEST(share_purge_drops_hidden_locked_and_delayed_records_while_receives_wait)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *old, *waiting;

    stage_start(&t, QUEUE_TOPIC, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){0});
    purge(&t); /* before the group has a state */
    stage_produce(&t, (struct stage_batch){.count = 2});
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-delay-ms", "5000")});
    old = receive(&t, 1, 5000);
    CHECK_RECEIVED(old, 1);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 0), 2);
    waiting = receive_new(&t, 10, HOUR_MS);
    waiting->c.call.wait_us = 100 * (uint64_t)SECOND_US;
    stage_begin(&t, 0, &waiting->c);
    stage_run_ms(&t, 2000);
    (void)mem_fail_nth(1);
    CHECK_EQ(try_purge(&t), KAFKA_STORAGE_ERROR);
    (void)mem_fail_nth(0);
    CHECK_EQ(stage_describe(&t).depth.scheduled, 1);
    purge(&t);
    CHECK_EQ(stage_describe(&t).depth.scheduled, 0);
    CHECK_EQ(hide(&t, old->receipts[0], 0), SHARE_RECEIPT_GONE);
    CHECK_EQ(stage_ack(&t, "a", 2, 2, SHARE_ACK_RELEASE), KAFKA_NONE);
    stage_run_ms(&t, 40000);
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_wait(&t, &waiting->c), 4);
    crash_leader(&t);
    CHECK_EQ(stage_describe(&t).lag, 1);
    trio_free(&t);
}

TEST(share_leaders_that_are_cut_off_confirm_no_receive_and_no_delete)
{
    struct trio t = {.count = 3, .arena = arena};
    struct stage_call *deletion;
    struct receive *r;

    start(&t, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){.count = 2});

    int old = stage_leader(&t);

    cut_off(&t, old);
    /* A newer leader may have issued this receipt. */
    deletion = use_new(&t, (struct share_receipt){.offset = 1, .delivery_count = 1},
                       SHARE_RECEIPT_DELETE, 0);
    CHECK(stage_wait(&t, stage_begin(&t, old, deletion))->part.result.ack_error != KAFKA_NONE);
    sim_net_heal_all(t.sim);
    stage_run_ms(&t, 10000);
    old = stage_leader(&t);
    CHECK_RECEIVED(receive(&t, 1, HOUR_MS), 0);
    cut_off(&t, old);
    r = receive_new(&t, 1, HOUR_MS);
    CHECK_EQ(stage_wait(&t, stage_begin(&t, old, &r->c))->count, 0);
    CHECK(r->c.part.result.error != KAFKA_NONE);
    trio_free(&t);
}

TEST(share_locks_of_members_are_stored_when_the_group_asks_for_it)
{
    struct trio t = {.count = 1, .arena = arena};
    struct share_inflight inflight[2] = {0};
    struct stage_call *closing;

    start(&t, PAIRS("weir.share.lock.ms", "200000", "share.partition.max.record.locks", "100"));
    stage_produce(&t, (struct stage_batch){.count = 101});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 3, 0), 0, 1, 2);
    CHECK_EQ(stage_fetch(&t, "b", 200, 0)->count, 97);
    trio_down(&t, 0);
    trio_up(&t, 0);
    stage_run_ms(&t, 100);
    CHECK_EQ(stage_ack(&t, "b", 0, 0, SHARE_ACK_ACCEPT), KAFKA_INVALID_RECORD_STATE);
    CHECK_EQ(stage_fetch(&t, "c", 9, 0)->count, 0);
    CHECK_EQ(stage_ack(&t, "b", 3, 99, SHARE_ACK_ACCEPT), KAFKA_NONE);
    stage_run_ms(&t, 150000);
    CHECK_EQ(stage_ack(&t, "a", 1, 2, SHARE_ACK_RENEW), KAFKA_NONE);
    crash_leader(&t);
    stage_run_ms(&t, 60000);
    (void)stage_admin(&t, (struct share_admin){.action = SHARE_ADMIN_LIST,
                                               .start_offset = 1,
                                               .inflight = inflight,
                                               .inflight_max = 2});
    CHECK(inflight[0].state == SHARE_RECORD_LOCKED && strcmp(inflight[0].member, "a") == 0);
    CHECK(inflight[0].remaining_ms > 130000 && inflight[0].remaining_ms < 140000);
    CHECK_ACQUIRED(stage_fetch(&t, "c", 9, 0), 0, 100);
    closing = stage_call(&t, "a", 0);
    closing->part.request.release = true;
    CHECK_EQ(stage_do(&t, closing)->part.result.ack_error, KAFKA_NONE);
    CHECK_ACQUIRED(stage_fetch(&t, "c", 9, 0), 1, 2);
    trio_free(&t);
}

TEST(share_fetches_send_their_stored_locks_even_if_their_acknowledgement_is_late)
{
    struct trio t = {.count = 3, .arena = arena};
    struct stage_call *c;

    start(&t, PAIRS("weir.share.lock.ms", "200000"));
    stage_produce(&t, (struct stage_batch){0});
    stage_produce(&t, (struct stage_batch){.headers = PAIRS("weir-delay-ms", "4000")});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 0), 0);
    for (int node = 0; node < t.count; node++) {
        for (int core = 0; core < TRIO_CORES; core++) {
            sim_disk_fault_add(sim_node_disk(t.at[node].machine),
                               &(struct sim_disk_fault){.op = SIM_DISK_ANY,
                                                        .nth = 1 + (uint64_t)core,
                                                        .slow_us = 3000000});
        }
    }
    c = stage_call(&t, "a", 1);
    c->type = SHARE_ACK_ACCEPT;
    c->ack = (struct share_ack){0, 0, &c->type, 1};
    c->part.request.acks = &c->ack;
    c->part.request.ack_count = 1;
    c->call.wait_us = 10 * (uint64_t)SECOND_US;
    CHECK_EQ(stage_do(&t, c)->part.result.ack_error, KAFKA_REQUEST_TIMED_OUT);
    CHECK_EQ(c->part.result.error, KAFKA_NONE);
    CHECK_ACQUIRED(c, 1);
    trio_free(&t);
}

TEST(share_acknowledgements_of_stored_locks_load_the_state_of_a_plain_topic)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS("weir.share.lock.ms", "200000"));
    stage_produce(&t, (struct stage_batch){0});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    crash_leader(&t);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_EQ(stage_describe(&t).lag, 0);
    trio_free(&t);
}

TEST(share_receipts_and_their_settings_are_refused_until_all_nodes_know_them)
{
    static const char *const settings[][2] = {{"weir.share.lock.ms", "200000"},
                                              {"weir.share.attempts.max", "9"},
                                              {"weir.share.expired", "drop"}};
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "3")};

    start(&t, NULL);
    CHECK_EQ(stage_do(&t, &receive_new(&t, 1, 0)->c)->part.result.error, KAFKA_UNSUPPORTED_VERSION);
    CHECK_EQ(stage_do(&t, use_new(&t, (struct share_receipt){0}, SHARE_RECEIPT_DELETE, 0))
                 ->part.result.ack_error,
             KAFKA_UNSUPPORTED_VERSION);
    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        struct incremental_alter_configs_request_config config = {
            .name = bytes_of(settings[i][0]), .value = bytes_of(settings[i][1])};
        struct incremental_alter_configs_request_resource resource = {
            .resource_type = RESOURCE_GROUP, .resource_name = GROUP, .configs = {&config, 1}};
        struct incremental_alter_configs_request in = {.resources = {&resource, 1}};
        struct incremental_alter_configs_response out;

        CHECK_OK(trio_call(
            &t, 0, 0,
            (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
        CHECK_EQ(out.responses.at[0].error_code, KAFKA_INVALID_CONFIG);
    }
    trio_free(&t);
}

TEST(share_receipts_stop_at_their_limit_and_all_come_back_after_a_restart)
{
    struct trio t = {.count = 1, .arena = arena};
    struct receive *full;

    start(&t, PAIRS(UNLIMITED));
    for (int i = 0; i <= SHARE_RECEIPTS_MAX / 10000; i++) {
        stage_produce(&t, (struct stage_batch){.count = 10000});
    }
    for (int i = 0; i < SHARE_RECEIPTS_MAX / 1000; i++) {
        CHECK_EQ(receive(&t, 1000, 60000)->c.count, 1000);
    }
    full = receive(&t, 1, 0);
    CHECK(full->c.count == 0 && full->c.part.result.has_most_receipts);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 0), SHARE_RECEIPTS_MAX);
    crash_leader(&t);
    CHECK_EQ(stage_describe(&t).depth.locked, SHARE_RECEIPTS_MAX);
    stage_run_ms(&t, 61000);
    CHECK_EQ(stage_describe(&t).depth.ready, SHARE_RECEIPTS_MAX + 10000);
    trio_free(&t);
}

/* A different allocation fails in each receive. */
TEST(share_receipts_lose_no_record_when_memory_runs_out)
{
    struct trio t = {.count = 1, .arena = arena};
    bool is_deleted[150] = {false};

    start(&t, PAIRS(UNLIMITED, FIFO));
    stage_produce(&t, (struct stage_batch){.count = COUNT_OF(is_deleted), .keys = 2});
    for (uint64_t round = 1; round < 500 && stage_describe(&t).lag != 0; round++) {
        struct receive *r = receive_new(&t, 3, 1500);

        r->c.call.receive.attempt_id = BYTES("x");
        (void)mem_fail_nth(round < 60 ? 1 + round / 2 : 0);
        stage_do(&t, &r->c);
        (void)mem_fail_nth(0);
        stage_run_ms(&t, 1000); /* lets the group's state reload */
        for (int i = 0; i < r->c.count; i++) {
            CHECK(!is_deleted[r->c.offsets[i]]);
            is_deleted[r->c.offsets[i]] = erase(&t, r->receipts[i]) == SHARE_RECEIPT_DONE;
        }
    }
    for (size_t i = 0; i < COUNT_OF(is_deleted); i++) {
        CHECK(is_deleted[i]);
    }
    trio_free(&t);
}
