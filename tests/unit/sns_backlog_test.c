/* tests/unit/sns_backlog_test.c: what Publish has accepted is delivered, also if it is large or its subscription changes. */
#include "tests/unit/sns_stage.h"

#define SET       "SetSubscriptionAttributes&SubscriptionArn=%s&AttributeName="
#define SET_MATCH SET "FilterPolicy&AttributeValue={'v':[%d]}"
#define BY_BODY \
    ATTRIBUTE(1, "FilterPolicyScope", "MessageBody") ATTRIBUTE(2, "FilterPolicy", "{'v':[1]}")

static void limit_depth(struct trio *t, const char *depth)
{
    stage_configure(t, RESOURCE_TOPIC, BYTES("q"), PAIRS("weir.queue.depth.max", depth));
}

static void publish(struct catalog_client a, int version)
{
    SNS_WORKS(a, "", "Publish&Message={'v':%d}" NEWS, version);
}

/* Returns a subscription that has delivered one message to the queue q, which is full. Two more wait. */
static const char *fall_behind(struct catalog_client a)
{
    trio_start(a.trio);
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    queue_create(a, "q", "");
    const char *arn = sns_subscribe_queue(a, "q", NEWS RAW BY_BODY);

    limit_depth(a.trio, "1");
    for (int i = 0; i < 3; i++) {
        publish(a, 1);
    }
    return arn;
}

TEST(a_change_of_a_subscription_applies_from_the_end_of_its_topic)
{
    struct trio t = {.seed = 1, .count = 3, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    const char *arn = fall_behind(a);

    publish(a, 2);
    SNS_WORKS(a, "", SET_MATCH, arn, 2);
    publish(a, 1);
    publish(a, 2);
    SNS_WORKS(a, "", SET "FilterPolicy&AttributeValue=", arn);
    publish(a, 3);
    SNS_WORKS(a, "", SET "RawMessageDelivery&AttributeValue=false", arn);
    SNS_WORKS(a, "", SET_MATCH, arn, 4);
    publish(a, 4);
    CHECK(
        !text_has(SNS_WORKS(a, "", "GetSubscriptionAttributes&SubscriptionArn=%s", arn), "weir."));
    const int leader = leader_of(stage_topic(&t, BYTES("sns.news")), 0).broker;

    trio_down(&t, leader);
    stage_run_ms(&t, 5000);
    trio_up(&t, leader);
    stage_run_ms(&t, 10000);
    limit_depth(&t, "-1");
    stage_run_ms(&t, 5000);
    const struct bytes log = queue_log(&t, "q");

    CHECK_SAYS(bytes_starts_with(
                   log, catalog_json(arena, BYTES("{'v':1} {'v':1} {'v':1} {'v':2} {'v':3} {\n"))),
               "%.*s", BYTES_ARG(log));
    CHECK(text_has(log, "\"Signature\" : \"\","));
    trio_free(&t);
}

TEST(a_subscription_keeps_only_the_earlier_versions_that_it_needs)
{
    struct trio t = {.seed = 2, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    const char *arn = fall_behind(a);

    for (int version = 2; version <= 9; version++) {
        SNS_WORKS(a, "", SET_MATCH, arn, 0);
        SNS_WORKS(a, "", SET_MATCH, arn, version);
        publish(a, version);
    }
    SNS_WORKS(a, "", SET_MATCH, arn, 9);
    SNS_INVALID(a, "caught up", SET_MATCH, arn, 10);
    limit_depth(&t, "-1");
    stage_run_ms(&t, 5000);
    SNS_WORKS(a, "", SET_MATCH, arn, 10);
    CHECK_EQ(STAT(&t, sqs_forwarded), 11);
    trio_free(&t);
}

TEST(below_feature_level_5_a_subscription_that_is_behind_cannot_change_its_filter)
{
    struct trio t = {
        .seed = 3, .count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "4")};
    const struct catalog_client a = {&t, 0, NULL};
    const char *arn = fall_behind(a);

    SNS_FAILS(a, SQS_UNAVAILABLE, "feature level 5", SET_MATCH, arn, 2);
    SNS_WORKS(a, "", SET_MATCH, arn, 1);
    limit_depth(&t, "-1");
    SNS_WORKS(a, "", SET_MATCH, arn, 2);
    CHECK_EQ(STAT(&t, sqs_forwarded), 3);
    trio_free(&t);
}

TEST(a_filter_is_not_changed_while_the_end_of_its_topic_is_unknown)
{
    struct trio t = {.seed = 4,
                     .count = 3,
                     .arena = arena,
                     .settings = PAIRS("default.replication.factor", "1")};
    const char *arn = fall_behind((struct catalog_client){&t, 0, NULL});
    const int leader = leader_of(stage_topic(&t, BYTES("sns.news")), 0).broker;
    const struct catalog_client other = {&t, (leader + 1) % 3, NULL};

    trio_down(&t, leader);
    SNS_FAILS(other, SQS_UNAVAILABLE, "did not respond", SET_MATCH, arn, 2);
    trio_free(&t);
}

static void count_discards(void *lines, const char *line, size_t len)
{
    *(int *)lines += text_has((struct bytes){(const uint8_t *)line, len}, "discarded=2");
}

TEST(a_removal_counts_and_logs_the_messages_that_it_discards)
{
    for (int i = 0; i < 4; i++) {
        struct trio t = {.seed = 5, .count = i < 2 ? 1 : 3, .arena = arena};
        const struct catalog_client a = {&t, 0, NULL};
        const char *arn = fall_behind(a);
        int lines = 0;

        if (t.count == 1) {
            trio_stop(&t, 0);
            trio_up(&t, 0);
            stage_run_ms(&t, 3000);
        }
        queue_create(a, "current", "");
        (void)sns_subscribe_queue(a, "current", NEWS);
        log_sink(count_discards, &lines);
        log_level_set(LOG_WARN);
        if (i % 2 == 0) {
            SNS_WORKS(a, "", "Unsubscribe&SubscriptionArn=%s", arn);
            publish(a, 1);
        } else {
            SNS_WORKS(a, "", "DeleteTopic" NEWS);
        }
        stage_run_ms(&t, 5000);
        log_level_set(LOG_OFF);
        log_sink(NULL, NULL);
        CHECK_EQ(STAT(&t, sqs_forward_dropped), 2);
        CHECK_EQ(lines, 1);
        trio_free(&t);
    }
}

TEST(the_largest_notification_reaches_its_queue_and_its_dead_letter_queue)
{
    enum { MESSAGE_BYTES = 1 << 20 };
    struct trio t = {
        .seed = 6, .count = 3, .arena = arena, .settings = PAIRS("log.segment.bytes", "1048576")};
    const struct catalog_client a = {&t, 0, NULL};
    char *message = arena_alloc(arena, MESSAGE_BYTES + 1);

    memset(message, 1, MESSAGE_BYTES); /* each byte becomes \u0001 */
    trio_start(&t);
    SNS_WORKS(a, "", "CreateTopic&Name=news" ATTRIBUTE(1, "MaximumMessageSize", "1048576"));
    queue_create(a, "dead", "");
    queue_create(a, "q",
                 "'MaximumMessageSize':'1024','VisibilityTimeout':'0',"
                 "'RedrivePolicy':'{`maxReceiveCount`:1,`deadLetterTargetArn`:`" QUEUE_ARN
                 "dead`}'");
    (void)sns_subscribe_queue(a, "q", NEWS);
    SNS_WORKS(a, "", "Publish&Message=%s" NEWS, message);
    SQS_WORKS(a, "ReceiveMessage", "{'QueueUrl':'q','WaitTimeSeconds':5}", "Notification");
    SQS_WORKS(a, "ReceiveMessage", "{'QueueUrl':'q'}", "");
    CHECK(SQS_WORKS(a, "ReceiveMessage", "{'QueueUrl':'dead','WaitTimeSeconds':5}", "").len >
          (size_t)6 * MESSAGE_BYTES);
    trio_free(&t);
}

TEST(a_subscription_waits_while_the_topic_of_its_queue_is_too_small_for_a_message)
{
    struct trio t = {.seed = 7, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    const char *arn = fall_behind(a);

    stage_configure(&t, RESOURCE_TOPIC, BYTES("q"), PAIRS("max.message.bytes", "500"));
    SNS_WORKS(a, "", "Publish&Message={'v':1,'text':'%0600d'}" NEWS, 0);
    publish(a, 1);
    limit_depth(&t, "-1");
    stage_run_ms(&t, 10000);
    SNS_WORKS(a, "max.message.bytes", "GetSubscriptionAttributes&SubscriptionArn=%s", arn);
    CHECK_EQ(STAT(&t, sqs_forwarded), 3);
    stage_configure(&t, RESOURCE_TOPIC, BYTES("q"), PAIRS("max.message.bytes", "5000"));
    stage_run_ms(&t, 5000);
    CHECK_EQ(STAT(&t, sqs_forwarded), 5);
    trio_free(&t);
}
