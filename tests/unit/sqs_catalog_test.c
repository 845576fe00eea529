/* tests/unit/sqs_catalog_test.c: the life of an SQS queue in a cluster: its topic and group, failures, and rights. */
#include "tests/unit/sns_stage.h"

#include "broker/image/config_view.h"
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/metadata/metadata_records.h"
#include "broker/security/owner.h"
#include "broker/sqs/sns/sns_names.h"
#include "schema/alter_client_quotas.h"
#include "schema/alter_sqs_queue.h"
#include "schema/delete_groups.h"
#include "schema/delete_share_group_offsets.h"
#include "schema/delete_topics.h"
#include "schema/describe_share_group_offsets.h"
#include "schema/share_group_describe.h"

#define FEW_PARTITIONS \
    "offsets.topic.num.partitions", "2", "share.coordinator.state.topic.num.partitions", "2"
#define COUNTS "{'QueueUrl':'jobs','AttributeNames':['All']}"
#define REDRIVE_TO_DEAD \
    "'RedrivePolicy':'{`deadLetterTargetArn`:`" QUEUE_ARN "dead`,`maxReceiveCount`:1}'"

static void call_coordinator(struct trio *t, struct bytes group, int16_t api, const void *in,
                             void *out)
{
    const struct image_topic *offsets = stage_topic(t, OFFSETS_TOPIC);

    CHECK(offsets != NULL);
    CHECK_OK(
        trio_call(t, stage_any_node(t),
                  leader_of(offsets, group_partition_of(group, offsets->partition_count)).broker,
                  (struct broker_call){.api = api, .in = in, .out = out}));
}

static bool has_group(struct trio *t, const char *name)
{
    struct bytes group = bytes_of(name);
    struct share_group_describe_response out;

    stage_run_ms(t, 3000);
    call_coordinator(t, group, API_SHARE_GROUP_DESCRIBE,
                     &(struct share_group_describe_request){.group_ids = {&group, 1}}, &out);
    enum kafka_error error = out.groups.at[0].error_code;

    CHECK(error == KAFKA_NONE || error == KAFKA_GROUP_ID_NOT_FOUND);
    return error == KAFKA_NONE;
}

static int64_t lag_of_jobs(struct trio *t)
{
    struct describe_share_group_offsets_request_group group = {.group_id = BYTES("sqs.jobs"),
                                                               .topics.len = -1};
    struct describe_share_group_offsets_response out;

    call_coordinator(t, group.group_id, API_DESCRIBE_SHARE_GROUP_OFFSETS,
                     &(struct describe_share_group_offsets_request){.groups = {&group, 1},
                                                                    .weir_records_max = -1},
                     &out);
    CHECK_EQ(out.groups.at[0].topics.len, 1);
    return out.groups.at[0].topics.at[0].partitions.at[0].lag;
}

static bool has_group_settings(const struct trio *t, const char *group)
{
    return image_resource_find(trio_image(t, stage_any_node(t)), RESOURCE_GROUP, bytes_of(group)) !=
           NULL;
}

static void produce_jobs(struct trio *t, int count)
{
    stage_produce(t, (struct stage_batch){.count = count});
}

TEST(sqs_catalog_a_queue_is_a_replicated_topic_with_a_group_and_both_go_with_it)
{
    struct trio t = {.count = 3, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};
    const struct catalog_client one = {&t, 1, NULL}, two = {&t, 2, NULL};
    struct bytes group = BYTES("sqs.jobs");
    struct delete_share_group_offsets_request_topic topic = {.topic_name = JOBS};
    struct delete_share_group_offsets_response forgotten;
    struct delete_groups_response deleted;

    trio_start(&t);
    SQS_WORKS(one, "CreateQueue", "{'QueueName':'jobs'}", "/jobs'");
    CHECK_EQ(image_topic_by_name(trio_image(&t, 1), JOBS)->partitions[0].replica_count, 3);
    CHECK(has_group(&t, "sqs.jobs"));
    produce_jobs(&t, 3);
    CHECK_EQ(lag_of_jobs(&t), 3);

    call_coordinator(&t, group, API_DELETE_GROUPS,
                     &(struct delete_groups_request){.groups_names = {&group, 1}}, &deleted);
    CHECK_EQ(deleted.results.at[0].error_code, KAFKA_NON_EMPTY_GROUP);
    call_coordinator(
        &t, group, API_DELETE_SHARE_GROUP_OFFSETS,
        &(struct delete_share_group_offsets_request){.group_id = group, .topics = {&topic, 1}},
        &forgotten);
    CHECK(forgotten.error_code == KAFKA_NON_EMPTY_GROUP &&
          text_has(forgotten.error_message, "SQS"));

    CHECK_EQ(link_grow(&t, JOBS, 3), KAFKA_NONE);
    SQS_WORKS(two, "GetQueueAttributes", COUNTS, "'ApproximateNumberOfMessages':'3'");
    SQS_WORKS(one, "PurgeQueue", "{'QueueUrl':'jobs'}", "{}");
    SQS_WORKS(two, "GetQueueAttributes", COUNTS, "'ApproximateNumberOfMessages':'0'");

    SQS_WORKS(two, "DeleteQueue", "{'QueueUrl':'jobs'}", "{}");
    SQS_FAILS(one, "GetQueueUrl", "{'QueueName':'jobs'}", SQS_QUEUE_DOES_NOT_EXIST, "");
    CHECK(!has_group(&t, "sqs.jobs") && !has_group_settings(&t, "sqs.jobs"));
    CHECK(stage_topic(&t, JOBS) == NULL);
    trio_free(&t);
}

TEST(sqs_catalog_deleting_the_topic_deletes_the_queue)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};
    const struct catalog_client c = {.trio = &t};
    struct delete_topics_request_topic topic = {.name = JOBS};
    struct delete_topics_response out;

    trio_start(&t);
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'jobs','tags':{'a':'b'}}", "");
    produce_jobs(&t, 1);
    link_call(&t, NULL, API_DELETE_TOPICS, &(struct delete_topics_request){.topics = {&topic, 1}},
              &out);
    SQS_FAILS(c, "PurgeQueue", "{'QueueUrl':'jobs'}", SQS_QUEUE_DOES_NOT_EXIST, "");
    CHECK(!has_group(&t, "sqs.jobs") && !has_group_settings(&t, "sqs.jobs"));
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'jobs'}", "");
    SQS_WORKS(c, "ListQueueTags", "{'QueueUrl':'jobs'}", "{}");
    SQS_WORKS(c, "GetQueueAttributes", COUNTS, "'ApproximateNumberOfMessages':'0'");
    trio_free(&t);
}

TEST(sqs_catalog_an_adopted_topic_is_neither_changed_nor_deleted)
{
    struct trio t = {.count = 3, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};
    const struct catalog_client c = {&t, 1, NULL};

    trio_start(&t);
    stage_create(&t, JOBS, NULL);
    stage_create(&t, BYTES("f.fifo"), PAIRS("weir.queue", "true"));
    produce_jobs(&t, 2);
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'jobs'}", SQS_INVALID_PARAMETER_VALUE,
              "weir topic alter jobs -c weir.queue=true");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'f.fifo','Attributes':{'FifoQueue':'true'}}",
              SQS_INVALID_PARAMETER_VALUE, "weir.queue.dedup.ms");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'sns.fifo','Attributes':{'FifoQueue':'true'}}",
              SQS_INVALID_PARAMETER_VALUE, "reserved");
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("weir.queue", "true"));
    for (int round = 0; round < 2; round++) {
        SQS_WORKS(c, "CreateQueue", "{'QueueName':'jobs'}", "");
        SQS_WORKS(c, "SetQueueAttributes",
                  "{'QueueUrl':'jobs','Attributes':{'MessageRetentionPeriod':'600'}}", "{}");
        SQS_WORKS(c, "GetQueueAttributes", COUNTS, "'ApproximateNumberOfMessages':'2'");
        SQS_WORKS(c, "PurgeQueue", "{'QueueUrl':'jobs'}", "{}");
        CHECK(has_group(&t, "sqs.jobs"));
        SQS_WORKS(c, "DeleteQueue", "{'QueueUrl':'jobs'}", "{}");
        CHECK(!has_group(&t, "sqs.jobs") && !has_group_settings(&t, "sqs.jobs"));
        CHECK_EQ(stage_topic(&t, JOBS)->config_count, 1);
    }
    trio_free(&t);
}

TEST(sqs_catalog_queues_and_sns_topics_can_be_created_again_on_the_copy_of_a_link)
{
    static const char fifo[] = "'FifoQueue':'true'";
    static const char send[] =
        "{'QueueUrl':'f.fifo','MessageBody':'m','MessageGroupId':'g','MessageDeduplicationId':'d'}";
    struct link_stage s;
    const struct catalog_client old = {.trio = &s.source}, copy = {.trio = &s.target};

    link_stage_start(&s, arena, 1, PAIRS(FEW_PARTITIONS));
    queue_create(old, "f.fifo", fifo);
    queue_create(old, "dead", "");
    queue_create(old, "jobs", REDRIVE_TO_DEAD);
    SNS_WORKS(old, "", "CreateTopic&Name=news");
    catalog_expect(old, "SendMessage", bytes_of(send), SQS_OK, "");
    CHECK_EQ(link_create(&s.target, NULL, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    AWAIT(&s.target,
          mirror_end(&s.target, "f.fifo") == 1 && mirror_is(&s.target, "sns.news", "copying"));
    queue_create(copy, "f.fifo", fifo);
    SNS_WORKS(copy, "", "CreateTopic&Name=news");
    catalog_expect(copy, "SendMessage", bytes_of(send), SQS_UNAVAILABLE, "weir link promote");
    SNS_FAILS(copy, SQS_UNAVAILABLE, "weir link promote", "Publish&Message=m" NEWS);

    CHECK_EQ(link_act(&s.target, "promote", NULL), KAFKA_NONE);
    AWAIT(&s.target, link_is(&s.target, "ended"));
    SNS_WORKS(copy, "MessageId", "Publish&Message=m" NEWS);
    catalog_expect(copy, "SendMessage", bytes_of(send), SQS_OK, "");
    SQS_WORKS(copy, "GetQueueAttributes", "{'QueueUrl':'f.fifo','AttributeNames':['All']}",
              "'ApproximateNumberOfMessages':'1'");
    link_stage_free(&s);
}

static void check_setting_is_refused(struct trio *t, enum image_resource_type type,
                                     struct bytes name, const char *key, const char *value)
{
    struct incremental_alter_configs_request_config config = {.name = bytes_of(key),
                                                              .value = bytes_of(value)};
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = (int8_t)type, .resource_name = name, .configs = {&config, 1}};
    struct incremental_alter_configs_response out;

    link_call(t, NULL, API_INCREMENTAL_ALTER_CONFIGS,
              &(struct incremental_alter_configs_request){.resources = {&resource, 1}}, &out);
    CHECK_EQ(out.responses.at[0].error_code, KAFKA_INVALID_CONFIG);
    CHECK(text_has(out.responses.at[0].error_message, key));
}

TEST(sqs_catalog_kafka_settings_cannot_turn_off_delays_deduplication_or_fifo_order)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};
    const struct catalog_client c = {.trio = &t};
    const struct bytes long_name = arena_format(arena, "%0251d.fifo", 1);

    trio_start(&t);
    queue_create(c, "jobs", "");
    queue_create(c, "f.fifo", "'FifoQueue':'true'");
    SNS_WORKS(c, "", "CreateTopic&Name=news");
    SNS_WORKS(c, "", "CreateTopic&Name=%.*s" ATTRIBUTE(1, "FifoTopic", "true"),
              BYTES_ARG(long_name));
    check_setting_is_refused(&t, RESOURCE_TOPIC, JOBS, "weir.queue", "false");
    check_setting_is_refused(&t, RESOURCE_TOPIC, BYTES("sns.news"), "weir.queue", "false");
    check_setting_is_refused(&t, RESOURCE_TOPIC, BYTES("f.fifo"), "weir.queue.dedup.ms", "299999");
    check_setting_is_refused(&t, RESOURCE_TOPIC, sns_kafka_topic(arena, long_name),
                             "weir.queue.dedup.ms", "0");
    check_setting_is_refused(&t, RESOURCE_GROUP, BYTES("sqs.f.fifo"), "weir.share.order", "none");
    stage_configure(&t, RESOURCE_TOPIC, BYTES("f.fifo"), PAIRS("weir.queue.dedup.ms", "600000"));
    stage_configure(&t, RESOURCE_TOPIC, BYTES("sns.news"), PAIRS("weir.queue.dedup.ms", "0"));
    stage_configure(&t, RESOURCE_GROUP, BYTES("sqs.f.fifo"), PAIRS("weir.share.ttl.ms", "60000"));
    stage_configure(&t, RESOURCE_GROUP, BYTES("sqs.jobs"), PAIRS("weir.share.order", "none"));
    SNS_WORKS(c, "", "DeleteTopic&TopicArn=" TOPIC_ARN "%.*s", BYTES_ARG(long_name));
    CHECK_EQ(image_record_count(trio_image(&t, 0), RECORDS_SNS_TOPIC), 1);
    trio_free(&t);
}

TEST(sqs_catalog_a_node_that_lags_catches_up_before_it_responds)
{
    struct trio t = {.count = 3, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};

    trio_start(&t);
    const int controller = image_controller_id(trio_image(&t, 0)), slow = (controller + 1) % 3;
    const struct catalog_client writer = {&t, controller, NULL}, reader = {&t, slow, NULL};

    SQS_WORKS(writer, "CreateQueue", "{'QueueName':'old'}", "");
    sim_net_clog(t.at[controller].machine, t.at[slow].machine, 300 * (uint64_t)US_PER_MS);
    struct catalog_call *creation =
        catalog_start(writer, "CreateQueue", BYTES("{'QueueName':'new'}"));
    SQS_WORKS(writer, "TagQueue", "{'QueueUrl':'old','Tags':{'a':'b'}}", "{}");
    CHECK(image_sqs_queue(trio_image(&t, slow), BYTES("new")) == NULL);
    struct catalog_call *tags = catalog_start(reader, "ListQueueTags", BYTES("{'QueueUrl':'old'}"));
    struct catalog_call *list = catalog_start(reader, "ListQueues", BYTES("{}"));
    SQS_WORKS(reader, "GetQueueUrl", "{'QueueName':'new'}", "/new'");
    CHECK(text_has(catalog_wait(&t, tags)->response, "Tags"));
    CHECK(text_has(catalog_wait(&t, list)->response, "/new"));
    CHECK_EQ(catalog_wait(&t, creation)->error, SQS_OK);

    trio_down(&t, controller);
    trio_down(&t, (controller + 2) % 3);
    SQS_WORKS(reader, "GetQueueUrl", "{'QueueName':'old'}", "/old'");
    SQS_FAILS(reader, "GetQueueUrl", "{'QueueName':'other'}", SQS_UNAVAILABLE, "Cannot tell");
    SQS_FAILS(reader, "CreateQueue", "{'QueueName':'other'}", SQS_UNAVAILABLE, "Try again");
    SQS_FAILS(reader, "GetQueueAttributes", "{'QueueUrl':'old','AttributeNames':['All']}",
              SQS_UNAVAILABLE, "");
    trio_free(&t);
}

TEST(sqs_catalog_changes_survive_a_failure_of_the_controller_at_any_moment)
{
    static const char *const actions[] = {"CreateQueue", "DeleteQueue"};
    struct trio t = {.count = 3, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};

    trio_start(&t);
    SQS_WORKS(((struct catalog_client){.trio = &t}), "CreateQueue", "{'QueueName':'first'}", "");
    for (int round = 0; round < 12; round++) {
        const int controller = image_controller_id(trio_image(&t, 0));
        const struct catalog_client c = {&t, (controller + 1) % 3, NULL};
        struct catalog_call *call =
            catalog_start(c, actions[round % 2], BYTES("{'QueueName':'jobs','QueueUrl':'jobs'}"));

        sim_run_for(t.sim, (uint64_t)150 << (round / 2));
        trio_down(&t, controller);
        CHECK_SAYS(catalog_wait(&t, call)->error == SQS_OK, "round %d: %.*s", round,
                   BYTES_ARG(call->response));
        trio_up(&t, controller);
        stage_run_ms(&t, 8000);
        CHECK_EQ(stage_topic(&t, JOBS) != NULL, round % 2 == 0);
        CHECK_EQ(has_group_settings(&t, "sqs.jobs"), round % 2 == 0);
        CHECK(round % 2 == 1 || has_group(&t, "sqs.jobs"));
    }
    trio_free(&t);
}

TEST(sqs_catalog_a_call_can_be_released_at_any_moment)
{
    static const char *const actions[] = {"CreateQueue", "GetQueueAttributes", "ListQueues",
                                          "PurgeQueue", "DeleteQueue"};
    struct trio t = {.count = 3, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};
    const struct catalog_client c = {&t, 2, NULL};

    trio_start(&t);
    for (size_t round = 0; round < 8 * COUNT_OF(actions); round++) {
        struct catalog_call *call =
            catalog_start(c, actions[round % COUNT_OF(actions)],
                          BYTES("{'QueueName':'jobs','QueueUrl':'jobs','AttributeNames':['All']}"));

        sim_run_for(t.sim, (uint64_t)100 << (round / COUNT_OF(actions)));
        catalog_release(&t, call);
        const bool had_ended = call->ended;

        stage_run_ms(&t, 500);
        CHECK_EQ(call->ended, had_ended);
    }
    trio_free(&t);
}

TEST(sqs_catalog_queues_are_restored_from_a_snapshot)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings = PAIRS(FEW_PARTITIONS,
                                       "metadata.log.max.record.bytes.between.snapshots", "4096")};
    const struct catalog_client c = {.trio = &t};

    trio_start(&t);
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'dead'}", "");
    SQS_WORKS(c, "CreateQueue",
              "{'QueueName':'jobs','tags':{'a':'b'},'Attributes':{" REDRIVE_TO_DEAD "}}", "");
    const struct bytes before = SQS_WORKS(c, "GetQueueAttributes", COUNTS, "RedrivePolicy");

    for (int i = 0; i < 8; i++) {
        catalog_expect(
            c, "SetQueueAttributes",
            arena_format(arena, "{'QueueUrl':'dead','Attributes':{'Policy':'{%5000s}'}}", ""),
            SQS_OK, "{}");
        stage_run_ms(&t, 200);
    }
    trio_down(&t, 0);
    trio_up(&t, 0);
    stage_run_ms(&t, 1000);
    CHECK_BYTES_EQ(SQS_WORKS(c, "GetQueueAttributes", COUNTS, ""), before);
    SQS_WORKS(c, "ListQueueTags", "{'QueueUrl':'jobs'}", "{'a':'b'}");
    CHECK(has_group(&t, "sqs.jobs"));
    trio_free(&t);
}

TEST(sqs_catalog_a_record_without_its_topic_is_corrupt)
{
    const struct sqs_queue_record queue = {.name = JOBS, .dead_letter_queue = BYTES("")};
    const struct sns_topic_record topic = {.name = JOBS};
    const struct forwarding_record forwarding = {
        .group = GROUP, .target = JOBS, .endpoint = JOBS, .owner = JOBS};
    const struct message_info *const types[] = {
        &sqs_queue_record_message, &sns_topic_record_message, &forwarding_record_message};
    const void *const records[] = {&queue, &topic, &forwarding};
    struct config *config;

    (void)arena;
    CHECK_OK(config_new(&config));
    for (size_t i = 0; i < 2 * COUNT_OF(types); i++) {
        struct metadata_writer w;

        CHECK_OK(metadata_writer_begin(&w, config, NULL));
        image_edit_feature_level(metadata_writer_edit(&w),
                                 i % 2 == 0 ? FEATURE_LEVEL_3 : FEATURE_LEVEL_4);
        metadata_write_record(&w, types[i / 2], records[i / 2]);
        CHECK_ERR(metadata_writer_error(&w), i % 2 == 0 ? ERR_UNSUPPORTED : ERR_CORRUPT);
        metadata_writer_drop(&w);
    }
    config_free(config);
}

/* ---- rights ---- */

static bool is_owner(const struct trio *t, const char *principal)
{
    struct own_configs own;

    own.at = image_group_configs(trio_image(t, 0), BYTES("sqs.jobs"), &own.len);
    return text_has(own_config(own, OWNER_SETTING), principal);
}

struct right {
    enum acl_operation operation;
    enum acl_resource type;
    const char *name;
};

#define RIGHT(operation_, type_, name_) ((struct right){ACL_##operation_, ACL_##type_, (name_)})

/* Checks that the request is denied for lack of this right, and then grants it. */
static void grant_missing(struct catalog_client c, const char *action, const char *body,
                          struct right right)
{
    struct bytes need = arena_format(c.trio->arena, "needs %s on the %s %s.",
                                     acl_operation_name((int)right.operation),
                                     acl_resource_name((int)right.type), right.name);
    char text[128];

    CHECK_OK(bytes_to_cstr(need, text, sizeof(text)));
    catalog_expect(c, action, bytes_of(body), SQS_ACCESS_DENIED, text);
    catalog_allow(c.trio, c.principal, right.operation, right.type, right.name);
}

TEST(sqs_catalog_each_change_needs_its_rights_and_is_audited)
{
    static const char create[] = "{'QueueName':'jobs','Attributes':{" REDRIVE_TO_DEAD "}}";
    static const char delay[] = "{'QueueUrl':'jobs','Attributes':{'DelaySeconds':'1'}}";
    static const char retain[] = "{'QueueUrl':'jobs','Attributes':{'MessageRetentionPeriod':'99'}}";
    struct trio t = {.count = 3,
                     .arena = arena,
                     .settings = PAIRS(FEW_PARTITIONS, WITH_AUTHORIZER, "super.users",
                                       "User:root;User:ANONYMOUS")};
    const struct catalog_client root = {&t, 0, "User:root"}, ann = {&t, 1, "User:ann"},
                                bob = {&t, 2, "User:bob"};

    trio_start(&t);
    SQS_WORKS(root, "CreateQueue", "{'QueueName':'dead'}", "");
    grant_missing(ann, "CreateQueue", create, RIGHT(CREATE, TOPIC, "jobs"));
    grant_missing(ann, "CreateQueue", create, RIGHT(ALTER_CONFIGS, GROUP, "sqs.jobs"));
    grant_missing(ann, "CreateQueue", create, RIGHT(READ, TOPIC, "jobs"));
    grant_missing(ann, "CreateQueue", create, RIGHT(WRITE, TOPIC, "dead"));
    CHECK(stage_topic(&t, JOBS) == NULL && !has_group_settings(&t, "sqs.jobs"));
    catalog_expect(ann, "CreateQueue", bytes_of(create), SQS_OK, "");

    grant_missing(bob, "SetQueueAttributes", delay, RIGHT(ALTER_CONFIGS, TOPIC, "jobs"));
    grant_missing(bob, "SetQueueAttributes", delay, RIGHT(ALTER_CONFIGS, GROUP, "sqs.jobs"));
    catalog_expect(bob, "SetQueueAttributes", bytes_of(delay), SQS_OK, "");
    CHECK(is_owner(&t, "User:ann"));
    grant_missing(bob, "SetQueueAttributes", retain, RIGHT(READ, TOPIC, "jobs"));
    grant_missing(bob, "SetQueueAttributes", retain, RIGHT(WRITE, TOPIC, "dead"));
    catalog_expect(bob, "SetQueueAttributes", bytes_of(retain), SQS_OK, "");
    stage_run_ms(&t, 100);
    CHECK(is_owner(&t, "User:bob"));

    SQS_FAILS(ann, "TagQueue", "{'QueueUrl':'jobs','Tags':{'a':'b'}}", SQS_ACCESS_DENIED,
              "AlterConfigs");
    grant_missing(ann, "PurgeQueue", "{'QueueUrl':'jobs'}", RIGHT(READ, GROUP, "sqs.jobs"));
    SQS_WORKS(ann, "PurgeQueue", "{'QueueUrl':'jobs'}", "{}");
    SQS_WORKS(ann, "GetQueueAttributes", COUNTS, "Approximate");
    grant_missing(bob, "StartMessageMoveTask", "{'SourceArn':'" QUEUE_ARN "jobs'}",
                  RIGHT(READ, GROUP, "sqs.jobs"));
    grant_missing(ann, "DeleteQueue", "{'QueueUrl':'jobs'}", RIGHT(DELETE, GROUP, "sqs.jobs"));
    grant_missing(ann, "DeleteQueue", "{'QueueUrl':'jobs'}", RIGHT(DELETE, TOPIC, "jobs"));
    SQS_WORKS(ann, "DeleteQueue", "{'QueueUrl':'jobs'}", "{}");

    stage_create(&t, JOBS, PAIRS("weir.queue", "true"));
    catalog_allow(&t, "User:cy", ACL_CREATE, ACL_CLUSTER, "kafka-cluster");
    catalog_allow(&t, "User:cy", ACL_ALTER_CONFIGS, ACL_GROUP, "sqs.jobs");
    grant_missing((struct catalog_client){&t, 0, "User:cy"}, "CreateQueue", "{'QueueName':'jobs'}",
                  RIGHT(READ, TOPIC, "jobs"));
    SQS_FAILS(root, "CreateQueue", "{'QueueName':'__audit_log'}", SQS_INVALID_PARAMETER_VALUE,
              "reserved");
    stage_run_ms(&t, 5000);
    CHECK_EQ(catalog_audited(&t, "User:ann", "\"operation\":\"CreateQueue\""), 1);
    CHECK_EQ(catalog_audited(&t, "User:ann", "\"operation\":\"DeleteQueue\""), 1);
    CHECK_EQ(catalog_audited(&t, "User:ann", "QueueAdmin"), 1);
    CHECK_EQ(catalog_audited(&t, "QueueAdmin", "sqs.jobs"), 1);
    CHECK_EQ(catalog_audited(&t, "User:bob", "\"operation\":\"Write\",\"resource_type\""), 1);
    trio_free(&t);
}

TEST(sqs_catalog_a_user_sees_only_the_queues_that_it_may_describe)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings =
                         PAIRS(FEW_PARTITIONS, WITH_AUTHORIZER, "super.users", "User:root")};
    const struct catalog_client root = {&t, 0, "User:root"}, ann = {&t, 0, "User:ann"};

    trio_start(&t);
    SQS_WORKS(root, "CreateQueue", "{'QueueName':'dead'}", "");
    SQS_WORKS(root, "CreateQueue", "{'QueueName':'jobs','Attributes':{" REDRIVE_TO_DEAD "}}", "");
    SQS_FAILS(ann, "GetQueueUrl", "{'QueueName':'none'}", SQS_ACCESS_DENIED, "Describe");
    SQS_FAILS(ann, "ListQueueTags", "{'QueueUrl':'jobs'}", SQS_ACCESS_DENIED, "Describe");
    catalog_allow(&t, "User:ann", ACL_WRITE, ACL_TOPIC, "dead");
    SQS_WORKS(ann, "ListQueues", "{'MaxResults':1}", "{'QueueUrls':['" QUEUE_URL "dead']}");
    SQS_WORKS(ann, "ListDeadLetterSourceQueues", "{'QueueUrl':'dead'}", "[]");
    CHECK(!text_has(SQS_WORKS(ann, "GetQueueAttributes",
                              "{'QueueUrl':'dead','AttributeNames':['All']}", "QueueArn"),
                    "Approximate"));
    grant_missing(ann, "GetQueueAttributes",
                  "{'QueueUrl':'dead','AttributeNames':['ApproximateNumberOfMessages']}",
                  RIGHT(DESCRIBE, GROUP, "sqs.dead"));
    SQS_WORKS(ann, "GetQueueAttributes", "{'QueueUrl':'dead','AttributeNames':['All']}",
              "Approximate");
    trio_free(&t);
}

TEST(sqs_catalog_a_secured_cluster_refuses_attributes_that_would_protect_nothing)
{
    static const char *const attributes[] = {"'Policy':'{}'", "'KmsMasterKeyId ':'k'",
                                             "'SqsManagedSseEnabled':'TRUE'"};

    for (int accepts = 0; accepts < 2; accepts++) {
        struct trio t = {.count = 1,
                         .arena = arena,
                         .settings = PAIRS(FEW_PARTITIONS, WITH_AUTHORIZER, "super.users",
                                           "User:root", "weir.sqs.accept.unenforced.attributes",
                                           accepts ? "true" : "false")};
        const struct catalog_client root = {&t, 0, "User:root"};
        const char *part = accepts ? "" : "weir.sqs.accept.unenforced.attributes";

        trio_start(&t);
        SQS_WORKS(root, "CreateQueue",
                  "{'QueueName':'q','Attributes':{'Policy':'','SqsManagedSseEnabled':'false'}}",
                  "");
        for (size_t i = 0; i < 2 * COUNT_OF(attributes); i++) {
            catalog_expect(root, i % 2 == 0 ? "SetQueueAttributes" : "CreateQueue",
                           arena_format(arena, "{'QueueName':'q','QueueUrl':'q','Attributes':{%s}}",
                                        attributes[i / 2]),
                           accepts ? SQS_OK : SQS_INVALID_ATTRIBUTE_VALUE, part);
        }
        SQS_FAILS(root, "AddPermission",
                  "{'QueueUrl':'q','Label':'a','AWSAccountIds':['111111111111'],'Actions':['*']}",
                  accepts ? SQS_OK : SQS_UNSUPPORTED_OPERATION, part);
        trio_free(&t);
    }
}

TEST(sqs_catalog_the_settings_and_quotas_for_topics_apply_to_queues)
{
    struct trio t = {.count = 3,
                     .arena = arena,
                     .settings = PAIRS(FEW_PARTITIONS, "default.replication.factor", "2",
                                       "delete.topic.enable", "false")};
    const struct catalog_client c = {&t, 1, "User:ann"};
    struct alter_client_quotas_request_entity user = {.entity_type = BYTES("user"),
                                                      .entity_name = BYTES("ann")};
    struct alter_client_quotas_request_op rate = {.key = BYTES("controller_mutation_rate"),
                                                  .value = 0.01};
    struct alter_client_quotas_request_entry entry = {.entity = {&user, 1}, .ops = {&rate, 1}};
    struct alter_client_quotas_response out;

    trio_start(&t);
    link_call(&t, NULL, API_ALTER_CLIENT_QUOTAS,
              &(struct alter_client_quotas_request){.entries = {&entry, 1}}, &out);
    stage_run_ms(&t, 100);
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'jobs'}", "");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'more'}", SQS_THROTTLED, "controller_mutation_rate");
    SQS_FAILS(c, "DeleteQueue", "{'QueueUrl':'jobs'}", SQS_UNSUPPORTED_OPERATION,
              "delete.topic.enable");
    CHECK_EQ(stage_topic(&t, JOBS)->partitions[0].replica_count, 2);
    trio_free(&t);
}

TEST(sqs_catalog_the_controller_validates_requests_that_do_not_come_through_the_sqs_api)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "3")};
    struct alter_sqs_queue_request in;
    struct alter_sqs_queue_response out;

    trio_start(&t);
    alter_sqs_queue_request_init(&in);
    in.name = JOBS;
    link_call(&t, NULL, API_ALTER_SQS_QUEUE, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_INVALID_REQUEST);
    in.operation = BYTES("CreateQueue");
    link_call(&t, NULL, API_ALTER_SQS_QUEUE, &in, &out);
    CHECK(out.error_code == KAFKA_UNSUPPORTED_VERSION && stage_topic(&t, JOBS) == NULL);
    in.name = arena_format(arena, "%0200d", 1);
    link_call(&t, NULL, API_ALTER_SQS_QUEUE, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_INVALID_REQUEST);
    trio_free(&t);
}

/* Sends the request as a Kafka client could, and checks the error and its message. */
static void alter_as(struct trio *t, const char *principal, struct alter_sqs_queue_request in,
                     enum kafka_error error, const char *part)
{
    struct alter_sqs_queue_response out;

    link_call(t, &(struct caller){.principal = bytes_of(principal)}, API_ALTER_SQS_QUEUE, &in,
              &out);
    CHECK_SAYS(out.error_code == error &&
                   (error == KAFKA_NONE || text_has(out.error_message, part)),
               "%.*s: expected error %d and %s, got %d: %.*s", BYTES_ARG(in.operation), error, part,
               out.error_code, BYTES_ARG(out.error_message));
}

static struct alter_sqs_queue_request request_for_jobs(const char *operation)
{
    struct alter_sqs_queue_request in;

    alter_sqs_queue_request_init(&in);
    in.operation = bytes_of(operation);
    in.name = JOBS;
    return in;
}

TEST(sqs_catalog_a_kafka_client_gets_no_more_than_the_sqs_api_allows)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings =
                         PAIRS(FEW_PARTITIONS, WITH_AUTHORIZER, "super.users", "User:root")};
    struct alter_sqs_queue_request_attribute key = {.name = BYTES("KmsMasterKeyId"),
                                                    .text = BYTES("k")};
    struct alter_sqs_queue_request in = request_for_jobs("CreateQueue");

    trio_start(&t);
    alter_as(&t, "User:root", in, KAFKA_INVALID_REQUEST, "random id");
    in.queue_id = uuid_random(1, 2);
    alter_as(&t, "User:root", in, KAFKA_NONE, "");
    in = request_for_jobs("SetQueueAttributes");
    in.attributes = (struct alter_sqs_queue_request_attributes){&key, 1};
    alter_as(&t, "User:root", in, KAFKA_INVALID_CONFIG, "would have no effect");
    in = request_for_jobs("AddPermission");
    in.label = BYTES("a");
    in.statement = BYTES("{\"Sid\":\"a\"}");
    alter_as(&t, "User:root", in, KAFKA_INVALID_CONFIG, "would have no effect");

    in = request_for_jobs("DeleteQueue");
    in.keeps_topic = true;
    catalog_allow(&t, "User:eve", ACL_DELETE, ACL_GROUP, "sqs.jobs");
    alter_as(&t, "User:eve", in, KAFKA_TOPIC_AUTHORIZATION_FAILED, "needs Describe");
    catalog_allow(&t, "User:eve", ACL_DESCRIBE, ACL_TOPIC, "jobs");
    alter_as(&t, "User:eve", in, KAFKA_TOPIC_AUTHORIZATION_FAILED, "needs Delete");
    catalog_allow(&t, "User:eve", ACL_DELETE, ACL_TOPIC, "jobs");
    alter_as(&t, "User:eve", in, KAFKA_NONE, "");
    CHECK(stage_topic(&t, JOBS) != NULL && image_sqs_queue(trio_image(&t, 0), JOBS) == NULL);
    trio_free(&t);
}

TEST(sqs_catalog_a_kafka_client_cannot_store_a_value_that_the_sqs_api_refuses)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW_PARTITIONS)};
    struct alter_sqs_queue_request_attribute values[] = {
        {.name = BYTES("KmsMasterKeyId"), .text = BYTES("\x01")},
        {.name = BYTES("FifoQueue"), .text = BYTES("yes")}};
    struct alter_sqs_queue_request in = request_for_jobs("SetQueueAttributes");

    trio_start(&t);
    SQS_WORKS(((struct catalog_client){.trio = &t}), "CreateQueue", "{'QueueName':'jobs'}", "");
    for (size_t i = 0; i < COUNT_OF(values); i++) {
        in.attributes = (struct alter_sqs_queue_request_attributes){&values[i], 1};
        alter_as(&t, "User:ANONYMOUS", in, KAFKA_INVALID_CONFIG, "Invalid value");
    }
    in = request_for_jobs("AddPermission");
    in.label = BYTES("a");
    in.statement = BYTES("{\"Sid\":\"b\"}");
    alter_as(&t, "User:ANONYMOUS", in, KAFKA_INVALID_REQUEST, "Sid");
    trio_free(&t);
}

TEST(sqs_catalog_clients_retry_while_a_new_cluster_has_not_reached_its_feature_level)
{
    struct config *config;
    struct core *core = ARENA_NEW(arena, struct core);

    CHECK_OK(config_new(&config));
    core->config = config;
    const struct sqs_failure failure = sqs_level_failure(core);

    CHECK(failure.error == SQS_UNAVAILABLE && text_has(failure.message, "upgrade all nodes"));
    core->feature_level = FEATURE_LEVEL_4;
    CHECK_EQ(sqs_level_failure(core).error, SQS_OK);
    config_free(config);
}
