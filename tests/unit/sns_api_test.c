/* tests/unit/sns_api_test.c: SNS's operations on topics and subscriptions, their errors, and the rights that they need. */
#include "tests/unit/sns_stage.h"

#include "broker/sqs/sns/sns_change.h"

#define SUBSCRIBE "Subscribe&Protocol=sqs&Endpoint=" QUEUE_ARN
#define ENTRY     "&PublishBatchRequestEntries.member."

TEST(sns_topics_are_created_described_and_deleted_on_any_node)
{
    struct trio t = {.seed = 1, .count = 3, .arena = arena};
    const struct catalog_client a = {&t, 1, NULL}, b = {&t, 2, NULL};

    trio_start(&t);
    SNS_WORKS(a, "<TopicArn>" TOPIC_ARN "news<",
              "CreateTopic&Name=news" ATTRIBUTE(1, "DisplayName", "a<b"));
    SNS_WORKS(b, "<key>DisplayName</key><value>a&lt;b<", "GetTopicAttributes" NEWS);
    CHECK_EQ(stage_topic(&t, BYTES("sns.news"))->partitions[0].replica_count, 3);
    SNS_WORKS(b, "news", "CreateTopic&Name=news" ATTRIBUTE(1, "FifoTopic", "False"));
    SNS_INVALID(b, "different attributes",
                "CreateTopic&Name=news" ATTRIBUTE(1, "DisplayName", "b"));
    SNS_INVALID(b, "different tags", "CreateTopic&Name=news&Tags.member.1.Key=k");
    SNS_WORKS(a, "",
              "SetTopicAttributes" NEWS
              "&AttributeName=SQSFailureFeedbackRoleArn&AttributeValue=r");
    SNS_WORKS(b, "FeedbackRoleArn</key><value>r<", "GetTopicAttributes" NEWS);

    SNS_WORKS(a, "",
              "TagResource&ResourceArn=" TOPIC_ARN
              "news&Tags.member.1.Key=k&Tags.member.1.Value=v&Tags.member.2.Key=e");
    SNS_WORKS(a, "", "UntagResource&ResourceArn=" TOPIC_ARN "news&TagKeys.member.1=e");
    SNS_WORKS(b, "<Tags><member><Key>k</Key><Value>v</Value></member></Tags>",
              "ListTagsForResource&ResourceArn=" TOPIC_ARN "news");

    SNS_WORKS(a, "",
              "AddPermission" NEWS "&Label=l&AWSAccountId.member.1=7&ActionName.member.1=Publish");
    SNS_WORKS(b, "iam::7:root", "GetTopicAttributes" NEWS);
    SNS_INVALID(b, "already exists",
                "AddPermission" NEWS
                "&Label=l&AWSAccountId.member.1=8&ActionName.member.1=Publish");
    SNS_INVALID(b, "out of service scope",
                "AddPermission" NEWS "&Label=m&AWSAccountId.member.1=8&ActionName.member.1=Fly");
    SNS_WORKS(a, "", "RemovePermission" NEWS "&Label=l");
    SNS_WORKS(a, "", "RemovePermission" NEWS "&Label=l");
    CHECK(!text_has(SNS_WORKS(b, "__default_statement_ID", "GetTopicAttributes" NEWS), "iam::7"));

    SNS_WORKS(a, "", "CreateTopic&Name=%0256d", 1);
    SNS_WORKS(a, "", "CreateTopic&Name=%0256d", 2);
    SNS_WORKS(b, "<MessageId>", "Publish&Message=m&TopicArn=" TOPIC_ARN "%0256d", 2);
    SNS_WORKS(a, "", "DeleteTopic" NEWS);
    SNS_WORKS(b, "", "DeleteTopic" NEWS);
    SNS_FAILS(b, SNS_NOT_FOUND, "Topic does not exist", "GetTopicAttributes" NEWS);
    SNS_FAILS(b, SNS_NOT_FOUND, "Topic does not exist", "Publish&Message=m" NEWS);
    CHECK(stage_topic(&t, BYTES("sns.news")) == NULL);

    trio_down(&t, 0);
    trio_down(&t, 1);
    SNS_FAILS(b, SQS_UNAVAILABLE, "no contact", "GetTopicAttributes" NEWS);
    SNS_FAILS(b, SQS_UNAVAILABLE, "", "CreateTopic&Name=news");
    trio_free(&t);
}

TEST(sns_refuses_bad_parameters)
{
    static const char *const cases[][2] = {
        {"CreateTopic&Name=a b", "Topic names must"},
        {"CreateTopic&Name=a.fifo", "Topic names must"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "FifoTopic", "true"), "must end with .fifo"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "Colour", "red"), "AttributeName"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "ContentBasedDeduplication", "true"), "FIFO topics"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "ArchivePolicy", "{'a':1}"), "does not archive"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "Policy", "[]"), "JSON object"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "TracingConfig", "On"), "Use one of"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "MaximumMessageSize", "1"), "between"},
        {"CreateTopic&Name=a" ATTRIBUTE(1, "DisplayName", "%00"), "must be text"},
        {"CreateTopic&Name=a&DataProtectionPolicy=p", "does not inspect"},
        {"CreateTopic&Name=a&Tags.member.1.Key=k&Tags.member.2.Key=k", "Duplicated"},
        {"CreateTopic&Name=a&Tags.member.1.Value=v", "Tags Reason"},
        {"CreateTopic&Name=taken", "A Kafka topic named sns.taken exists"},
        {"SetTopicAttributes" NEWS "&AttributeName=FifoTopic&AttributeValue=true",
         "cannot be changed"},
        {"GetTopicAttributes", "no value for required"},
        {"GetTopicAttributes&TopicArn=news", "An ARN has the form"},
        {"ListTopics&NextToken=!", "NextToken"},
        {"ListSubscriptions&NextToken=!", "NextToken"},
        {"Subscribe" NEWS "&Protocol=https&Endpoint=x", "the protocol https"},
        {"Subscribe" NEWS "&Protocol=sqs&Endpoint=" QUEUE_URL "q", "SQS endpoint ARN"},
        {SUBSCRIBE "q.fifo" NEWS, "FIFO SQS Queues can not"},
        {SUBSCRIBE "q" NEWS ATTRIBUTE(1, "RawMessageDelivery", "yes"), "true or false"},
        {SUBSCRIBE "q" NEWS ATTRIBUTE(1, "FilterPolicy", "{'a':{'b':[1]}}"), "nested"},
        {SUBSCRIBE "q" NEWS ATTRIBUTE(1, "RedrivePolicy", "{'a':1}"), "invalid arn"},
        {SUBSCRIBE "q" NEWS ATTRIBUTE(1, "weir.dead.letter.queue", "d"), "AttributeName"},
        {"ConfirmSubscription" NEWS "&Token=t", "needs no confirmation"},
        {"Unsubscribe&SubscriptionArn=" TOPIC_ARN "news", ":ID"},
        {"Publish&Message=m&PhoneNumber=1", "the protocol sms"},
        {"Publish" NEWS, "Empty message"},
        {"Publish" NEWS "&Message=%ff", "UTF-8"},
        {"Publish" NEWS "&Message=m&Subject=%0a", "Subject"},
        {"Publish" NEWS "&Message=m&MessageDeduplicationId=d", "not valid for this topic type"},
        {"Publish" NEWS "&Message=m&MessageGroupId=a+b", "MessageGroupId"},
        {"Publish" NEWS "&Message=m&MessageStructure=xml", "must be"},
        {"Publish" NEWS "&Message=m&MessageStructure=json", "not valid JSON"},
        {"Publish" NEWS "&Message={'sqs':'m'}&MessageStructure=json", "No default entry"},
        {"Publish&Message=m&TopicArn=" TOPIC_ARN "f.fifo", "MessageGroupId parameter is required"},
        {"Publish&Message=m&MessageGroupId=g&TopicArn=" TOPIC_ARN "f.fifo", "ContentBased"},
    };
    struct trio t = {.seed = 2, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    stage_create(&t, BYTES("sns.taken"), NULL);
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    SNS_WORKS(a, "", "CreateTopic&Name=f.fifo" ATTRIBUTE(1, "FifoTopic", "true"));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        SNS_INVALID(a, cases[i][1], "%s", cases[i][0]);
    }
    SNS_FAILS(a, SQS_INVALID_ACTION, "OptInPhoneNumber", "OptInPhoneNumber");
    SNS_FAILS(a, SQS_MALFORMED_INPUT, "percent sign", "Publish&Message=%%");
    SNS_FAILS(a, SQS_RESOURCE_NOT_FOUND, "Resource does not exist", "TagResource&ResourceArn=x");
    SNS_FAILS(a, SNS_NOT_FOUND, "Topic does not exist", SUBSCRIBE "q&TopicArn=" TOPIC_ARN "none");
    SNS_FAILS(a, SNS_NOT_FOUND, "Subscription does not exist",
              "GetSubscriptionAttributes&SubscriptionArn=" TOPIC_ARN "news:x");
    SNS_WORKS(a, "<Subscriptions></Subscriptions>", "ListSubscriptions");
    SNS_WORKS(a, "", "Publish" NEWS "&Message=%0262144d", 0);
    SNS_INVALID(a, "Message too long", "Publish" NEWS "&Message=%0262145d", 0);
    for (int i = 0; i <= 50; i++) {
        SNS_FAILS(a, i < 50 ? SQS_OK : SNS_TAG_LIMIT_EXCEEDED, "",
                  "TagResource&ResourceArn=" TOPIC_ARN "news&Tags.member.1.Key=%d", i);
    }
    trio_free(&t);
}

TEST(an_sns_topic_takes_over_the_topic_that_a_link_or_restore_has_copied)
{
    struct trio t = {.seed = 6, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    stage_create(&t, BYTES("sns.news"), PAIRS("weir.queue", "true"));
    stage_create(&t, BYTES("sns.f.fifo"), PAIRS("weir.queue", "true"));
    SNS_INVALID(a, "weir.queue.dedup.ms",
                "CreateTopic&Name=f.fifo" ATTRIBUTE(1, "FifoTopic", "true"));
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    queue_create(a, "q", "");
    (void)sns_subscribe_queue(a, "q", NEWS RAW);
    SNS_WORKS(a, "", "Publish&Message=m" NEWS);
    CHECK_BYTES_EQ(queue_log(&t, "q"), BYTES("m"));
    SNS_WORKS(a, "", "DeleteTopic" NEWS);
    CHECK(stage_topic(&t, BYTES("sns.news")) == NULL);
    trio_free(&t);
}

#define LARGE(n, key) ATTRIBUTE(n, key, "{'deadLetterTargetArn':'" QUEUE_ARN "d'%30000s}")

TEST(large_subscriptions_cannot_fill_the_memory_of_the_cluster)
{
    enum { EACH_BYTES = 2 * 30000 };
    struct trio t = {.seed = 7, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    struct catalog_call *call = NULL;
    int count = 0;

    trio_start(&t);
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    do {
        CHECK(count <= SNS_LARGE_SUBSCRIPTIONS_BYTES_MAX / EACH_BYTES);
        call = catalog_wait(&t,
                            sns_start(a, arena_format(arena,
                                                      SUBSCRIBE "q%d" NEWS LARGE(1, "RedrivePolicy")
                                                          LARGE(2, "DeliveryPolicy"),
                                                      count++, "", "")));
    } while (call->error == SQS_OK);
    CHECK(call->error == SNS_SUBSCRIPTION_LIMIT_EXCEEDED &&
          count > SNS_LARGE_SUBSCRIPTIONS_BYTES_MAX / EACH_BYTES * 9 / 10);
    const char *large = sns_subscribe_queue(a, "q0", NEWS);

    (void)sns_subscribe_queue(a, "small", NEWS RAW);
    SNS_WORKS(a, "",
              "SetSubscriptionAttributes&AttributeName=RawMessageDelivery&AttributeValue=true&"
              "SubscriptionArn=%s",
              large);
    trio_free(&t);
}

TEST(a_bad_entry_of_an_sns_batch_fails_alone)
{
    struct trio t = {.seed = 3, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    queue_create(a, "q", "");
    (void)sns_subscribe_queue(a, "q", NEWS RAW);
    SNS_WORKS(a, "<Failed><member><Id>b</Id><Code>ParameterValueInvalid</Code>",
              "PublishBatch" NEWS ENTRY "1.Id=a" ENTRY "1.Message=1" ENTRY "2.Id=b" ENTRY
              "2.Message=2" ENTRY "2.MessageAttributes.entry.1.Name=n" ENTRY "10.Id=c" ENTRY
              "10.Message={'default':'x','sqs':'3'}" ENTRY "10.MessageStructure=json");
    CHECK_BYTES_EQ(queue_log(&t, "q"), BYTES("1 3"));
    SNS_WORKS(a, "<Successful></Successful>", "PublishBatch" NEWS ENTRY "1.Id=a");
    SNS_FAILS(a, SQS_EMPTY_BATCH_REQUEST, "", "PublishBatch" NEWS);
    SNS_FAILS(a, SQS_INVALID_BATCH_ENTRY_ID, "", "PublishBatch" NEWS ENTRY "1.Id=!");
    SNS_FAILS(a, SQS_BATCH_ENTRY_IDS_NOT_DISTINCT, "",
              "PublishBatch" NEWS ENTRY "1.Id=a" ENTRY "2.Id=a");
    SNS_FAILS(a, SQS_BATCH_REQUEST_TOO_LONG, "",
              "PublishBatch" NEWS ENTRY "1.Id=a" ENTRY "1.Message=%0200000d" ENTRY "2.Id=b" ENTRY
              "2.Message=%0200000d",
              1, 2);
    trio_free(&t);
}

static int count_of(struct bytes text, const char *part)
{
    int count = 0;

    for (size_t i = 0; i < text.len; i++) {
        count += bytes_starts_with(bytes_slice(text, i, text.len), bytes_of(part));
    }
    return count;
}

TEST(sns_lists_have_pages_and_one_message_reaches_many_queues)
{
    enum { COUNT = 103 };
    struct trio t = {.seed = 4, .count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};
    static const char *const lists[] = {"ListTopics", "ListSubscriptions",
                                        "ListSubscriptionsByTopic" NEWS};

    trio_start(&t);
    SNS_WORKS(a, "", "CreateTopic&Name=news");
    for (int i = 0; i < COUNT; i++) {
        const char *name = (const char *)arena_format(arena, "q%d", i).at;

        SNS_WORKS(a, "", "CreateTopic&Name=%s", i == 0 ? "news" : name);
        queue_create(a, name, "");
        (void)sns_subscribe_queue(a, name, NEWS RAW);
    }
    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        struct bytes first = SNS_WORKS(a, "<NextToken>", "%s", lists[i]);
        struct bytes second = SNS_WORKS(a, "", "%s&NextToken=%s", lists[i],
                                        text_between(&t, first, "<NextToken>", '<'));

        CHECK_EQ(count_of(first, "<member>"), 100);
        CHECK_EQ(count_of(second, "<member>"), COUNT - 100);
        CHECK(!text_has(second, "NextToken"));
    }
    SNS_WORKS(a, "", "Publish&Message=m" NEWS);
    CHECK_EQ(STAT(&t, sqs_forwarded), COUNT);
    trio_free(&t);
}

TEST(sns_operations_need_rights_on_the_topic_and_the_queue)
{
    struct trio t = {.seed = 5,
                     .count = 1,
                     .arena = arena,
                     .settings = PAIRS(WITH_AUTHORIZER, "super.users", "User:admin")};
    const struct catalog_client admin = {&t, 0, "User:admin"}, eve = {&t, 0, "User:eve"};
    static const char *const denied[] = {"CreateTopic&Name=news",
                                         "CreateTopic&Name=other",
                                         "DeleteTopic" NEWS,
                                         "GetTopicAttributes" NEWS,
                                         "GetTopicAttributes&TopicArn=" TOPIC_ARN "other",
                                         "SetTopicAttributes" NEWS "&AttributeName=DisplayName",
                                         "Publish&Message=m" NEWS,
                                         "TagResource&ResourceArn=" TOPIC_ARN "news",
                                         "ListTagsForResource&ResourceArn=" TOPIC_ARN "news",
                                         "RemovePermission&Label=l" NEWS,
                                         "ListSubscriptionsByTopic" NEWS,
                                         SUBSCRIBE "mine" NEWS};

    trio_start(&t);
    SNS_WORKS(admin, "", "CreateTopic&Name=news");
    SNS_INVALID(admin, "would have no effect",
                "CreateTopic&Name=a" ATTRIBUTE(1, "KmsMasterKeyId", "k"));
    SNS_INVALID(admin, "would have no effect",
                "AddPermission" NEWS
                "&Label=l&AWSAccountId.member.1=7&ActionName.member.1=Publish");
    const char *theirs = sns_subscribe_queue(admin, "theirs", NEWS);

    for (size_t i = 0; i < COUNT_OF(denied); i++) {
        SNS_FAILS(eve, SQS_ACCESS_DENIED, "User:eve is not authorized", "%s", denied[i]);
    }
    SNS_WORKS(eve, "<Topics></Topics>", "ListTopics");
    SNS_WORKS(eve, "<Subscriptions></Subscriptions>", "ListSubscriptions");
    catalog_allow(&t, "User:eve", ACL_READ, ACL_TOPIC, "sns.news");
    SNS_WORKS(eve, "news", "CreateTopic&Name=news");
    SNS_FAILS(eve, SQS_ACCESS_DENIED, "Write on the topic mine", SUBSCRIBE "mine" NEWS);
    catalog_allow(&t, "User:eve", ACL_WRITE, ACL_TOPIC, "mine");
    SNS_FAILS(eve, SQS_ACCESS_DENIED, "Write on the topic theirs",
              SUBSCRIBE "mine" NEWS ATTRIBUTE(1, "RedrivePolicy",
                                              "{'deadLetterTargetArn':'" QUEUE_ARN "theirs'}"));
    SNS_WORKS(eve, "", "Unsubscribe&SubscriptionArn=%s", sns_subscribe_queue(eve, "mine", NEWS));
    SNS_FAILS(eve, SQS_ACCESS_DENIED, "theirs", "Unsubscribe&SubscriptionArn=%s", theirs);
    SNS_FAILS(eve, SQS_ACCESS_DENIED, "theirs",
              "SetSubscriptionAttributes&AttributeName=FilterPolicy&SubscriptionArn=%s", theirs);
    catalog_allow(&t, "User:eve", ACL_ALTER, ACL_TOPIC, "sns.news");
    SNS_WORKS(eve, "", "Unsubscribe&SubscriptionArn=%s", theirs);
    stage_run_ms(&t, 2000);
    CHECK(catalog_audited(&t, "\"Unsubscribe\"", "User:eve") >= 2);
    trio_free(&t);
}

/* Repeats the request with more and more memory, until it succeeds. */
static void serve_with_little_memory(struct catalog_client a, struct bytes form)
{
    enum { ARENA_BYTES = 30 << 10, STEP_BYTES = 16 };
    enum sqs_error error = SQS_UNAVAILABLE;

    for (size_t free_bytes = 0; error != SQS_OK; free_bytes += STEP_BYTES) {
        struct arena small;

        CHECK(error == SQS_UNAVAILABLE && free_bytes < ARENA_BYTES);
        arena_init(&small, 0); /* allocates no block of its own */
        small.at = arena_alloc(a.trio->arena, free_bytes);
        small.end = small.at + free_bytes;
        error = catalog_wait(a.trio, sns_start_in(&small, a, form))->error;
    }
}

TEST(sns_operations_that_run_out_of_memory_can_be_retried)
{
    struct trio t = {.count = 1, .arena = arena};
    const struct catalog_client a = {&t, 0, NULL};

    trio_start(&t);
    serve_with_little_memory(a, BYTES("CreateTopic&Name=news"));
    queue_create(a, "q", "");
    serve_with_little_memory(
        a, arena_format(arena,
                        "SetSubscriptionAttributes&AttributeName=RawMessageDelivery&AttributeValue="
                        "true&SubscriptionArn=%s",
                        sns_subscribe_queue(a, "q", NEWS)));
    serve_with_little_memory(a, BYTES("Publish&Message=1" NEWS));
    trio_free(&t);
}
