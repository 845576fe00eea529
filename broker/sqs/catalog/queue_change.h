/* broker/sqs/catalog/queue_change.h: the controller's side of every change of a queue.
 *
 * RIGHTS   CreateQueue      Create on the topic or the cluster, and AlterConfigs on the group; to adopt a topic, also Read on it
 *          DeleteQueue      Delete on the group and Describe on the topic; unless the topic is adopted, also Delete on it or the cluster
 *          the others       AlterConfigs on the topic; SetQueueAttributes also on the group
 * OWNER    Creating the queue, or setting RedrivePolicy or MessageRetentionPeriod, makes the caller the group's owner
 *          (broker/security/owner.h). With a redrive policy, the caller then needs Read on the topic and Write on the dead-letter
 *          queue's topic, because dead letters would otherwise wait without the client noticing.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/alter_sqs_queue.h"

#define QUEUE_NAME_MESSAGE \
    "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length"
/* Names the result of AddPermission in a message. */
#define QUEUE_PERMISSION BYTES("A permission")

/* Holds the request until `out` is filled in. */
void queue_change_submit(struct request *rq, const struct alter_sqs_queue_request *in,
                         struct alter_sqs_queue_response *out);
