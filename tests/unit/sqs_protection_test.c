/* tests/unit/sqs_protection_test.c: Kafka clients and broker defaults cannot take, drop or forge the messages of SQS and SNS. */
#include "schema/alter_sns.h"
#include "schema/delete_topics.h"
#include "schema/describe_configs.h"
#include "schema/metadata.h"
#include "tests/unit/sns_stage.h"

#include "protocol/sqs_record.h"

#define SECURED        PAIRS(WITH_AUTHORIZER, "super.users", "User:admin;User:ANONYMOUS")
#define SMALL_SEGMENTS "log.segment.bytes", "1048576", "log.retention.check.interval.ms", "1000"
#define RECEIVE(queue) "{'QueueUrl':'" queue "','AttributeNames':['All'],'VisibilityTimeout':0}"
#define REDRIVE_TO_DEAD \
    "'RedrivePolicy':'{`maxReceiveCount`:1,`deadLetterTargetArn`:`" QUEUE_ARN "dead`}'"

static const struct caller eve = {.principal = BYTES("User:eve"),
                                  .listener = BYTES("PLAINTEXT"),
                                  .checks = CALLER_DENIED_BY_DEFAULT};

/* ---- the groups of subscriptions and move tasks ---- */

static bool may_use(const struct trio *t, struct bytes group)
{
    const struct image *image = trio_image(t, 0);
    const bool reads = caller_allowed(&eve, image, ACL_READ, ACL_GROUP, group);

    CHECK(caller_allowed(&eve, image, ACL_DESCRIBE, ACL_GROUP, group));
    CHECK_EQ(caller_allowed(&eve, image, ACL_DELETE, ACL_GROUP, group), reads);
    CHECK_EQ(caller_allowed(&eve, image, ACL_ALTER_CONFIGS, ACL_GROUP, group), reads);
    CHECK_EQ((caller_operations(&eve, image, ACL_GROUP, group) & acl_bit(ACL_READ)) != 0, reads);
    return reads;
}

TEST(the_group_of_a_subscription_needs_the_rights_of_unsubscribe)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena, .settings = SECURED};
    const struct catalog_client admin = {&t, 0, "User:admin"};

    trio_start(&t);
    SNS_WORKS(admin, "", "CreateTopic&Name=news");
    const char *arn = sns_subscribe_queue(admin, "q", NEWS);
    const struct bytes group = arena_format(arena, "sns-subscription.%s", strrchr(arn, ':') + 1);

    catalog_allow(&t, "User:eve", ACL_ALL, ACL_GROUP, "*");
    catalog_allow(&t, "User:eve", ACL_READ, ACL_TOPIC, "sns.news");
    CHECK(!may_use(&t, group));
    CHECK(may_use(&t, BYTES("sns-subscription.of-an-application")));
    catalog_allow(&t, "User:eve", ACL_WRITE, ACL_TOPIC, "q");
    CHECK(may_use(&t, group));
    acl_revoke(&t, "User:eve", ACL_READ, ACL_TOPIC, "sns.news");
    CHECK(!may_use(&t, group));
    catalog_allow(&t, "User:eve", ACL_ALTER, ACL_TOPIC, "sns.news");
    CHECK(may_use(&t, group));
    SNS_WORKS(admin, "", "Unsubscribe&SubscriptionArn=%s", arn);
    CHECK(!may_use(&t, group));
    catalog_allow(&t, "User:eve", ACL_ALTER, ACL_CLUSTER, "kafka-cluster");
    CHECK(may_use(&t, group));
    trio_free(&t);
}

TEST(a_new_subscription_cannot_have_the_id_of_another)
{
    struct trio t = {.seed = 2, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    struct alter_sns_request in;
    struct alter_sns_response out;

    trio_start(&t);
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    SNS_WORKS(a, "", "CreateTopic&Name=other");
    alter_sns_request_init(&in);
    in.operation = BYTES("Subscribe");
    in.endpoint = BYTES(QUEUE_ARN "mine");
    CHECK(uuid_dashed_parse(bytes_of(strrchr(sns_subscribe_queue(a, "q", NEWS), ':') + 1),
                            &in.subscription_id));
    for (int i = 0; i < 2; i++) {
        in.name = i == 0 ? BYTES("news") : BYTES("other");
        link_call(&t, NULL, API_ALTER_SNS, &in, &out);
        CHECK_EQ(out.error_code, KAFKA_INVALID_REQUEST);
    }
    trio_free(&t);
}

TEST(changing_the_group_of_a_running_move_task_needs_the_rights_to_cancel_it)
{
    struct trio t = {.seed = 3, .count = 1, .arena = arena, .settings = SECURED};
    const struct catalog_client admin = {&t, 0, "User:admin"};
    const struct bytes group = BYTES("sqs.dead");

    trio_start(&t);
    queue_create(admin, "dead", "");
    queue_create(admin, "q", REDRIVE_TO_DEAD);
    for (int i = 0; i < 5; i++) {
        SQS_WORKS(admin, "SendMessage", "{'QueueUrl':'dead','MessageBody':'m'}", "");
    }
    catalog_allow(&t, "User:eve", ACL_ALL, ACL_GROUP, "*");
    SQS_WORKS(admin, "StartMessageMoveTask",
              "{'SourceArn':'" QUEUE_ARN "dead','DestinationArn':'" QUEUE_ARN
              "q','MaxNumberOfMessagesPerSecond':1}",
              "");
    CHECK(!may_use(&t, group));
    catalog_allow(&t, "User:eve", ACL_READ, ACL_TOPIC, "dead");
    CHECK(may_use(&t, group));
    acl_revoke(&t, "User:eve", ACL_READ, ACL_TOPIC, "dead");
    stage_run_ms(&t, 10000);
    CHECK(may_use(&t, group));
    trio_free(&t);
}

/* ---- settings ---- */

static struct bytes described(struct trio *t, const char *topic, const char *setting)
{
    struct bytes key = bytes_of(setting);
    struct describe_configs_request_resource resource = {.resource_type = RESOURCE_TOPIC,
                                                         .resource_name = bytes_of(topic),
                                                         .configuration_keys = {&key, 1}};
    struct describe_configs_response out;

    link_call(t, NULL, API_DESCRIBE_CONFIGS,
              &(struct describe_configs_request){.resources = {&resource, 1}}, &out);
    return out.results.at[0].configs.at[0].value;
}

static void check_overrides(struct trio *t, const char *name)
{
    const struct topic_settings *s = &stage_topic(t, bytes_of(name))->settings;

    CHECK(s->retention_bytes == -1 && s->retention_ms >= (int64_t)4 * 86400 * 1000);
    CHECK(!s->relaxed && !s->unclean_election && s->cleanup == CLEANUP_DELETE);
    CHECK(s->max_message_bytes > 1 << 20 && s->segment_bytes >= s->max_message_bytes);
    CHECK_BYTES_EQ(described(t, name, "retention.bytes"), BYTES("-1"));
    CHECK_BYTES_EQ(described(t, name, "weir.durability"), BYTES("fsync"));
}

TEST(queues_inherit_no_default_that_drops_messages)
{
    static const char *const topics[] = {"q", "sns.news", "jobs"};
    struct trio t = {
        .seed = 4,
        .count = 1,
        .arena = arena,
        .settings = PAIRS(SMALL_SEGMENTS, "log.retention.hours", "1", "weir.durability", "relaxed",
                          "unclean.leader.election.enable", "true", "weir.feature.level.max", "4")};
    const struct catalog_client a = {&t, 0, NULL};

    stage_start(&t, PAIRS("weir.queue", "true"), NULL);
    stage_create(&t, BYTES("plain"), NULL);
    stage_create(&t, BYTES("dlq.jobs"),
                 PAIRS("errors.deadletterqueue.group.enable", "true", "retention.ms", "-1"));
    queue_create(a, "q", "");
    stage_configure(&t, RESOURCE_BROKER, BYTES(""), PAIRS("log.retention.bytes", "1000"));
    queue_create(a, "jobs", "");
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < COUNT_OF(topics); i++) {
            check_overrides(&t, topics[i]);
        }
        trio_stop(&t, 0);
        trio_up(&t, 0);
        stage_run_ms(&t, 1000);
    }
    stage_configure(&t, RESOURCE_TOPIC, BYTES("q"), PAIRS("weir.durability", "relaxed"));
    CHECK(stage_topic(&t, BYTES("q"))->settings.relaxed);
    SQS_WORKS(a, "DeleteQueue", "{'QueueUrl':'jobs'}", "");
    CHECK(stage_topic(&t, JOBS)->settings.relaxed);
    CHECK_BYTES_EQ(described(&t, "jobs", "retention.bytes"), BYTES("-1"));
    CHECK_BYTES_EQ(described(&t, "dlq.jobs", "retention.bytes"), BYTES("-1"));
    CHECK_BYTES_EQ(described(&t, "plain", "retention.bytes"), BYTES("1000"));
    trio_free(&t);
}

static int64_t log_start_on(struct trio *t, int node)
{
    const struct uuid id = stage_topic(t, JOBS)->id;
    struct core *c = trio_enter(t, node, core_of_partition(t->at[node].node, &id, 0));
    const int64_t start = plog_start(partition_find(c, &id, 0)->log);

    trio_leave(c);
    return start;
}

TEST(a_queue_at_its_own_size_limit_refuses_sends_and_deletes_only_finished_messages)
{
    for (int count = 1; count <= 3; count += 2) {
        struct trio t = {
            .seed = 5, .count = count, .arena = arena, .settings = PAIRS(SMALL_SEGMENTS)};
        const struct catalog_client a = {&t, 0, NULL};
        const struct bytes send =
            arena_format(arena, "{'QueueUrl':'jobs','MessageBody':'%05000d'}", 0);

        trio_start(&t);
        queue_create(a, "jobs", "");
        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("internal.segment.bytes", "12000"));
        for (int i = 0; i < 10; i++) {
            (void)catalog_expect(a, "SendMessage", send, SQS_OK, "");
        }
        stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("retention.bytes", "20000"));
        stage_run_ms(&t, 40000);
        for (int i = 0; i < count; i++) {
            CHECK_EQ(log_start_on(&t, i), 0);
        }
        (void)catalog_expect(a, "SendMessage", send, SQS_THROTTLED, "");
        SQS_WORKS(a, "PurgeQueue", "{'QueueUrl':'jobs'}", "");
        (void)catalog_expect(a, "SendMessage", send, SQS_OK, "");
        stage_run_ms(&t, 5000);
        for (int i = 0; i < count; i++) {
            CHECK_EQ(log_start_on(&t, i), 6);
        }
        trio_free(&t);
    }
}

/* ---- SenderId ---- */

static enum kafka_error produce_batch(struct trio *t, const char *topic, struct stage_batch batch)
{
    struct produce_request_partition data = {.records = stage_build(t, batch)};
    struct produce_request_topic target = {.topic_id = stage_topic(t, bytes_of(topic))->id,
                                           .partition_data = {&data, 1}};
    struct produce_response out;

    link_call(t, &eve, API_PRODUCE,
              &(struct produce_request){.acks = -1, .timeout_ms = 5000, .topic_data = {&target, 1}},
              &out);
    return out.responses.at[0].partition_responses.at[0].error_code;
}

static enum kafka_error produce_as_eve(struct trio *t, const char *topic, const char *sender,
                                       enum codec codec)
{
    return produce_batch(
        t, topic,
        (struct stage_batch){.headers = PAIRS("sqs-sender", "eve", "sqs-sender", sender),
                             .codec = codec});
}

TEST(a_copied_record_is_accepted_without_its_sender)
{
    struct trio t = {.seed = 10, .count = 1, .arena = arena, .settings = SECURED};
    const struct catalog_client admin = {&t, 0, "User:admin"};

    trio_start(&t);
    catalog_allow(&t, "User:eve", ACL_WRITE, ACL_TOPIC, "*");
    SNS_WORKS(admin, "", "CreateTopic&Name=news");
    queue_create(admin, "q", "");
    (void)sns_subscribe_queue(admin, "q", NEWS RAW);
    for (int i = 0; i < 6; i++) {
        const struct stage_batch copy = {
            .count = 3,
            .value_bytes = 100,
            .headers = PAIRS("sqs-sender", "ann", "color", "red", "sqs-sender", "ann"),
            .codec = i % 2 == 0 ? CODEC_NONE : CODEC_ZSTD};

        stage_configure(&t, RESOURCE_TOPIC, BYTES("q"),
                        PAIRS("compression.type", i < 4 ? "producer" : "lz4"));
        CHECK_EQ(produce_batch(&t, i < 2 ? "sns.news" : "q", copy), KAFKA_NONE);
        stage_run_ms(&t, 1000);
        for (int n = 0; n < copy.count; n++) {
            SQS_WORKS(admin, "ReceiveMessage", "{'QueueUrl':'q','AttributeNames':['All']}",
                      "'SenderId':'123456789012'");
        }
    }
    trio_free(&t);
}

TEST(an_sns_topic_refuses_a_record_whose_notification_may_not_fit)
{
    struct trio t = {.seed = 11, .count = 1, .arena = arena, .settings = SECURED};
    const struct catalog_client admin = {&t, 0, "User:admin"};
    const struct stage_batch large = {.value_bytes = 1100000, .codec = CODEC_ZSTD};

    trio_start(&t);
    catalog_allow(&t, "User:eve", ACL_WRITE, ACL_TOPIC, "*");
    SNS_WORKS(admin, "", "CreateTopic&Name=news");
    queue_create(admin, "q", "");
    (void)sns_subscribe_queue(admin, "q", NEWS RAW);
    CHECK_EQ(produce_batch(&t, "sns.news", large), KAFKA_INVALID_RECORD);
    CHECK_EQ(produce_batch(&t, "q", large), KAFKA_NONE);
    trio_free(&t);
}

TEST(a_producer_can_name_only_itself_as_the_sender)
{
    struct trio t = {.seed = 6, .count = 1, .arena = arena, .settings = SECURED};
    const struct catalog_client admin = {&t, 0, "User:admin"}, bob = {&t, 0, "User:bob"};

    trio_start(&t);
    catalog_allow(&t, "User:eve", ACL_WRITE, ACL_TOPIC, "*");
    catalog_allow(&t, "User:bob", ACL_ALL, ACL_TOPIC, "*");
    catalog_allow(&t, "User:bob", ACL_ALL, ACL_GROUP, "*");
    queue_create(admin, "dead", "");
    queue_create(bob, "q", REDRIVE_TO_DEAD);
    SNS_WORKS(admin, "", "CreateTopic&Name=news");
    (void)sns_subscribe_queue(bob, "q", NEWS RAW);
    CHECK_EQ(produce_as_eve(&t, "sns.news", "eve", CODEC_NONE), KAFKA_NONE);
    stage_run_ms(&t, 1000);
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("q"), "'SenderId':'eve'");
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("q"), "");
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("dead"), "'SenderId':'eve'");
    catalog_allow(&t, "User:eve", ACL_ALTER, ACL_CLUSTER, "kafka-cluster");
    CHECK_EQ(produce_as_eve(&t, "q", "ann", CODEC_NONE), KAFKA_NONE);
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("q"), "'SenderId':'ann'");
    trio_free(&t);
}

TEST(a_sender_from_before_the_queue_existed_is_not_passed_on)
{
    struct trio t = {.seed = 7, .count = 1, .arena = arena, .settings = SECURED};
    const struct catalog_client admin = {&t, 0, "User:admin"};

    stage_start(&t, PAIRS("weir.queue", "true"), NULL);
    catalog_allow(&t, "User:eve", ACL_WRITE, ACL_TOPIC, "*");
    CHECK_EQ(produce_as_eve(&t, "jobs", "ann", CODEC_NONE), KAFKA_NONE);
    CHECK_EQ(produce_as_eve(&t, "jobs", "ann", CODEC_NONE), KAFKA_NONE);
    queue_create(admin, "dead", "");
    queue_create(admin, "jobs", REDRIVE_TO_DEAD);
    queue_create(admin, "q",
                 "'RedrivePolicy':'{`maxReceiveCount`:9,`deadLetterTargetArn`:`" QUEUE_ARN
                 "jobs`}'");
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("jobs"), "'SenderId':'123456789012'");
    SQS_WORKS(admin, "StartMessageMoveTask",
              "{'SourceArn':'" QUEUE_ARN "jobs','DestinationArn':'" QUEUE_ARN "q'}", "");
    stage_run_ms(&t, 3000);
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("dead"), "'SenderId':'123456789012'");
    SQS_WORKS(admin, "ReceiveMessage", RECEIVE("q"), "'SenderId':'123456789012'");
    trio_free(&t);
}

/* ---- automatic creation ---- */

static bool is_created_on_use(struct trio *t, const char *name)
{
    struct metadata_request_topic topic = {.name = bytes_of(name)};
    struct metadata_response out;

    link_call(t, NULL, API_METADATA,
              &(struct metadata_request){.topics = {&topic, 1}, .allow_auto_topic_creation = true},
              &out);
    stage_run_ms(t, 500);
    return stage_topic(t, topic.name) != NULL;
}

TEST(kafka_clients_do_not_recreate_the_topic_of_a_deleted_queue)
{
    struct trio t = {.seed = 8, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    for (int round = 0; round < 3; round++) {
        queue_create(a, "q", "");
        SNS_WORKS(a, "", "CreateTopic&Name=news");
        SQS_WORKS(a, "DeleteQueue", "{'QueueUrl':'q'}", "");
        SNS_WORKS(a, "", "DeleteTopic" NEWS);
        if (round == 1) {
            trio_stop(&t, 0);
            trio_up(&t, 0);
            stage_run_ms(&t, 1000);
        }
        CHECK(!is_created_on_use(&t, "q") && !is_created_on_use(&t, "sns.news"));
    }
    CHECK(is_created_on_use(&t, "other"));
    stage_create(&t, BYTES("q"), NULL);
    trio_free(&t);
}

TEST(a_queue_that_a_kafka_client_deletes_keeps_its_name_too)
{
    struct trio t = {.seed = 12, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    struct delete_topics_request_topic topics[] = {
        {.name = BYTES("q")}, {.name = BYTES("sns.news")}, {.name = BYTES("plain")}};
    struct delete_topics_response out;

    trio_start(&t);
    queue_create(a, "q", "");
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    stage_create(&t, BYTES("plain"), NULL);
    link_call(&t, NULL, API_DELETE_TOPICS,
              &(struct delete_topics_request){.topics = {topics, 3}, .timeout_ms = 5000}, &out);
    CHECK(!is_created_on_use(&t, "q") && !is_created_on_use(&t, "sns.news"));
    CHECK(is_created_on_use(&t, "plain"));
    queue_create(a, "q", "");
    trio_free(&t);
}

TEST(the_names_of_deleted_queues_are_bounded_and_need_feature_level_5)
{
    enum { NAMES_MAX = 1000 };

    for (int level = 4; level <= 5; level++) {
        struct trio t = {.seed = 9,
                         .count = 1,
                         .arena = arena,
                         .settings = PAIRS("weir.feature.level.max", level == 4 ? "4" : "5")};
        const struct catalog_client a = {&t, 0, NULL};

        trio_start(&t);
        for (int i = 0; i <= (level == 4 ? 0 : NAMES_MAX); i++) {
            SNS_WORKS(a, "", "CreateTopic&Name=news%d", i);
            SNS_WORKS(a, "", "DeleteTopic" NEWS "%d", i);
        }
        CHECK(is_created_on_use(&t, "sns.news0"));
        CHECK_EQ(is_created_on_use(&t, "sns.news1"), level == 4);
        trio_free(&t);
    }
}
