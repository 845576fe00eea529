/* broker/sqs/sns/sns_names.h: the names and ARNs of SNS topics and subscriptions, and the Kafka topics that store them.
 *
 * As with queues, only the name counts in an ARN that a client sends. Any thread; no state.
 */
#pragma once

#include "broker/sqs/sqs_call.h"

enum { SNS_NAME_BYTES_MAX = 256, SNS_ARN_BYTES_MAX = 512 };

/* True for 1 to 256 letters, digits, hyphens and underscores, of which the last five may instead be ".fifo". */
bool sns_name_is_valid(struct bytes name);

/* Returns "sns." and the name, which must be valid. A name that is too long for that is shortened, and ends in a hash. */
struct bytes sns_kafka_topic(struct arena *arena, struct bytes name);

/* Parses arn:PARTITION:SERVICE:REGION:ACCOUNT:NAME, and if `id` is not NULL also :ID after it. `name` then points into `arn`, and need
 * not be valid. An ID that is not a UUID gives the zero id. Returns false if the ARN has another form. */
bool sns_arn_parse(struct bytes arn, struct bytes *name, struct uuid *id);

/* These allocate from the call's arena. */
struct bytes sns_topic_arn(const struct sqs_call *call, struct bytes name);
struct bytes sns_subscription_arn(const struct sqs_call *call, struct bytes name, struct uuid id);
