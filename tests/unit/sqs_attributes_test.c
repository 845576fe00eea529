/* tests/unit/sqs_attributes_test.c: Amazon's rules for the names, attributes, tags and permissions of queues, and the lists of queues. */
#include "tests/unit/sqs_catalog_stage.h"

#include "broker/image/config_view.h"
#include "broker/sqs/catalog/queue_names.h"

#define X20 "xxxxxxxxxxxxxxxxxxxx"
#define REDRIVE(queue_, count_)                                                                   \
    "'RedrivePolicy':'{`deadLetterTargetArn`: `" QUEUE_ARN queue_ "`, `maxReceiveCount`: " count_ \
    "}'"
#define SET(attributes_) "{'QueueUrl':'q','Attributes':{" attributes_ "}}"
#define GET_ALL                                                                                    \
    "{'QueueUrl':'q','AttributeNames':['QueueArn','LastModifiedTimestamp','VisibilityTimeout',"    \
    "'MaximumMessageSize','MessageRetentionPeriod','DelaySeconds','ReceiveMessageWaitTimeSeconds'" \
    ","                                                                                            \
    "'Policy','RedrivePolicy','KmsMasterKeyId','KmsDataKeyReusePeriodSeconds',"                    \
    "'SqsManagedSseEnabled','FifoQueue']}"

static struct catalog_client start_with_queue(struct trio *t, struct arena *arena)
{
    const struct catalog_client client = {.trio = t};

    *t = (struct trio){.count = 1, .arena = arena};
    trio_start(t);
    SQS_WORKS(client, "CreateQueue", "{'QueueName':'q'}", "{'QueueUrl':'" QUEUE_URL "q'}");
    return client;
}

static struct bytes group_setting(const struct trio *t, const char *group, const char *key)
{
    struct own_configs own;

    own.at = image_group_configs(trio_image(t, 0), bytes_of(group), &own.len);
    return own_config(own, bytes_of(key));
}

TEST(sqs_attributes_only_the_name_counts_in_a_url_or_an_arn)
{
    CHECK(sqs_queue_name_is_valid(BYTES("A-z_9")) && sqs_queue_name_is_valid(BYTES("a.fifo")));
    CHECK(sqs_queue_name_is_valid(BYTES(X20 X20 X20 X20)));
    CHECK(!sqs_queue_name_is_valid(BYTES(X20 X20 X20 X20 "x")));
    CHECK(!sqs_queue_name_is_valid(BYTES(X20 X20 X20 X20 ".fifo")));
    CHECK(!sqs_queue_name_is_valid(BYTES(".fifo")) && !sqs_queue_name_is_valid(BYTES("a.b")));
    CHECK(!sqs_queue_name_is_valid(BYTES_NULL));
    CHECK_BYTES_EQ(sqs_queue_name_of_url(BYTES("https://other:1/1/q/")), BYTES("q"));
    CHECK_BYTES_EQ(sqs_queue_name_of_url(BYTES("q")), BYTES("q"));
    CHECK_EQ(sqs_queue_name_of_url(BYTES("http://q")).len, 0);
    CHECK_EQ(sqs_queue_name_of_url(BYTES("//")).len, 0);
    CHECK_BYTES_EQ(sqs_queue_name_of_arn(BYTES("arn:aws-cn:sqs:::q")), BYTES("q"));
    CHECK(sqs_queue_name_of_arn(BYTES("arn:aws:sns:r:1:q")).at == NULL);
    CHECK(sqs_queue_name_of_arn(BYTES("arn:aws:sqs:r:q")).at == NULL);
    CHECK_STR_EQ(sqs_arn_partition(BYTES("cn-north-1")), "aws-cn");
    CHECK_STR_EQ(sqs_arn_partition(BYTES("us-gov-west-1")), "aws-us-gov");
}

TEST(sqs_attributes_creating_a_queue_again_succeeds_unless_a_given_attribute_differs)
{
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);

    SQS_WORKS(c, "GetQueueAttributes", GET_ALL,
              "'VisibilityTimeout':'30','MaximumMessageSize':'1048576','MessageRetentionPeriod':"
              "'345600','DelaySeconds':'0','ReceiveMessageWaitTimeSeconds':'0',"
              "'SqsManagedSseEnabled':'false'}");
    SQS_WORKS(c, "SetQueueAttributes", SET("'VisibilityTimeout':'43200'"), "{}");
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'q','Attributes':{'DelaySeconds':'00'}}", "/q'");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'q','Attributes':{'VisibilityTimeout':'30'}}",
              SQS_QUEUE_NAME_EXISTS, "attribute VisibilityTimeout");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'q','Attributes':{'Policy':'{}'}}",
              SQS_QUEUE_NAME_EXISTS, "attribute Policy");
    SQS_FAILS(c, "CreateQueue", "{}", SQS_MISSING_PARAMETER, "QueueName");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':''}", SQS_INVALID_PARAMETER_VALUE, "1 to 80");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'f.fifo'}", SQS_INVALID_PARAMETER_VALUE, "1 to 80");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'f','Attributes':{'FifoQueue':'true'}}",
              SQS_INVALID_PARAMETER_VALUE, ".fifo suffix");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'__transaction_state'}", SQS_INVALID_PARAMETER_VALUE,
              "reserved");
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'f_fifo'}", "f_fifo");
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'f.fifo','Attributes':{'FifoQueue':'true'}}",
              SQS_INVALID_PARAMETER_VALUE, "collides");
    SQS_FAILS(c, "GetQueueUrl", "{'QueueName':'f'}", SQS_QUEUE_DOES_NOT_EXIST, "does not exist");
    SQS_FAILS(c, "GetQueueUrl", "{'QueueName':'/'}", SQS_QUEUE_DOES_NOT_EXIST, "does not exist");
    SQS_FAILS(c, "TagQueue", "{'QueueUrl':'f','Tags':{'a':''}}", SQS_QUEUE_DOES_NOT_EXIST, "");
    SQS_FAILS(c, "DeleteQueue", "{'QueueUrl':'http://q'}", SQS_QUEUE_DOES_NOT_EXIST, "");
    trio_free(&t);
}

TEST(sqs_attributes_a_bad_value_is_refused_and_changes_nothing)
{
    static const char *const bad[] = {"'VisibilityTimeout':'43201'",
                                      "'VisibilityTimeout':'-1'",
                                      "'DelaySeconds':'901'",
                                      "'DelaySeconds':''",
                                      "'MaximumMessageSize':'1023'",
                                      "'MaximumMessageSize':'1048577'",
                                      "'MessageRetentionPeriod':'59'",
                                      "'MessageRetentionPeriod':'1209601'",
                                      "'ReceiveMessageWaitTimeSeconds':'21'",
                                      "'KmsDataKeyReusePeriodSeconds':'59'",
                                      "'SqsManagedSseEnabled':'yes'",
                                      "'FifoQueue':'true'",
                                      "'Policy':'[]'"};
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);
    const struct bytes before = SQS_WORKS(c, "GetQueueAttributes", GET_ALL, QUEUE_ARN "q'");

    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        catalog_expect(c, "SetQueueAttributes",
                       arena_format(arena, SET("'KmsMasterKeyId':'k',%s"), bad[i]),
                       SQS_INVALID_ATTRIBUTE_VALUE, "Invalid value for the parameter");
    }
    catalog_expect(c, "SetQueueAttributes",
                   arena_format(arena, SET("'KmsMasterKeyId':'%3000d'"), 1),
                   SQS_INVALID_ATTRIBUTE_VALUE, "KmsMasterKeyId");
    catalog_expect(c, "SetQueueAttributes", arena_format(arena, SET("'Policy':'%40000d'"), 1),
                   SQS_INVALID_PARAMETER_VALUE, "too large");
    SQS_FAILS(c, "SetQueueAttributes", SET("'Color':'red'"), SQS_INVALID_ATTRIBUTE_NAME, "Color");
    SQS_FAILS(c, "SetQueueAttributes", SET("'QueueArn':'a'"), SQS_INVALID_ATTRIBUTE_NAME, "Arn");
    SQS_FAILS(c, "SetQueueAttributes", SET("'ContentBasedDeduplication':'true'"),
              SQS_INVALID_ATTRIBUTE_NAME, "Unknown Attribute ContentBasedDeduplication.");
    SQS_FAILS(c, "SetQueueAttributes", SET(""), SQS_MISSING_PARAMETER, "Attributes");
    SQS_FAILS(c, "GetQueueAttributes", "{'QueueUrl':'q','AttributeNames':['All','']}",
              SQS_INVALID_ATTRIBUTE_NAME, "Unknown Attribute .");
    CHECK_BYTES_EQ(SQS_WORKS(c, "GetQueueAttributes", GET_ALL, ""), before);
    trio_free(&t);
}

TEST(sqs_attributes_every_attribute_that_was_set_is_returned)
{
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);

    SQS_WORKS(c, "GetQueueAttributes", "{'QueueUrl':'q'}", "{}");
    SQS_WORKS(c, "GetQueueAttributes", "{'QueueUrl':'q','AttributeNames':['FifoQueue']}", "{}");
    SQS_WORKS(c, "SetQueueAttributes",
              SET("'Policy':'{ `a`: 1 }','KmsMasterKeyId':'k','SqsManagedSseEnabled':'True'"),
              "{}");
    SQS_WORKS(c, "GetQueueAttributes", GET_ALL,
              "'Policy':'{ `a`: 1 }','KmsMasterKeyId':'k','KmsDataKeyReusePeriodSeconds':'300',"
              "'SqsManagedSseEnabled':'true'}");
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'q','Attributes':{'Policy':'{`a`:1}'}}", "/q'");
    SQS_WORKS(c, "SetQueueAttributes",
              SET("'Policy':'','KmsMasterKeyId':'','MessageRetentionPeriod':'60'"), "{}");
    SQS_WORKS(c, "GetQueueAttributes", GET_ALL, "Seconds':'0','SqsManagedSseEnabled'");
    CHECK_EQ(stage_topic(&t, BYTES("q"))->settings.retention_ms, 60000);
    CHECK_BYTES_EQ(group_setting(&t, "sqs.q", "weir.share.ttl.ms"), BYTES("60000"));

    SQS_FAILS(c, "CreateQueue",
              "{'QueueName':'f.fifo','Attributes':{'FifoQueue':'true','FifoThroughputLimit':"
              "'perMessageGroupId'}}",
              SQS_INVALID_ATTRIBUTE_VALUE, "messageGroup");
    SQS_WORKS(
        c, "CreateQueue",
        "{'QueueName':'f.fifo','Attributes':{'FifoQueue':'true','FifoThroughputLimit':"
        "'perMessageGroupId','DeduplicationScope':'messageGroup','MessageRetentionPeriod':'60'}}",
        "f.fifo");
    SQS_WORKS(c, "GetQueueAttributes",
              "{'QueueUrl':'f.fifo','AttributeNames':['FifoQueue','ContentBasedDeduplication',"
              "'DeduplicationScope','FifoThroughputLimit']}",
              "'FifoQueue':'true','ContentBasedDeduplication':'false','DeduplicationScope':"
              "'messageGroup','FifoThroughputLimit':'perMessageGroupId'}");
    SQS_FAILS(c, "SetQueueAttributes",
              "{'QueueUrl':'f.fifo','Attributes':{'DeduplicationScope':'all'}}",
              SQS_INVALID_ATTRIBUTE_VALUE, "DeduplicationScope");
    const struct topic_settings *fifo = &stage_topic(&t, BYTES("f.fifo"))->settings;
    CHECK(fifo->queue.dedup_ms == 300000 && fifo->retention_ms > fifo->queue.dedup_ms);
    CHECK_BYTES_EQ(group_setting(&t, "sqs.f.fifo", "weir.share.order"), BYTES("key"));
    trio_free(&t);
}

TEST(sqs_attributes_a_redrive_policy_needs_a_queue_of_the_same_type_that_allows_it)
{
    static const struct {
        const char *attribute, *reason;
    } bad[] = {
        {REDRIVE("none", "1"), "does not exist"},
        {REDRIVE("q", "1"), "its own"},
        {REDRIVE("dead.fifo", "1"), "same type"},
        {REDRIVE("closed", "1"), "RedriveAllowPolicy"},
        {REDRIVE("dead", "0"), "from 1 to 1000"},
        {REDRIVE("dead", "1001"), "from 1 to 1000"},
        {REDRIVE("dead", "1,`x`:1"), "Only following"},
        {REDRIVE("a b", "1"), "Invalid value for deadLetterTargetArn"},
        {"'RedrivePolicy':'{`maxReceiveCount`:1}'", "mandatory attribute: deadLetterTargetArn"},
        {"'RedrivePolicy':'{`deadLetterTargetArn`:1}'", "mandatory attribute: maxReceiveCount"},
        {"'RedrivePolicy':'{'", "not a valid JSON map"},
        {"'RedriveAllowPolicy':'1'", "not a valid JSON map"},
        {"'RedriveAllowPolicy':'{}'", "must be allowAll"},
        {"'RedriveAllowPolicy':'{`redrivePermission`:`byQueue`}'", "1 to 10"},
        {"'RedriveAllowPolicy':'{`sourceQueueArns`:{`a`:1}}'", "an array"},
        {"'RedriveAllowPolicy':'{`redrivePermission`:`byQueue`,`sourceQueueArns`:[1]}'", "the ARN"},
        {"'RedriveAllowPolicy':'{`redrivePermission`:`denyAll`,`sourceQueueArns`:[1]}'", "needs"}};
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);

    SQS_WORKS(c, "CreateQueue",
              "{'QueueName':'dead','Attributes':{'RedriveAllowPolicy':'{`redrivePermission`:"
              "`byQueue`,`sourceQueueArns`:[`" QUEUE_ARN "q`]}'}}",
              "");
    SQS_WORKS(c, "CreateQueue",
              "{'QueueName':'closed','Attributes':{'RedriveAllowPolicy':'{`redrivePermission`:"
              "`denyAll`}'}}",
              "");
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'dead.fifo','Attributes':{'FifoQueue':'true'}}", "");
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        catalog_expect(c, "SetQueueAttributes", arena_format(arena, SET("%s"), bad[i].attribute),
                       SQS_INVALID_PARAMETER_VALUE, bad[i].reason);
    }
    SQS_FAILS(c, "CreateQueue", "{'QueueName':'r','Attributes':{" REDRIVE("dead", "1") "}}",
              SQS_INVALID_PARAMETER_VALUE, "RedriveAllowPolicy");
    CHECK(stage_topic(&t, BYTES("r")) == NULL);
    SQS_WORKS(c, "ListDeadLetterSourceQueues", "{'QueueUrl':'dead'}", "{'queueUrls':[]}");

    SQS_WORKS(c, "SetQueueAttributes", SET(REDRIVE("dead", "1000")), "{}");
    SQS_WORKS(c, "GetQueueAttributes", GET_ALL, REDRIVE("dead", "1000"));
    SQS_WORKS(c, "SetQueueAttributes", SET(REDRIVE("dead", "`7`")), "{}");
    SQS_WORKS(c, "GetQueueAttributes", GET_ALL, "dead`,`maxReceiveCount`:7}'");
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'q','Attributes':{" REDRIVE("dead", "7") "}}", "");
    SQS_WORKS(c, "ListDeadLetterSourceQueues", "{'QueueUrl':'dead'}", "['" QUEUE_URL "q']}");
    CHECK_BYTES_EQ(group_setting(&t, "sqs.q", "weir.share.attempts.max"), BYTES("7"));
    CHECK_BYTES_EQ(group_setting(&t, "sqs.q", "errors.deadletterqueue.topic.name"), BYTES("dead"));

    SQS_WORKS(c, "SetQueueAttributes", SET("'RedrivePolicy':''"), "{}");
    CHECK(!text_has(SQS_WORKS(c, "GetQueueAttributes", GET_ALL, ""), "Redrive"));
    CHECK_BYTES_EQ(group_setting(&t, "sqs.q", "weir.share.attempts"), BYTES("unlimited"));
    CHECK(group_setting(&t, "sqs.q", "errors.deadletterqueue.topic.name").at == NULL);
    trio_free(&t);
}

TEST(sqs_attributes_a_queue_has_at_most_50_tags)
{
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);
    struct bytes many = BYTES("'a':'3'");

    SQS_WORKS(c, "ListQueueTags", "{'QueueUrl':'q'}", "{}");
    SQS_WORKS(c, "CreateQueue", "{'QueueName':'t','tags':{'a':'1','`':''}}", "");
    SQS_WORKS(c, "TagQueue", "{'QueueUrl':'t','Tags':{'a':'2','b':'x'}}", "{}");
    SQS_WORKS(c, "UntagQueue", "{'QueueUrl':'t','TagKeys':['b','c']}", "{}");
    for (int i = 0; i < 49; i++) {
        many = arena_format(arena, "%.*s,'%d':''", BYTES_ARG(many), i);
    }
    many = arena_format(arena, "'Tags':{%.*s}}", BYTES_ARG(many));
    catalog_expect(c, "TagQueue", arena_format(arena, "{'QueueUrl':'q',%.*s", BYTES_ARG(many)),
                   SQS_OK, "{}");
    catalog_expect(c, "TagQueue", arena_format(arena, "{'QueueUrl':'t',%.*s", BYTES_ARG(many)),
                   SQS_INVALID_PARAMETER_VALUE, "Too many tags added for queue t.");
    catalog_expect(c, "TagQueue", arena_format(arena, "{'QueueUrl':'t','Tags':{'%129d':''}}", 1),
                   SQS_INVALID_PARAMETER_VALUE, "Tag keys");
    catalog_expect(c, "TagQueue", arena_format(arena, "{'QueueUrl':'t','Tags':{'a':'%257d'}}", 1),
                   SQS_INVALID_PARAMETER_VALUE, "Tag values");
    SQS_FAILS(c, "TagQueue", "{'QueueUrl':'t','Tags':{'a':'\\u0000'}}", SQS_INVALID_PARAMETER_VALUE,
              "character");
    SQS_FAILS(c, "TagQueue", "{'QueueUrl':'t','Tags':{}}", SQS_MISSING_PARAMETER, "Tags");
    SQS_FAILS(c, "UntagQueue", "{'QueueUrl':'t'}", SQS_INVALID_PARAMETER_VALUE, "Tag keys");
    SQS_WORKS(c, "ListQueueTags", "{'QueueUrl':'t'}", "{'Tags':{'`':'','a':'2'}}");
    trio_free(&t);
}

#define GRANT(label_, accounts_, actions_) \
    "{'QueueUrl':'q','Label':'" label_ "','AWSAccountIds':[" accounts_ "],'Actions':[" actions_ "]}"
#define ACCOUNT "'111111111111'"

TEST(sqs_attributes_permissions_edit_the_stored_policy)
{
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);

    SQS_WORKS(c, "AddPermission", GRANT("a", ACCOUNT, "'*'"), "{}");
    SQS_WORKS(c, "AddPermission", GRANT("a", ACCOUNT, "'*'"), "{}");
    SQS_WORKS(c, "AddPermission", GRANT("b", ACCOUNT, "'SendMessage','GetQueueUrl'"), "{}");
    SQS_FAILS(c, "AddPermission", GRANT("b", ACCOUNT, "'*'"), SQS_INVALID_PARAMETER_VALUE,
              "exists");
    SQS_FAILS(c, "AddPermission", GRANT("c`", ACCOUNT, "'*'"), SQS_INVALID_PARAMETER_VALUE,
              "Label");
    SQS_FAILS(c, "AddPermission", GRANT("c", "", "'*'"), SQS_INVALID_PARAMETER_VALUE, "Value []");
    SQS_FAILS(c, "AddPermission", GRANT("c", "'1'", "'*'"), SQS_INVALID_PARAMETER_VALUE, "[1]");
    SQS_FAILS(c, "AddPermission", GRANT("c", ACCOUNT, ""), SQS_MISSING_PARAMETER, "Actions");
    SQS_FAILS(c, "AddPermission", GRANT("c", ACCOUNT, "'DeleteQueue'"), SQS_INVALID_PARAMETER_VALUE,
              "queue owner");
    SQS_FAILS(c, "AddPermission", GRANT("c", ACCOUNT, "'*','*','*','*','*','*','*','*'"),
              SQS_OVER_LIMIT, "8 Actions");
    SQS_WORKS(c, "RemovePermission", "{'QueueUrl':'q','Label':'a'}", "{}");
    SQS_FAILS(c, "RemovePermission", "{'QueueUrl':'q','Label':'a'}", SQS_INVALID_PARAMETER_VALUE,
              "find label");
    SQS_WORKS(c, "GetQueueAttributes", GET_ALL,
              "'{`Version`:`2012-10-17`,`Id`:`" QUEUE_ARN
              "q/SQSDefaultPolicy`,`Statement`:[{`Sid`:"
              "`b`,`Effect`:`Allow`,`Principal`:{`AWS`:`arn:aws:iam::111111111111:root`},`Action`:["
              "`SQS:SendMessage`,`SQS:GetQueueUrl`],`Resource`:`" QUEUE_ARN "q`}]}'");
    SQS_WORKS(c, "RemovePermission", "{'QueueUrl':'q','Label':'b'}", "{}");
    CHECK(!text_has(SQS_WORKS(c, "GetQueueAttributes", GET_ALL, ""), "Policy"));

    catalog_expect(c, "SetQueueAttributes",
                   arena_format(arena, SET("'Policy':'{`Statement`:{`Sid`:`%20400d`}}'"), 1),
                   SQS_OK, "");
    SQS_FAILS(c, "AddPermission", GRANT("a", ACCOUNT, "'*'"), SQS_OVER_LIMIT, "larger than");
    trio_free(&t);
}

TEST(sqs_attributes_a_list_continues_after_the_last_name_even_if_that_queue_is_deleted)
{
    struct trio t;
    const struct catalog_client c = start_with_queue(&t, arena);

    for (int i = 1; i <= 4; i++) {
        catalog_expect(c, "CreateQueue", arena_format(arena, "{'QueueName':'p%d'}", i), SQS_OK, "");
    }
    SQS_WORKS(c, "ListQueues", "{}", "p4','" QUEUE_URL "q']}");
    SQS_WORKS(c, "ListQueues", "{'QueueNamePrefix':'z'}", "{}");
    SQS_WORKS(c, "ListQueues", "{'QueueNamePrefix':'p','MaxResults':2}",
              "{'QueueUrls':['" QUEUE_URL "p1','" QUEUE_URL "p2'],'NextToken':'cDI='}");
    for (int round = 0; round < 2; round++) {
        SQS_WORKS(c, "ListQueues", "{'QueueNamePrefix':'p','MaxResults':2,'NextToken':'cDI='}",
                  "{'QueueUrls':['" QUEUE_URL "p3','" QUEUE_URL "p4']}");
        SQS_FAILS(c, "DeleteQueue", "{'QueueUrl':'p2'}",
                  round == 0 ? SQS_OK : SQS_QUEUE_DOES_NOT_EXIST, "");
    }
    SQS_FAILS(c, "ListQueues", "{'MaxResults':0}", SQS_INVALID_PARAMETER_VALUE, "MaxResults");
    SQS_FAILS(c, "ListQueues", "{'MaxResults':1001}", SQS_INVALID_PARAMETER_VALUE, "MaxResults");
    SQS_FAILS(c, "ListQueues", "{'NextToken':'?'}", SQS_INVALID_PARAMETER_VALUE, "NextToken");
    trio_free(&t);
}
