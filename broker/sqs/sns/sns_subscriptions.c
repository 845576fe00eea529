/* broker/sqs/sns/sns_subscriptions.c: the operations on subscriptions.
 *
 * A change is reported only after the leaders of the topic know it, so that it applies to the client's next Publish. Subscribe
 * even fails unless the subscription's start is committed on every partition.
 */
#include "broker/sqs/sns/sns_operations.h"

#include "broker/sqs/forward/subscription_versions.h"
#include "broker/sqs/sns/sns_attributes.h"
#include "broker/sqs/sns/sns_backlog.h"
#include "broker/sqs/sns/sns_names.h"
#include "broker/sqs/sns/sns_request.h"

enum {
    START_US = 20 * US_PER_S,
    LEADERS_US = 2 * US_PER_S,
    PAGE_SUBSCRIPTIONS = 100,
    PROTOCOL_BYTES_SHOWN = 40,
    URL_BYTES_MAX = 1024,
};

/* Calls `then` at once if the topic is gone. */
static void await_topic(struct sns_request *r, struct uuid id, uint64_t timeout_us, sqs_step *then)
{
    const struct sns_topic_record *topic = sns_topic_of(r);

    r->wait = (struct forwarding_wait){
        .partition = -1, .offset = -1, .forwarding_id = id, .timeout_us = timeout_us};
    if (topic != NULL) {
        r->wait.topic_id = topic->topic_id;
    }
    forwarding_await(r->call, &r->wait, then);
}

static const struct forwarding_record *subscription_of(const struct sns_request *r)
{
    const struct sns_topic_record *topic = sns_topic_of(r);

    return topic == NULL
               ? NULL
               : image_forwarding(r->call->core->image, topic->topic_id, r->change.subscription_id);
}

/* ---- changes ---- */

static void subscription_started(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    if (!r->wait.is_started) {
        sqs_fail(
            call, SQS_UNAVAILABLE,
            "The subscription is stored, but has not started yet: %.*s. Try again.",
            BYTES_ARG(r->wait.paused.len > 0 ? r->wait.paused : BYTES("the topic has no leader")));
        return;
    }
    sns_xml_text(call, "SubscriptionArn",
                 sns_subscription_arn(call, r->change.name, r->changed.subscription_id));
    sns_respond(call);
}

static void subscribed(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    await_topic(r, r->changed.subscription_id, START_US, subscription_started);
}

static bool check_protocol(struct sns_request *r)
{
    struct bytes protocol = sns_form_get(&r->form, "Protocol");

    if (protocol.len == 0) {
        return SNS_FAIL_INVALID(r, "Protocol Reason: no value for required parameter");
    }
    return bytes_equal_ignoring_case(protocol, BYTES("sqs")) ||
           SNS_FAIL_INVALID(r,
                            "Protocol Reason: This server does not support the protocol %.*s, only "
                            "sqs. To call a URL for each message, subscribe a queue and run 'weir "
                            "share push' on it.",
                            BYTES_ARG(bytes_slice(protocol, 0, PROTOCOL_BYTES_SHOWN)));
}

void sns_subscribe(struct sns_request *r)
{
    struct bytes endpoint = sns_form_get(&r->form, "Endpoint");

    if (sns_read_topic_arn(r, "TopicArn") && check_protocol(r) && sns_read_attributes(r)) {
        /* The controller refuses an endpoint that is too long, after it has looked for the topic. */
        r->change.endpoint =
            endpoint.at == NULL ? BYTES("") : bytes_slice(endpoint, 0, SNS_ARN_BYTES_MAX + 1);
        r->change.topic_arn = sns_topic_arn(r->call, r->change.name);
        r->change.base_url = bytes_slice(r->call->base_url, 0, URL_BYTES_MAX);
        r->change.subscription_id = uuid_dashed_random(r->call->core);
        sns_send_change(r, SNS_SUBSCRIPTION_LIMIT_EXCEEDED, subscribed);
    }
}

static void refuse_token(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    SNS_FAIL_INVALID(r, "Token Reason: The subscription of a queue needs no confirmation");
}

/* No token is ever issued, because no subscription is ever pending. */
void sns_confirm_subscription(struct sns_request *r)
{
    if (sns_read_topic_arn(r, "TopicArn") && sns_authorize(r, ACL_DESCRIBE)) {
        sns_find_topic(r, refuse_token);
    }
}

static void changed(struct sqs_call *call)
{
    await_topic(call->state, (struct uuid){0}, LEADERS_US, sns_respond);
}

void sns_unsubscribe(struct sns_request *r)
{
    if (sns_read_subscription_arn(r)) {
        sns_send_change(r, SNS_INVALID_PARAMETER, changed);
    }
}

static void send_attribute(struct sqs_call *call)
{
    sns_send_change(call->state, SNS_INVALID_PARAMETER, changed);
}

static void measure_backlog(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct forwarding_record *s = subscription_of(r);
    const struct alter_sns_request_attribute *a = r->change.attributes.at;

    if (s == NULL) {
        sns_fail_missing(r);
    } else if (call->is_image_current && !image_allows(call->core->image, FEATURE_LEVEL_5) &&
               bytes_equal(name_values_find(NAME_VALUES(s->attributes), a->name), a->text)) {
        send_attribute(call); /* the value is unchanged, so the backlog does not matter */
    } else {
        sns_backlog_measure(r, s, send_attribute);
    }
}

void sns_set_subscription_attributes(struct sns_request *r)
{
    if (!sns_read_subscription_arn(r) || !sns_read_attribute(r)) {
        return;
    }
    if (!subscription_is_versioned(r->change.attributes.at[0].name)) {
        send_attribute(r->call);
    } else if (sns_authorize(r, ACL_READ)) {
        sns_find_topic(r, measure_backlog);
    }
}

/* ---- GetSubscriptionAttributes ---- */

static void describe_subscription(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct forwarding_record *s = subscription_of(r);

    if (s == NULL) {
        sns_fail_missing(r);
        return;
    }
    bool has_filter = name_values_get(NAME_VALUES(s->attributes), "FilterPolicy").at != NULL;
    struct name_value defaults[] = {
        {BYTES("SubscriptionArn"), sns_subscription_arn(call, r->change.name, s->id), NULL},
        {BYTES("TopicArn"), sns_topic_arn(call, r->change.name), NULL},
        {BYTES("Owner"), call->account, NULL},
        {BYTES("Protocol"), BYTES("sqs"), NULL},
        {BYTES("Endpoint"), s->endpoint, NULL},
        {BYTES("PendingConfirmation"), BYTES("false"), NULL},
        {BYTES("ConfirmationWasAuthenticated"), BYTES("true"), NULL},
        {BYTES("RawMessageDelivery"), BYTES("false"), NULL},
        {BYTES("FilterPolicyScope"), BYTES("MessageAttributes"), NULL},
        {BYTES("PausedReason"), r->wait.paused.len > 0 ? r->wait.paused : BYTES_NULL, NULL}};
    struct name_values all =
        name_values_merge(call->arena, (struct name_values){defaults, COUNT_OF(defaults)},
                          NAME_VALUES(s->attributes));

    sns_xml_open(call, "Attributes");
    for (int32_t i = 0; i < all.len; i++) {
        if (!sns_attribute_is_internal(all.at[i].name) &&
            (has_filter || !bytes_equal(all.at[i].name, BYTES("FilterPolicyScope")))) {
            sns_xml_entry(call, all.at[i].name, all.at[i].value);
        }
    }
    sns_xml_close(call, "Attributes");
    sns_respond(call);
}

static void ask_status(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    if (subscription_of(r) == NULL) {
        sns_fail_missing(r);
    } else {
        await_topic(r, r->change.subscription_id, LEADERS_US, describe_subscription);
    }
}

void sns_get_subscription_attributes(struct sns_request *r)
{
    if (sns_read_subscription_arn(r) && sns_authorize(r, ACL_DESCRIBE)) {
        sns_find_topic(r, ask_status);
    }
}

/* ---- lists; a page's token is the ARN of its first subscription ---- */

struct page {
    struct bytes first_topic;
    struct uuid first_id;
    int listed;
    struct bytes next; /* null until the page is full */
};

static bool begin_page(struct sns_request *r, struct page *page)
{
    struct bytes token = sns_form_get(&r->form, "NextToken");

    *page = (struct page){0};
    if (token.len > 0 && !sns_arn_parse(token, &page->first_topic, &page->first_id)) {
        return SNS_FAIL_INVALID(r, "NextToken");
    }
    sns_xml_open(r->call, "Subscriptions");
    return true;
}

static void add_to_page(struct sns_request *r, struct page *page,
                        const struct sns_topic_record *topic)
{
    const struct image *image = r->call->core->image;
    bool is_first = bytes_equal(topic->name, page->first_topic);
    const struct forwarding_record *s;

    for (int32_t i = 0;
         page->next.at == NULL && (s = image_forwarding_at(image, topic->topic_id, i)) != NULL;
         i++) {
        if (is_first && uuid_compare(s->id, page->first_id) < 0) {
            continue;
        }
        struct bytes arn = sns_subscription_arn(r->call, topic->name, s->id);

        if (page->listed++ == PAGE_SUBSCRIPTIONS) {
            page->next = arn;
            return;
        }
        sns_xml_open(r->call, "member");
        sns_xml_text(r->call, "SubscriptionArn", arn);
        sns_xml_text(r->call, "Owner", r->call->account);
        sns_xml_text(r->call, "Protocol", BYTES("sqs"));
        sns_xml_text(r->call, "Endpoint", s->endpoint);
        sns_xml_text(r->call, "TopicArn", sns_topic_arn(r->call, topic->name));
        sns_xml_close(r->call, "member");
    }
}

static void end_page(struct sns_request *r, const struct page *page)
{
    sns_xml_close(r->call, "Subscriptions");
    if (page->next.at != NULL) {
        sns_xml_text(r->call, "NextToken", page->next);
    }
    sns_respond(r->call);
}

static void list_all(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    const struct image *image = call->core->image;
    struct page page;

    if (!begin_page(r, &page)) {
        return;
    }
    const struct sns_topic_record first = {.name = page.first_topic};

    for (int32_t at = image_record_lower_bound(image, RECORDS_SNS_TOPIC, &first);
         at < image_record_count(image, RECORDS_SNS_TOPIC) && page.next.at == NULL; at++) {
        const struct sns_topic_record *topic = image_record_at(image, RECORDS_SNS_TOPIC, at);

        if (sns_is_visible(r, topic)) {
            add_to_page(r, &page, topic);
        }
    }
    end_page(r, &page);
}

void sns_list_subscriptions(struct sns_request *r)
{
    sqs_catch_up(r->call, false, list_all);
}

static void list_of_topic(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    struct page page;

    if (begin_page(r, &page)) {
        add_to_page(r, &page, sns_topic_of(r));
        end_page(r, &page);
    }
}

void sns_list_subscriptions_by_topic(struct sns_request *r)
{
    if (sns_read_topic_arn(r, "TopicArn") && sns_authorize(r, ACL_DESCRIBE)) {
        sns_find_topic(r, list_of_topic);
    }
}
