/* broker/queues/sqs_size_limit.h: retention.bytes on the topic of an SQS queue or an SNS topic.
 *
 * It never deletes a message that the queue or a subscription has not finished. Only the leader knows which those are, so the replicas
 * do not apply the setting themselves (broker/image/queue_defaults.h). Other topics are not affected. Runs on the partition's core.
 */
#pragma once

#include "broker/queues/share_leader.h"

/* Returns true if the log from the oldest unfinished message on has reached the limit. Returns
 * false while the groups are being loaded. */
bool sqs_size_limit_is_reached(struct share_leader *l);
/* Deletes the finished segments beyond the limit. Followers get the new log start at the end of the retention check. */
void sqs_size_limit_retain(struct share_leader *l);
