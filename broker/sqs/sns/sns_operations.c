/* broker/sqs/sns/sns_operations.c: the table of SNS's operations.
 *
 * An operation that is not listed, such as those for SMS and mobile push, is refused by name.
 */
#include "broker/sqs/sns/sns_operations.h"

#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/sns/sns_request.h"

enum { ACTION_BYTES_SHOWN = 80 };

/* An operation of STS. Tools such as Terraform ask the same endpoint for the account, from which they build ARNs. */
static void get_caller_identity(struct sns_request *r)
{
    const struct sqs_call *call = r->call;

    sns_xml_text(r->call, "UserId", call->sender);
    sns_xml_text(r->call, "Account", call->account);
    sns_xml_text(r->call, "Arn",
                 arena_format(call->arena, "arn:%s:iam::%.*s:user/%.*s",
                              sqs_arn_partition(call->region), BYTES_ARG(call->account),
                              BYTES_ARG(call->sender)));
    sns_respond(r->call);
}

static const struct {
    const char *name;
    void (*serve)(struct sns_request *r);
} operations[] = {
    {"Publish", sns_publish},
    {"PublishBatch", sns_publish_batch},
    {"CreateTopic", sns_create_topic},
    {"DeleteTopic", sns_delete_topic},
    {"ListTopics", sns_list_topics},
    {"GetTopicAttributes", sns_get_topic_attributes},
    {"SetTopicAttributes", sns_set_topic_attributes},
    {"TagResource", sns_tag_resource},
    {"UntagResource", sns_untag_resource},
    {"ListTagsForResource", sns_list_tags_for_resource},
    {"AddPermission", sns_add_permission},
    {"RemovePermission", sns_remove_permission},
    {"Subscribe", sns_subscribe},
    {"ConfirmSubscription", sns_confirm_subscription},
    {"Unsubscribe", sns_unsubscribe},
    {"ListSubscriptions", sns_list_subscriptions},
    {"ListSubscriptionsByTopic", sns_list_subscriptions_by_topic},
    {"GetSubscriptionAttributes", sns_get_subscription_attributes},
    {"SetSubscriptionAttributes", sns_set_subscription_attributes},
    {"GetCallerIdentity", get_caller_identity},
};

void sns_serve(struct sqs_call *call)
{
    struct sns_request *r = sns_request_new(call);

    if (r == NULL) {
        return;
    }
    struct bytes action = sns_form_get(&r->form, "Action");

    for (size_t i = 0; i < COUNT_OF(operations); i++) {
        if (bytes_equal(action, bytes_of(operations[i].name))) {
            call->action = bytes_of(operations[i].name);
            if (sqs_check_service(call,
                                  operations[i].serve == get_caller_identity ? "sts" : "sns")) {
                operations[i].serve(r);
            }
            return;
        }
    }
    sqs_fail(call, SQS_INVALID_ACTION,
             "The action %.*s is not valid for this endpoint. Of SNS, this server has topics "
             "and the subscriptions of queues.",
             BYTES_ARG(bytes_slice(action.at == NULL ? BYTES("") : action, 0, ACTION_BYTES_SHOWN)));
}
