/* broker/sqs/sns/sns_change.h: the controller's side of every change of an SNS topic or subscription.
 *
 * RIGHTS   Rights are those on the Kafka topic that stores the SNS topic (sns_names.h), and on the topics of the queues.
 *
 *          CreateTopic                        Create on the topic or the cluster; if the topic exists, Describe is enough
 *          DeleteTopic                        Delete on the topic or the cluster
 *          SetTopicAttributes, Tag, Untag     AlterConfigs on the topic
 *          Subscribe, SetSubscriptionAttributes  Read on the topic, and Write on the queue and on its dead-letter queue
 *          Unsubscribe                        Read on the topic and Write on the queue, or Alter on the topic
 *
 * OWNER    Subscribe and SetSubscriptionAttributes make the caller the subscription's owner (broker/security/owner.h). A repeated
 *          Subscribe does that only if the owner has lost a permission.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/alter_sns.h"

enum {
    SNS_TOPIC_SUBSCRIPTIONS_MAX = 2000,
    SNS_SUBSCRIPTIONS_MAX = 50000,
    /* Every node keeps all attributes in memory. A subscription whose attributes exceed this size counts as large. */
    SNS_SMALL_SUBSCRIPTION_BYTES = 2 << 10,
    SNS_LARGE_SUBSCRIPTIONS_BYTES_MAX = 16 << 20, /* in the whole cluster */
};

#define SNS_MISSING_TOPIC        "Topic does not exist"
#define SNS_MISSING_SUBSCRIPTION "Subscription does not exist"
#define SNS_MISSING_RESOURCE     "Resource does not exist"
#define SNS_TOO_MANY_TAGS        "Could not complete request: tag quota of per resource exceeded"

/* Holds the request until `out` is filled in. */
void sns_change_submit(struct request *rq, const struct alter_sns_request *in,
                       struct alter_sns_response *out);
