/* broker/sqs/sns/sns_request.c: reads the common parameters, finds the topic, and sends changes.
 *
 * Values are limited here to what a string of the request to the controller can hold. The controller checks their meaning.
 */
#include "broker/sqs/sns/sns_request.h"

#include "broker/security/authorizer.h"
#include "broker/sqs/sns/sns_attributes.h"
#include "broker/sqs/sns/sns_backlog.h"
#include "broker/sqs/sns/sns_change.h"
#include "broker/sqs/sns/sns_names.h"
#include "schema/apis.h"

enum { NAME_BYTES_MAX = 256, VALUE_BYTES_MAX = 30 << 10 }; /* of an attribute */

static void cancel(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    queue_send_end(&r->send);
    sns_backlog_cancel(r->backlog);
}

struct sns_request *sns_request_new(struct sqs_call *call)
{
    struct sns_request *r = ARENA_NEW(call->arena, struct sns_request);
    enum err e = r == NULL ? ERR_NOMEM : sns_form_parse(call->arena, call->body, &r->form);

    if (r == NULL || e != OK) {
        (void)(e == ERR_NOMEM ? sqs_fail_with(call, SQS_NO_MEMORY)
                              : sqs_fail(call, SQS_MALFORMED_INPUT, "%s.", err_reason()));
        return NULL;
    }
    r->call = call;
    r->if_missing = SNS_MISSING_TOPIC;
    r->not_found = SNS_NOT_FOUND;
    alter_sns_request_init(&r->change);
    call->state = r;
    call->cancel = cancel;
    return r;
}

/* ---- parameters ---- */

/* No topic can have an invalid name, so there is no need to ask the controller. */
static bool check_name(struct sns_request *r)
{
    return sns_name_is_valid(r->change.name) ||
           sqs_fail(r->call, r->not_found, "%s", r->if_missing);
}

static bool read_arn(struct sns_request *r, const char *parameter, struct uuid *id)
{
    struct bytes arn = sns_form_get(&r->form, parameter);

    if (arn.at == NULL) {
        return SNS_FAIL_INVALID(r, "%s Reason: no value for required parameter", parameter);
    }
    if (!sns_arn_parse(arn, &r->change.name, id)) {
        return SNS_FAIL_INVALID(r,
                                "%s Reason: An ARN has the form arn:aws:sns:REGION:ACCOUNT:NAME%s",
                                parameter, id == NULL ? "" : ":ID");
    }
    return check_name(r);
}

bool sns_read_topic_arn(struct sns_request *r, const char *parameter)
{
    return read_arn(r, parameter, NULL);
}

bool sns_read_resource_arn(struct sns_request *r)
{
    r->if_missing = SNS_MISSING_RESOURCE;
    r->not_found = SQS_RESOURCE_NOT_FOUND;
    if (!sns_arn_parse(sns_form_get(&r->form, "ResourceArn"), &r->change.name, NULL)) {
        r->change.name = BYTES("");
    }
    return check_name(r);
}

bool sns_read_subscription_arn(struct sns_request *r)
{
    r->if_missing = SNS_MISSING_SUBSCRIPTION;
    return read_arn(r, "SubscriptionArn", &r->change.subscription_id);
}

static bool add_attribute(struct sns_request *r, struct bytes name, struct bytes value)
{
    if (name.len == 0 || name.len > NAME_BYTES_MAX) {
        return SNS_FAIL_INVALID(r, "AttributeName");
    }
    if (value.len > VALUE_BYTES_MAX) {
        return SNS_FAIL_INVALID(r, "%.*s: can have at most %d bytes", BYTES_ARG(name),
                                VALUE_BYTES_MAX);
    }
    struct name_values all = name_values_with(r->call->arena, NAME_VALUES(r->change.attributes),
                                              name, value.at == NULL ? BYTES("") : value);

    NAME_VALUES_STORE(r->change.attributes, all);
    return !r->call->arena->exhausted || sqs_fail_with(r->call, SQS_NO_MEMORY);
}

bool sns_read_attributes(struct sns_request *r)
{
    int32_t count = 0;
    const struct sns_form *entries =
        sns_form_list(r->call->arena, &r->form, "Attributes.entry", &count);

    if (count > SNS_ATTRIBUTES_MAX) {
        return SNS_FAIL_INVALID(r, "Attributes Reason: There are too many");
    }
    for (int32_t i = 0; i < count; i++) {
        if (!add_attribute(r, sns_form_get(&entries[i], "key"),
                           sns_form_get(&entries[i], "value"))) {
            return false;
        }
    }
    return true;
}

bool sns_read_attribute(struct sns_request *r)
{
    return add_attribute(r, sns_form_get(&r->form, "AttributeName"),
                         sns_form_get(&r->form, "AttributeValue"));
}

/* ---- steps ---- */

bool sns_authorize(struct sns_request *r, enum acl_operation operation)
{
    struct bytes topic = sns_kafka_topic(r->call->arena, r->change.name);

    return topic.at == NULL ? sqs_fail_with(r->call, SQS_NO_MEMORY)
                            : sqs_authorize(r->call, operation, ACL_TOPIC, topic);
}

bool sns_is_visible(const struct sns_request *r, const struct sns_topic_record *topic)
{
    const struct image *image = r->call->core->image;

    return caller_allowed(&r->call->caller, image, ACL_DESCRIBE, ACL_TOPIC,
                          image_topic_by_id(image, topic->topic_id)->name);
}

const struct sns_topic_record *sns_topic_of(const struct sns_request *r)
{
    return image_sns_topic(r->call->core->image, r->change.name);
}

void sns_fail_missing(struct sns_request *r)
{
    sqs_fail_missing(r->call, r->not_found, r->if_missing);
}

static void check_topic_exists(struct sqs_call *call)
{
    struct sns_request *r = call->state;

    if (sns_topic_of(r) == NULL) {
        sns_fail_missing(r);
    } else {
        r->if_found(call);
    }
}

void sns_find_topic(struct sns_request *r, sqs_step *then)
{
    r->if_found = then;
    sqs_catch_up(r->call, sns_topic_of(r) == NULL, check_topic_exists);
}

static void refused(struct sqs_call *call, enum kafka_error error, struct bytes message)
{
    const struct sns_request *r = call->state;
    enum sqs_error code = error == KAFKA_RESOURCE_NOT_FOUND ? r->not_found
                          : error == KAFKA_POLICY_VIOLATION
                              ? r->over_limit
                              : sqs_error_of_forwarding(call->protocol, error);

    sqs_fail_with(call, (struct sqs_failure){code, message});
}

void sns_send_change(struct sns_request *r, enum sqs_error over_limit, sqs_step *then)
{
    r->over_limit = over_limit;
    if (r->change.operation.len == 0) {
        r->change.operation = r->call->action;
    }
    sqs_send_change(r->call,
                    (struct sqs_change){.api = API_ALTER_SNS,
                                        .in = &r->change,
                                        SQS_CHANGE_OUT(&r->changed),
                                        .refused = refused},
                    then);
}
