/* tests/unit/sqs_letters_test.c: a message that has been received too often moves to the queue that RedrivePolicy names. */
#include "protocol/sqs_record.h"
#include "tests/unit/sqs_route_stage.h"

#define MESSAGE_ID "01234567-89ab-4def-8123-456789abcdef"

static const struct route_wish briefly = {.max = 10, .hidden_ms = 100, .wait_ms = 5000};

static const char *policy_for(struct trio *t, const char *queue)
{
    return (const char *)arena_format(
               t->arena,
               "{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:%s\","
               "\"maxReceiveCount\":1}%c",
               queue, 0)
        .at;
}

/* Waits until the messages are visible again. The next receive then moves them to the dead-letter queue. */
static void give_up(struct trio *t, struct route_client queue)
{
    stage_run_ms(t, 500);
    CHECK_EQ(route_receive(t, queue, (struct route_wish){0})->op.count, 0);
}

/* Returns the header's value, or null. The header must not be repeated. */
static struct bytes header_of(const struct queue_message *m, const char *name)
{
    struct bytes rest = m->record.headers, value = BYTES_NULL;
    struct record_header h;

    while (record_header_next(&rest, &h)) {
        if (bytes_equal(h.key, bytes_of(name))) {
            CHECK(value.at == NULL);
            value = h.value;
        }
    }
    return value;
}

TEST(sqs_dead_letter_keeps_its_id_and_time_and_is_not_delayed_again)
{
    struct trio t = {.count = 1, .arena = arena};
    const struct route_client jobs = {0}, dead = {.topic = "dead"};
    const struct route_message from_sqs = {
        .body = "a",
        .headers = PAIRS("sqs-id", MESSAGE_ID, "color", "red", "weir-delay-ms", "3000")};
    char id_text[UUID_DASHED_BYTES + 1];
    struct uuid id;
    int64_t sent_ms = 0;

    trio_start(&t);
    route_alter(&t, "CreateQueue", "dead", NULL);
    route_alter(&t, "CreateQueue", "jobs", PAIRS("RedrivePolicy", policy_for(&t, "dead")));
    CHECK_EQ(route_send(&t, jobs, from_sqs)->error, KAFKA_NONE);

    const struct queue_message *original = route_only(route_receive(&t, jobs, briefly), "a");

    give_up(&t, jobs);

    const struct queue_message *letter =
        route_only(route_receive(&t, dead, (struct route_wish){0}), "a");

    CHECK(bytes_equal(header_of(letter, "sqs-id"), BYTES(MESSAGE_ID)));
    CHECK(bytes_equal(header_of(letter, "color"), BYTES("red")));
    CHECK(header_of(letter, "weir-id").at == NULL);
    CHECK_OK(bytes_to_i64(header_of(letter, "sqs-sent-ms"), &sent_ms));
    CHECK_EQ(sent_ms, original->timestamp_ms);

    const struct sqs_record_place place = {.topic_id = stage_topic(&t, JOBS)->id,
                                           .offset = stage_produce(&t, (struct stage_batch){0})};

    route_only(route_receive(&t, jobs, briefly), "");
    give_up(&t, jobs);
    letter = route_only(route_receive(&t, dead, briefly), "");
    CHECK_OK(sqs_derived_id(&place, &id));
    uuid_dashed_text(id, id_text);
    CHECK(bytes_equal(header_of(letter, "sqs-id"), bytes_of(id_text)));
    route_check_counts(&t, jobs, (struct queue_counts){0});
    trio_free(&t);
}

TEST(sqs_fifo_dead_letters_keep_their_order_and_are_no_duplicates_of_other_messages)
{
    struct trio t = {.count = 1, .arena = arena};
    const struct route_client jobs = {.topic = "jobs.fifo"}, dead = {.topic = "dead.fifo"};
    const struct route_message messages[] = {
        {.body = "0", .key = "g", .headers = PAIRS("weir-id", "x")},
        {.body = "1", .key = "g", .headers = PAIRS("weir-id", "x")},
        {.body = "2", .key = "g", .headers = PAIRS("weir-id", "y")}};

    trio_start(&t);
    route_alter(&t, "CreateQueue", "dead.fifo", PAIRS("FifoQueue", "true"));
    route_alter(&t, "CreateQueue", "jobs.fifo",
                PAIRS("FifoQueue", "true", "RedrivePolicy", policy_for(&t, "dead.fifo")));
    CHECK_EQ(route_send(&t, dead, messages[0])->error, KAFKA_NONE);
    route_await(&t, &route_send_start(&t, jobs, &messages[1], 2)->ended);
    CHECK_EQ(route_receive(&t, jobs, briefly)->op.count, 2);
    give_up(&t, jobs);

    const struct route_receive *r = route_receive(&t, dead, briefly);

    CHECK_EQ(r->op.count, 3);
    for (int i = 0; i < r->op.count; i++) {
        CHECK(bytes_equal(r->messages[i].record.value, bytes_of(route_number(&t, i))));
        CHECK(bytes_equal(r->messages[i].record.key, BYTES("g")));
    }
    trio_free(&t);
}

TEST(sqs_dead_letters_wait_while_their_queue_is_missing)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings = PAIRS("errors.deadletterqueue.auto.create.topics.enable", "true",
                                       "errors.deadletterqueue.topic.name.prefix", "dead")};
    const struct route_client jobs = {0};

    trio_start(&t);
    route_alter(&t, "CreateQueue", "dead", NULL);
    route_alter(&t, "CreateQueue", "jobs", PAIRS("RedrivePolicy", policy_for(&t, "dead")));
    route_alter(&t, "DeleteQueue", "dead", NULL);
    CHECK_EQ(route_send(&t, jobs, (struct route_message){.body = "a"})->error, KAFKA_NONE);
    route_only(route_receive(&t, jobs, briefly), "a");
    give_up(&t, jobs);
    stage_run_ms(&t, 70 * INT64_C(1000));
    CHECK(stage_topic(&t, BYTES("dead")) == NULL);
    route_alter(&t, "CreateQueue", "dead", NULL);
    route_only(route_receive(&t, (struct route_client){.topic = "dead"},
                             (struct route_wish){.wait_ms = 20000}),
               "a");
    trio_free(&t);
}

/* RedriveAllowPolicy and the type of the queue are checked only for a RedrivePolicy. */
TEST(sqs_dead_letters_go_to_no_queue_that_only_a_group_setting_names)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings = PAIRS("errors.deadletterqueue.topic.name.prefix", "closed")};
    const struct route_client jobs = {0};

    trio_start(&t);
    route_alter(&t, "CreateQueue", "dead", NULL);
    route_alter(&t, "CreateQueue", "closed",
                PAIRS("RedriveAllowPolicy", "{\"redrivePermission\":\"denyAll\"}"));
    route_alter(&t, "CreateQueue", "jobs", PAIRS("RedrivePolicy", policy_for(&t, "dead")));
    stage_configure(&t, RESOURCE_GROUP, BYTES("sqs.jobs"),
                    PAIRS("errors.deadletterqueue.topic.name", "closed"));
    CHECK_EQ(route_send(&t, jobs, (struct route_message){.body = "a"})->error, KAFKA_NONE);
    route_only(route_receive(&t, jobs, briefly), "a");
    give_up(&t, jobs);
    stage_run_ms(&t, 5000);
    route_alter(&t, "SetQueueAttributes", "jobs", PAIRS("RedrivePolicy", policy_for(&t, "dead")));
    route_only(route_receive(&t, (struct route_client){.topic = "dead"},
                             (struct route_wish){.wait_ms = 20000}),
               "a");
    trio_free(&t);
}
