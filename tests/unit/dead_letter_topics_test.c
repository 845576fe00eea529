/* tests/unit/dead_letter_topics_test.c: no order of requests gives a dead-letter topic compaction or schema validation. */
#include "tests/unit/sns_stage.h"

#define TARGET   "errors.deadletterqueue.topic.name"
#define ENABLE   "errors.deadletterqueue.group.enable"
#define VALIDATE "confluent.value.schema.validation"
#define PROTECT  "weir.dead.letters.protect"
#define QUEUE_POLICY                                                                           \
    "{'QueueUrl':'" QUEUE_URL                                                                  \
    "q','Attributes':{'RedrivePolicy':'{`maxReceiveCount`:1,`deadLetterTargetArn`:`" QUEUE_ARN \
    "dead`}'}}"
#define SUBSCRIPTION_POLICY                                                                      \
    "SetSubscriptionAttributes&SubscriptionArn=%s&AttributeName=RedrivePolicy&AttributeValue={'" \
    "deadLetterTargetArn':'" QUEUE_ARN "dead'}"

struct change {
    int8_t type;
    const char *name, *key, *value; /* a NULL value removes the setting */
};

/* Sends one or two changes in one request. Returns true if the last one is accepted. */
static bool accepts(struct trio *t, const struct change *changes, int32_t count)
{
    struct incremental_alter_configs_request_config configs[2];
    struct incremental_alter_configs_request_resource resources[2];
    struct incremental_alter_configs_request in = {.resources = {resources, count}};
    struct incremental_alter_configs_response out;

    for (int32_t i = 0; i < count; i++) {
        const struct change *c = &changes[i];

        configs[i] =
            (struct incremental_alter_configs_request_config){.name = bytes_of(c->key),
                                                              .config_operation = c->value == NULL,
                                                              .value = bytes_of(c->value)};
        resources[i] =
            (struct incremental_alter_configs_request_resource){.resource_type = c->type,
                                                                .resource_name = bytes_of(c->name),
                                                                .configs = {&configs[i], 1}};
    }
    CHECK_OK(trio_call(
        t, 0, BROKER_CALL_ANY,
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
    struct bytes message = out.responses.at[count - 1].error_message;

    CHECK_SAYS(message.len == 0 || text_has(message, PROTECT), "%.*s", BYTES_ARG(message));
    return out.responses.at[count - 1].error_code == KAFKA_NONE;
}

static bool sets(struct trio *t, const char *topic, const char *key, const char *value)
{
    return accepts(t, &(struct change){RESOURCE_TOPIC, topic, key, value}, 1);
}

static void undo(struct trio *t, struct change c)
{
    c.value = NULL;
    CHECK(accepts(t, &c, 1));
}

static enum kafka_error create(struct trio *t, const char *name, const char *key, const char *value)
{
    struct create_topics_request_config config = {.name = bytes_of(key), .value = bytes_of(value)};
    struct create_topics_request_topic topic = {.name = bytes_of(name),
                                                .num_partitions = 1,
                                                .replication_factor = 1,
                                                .configs = {&config, 1}};
    struct create_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 5000};
    struct create_topics_response out;

    CHECK_OK(trio_call(t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_CREATE_TOPICS, .in = &in, .out = &out}));
    return out.topics.at[0].error_code;
}

static void check_second_is_refused(struct trio *t, struct change first, struct change second)
{
    CHECK(first.type == second.type || !accepts(t, (struct change[]){first, second}, 2));
    CHECK(accepts(t, &first, 1));
    CHECK_SAYS(!accepts(t, &second, 1), "%s after %s", second.key, first.key);
    CHECK(sets(t, "dlq.a", PROTECT, "false") && accepts(t, &second, 1));
    CHECK(!sets(t, "dlq.a", PROTECT, NULL));
    undo(t, first);
    undo(t, second);
    CHECK(sets(t, "dlq.a", PROTECT, NULL));
}

TEST(a_use_and_a_hazard_are_refused_in_either_order_and_in_one_request)
{
    static const struct change uses[] = {{RESOURCE_GROUP, "g", TARGET, "dlq.a"},
                                         {RESOURCE_TOPIC, "dlq.a", ENABLE, "TRUE"}};
    static const struct change hazards[] = {
        {RESOURCE_TOPIC, "dlq.a", "cleanup.policy", "delete,compact"},
        {RESOURCE_TOPIC, "dlq.a", "confluent.key.schema.validation", "true"},
        {RESOURCE_TOPIC, "dlq.a", "weir.schema.validation", "id"},
        {RESOURCE_BROKER, "", "log.cleanup.policy", "compact"},
        {RESOURCE_BROKER, "0", "log.cleanup.policy", "compact"}};
    struct trio t = {.seed = 1, .count = 1, .arena = arena};

    trio_start(&t);
    stage_create(&t, BYTES("dlq.a"), NULL);
    for (size_t i = 0; i < COUNT_OF(uses); i++) {
        for (size_t k = 0; k < COUNT_OF(hazards); k++) {
            check_second_is_refused(&t, uses[i], hazards[k]);
            check_second_is_refused(&t, hazards[k], uses[i]);
        }
    }
    trio_free(&t);
}

TEST(a_dead_letter_topic_does_not_inherit_compaction_or_start_with_it)
{
    struct trio t = {
        .seed = 1, .count = 1, .arena = arena, .settings = PAIRS("log.cleanup.policy", "compact")};

    trio_start(&t);
    CHECK_EQ(create(&t, "dlq.a", ENABLE, "true"), KAFKA_INVALID_CONFIG);
    stage_configure(&t, RESOURCE_GROUP, BYTES("g"), PAIRS(TARGET, "dlq.a"));
    CHECK_EQ(create(&t, "dlq.a", "retention.ms", "1"), KAFKA_INVALID_CONFIG);
    CHECK_EQ(create(&t, "dlq.a", "cleanup.policy", "delete"), KAFKA_NONE);
    CHECK(!sets(&t, "dlq.a", "cleanup.policy", NULL));
    trio_free(&t);
}

TEST(the_override_needs_feature_level_5)
{
    struct trio t = {
        .seed = 1, .count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "4")};

    trio_start(&t);
    CHECK_EQ(create(&t, "dlq.a", PROTECT, "false"), KAFKA_INVALID_CONFIG);
    trio_free(&t);
}

TEST(a_redrive_policy_and_validation_exclude_each_other)
{
    for (int of_queue = 0; of_queue < 2; of_queue++) {
        struct trio t = {.seed = 1, .count = 1, .arena = arena};
        const struct catalog_client a = {&t, 0, NULL};

        trio_start(&t);
        queue_create(a, "q", "");
        queue_create(a, "dead", "");
        SNS_WORKS(a, "", "CreateTopic&Name=news");
        const char *arn = sns_subscribe_queue(a, "q", NEWS);

        CHECK(sets(&t, "dead", VALIDATE, "true"));
        SQS_FAILS(a, "SetQueueAttributes", QUEUE_POLICY, SQS_INVALID_PARAMETER_VALUE, PROTECT);
        SNS_INVALID(a, PROTECT, SUBSCRIPTION_POLICY, arn);
        CHECK(sets(&t, "dead", VALIDATE, NULL));
        if (of_queue) {
            SQS_WORKS(a, "SetQueueAttributes", QUEUE_POLICY, "");
        } else {
            SNS_WORKS(a, "", SUBSCRIPTION_POLICY, arn);
        }
        CHECK(!sets(&t, "dead", VALIDATE, "true"));
        trio_free(&t);
    }
}

TEST(a_subscription_waits_while_its_dead_letter_queue_has_validation)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    queue_create(a, "dead", "");
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    const char *arn = sns_subscribe_queue(a, "missing", NEWS RAW);

    SNS_WORKS(a, "", SUBSCRIPTION_POLICY, arn);
    CHECK(sets(&t, "dead", PROTECT, "false") && sets(&t, "dead", VALIDATE, "true"));
    SNS_WORKS(a, "", "Publish&Message=1" NEWS);
    stage_run_ms(&t, 30000);
    CHECK_EQ(STAT(&t, sqs_forward_dropped), 0);
    CHECK(leader_facts_of(&t, "sns.news").is_forwarding_paused);
    CHECK(leader_facts_of(&t, "sns.news").validates_dead_letters);
    SNS_WORKS(a, "dead has schema validation", "GetSubscriptionAttributes&SubscriptionArn=%s", arn);
    CHECK(sets(&t, "dead", VALIDATE, NULL));
    stage_run_ms(&t, 30000);
    CHECK_BYTES_EQ(queue_log(&t, "dead"), BYTES("1"));
    CHECK(!leader_facts_of(&t, "sns.news").validates_dead_letters);
    trio_free(&t);
}
