/* tests/unit/sqs_send_test.c: sends are gathered into batches, fail one by one, and are stored once whatever fails. */
#include "broker/core/node.h"
#include "broker/sqs/route/router.h"
#include "tests/unit/sqs_route_stage.h"

static const struct route_client here = {0};

static struct route_send *start_one(struct trio *t, struct route_client from, const char *body)
{
    return route_send_start(t, from, &(struct route_message){.body = body}, 1);
}

static const struct partition *leading_replica(const struct trio *t)
{
    const struct uuid *id = &stage_topic(t, JOBS)->id;
    struct node *n = t->at[stage_leader(t)].node;

    return partition_find(node_core(n, core_of_partition(n, id, 0)), id, 0);
}

TEST(sqs_sends_of_one_iteration_share_a_batch_and_keep_their_order)
{
    enum { SENDS = 200, BYTES_EACH_MAX = 16 };
    struct trio t = {.count = 1, .arena = arena};
    struct route_send *sends[SENDS];
    struct bytes values[SENDS];

    stage_start(&t, NULL, NULL);
    for (int i = 0; i < SENDS; i++) {
        sends[i] = start_one(&t, here, route_number(&t, i));
    }
    route_await(&t, &sends[SENDS - 1]->ended);
    CHECK_EQ(trio_read(&t, 0, JOBS, values, SENDS), SENDS);
    for (int i = 0; i < SENDS; i++) {
        CHECK(sends[i]->ended && bytes_equal(values[i], bytes_of(route_number(&t, i))));
        CHECK_EQ(sends[i]->entries[0].offset, i);
    }
    CHECK(leading_replica(&t)->appended_bytes < (uint64_t)SENDS * BYTES_EACH_MAX);
    trio_free(&t);
}

TEST(sqs_send_fails_only_the_records_that_the_topic_refuses)
{
    struct trio t = {.count = 1, .arena = arena};
    const struct route_message messages[] = {
        {.body = "a"},        {.body = "bad", .headers = PAIRS("weir-priority", "high")},
        {.body_bytes = 3000}, {.body_bytes = 1200},
        {.body_bytes = 1200}, {.body = "b"}};
    const enum kafka_error errors[COUNT_OF(messages)] = {KAFKA_NONE, KAFKA_INVALID_RECORD,
                                                         KAFKA_MESSAGE_TOO_LARGE};
    const int64_t offsets[] = {0, -1, -1, 1, 2, 3};

    stage_start(&t, PAIRS("weir.queue", "true", "max.message.bytes", "2000"), NULL);

    struct route_send *s = route_send_start(&t, here, messages, COUNT_OF(messages));

    route_await(&t, &s->ended);
    for (size_t i = 0; i < COUNT_OF(messages); i++) {
        CHECK_EQ(s->entries[i].error, errors[i]);
        CHECK_EQ(s->entries[i].offset, offsets[i]);
    }
    CHECK_EQ(route_send(&t, here, messages[2])->error, KAFKA_MESSAGE_TOO_LARGE);
    CHECK_EQ(route_send(&t, (struct route_client){.topic = "missing"}, messages[0])->error,
             KAFKA_UNKNOWN_TOPIC_ID);
    trio_free(&t);
}

static bool has_appended(void *context)
{
    return plog_end(leading_replica(context)->log) > 1;
}

static bool has_record(void *context)
{
    return partition_high_watermark(leading_replica(context)) > 1;
}

TEST(sqs_send_is_stored_once_if_the_leader_dies_before_it_responds)
{
    struct trio t = {.count = 3, .arena = arena};
    struct bytes values[4];

    stage_start(&t, NULL, NULL);

    int leader = stage_leader(&t);
    const struct route_client other = {.node = (leader + 1) % t.count};

    CHECK_EQ(route_send(&t, other, (struct route_message){.body = "first"})->error, KAFKA_NONE);

    struct route_send *s = start_one(&t, other, "second");

    CHECK(sim_run_until(t.sim, has_appended, &t, TRIO_PATIENCE_US));
    sim_net_cut_both(t.at[leader].machine, t.at[other.node].machine); /* no response gets out */
    CHECK(sim_run_until(t.sim, has_record, &t, TRIO_PATIENCE_US));
    trio_down(&t, leader);
    route_await(&t, &s->ended);
    CHECK(node_core(t.at[other.node].node, 0)->stats.sqs_retries > 0);
    CHECK_EQ(s->entries[0].error, KAFKA_NONE);
    CHECK_EQ(s->entries[0].offset, 1);
    CHECK_EQ(trio_read(&t, other.node, JOBS, values, COUNT_OF(values)), 2);
    trio_free(&t);
}

TEST(sqs_sends_fail_in_time_without_a_majority_and_work_again_with_one)
{
    struct trio t = {.count = 3, .arena = arena};

    stage_start(&t, NULL, NULL);

    int controller = image_controller_id(trio_image(&t, 0));
    const struct route_client left = {.node = (controller + 1) % t.count};

    CHECK_EQ(route_send(&t, left, (struct route_message){.body = "a"})->error, KAFKA_NONE);
    trio_down(&t, controller);
    trio_down(&t, (controller + 2) % t.count);

    uint64_t start_us = sim_now(t.sim);
    struct route_send *first = start_one(&t, left, "b");
    struct route_send *without_producer =
        start_one(&t, (struct route_client){.node = left.node, .core = 1}, "c");

    stage_run_ms(&t, 3000);

    struct route_send *later = start_one(&t, left, "d");

    route_await(&t, &first->ended);
    CHECK(later->ended && kafka_error_info(later->entries[0].error)->retriable);
    route_await(&t, &without_producer->ended);
    CHECK(kafka_error_info(first->entries[0].error)->retriable);
    CHECK_EQ(without_producer->entries[0].error, KAFKA_REQUEST_TIMED_OUT);
    CHECK(sim_now(t.sim) - start_us < 2 * (uint64_t)QUEUE_OP_US);
    trio_up(&t, controller);
    CHECK_EQ(route_send(&t, left, (struct route_message){.body = "e"})->error, KAFKA_NONE);
    trio_free(&t);
}

TEST(sqs_send_that_is_cancelled_is_forgotten_and_idle_streams_are_freed)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, NULL);

    struct route_send *s = start_one(&t, here, "cancelled");
    struct core *c = trio_enter(&t, 0, 0);

    queue_send_end(&s->op);
    trio_leave(c);
    for (int round = 0; round < 3; round++) {
        stage_run_ms(&t, 10000);
        CHECK_EQ(c->sqs_router->streams.len, 0);
        CHECK_EQ(c->sqs_router->send_bytes, 0);
        CHECK_EQ(c->sqs_router->spare_producer_count, round > 0);
        CHECK_EQ(route_send(&t, here, (struct route_message){.body = "a"})->offset, round);
    }
    CHECK(!s->ended);
    trio_free(&t);
}

TEST(sqs_sends_use_all_partitions_unless_they_have_an_id)
{
    enum { PARTITIONS = 3, SENDS = 60 };
    struct trio t = {.count = 1, .arena = arena};
    unsigned used = 0;

    stage_start(&t, NULL, NULL);
    route_add_partitions(&t, PARTITIONS);
    for (int i = 0; i < SENDS; i++) {
        const struct route_message ordered = {.body = "b",
                                              .key = route_number(&t, i),
                                              .headers = PAIRS("weir-id", route_number(&t, i))};

        used |= 1U << route_send(&t, here, (struct route_message){.body = "a"})->partition;
        CHECK_EQ(route_send(&t, here, ordered)->partition, 0);
    }
    CHECK_EQ(used, (1U << PARTITIONS) - 1);
    trio_free(&t);
}

TEST(sqs_send_is_authorized_for_each_user_of_a_core)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings = PAIRS("authorizer.class.name",
                                       "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                                       "super.users", "User:root")};
    const struct caller root = {.principal = BYTES("User:root")};
    const struct caller eve = {.principal = BYTES("User:eve"), .checks = CALLER_DENIED_BY_DEFAULT};

    stage_start(&t, NULL, NULL);

    struct route_send *allowed = start_one(&t, (struct route_client){.caller = &root}, "a");
    struct route_send *denied = start_one(&t, (struct route_client){.caller = &eve}, "b");

    route_await(&t, &allowed->ended);
    route_await(&t, &denied->ended);
    CHECK_EQ(allowed->entries[0].error, KAFKA_NONE);
    CHECK_EQ(denied->entries[0].error, KAFKA_TOPIC_AUTHORIZATION_FAILED);
    trio_free(&t);
}

static enum kafka_error send_with_id(struct trio *t, int id)
{
    const struct route_message m = {
        .body = route_number(t, id), .key = "g", .headers = PAIRS("weir-id", route_number(t, id))};
    enum kafka_error error = route_send(t, (struct route_client){.topic = "a.fifo"}, m)->error;

    stage_run_ms(t, 10);
    return error;
}

TEST(sqs_fifo_queue_holds_senders_back_instead_of_forgetting_an_id)
{
    enum { IDS_MAX = 4, IDS = QUEUE_RECEIVE_MESSAGES_MAX - 1 };
    struct trio t = {.count = 1, .arena = arena};
    const struct route_client fifo = {.topic = "a.fifo"};
    struct route_message messages[IDS + 1];

    trio_start(&t);
    route_alter(&t, "CreateQueue", "a.fifo", PAIRS("FifoQueue", "true"));
    stage_configure(&t, RESOURCE_TOPIC, BYTES("a.fifo"), PAIRS("weir.queue.dedup.max", "4"));
    /* One batch passes the limit, and its last record repeats its first. */
    for (int i = 0; i <= IDS; i++) {
        const char **headers = ARENA_ARRAY(arena, const char *, 3);

        headers[0] = "weir-id";
        headers[1] = route_number(&t, i % IDS);
        messages[i] = (struct route_message){.body = "a", .key = "g", .headers = headers};
    }
    route_await(&t, &route_send_start(&t, fifo, messages, IDS + 1)->ended);
    route_check_counts(&t, fifo, (struct queue_counts){.visible = IDS});
    CHECK_EQ(send_with_id(&t, 0), KAFKA_THROTTLING_QUOTA_EXCEEDED);

    trio_down(&t, 0);
    trio_up(&t, 0);
    stage_run_ms(&t, 280 * INT64_C(1000));
    CHECK_EQ(send_with_id(&t, 0), KAFKA_THROTTLING_QUOTA_EXCEEDED);
    stage_run_ms(&t, 30 * INT64_C(1000));
    for (int i = 0; i < IDS_MAX; i++) {
        CHECK_EQ(send_with_id(&t, i), KAFKA_NONE);
    }
    CHECK_EQ(send_with_id(&t, IDS_MAX), KAFKA_THROTTLING_QUOTA_EXCEEDED);
    route_check_counts(&t, fifo, (struct queue_counts){.visible = IDS + IDS_MAX});
    trio_free(&t);
}
