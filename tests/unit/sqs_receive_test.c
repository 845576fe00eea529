/* tests/unit/sqs_receive_test.c: receives, long polls, receipts, counts and purges through any node, with rights and quotas. */
#include "broker/core/node.h"
#include "broker/sqs/route/routed_call.h"
#include "protocol/acl.h"
#include "schema/alter_client_quotas.h"
#include "schema/create_acls.h"
#include "schema/delete_acls.h"
#include "tests/unit/sqs_route_stage.h"

enum { LONG_POLL_MS = 20 * 1000, HOUR_MS = 60 * 60 * 1000 };

static const struct route_client here = {0};
static const struct route_wish now = {0}, long_poll = {.wait_ms = LONG_POLL_MS};

static void send_one(struct trio *t, struct route_client from, const char *body)
{
    CHECK_EQ(route_send(t, from, (struct route_message){.body = body})->error, KAFKA_NONE);
}

static struct core *core_of(const struct trio *t, struct route_client from)
{
    return node_core(t->at[from.node].node, from.core);
}

static struct route_client follower(const struct trio *t, int distance)
{
    return (struct route_client){.node = (stage_leader(t) + distance) % t->count};
}

static int count_ended(struct route_receive *const *polls, int count)
{
    int ended = 0;

    for (int i = 0; i < count; i++) {
        ended += polls[i]->ended;
    }
    return ended;
}

TEST(sqs_receipts_work_through_every_node_and_after_a_failover)
{
    struct trio t = {.count = 3, .arena = arena};

    route_start(&t);

    const struct route_client leader = follower(&t, 0), a = follower(&t, 1), b = follower(&t, 2);
    const struct route_message delayed = {.body = "late",
                                          .headers = PAIRS("weir-delay-ms", "900000")};

    route_check_counts(&t, a, (struct queue_counts){0});
    send_one(&t, a, "first");
    send_one(&t, b, "second");
    CHECK_EQ(route_send(&t, leader, delayed)->error, KAFKA_NONE);

    const struct queue_message *m = route_only(route_receive(&t, b, now), "first");
    struct queue_settle_entry entries[] = {{.receipt = m->receipt, .visibility_ms = HOUR_MS},
                                           {.receipt = {.partition = 7}},
                                           {.receipt = {.receive_count = 5}},
                                           {.receipt = m->receipt, .visibility_ms = 12 * HOUR_MS}};

    CHECK_EQ(m->receipt.receive_count, 1);
    CHECK(m->timestamp_ms > 0 && m->first_receive_ms >= m->timestamp_ms);
    trio_down(&t, leader.node);
    stage_run_ms(&t, 10000);
    route_settle(&t, a, QUEUE_CHANGE_VISIBILITY, entries, COUNT_OF(entries));
    CHECK(entries[0].error == KAFKA_NONE && entries[0].outcome == QUEUE_SETTLED);
    CHECK(entries[1].error == KAFKA_NONE && entries[1].outcome == QUEUE_RECEIPT_UNKNOWN);
    CHECK(entries[2].error == KAFKA_NONE && entries[2].outcome == QUEUE_RECEIPT_UNKNOWN);
    CHECK(entries[3].error == KAFKA_NONE && entries[3].outcome == QUEUE_HIDDEN_TOO_LONG);
    route_check_counts(&t, b, (struct queue_counts){.visible = 1, .in_flight = 1, .delayed = 1});

    for (int repeat = 0; repeat < 2; repeat++) {
        route_settle(&t, b, QUEUE_DELETE, entries, 1);
        CHECK(entries[0].error == KAFKA_NONE && entries[0].outcome == QUEUE_SETTLED);
    }
    route_settle(&t, b, QUEUE_CHANGE_VISIBILITY, entries, 1);
    CHECK_EQ(entries[0].outcome, QUEUE_NOT_IN_FLIGHT);
    route_settle(&t, b, QUEUE_DELETE, &entries[1], 1);
    CHECK_EQ(entries[1].outcome, QUEUE_RECEIPT_UNKNOWN);
    CHECK_EQ(route_admin(&t, a, QUEUE_PURGE)->error, KAFKA_NONE);
    route_check_counts(&t, b, (struct queue_counts){0});
    trio_free(&t);
}

TEST(sqs_receive_reads_its_part_of_a_compressed_batch)
{
    enum { RECORDS = 14, VALUE_BYTES = 20000 };
    struct trio t = {.count = 1, .arena = arena};

    route_start(&t);
    stage_produce(&t, (struct stage_batch){.count = RECORDS,
                                           .keys = RECORDS,
                                           .value_bytes = VALUE_BYTES,
                                           .codec = CODEC_ZSTD});
    for (int at = 0; at < RECORDS;) {
        const struct route_receive *r =
            route_receive(&t, here, (struct route_wish){.max = at == 0 ? 2 : 10});

        CHECK(r->op.count > 0);
        for (int i = 0; i < r->op.count; i++, at++) {
            CHECK(bytes_equal(r->messages[i].record.key, bytes_of(route_number(&t, at))));
            CHECK_EQ(r->messages[i].record.value.len, VALUE_BYTES);
            CHECK_EQ(r->messages[i].receipt.offset, at);
        }
    }
    trio_free(&t);
}

TEST(sqs_long_polls_share_one_watch_and_each_get_one_message)
{
    enum { POLLS = ROUTED_CALLS_MAX + 100, BURST = POLLS - 2 };
    struct trio t = {.count = 3, .arena = arena};
    struct route_receive **polls = ARENA_ARRAY(arena, struct route_receive *, POLLS);
    bool *seen = ARENA_ARRAY(arena, bool, POLLS);

    route_start(&t);

    const struct route_client from = follower(&t, 1);
    const struct core *c = core_of(&t, from);

    CHECK_EQ(route_receive(&t, from, now)->op.count, 0);
    for (int i = 0; i < POLLS; i++) {
        polls[i] = route_receive_start(&t, from, long_poll);
    }
    CHECK_EQ(c->sqs_router->calls_in_flight, ROUTED_CALLS_MAX);
    stage_run_ms(&t, 1000);
    CHECK_EQ(c->stats.sqs_waiting_receives, POLLS);
    CHECK_EQ(c->sqs_router->single_watches.len + c->sqs_router->group_watches.len, 1);
    CHECK_EQ(c->sqs_router->calls_in_flight, 0);

    send_one(&t, from, "one");
    stage_run_ms(&t, 50);
    CHECK_EQ(count_ended(polls, POLLS), 1);
    route_only(polls[0], "one");

    stage_produce(&t, (struct stage_batch){.count = BURST});
    stage_run_ms(&t, 500);
    CHECK_EQ(count_ended(polls, POLLS), 1 + BURST);
    stage_run_ms(&t, LONG_POLL_MS);
    for (int i = 0; i < POLLS; i++) {
        CHECK(polls[i]->ended && polls[i]->op.error == KAFKA_NONE);
        if (polls[i]->op.count > 0) {
            CHECK(!seen[polls[i]->messages[0].receipt.offset]);
            seen[polls[i]->messages[0].receipt.offset] = true;
        }
    }
    stage_run_ms(&t, LONG_POLL_MS);
    CHECK_EQ(c->sqs_router->polled_queues.len, 0);
    CHECK_EQ(c->stats.sqs_waiting_receives, 0);
    trio_free(&t);
}

static bool has_call_in_flight(void *core)
{
    return ((const struct core *)core)->sqs_router->calls_in_flight > 0;
}

TEST(sqs_receive_that_is_cancelled_takes_nothing)
{
    struct trio t = {.count = 3, .arena = arena};

    route_start(&t);

    const struct route_client from = follower(&t, 1), sender = follower(&t, 2);
    struct route_receive *r = route_receive_start(&t, from, long_poll);

    stage_run_ms(&t, 3000);
    route_cancel(&t, from, r);
    send_one(&t, sender, "while it waits");
    stage_run_ms(&t, 100);
    CHECK_EQ(route_only(route_receive(&t, from, now), "while it waits")->receipt.receive_count, 1);

    r = route_receive_start(&t, from, long_poll);
    stage_run_ms(&t, 100);
    route_send_start(&t, sender, &(struct route_message){.body = "while it takes"}, 1);
    CHECK(sim_run_until(t.sim, has_call_in_flight, core_of(&t, from), TRIO_PATIENCE_US));
    route_cancel(&t, from, r);
    CHECK_EQ(core_of(&t, from)->sqs_router->abandoned_takes.len, 1);
    stage_run_ms(&t, 200);
    CHECK_EQ(core_of(&t, from)->sqs_router->abandoned_takes.len, 0);
    CHECK_EQ(route_only(route_receive(&t, from, now), "while it takes")->receipt.receive_count, 1);

    /* The node is torn down while a cancelled receive is still in flight. */
    route_cancel(&t, from, route_receive_start(&t, from, now));
    trio_free(&t);
}

TEST(sqs_long_poll_follows_the_leader_and_ends_with_its_queue_or_node)
{
    struct trio t = {.count = 3, .arena = arena};

    route_start(&t);

    int leader = stage_leader(&t);
    const struct route_client from = follower(&t, 1);
    struct route_receive *r = route_receive_start(&t, from, long_poll);

    stage_run_ms(&t, 3000);
    trio_down(&t, leader);
    send_one(&t, from, "after the failover");
    route_await(&t, &r->ended);
    route_only(r, "after the failover");
    trio_up(&t, leader);
    stage_run_ms(&t, 5000);

    r = route_receive_start(&t, from, long_poll);
    stage_run_ms(&t, 100);
    trio_stop(&t, from.node);
    CHECK(r->ended && r->op.error == KAFKA_NONE && r->op.count == 0);
    trio_up(&t, from.node);
    stage_run_ms(&t, 5000);

    r = route_receive_start(&t, from, long_poll);
    route_alter(&t, "DeleteQueue", "jobs", NULL);
    CHECK(r->ended && r->op.error == KAFKA_UNKNOWN_TOPIC_ID);

    struct queue_settle_entry entry = {0};

    route_settle(&t, from, QUEUE_DELETE, &entry, 1);
    CHECK_EQ(entry.error, KAFKA_UNKNOWN_TOPIC_ID);
    CHECK_EQ(route_receive(&t, from, now)->op.error, KAFKA_UNKNOWN_TOPIC_ID);
    CHECK_EQ(route_admin(&t, from, QUEUE_COUNT)->error, KAFKA_UNKNOWN_TOPIC_ID);
    trio_free(&t);
}

TEST(sqs_long_polls_of_many_queues_share_requests)
{
    enum { QUEUES = 200 };
    struct trio t = {.count = 1, .arena = arena};
    struct route_receive *polls[QUEUES];

    trio_start(&t);
    for (int i = 0; i < QUEUES; i++) {
        route_alter(&t, "CreateQueue", route_number(&t, i), NULL);
    }
    for (int i = 0; i < QUEUES; i++) {
        polls[i] = route_receive_start(&t, (struct route_client){.topic = route_number(&t, i)},
                                       (struct route_wish){.wait_ms = 3 * (int64_t)LONG_POLL_MS});
    }
    stage_run_ms(&t, 2 * (int64_t)LONG_POLL_MS + 5000);

    const struct sqs_router *r = core_of(&t, here)->sqs_router;

    CHECK(r->single_watches.len == 0 && r->group_watches.len < QUEUES / 10);
    for (int i = 0; i < QUEUES; i += 9) {
        send_one(&t, (struct route_client){.topic = route_number(&t, i)}, "a");
        stage_run_ms(&t, 100);
        route_only(polls[i], "a");
    }
    for (int i = 0; i < QUEUES; i++) {
        CHECK_EQ(polls[i]->ended, i % 9 == 0);
        route_cancel(&t, here, polls[i]);
    }
    trio_free(&t);
}

TEST(sqs_operations_cover_partitions_that_are_added_later)
{
    enum { PARTITIONS = 4, MESSAGES = QUEUE_SETTLE_ENTRIES_MAX };
    struct trio t = {.count = 3, .arena = arena};
    struct route_receive *polls[MESSAGES];
    struct queue_settle_entry entries[MESSAGES];

    route_start(&t);
    for (int i = 0; i < MESSAGES; i++) {
        polls[i] = route_receive_start(&t, here, long_poll);
    }
    stage_run_ms(&t, 1000);
    route_add_partitions(&t, PARTITIONS);
    for (int i = 0; i < 2 * MESSAGES; i++) {
        send_one(&t, (struct route_client){.node = 1}, "a");
    }
    stage_run_ms(&t, 2000);
    route_check_counts(&t, here, (struct queue_counts){.visible = MESSAGES, .in_flight = MESSAGES});
    for (int i = 0; i < MESSAGES; i++) {
        entries[i] = (struct queue_settle_entry){.receipt = route_only(polls[i], "a")->receipt};
    }
    route_settle(&t, here, QUEUE_DELETE, entries, MESSAGES);
    for (int i = 0; i < MESSAGES; i++) {
        CHECK(entries[i].error == KAFKA_NONE && entries[i].outcome == QUEUE_SETTLED);
        route_only(route_receive(&t, here, now), "a");
    }
    CHECK_EQ(route_receive(&t, here, now)->op.count, 0);
    route_check_counts(&t, here, (struct queue_counts){.in_flight = MESSAGES});
    CHECK_EQ(route_admin(&t, here, QUEUE_PURGE)->error, KAFKA_NONE);
    route_check_counts(&t, here, (struct queue_counts){0});
    trio_free(&t);
}

/* ---- rights and quotas ---- */

static const struct caller ann = {.principal = BYTES("User:ann"),
                                  .checks = CALLER_DENIED_BY_DEFAULT};

static void allow(struct trio *t, enum acl_operation operation, enum acl_resource type,
                  const char *name)
{
    struct create_acls_request in = {.creations = create_acls_request_creations_new(t->arena, 1)};
    struct create_acls_response out;

    in.creations.at[0].resource_type = (int8_t)type;
    in.creations.at[0].resource_name = bytes_of(name);
    in.creations.at[0].resource_pattern_type = ACL_LITERAL;
    in.creations.at[0].principal = ann.principal;
    in.creations.at[0].host = BYTES("*");
    in.creations.at[0].operation = (int8_t)operation;
    in.creations.at[0].permission_type = ACL_ALLOW;
    CHECK_OK(trio_call(t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_CREATE_ACLS, .in = &in, .out = &out}));
    CHECK_EQ(out.results.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 100);
}

static void revoke_reading(struct trio *t)
{
    struct delete_acls_request_filter filter = {.resource_type_filter = ACL_TOPIC,
                                                .pattern_type_filter = ACL_LITERAL,
                                                .operation = ACL_READ,
                                                .permission_type = ACL_ALLOW};
    const struct delete_acls_request in = {.filters = {&filter, 1}};
    struct delete_acls_response out;

    CHECK_OK(trio_call(t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_DELETE_ACLS, .in = &in, .out = &out}));
    CHECK_EQ(out.filter_results.at[0].matching_acls.len, 1);
    stage_run_ms(t, 100);
}

TEST(sqs_operations_are_authorized_on_the_leader_also_after_a_wait)
{
    struct trio t = {.count = 3,
                     .arena = arena,
                     .settings = PAIRS("authorizer.class.name",
                                       "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                                       "super.users", "User:ANONYMOUS")};
    struct queue_settle_entry entry = {0};

    route_start(&t);

    const struct route_client node = follower(&t, 1), user = {.node = node.node, .caller = &ann};
    struct route_receive *other = route_receive_start(&t, node, long_poll);

    stage_run_ms(&t, 3000);
    CHECK_EQ(route_receive(&t, user, long_poll)->op.error, KAFKA_TOPIC_AUTHORIZATION_FAILED);
    CHECK_EQ(route_admin(&t, user, QUEUE_COUNT)->error, KAFKA_TOPIC_AUTHORIZATION_FAILED);
    allow(&t, ACL_READ, ACL_TOPIC, "jobs");
    allow(&t, ACL_DESCRIBE, ACL_GROUP, "sqs.jobs");
    route_check_counts(&t, user, (struct queue_counts){0});
    CHECK_EQ(route_receive(&t, user, long_poll)->op.error, KAFKA_GROUP_AUTHORIZATION_FAILED);
    CHECK_EQ(route_admin(&t, user, QUEUE_PURGE)->error, KAFKA_GROUP_AUTHORIZATION_FAILED);
    route_settle(&t, user, QUEUE_DELETE, &entry, 1);
    CHECK_EQ(entry.error, KAFKA_GROUP_AUTHORIZATION_FAILED);
    route_cancel(&t, node, other);

    allow(&t, ACL_READ, ACL_GROUP, "sqs.jobs");

    struct route_receive *revoked = route_receive_start(&t, user, long_poll);

    stage_run_ms(&t, 100);
    other = route_receive_start(&t, node, long_poll);
    revoke_reading(&t);
    send_one(&t, node, "secret");
    stage_run_ms(&t, 100);
    CHECK(revoked->ended && revoked->op.error == KAFKA_TOPIC_AUTHORIZATION_FAILED);
    CHECK_EQ(route_only(other, "secret")->receipt.receive_count, 1);
    trio_free(&t);
}

static void set_quota(struct trio *t, const char *key, double rate)
{
    struct alter_client_quotas_request_entity entity = {.entity_type = BYTES("user"),
                                                        .entity_name = BYTES("ann")};
    struct alter_client_quotas_request_op op = {.key = bytes_of(key), .value = rate};
    struct alter_client_quotas_request_entry entry = {.entity = {&entity, 1}, .ops = {&op, 1}};
    const struct alter_client_quotas_request in = {.entries = {&entry, 1}};
    struct alter_client_quotas_response out;

    CHECK_OK(
        trio_call(t, 0, BROKER_CALL_ANY,
                  (struct broker_call){.api = API_ALTER_CLIENT_QUOTAS, .in = &in, .out = &out}));
    CHECK_EQ(out.entries.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 100);
}

TEST(sqs_sends_and_receives_keep_to_the_quotas_of_their_user)
{
    enum { RATE = 10000, MESSAGES = 30, BURST_SECONDS = 10, HUGE_BYTES = 50 * RATE };
    struct trio t = {.count = 1, .arena = arena};
    const struct caller caller = {.principal = ann.principal};
    const struct route_client user = {.caller = &caller};
    const struct route_message message = {.body_bytes = RATE};

    route_start(&t);
    set_quota(&t, "producer_byte_rate", RATE);
    set_quota(&t, "consumer_byte_rate", RATE);
    for (int is_receiving = 0; is_receiving < 2; is_receiving++) {
        uint64_t start_us = sim_now(t.sim);

        for (int i = 0; i < MESSAGES; i++) {
            CHECK(is_receiving ? route_receive(&t, user, now)->op.count == 1
                               : route_send(&t, user, message)->error == KAFKA_NONE);
        }
        int64_t seconds = (int64_t)((sim_now(t.sim) - start_us) / SECOND_US);

        CHECK(seconds >= MESSAGES - BURST_SECONDS - 2 && seconds <= MESSAGES - BURST_SECONDS + 2);
    }
    CHECK_EQ(route_send(&t, user, (struct route_message){.body_bytes = HUGE_BYTES})->error,
             KAFKA_NONE);
    CHECK_EQ(route_send(&t, user, message)->error, KAFKA_THROTTLING_QUOTA_EXCEEDED);
    send_one(&t, here, "another user");
    trio_free(&t);
}
