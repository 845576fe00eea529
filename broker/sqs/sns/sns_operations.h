/* broker/sqs/sns/sns_operations.h: the operations of SNS.
 *
 * Publishing needs Write on the Kafka topic that stores the SNS topic. The operations that read need Describe on it, and the lists show
 * only such topics. sns_change.h has the rights for changes.
 */
#pragma once

#include "broker/sqs/sqs_call.h"

/* Serves a call of the query protocol. It may end before this returns. */
void sns_serve(struct sqs_call *call);

/* ---- for the table in sns_operations.c ---- */

struct sns_request;

/* sns_topics.c */
void sns_create_topic(struct sns_request *r);
void sns_delete_topic(struct sns_request *r);
void sns_list_topics(struct sns_request *r);
void sns_get_topic_attributes(struct sns_request *r);
void sns_set_topic_attributes(struct sns_request *r);
void sns_tag_resource(struct sns_request *r);
void sns_untag_resource(struct sns_request *r);
void sns_list_tags_for_resource(struct sns_request *r);

/* sns_policy.c */
void sns_add_permission(struct sns_request *r);
void sns_remove_permission(struct sns_request *r);

/* sns_subscriptions.c */
void sns_subscribe(struct sns_request *r);
void sns_confirm_subscription(struct sns_request *r);
void sns_unsubscribe(struct sns_request *r);
void sns_list_subscriptions(struct sns_request *r);
void sns_list_subscriptions_by_topic(struct sns_request *r);
void sns_get_subscription_attributes(struct sns_request *r);
void sns_set_subscription_attributes(struct sns_request *r);

/* sns_publish.c */
void sns_publish(struct sns_request *r);
void sns_publish_batch(struct sns_request *r);
