/* broker/sqs/sns/sns_topics.c: the operations on topics and their tags.
 *
 * Reads catch up with the controller first, so they see a change that another node has just acknowledged.
 */
#include "broker/sqs/sns/sns_operations.h"

#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/sns/sns_attributes.h"
#include "broker/sqs/sns/sns_change.h"
#include "broker/sqs/sns/sns_names.h"
#include "broker/sqs/sns/sns_policy.h"

#define NAME_RULE                                                                               \
    "must be made up of only uppercase and lowercase ASCII letters, numbers, underscores, and " \
    "hyphens, and must be between 1 and 256 characters long."
/* Amazon's default. It concerns only HTTP subscriptions, but clients parse it. */
#define DELIVERY_POLICY                                                                           \
    "{\"http\":{\"defaultHealthyRetryPolicy\":{\"minDelayTarget\":20,\"maxDelayTarget\":20,"      \
    "\"numRetries\":3,\"numMaxDelayRetries\":0,\"numNoDelayRetries\":0,\"numMinDelayRetries\":0," \
    "\"backoffFunction\":\"linear\"},\"disableSubscriptionOverrides\":false}}"

enum { PAGE_TOPICS = 100, TAG_BYTES_MAX = 1024 };

/* Reads a list of tags, or of their keys, into r->change.tags. */
static bool read_tags(struct sns_request *r, const char *list, const char *key)
{
    int32_t count = 0;
    const struct sns_form *items = sns_form_list(r->call->arena, &r->form, list, &count);

    if (count > SNS_TAGS_MAX) {
        return sqs_fail(r->call, SNS_TAG_LIMIT_EXCEEDED, SNS_TOO_MANY_TAGS);
    }
    r->change.tags = alter_sns_request_tags_new(r->call->arena, count);
    for (int32_t i = 0; i < r->change.tags.len; i++) {
        struct bytes name = sns_form_get(&items[i], key), text = sns_form_get(&items[i], "Value");

        if (name.len == 0 || name.len > TAG_BYTES_MAX || text.len > TAG_BYTES_MAX) {
            return SNS_FAIL_INVALID(r, "Tags Reason: A key is empty, or a tag is too long");
        }
        r->change.tags.at[i].name = name;
        r->change.tags.at[i].text = text.at == NULL ? BYTES("") : text;
    }
    return true;
}

static void topic_created(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    sns_xml_text(call, "TopicArn", sns_topic_arn(call, r->change.name));
    sns_respond(call);
}

void sns_create_topic(struct sns_request *r)
{
    const struct config *config = r->call->core->config;
    struct bytes name = sns_form_get(&r->form, "Name");

    if (!sns_read_attributes(r) || !read_tags(r, "Tags.member", "Key") ||
        !sns_check_unenforced(r)) {
        return;
    }
    bool is_fifo = name_values_is_true(NAME_VALUES(r->change.attributes), "FifoTopic");

    if (!sns_name_is_valid(name) || sqs_name_is_fifo(name) != is_fifo) {
        sqs_fail(r->call, SNS_INVALID_PARAMETER, "%s " NAME_RULE,
                 is_fifo ? "Fifo Topic names must end with .fifo and" : "Topic names");
        return;
    }
    if (sns_form_get(&r->form, "DataProtectionPolicy").len > 0) {
        SNS_FAIL_INVALID(r, "DataProtectionPolicy: this server does not inspect messages");
        return;
    }
    if (config_is_set(config, CONFIG_DEFAULT_REPLICATION_FACTOR)) {
        r->change.replication_factor =
            (int16_t)MIN(config_i64(config, CONFIG_DEFAULT_REPLICATION_FACTOR), (int64_t)INT16_MAX);
    }
    r->change.name = name;
    sns_send_change(r, SNS_TOPIC_LIMIT_EXCEEDED, topic_created);
}

void sns_delete_topic(struct sns_request *r)
{
    if (sns_read_topic_arn(r, "TopicArn")) {
        sns_send_change(r, SNS_INVALID_PARAMETER, sns_respond);
    }
}

/* A page's token is the name of its first topic, so a topic that is created or deleted meanwhile does not shift the others. */
static void list_topics(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct image *image = call->core->image;
    const struct sns_topic_record first = {.name = sns_form_get(&r->form, "NextToken")};
    struct bytes next = BYTES_NULL;
    int listed = 0;

    sns_xml_open(call, "Topics");
    for (int32_t at = image_record_lower_bound(image, RECORDS_SNS_TOPIC, &first);
         at < image_record_count(image, RECORDS_SNS_TOPIC) && next.at == NULL; at++) {
        const struct sns_topic_record *topic = image_record_at(image, RECORDS_SNS_TOPIC, at);

        if (!sns_is_visible(r, topic)) {
            continue;
        }
        if (listed++ == PAGE_TOPICS) {
            next = topic->name;
        } else {
            sns_xml_open(call, "member");
            sns_xml_text(call, "TopicArn", sns_topic_arn(call, topic->name));
            sns_xml_close(call, "member");
        }
    }
    sns_xml_close(call, "Topics");
    if (next.at != NULL) {
        sns_xml_text(call, "NextToken", next);
    }
    sns_respond(call);
}

void sns_list_topics(struct sns_request *r)
{
    struct bytes token = sns_form_get(&r->form, "NextToken");

    if (token.len == 0 || sns_name_is_valid(token) || SNS_FAIL_INVALID(r, "NextToken")) {
        sqs_catch_up(r->call, false, list_topics);
    }
}

static void describe_topic(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct sns_topic_record *topic = sns_topic_of(r);
    int32_t subscriptions = 0;

    while (image_forwarding_at(call->core->image, topic->topic_id, subscriptions) != NULL) {
        subscriptions++;
    }
    struct name_value defaults[] = {
        {BYTES("TopicArn"), sns_topic_arn(call, topic->name), NULL},
        {BYTES("Owner"), call->account, NULL},
        {BYTES("Policy"), sns_policy_of(call, topic), NULL},
        {BYTES("DisplayName"), BYTES(""), NULL},
        {BYTES("EffectiveDeliveryPolicy"), BYTES(DELIVERY_POLICY), NULL},
        {BYTES("SubscriptionsConfirmed"), arena_format(call->arena, "%d", subscriptions), NULL},
        {BYTES("SubscriptionsPending"), BYTES("0"), NULL},
        {BYTES("SubscriptionsDeleted"), BYTES("0"), NULL},
        {BYTES("ContentBasedDeduplication"),
         sqs_name_is_fifo(topic->name) ? BYTES("false") : BYTES_NULL, NULL}};
    struct name_values all =
        name_values_merge(call->arena, (struct name_values){defaults, COUNT_OF(defaults)},
                          NAME_VALUES(topic->attributes));

    sns_xml_open(call, "Attributes");
    for (int32_t i = 0; i < all.len; i++) {
        sns_xml_entry(call, all.at[i].name, all.at[i].value);
    }
    sns_xml_close(call, "Attributes");
    sns_respond(call);
}

void sns_get_topic_attributes(struct sns_request *r)
{
    if (sns_read_topic_arn(r, "TopicArn") && sns_authorize(r, ACL_DESCRIBE)) {
        sns_find_topic(r, describe_topic);
    }
}

void sns_set_topic_attributes(struct sns_request *r)
{
    if (sns_read_topic_arn(r, "TopicArn") && sns_read_attribute(r) && sns_check_unenforced(r)) {
        sns_send_change(r, SNS_INVALID_PARAMETER, sns_respond);
    }
}

void sns_tag_resource(struct sns_request *r)
{
    if (sns_read_resource_arn(r) && read_tags(r, "Tags.member", "Key")) {
        sns_send_change(r, SNS_TAG_LIMIT_EXCEEDED, sns_respond);
    }
}

void sns_untag_resource(struct sns_request *r)
{
    if (sns_read_resource_arn(r) && read_tags(r, "TagKeys.member", "")) {
        sns_send_change(r, SNS_TAG_LIMIT_EXCEEDED, sns_respond);
    }
}

static void list_tags(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct sns_topic_record *topic = sns_topic_of(r);

    sns_xml_open(call, "Tags");
    for (int32_t i = 0; i < topic->tags.len; i++) {
        sns_xml_open(call, "member");
        sns_xml_text(call, "Key", topic->tags.at[i].name);
        sns_xml_text(call, "Value", topic->tags.at[i].value);
        sns_xml_close(call, "member");
    }
    sns_xml_close(call, "Tags");
    sns_respond(call);
}

void sns_list_tags_for_resource(struct sns_request *r)
{
    if (sns_read_resource_arn(r) && sns_authorize(r, ACL_DESCRIBE)) {
        sns_find_topic(r, list_tags);
    }
}
