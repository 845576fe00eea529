/* broker/sqs/sqs_sender.h: keeps Kafka producers from forging the SenderId of a message. Any core; no state. */
#pragma once

#include "broker/core/request.h"
#include "broker/image/image.h"
#include "protocol/batch_validate.h"

/* The SenderId of a principal, such as "ann" for "User:ann". */
struct bytes sqs_sender_of(struct bytes principal);
/* If the topic stores a queue or an SNS topic, limits the senders that the request's records may name, and for an SNS topic their
 * size. The rules then point into the request and the configuration. */
void sqs_sender_restrict(const struct request *rq, const struct image_topic *topic,
                         struct batch_rules *rules);
