/* tools/admin/sqs_queue.h: the SQS queue that a share group belongs to.
 *
 * The functions print their errors and return an exit code. Results live in c->arena.
 */
#pragma once

#include "schema/describe_sqs_queue.h"
#include "tools/cli/cli.h"

#define SQS_QUEUE_GROUP_PREFIX "sqs."

/* out->name is empty if the group has no queue, or if the broker has no SQS API. */
int sqs_queue_of_group(struct cli *c, struct bytes group, struct describe_sqs_queue_response *out);
/* Deletes the queue with its group's settings, and its topic unless that is adopted or `keeps_topic` is set. If the topic is deleted,
 * so is the group. */
int sqs_queue_delete(struct cli *c, const struct describe_sqs_queue_response *queue,
                     bool keeps_topic);
