/* broker/sqs/sns/sns_request.h: the state of an SNS operation, its common parameters and its steps.
 *
 * Functions that return false have failed the call. Steps behave like those of broker/sqs/sqs_steps.h.
 */
#pragma once

#include "broker/sqs/forward/forwarding_wait.h"
#include "broker/sqs/route/queue_ops.h"
#include "broker/sqs/sns/sns_form.h"
#include "broker/sqs/sns/sns_xml.h"
#include "schema/alter_sns.h"

#define SNS_FAIL_INVALID(r, ...) \
    sqs_fail((r)->call, SNS_INVALID_PARAMETER, "Invalid parameter: " __VA_ARGS__)

struct sns_request {
    struct sqs_call *call;
    struct sns_form form;
    struct forwarding_wait wait;
    /* `name` and `subscription_id` say what the request is about, whether or not it changes anything. */
    struct alter_sns_request change;
    struct alter_sns_response changed;
    struct queue_send send;
    struct sns_publication *publication; /* sns_publish.c */
    struct sns_backlog *backlog;         /* sns_backlog.c */

    /* Private to sns_request.c. */
    sqs_step *if_found;
    const char *if_missing;
    enum sqs_error not_found, over_limit; /* the operation's names for these errors */
};

/* Parses the call's form, and makes the request call->state. Returns NULL if it has failed the call. */
struct sns_request *sns_request_new(struct sqs_call *call);

/* ---- parameters ---- */

/* Reads the name from a topic's ARN. */
bool sns_read_topic_arn(struct sns_request *r, const char *parameter);
/* Reads the name from ResourceArn. A missing topic is then reported as ResourceNotFound. */
bool sns_read_resource_arn(struct sns_request *r);
bool sns_read_subscription_arn(struct sns_request *r);
/* These fill r->change.attributes: from the map Attributes, or from AttributeName and AttributeValue. */
bool sns_read_attributes(struct sns_request *r);
bool sns_read_attribute(struct sns_request *r);

/* ---- steps ---- */

/* Checks the caller's right on the Kafka topic. */
bool sns_authorize(struct sns_request *r, enum acl_operation operation);
bool sns_is_visible(const struct sns_request *r, const struct sns_topic_record *topic);
/* The request's topic in the core's image, or NULL. It is valid until the operation returns to the event loop. */
const struct sns_topic_record *sns_topic_of(const struct sns_request *r);
/* Fails the call because the topic, or the subscription, is not in the image. */
void sns_fail_missing(struct sns_request *r);

/* Catches up with the controller, and calls `then` if the topic exists. */
void sns_find_topic(struct sns_request *r, sqs_step *then);
/* Sends r->change to the controller, and waits until this core's image has the result. */
void sns_send_change(struct sns_request *r, enum sqs_error over_limit, sqs_step *then);
