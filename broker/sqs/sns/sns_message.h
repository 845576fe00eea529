/* broker/sqs/sns/sns_message.h: reads one message of Publish or PublishBatch, by Amazon's rules, and makes its record.
 *
 * The record is that of a queue's message (broker/sqs/sqs_message.h), with the header sqs-subject. Of a message with
 * MessageStructure=json it has only the text for queues, because no other protocol can subscribe.
 */
#pragma once

#include "broker/image/sqs_catalog.h"
#include "broker/sqs/sns/sns_form.h"
#include "broker/sqs/sqs_message.h"

struct sns_message {
    struct uuid id;
    size_t bytes;                       /* the size that counts towards the topic's limit */
    struct batch_builder_record record; /* points into the form and the call's arena */
};

/* Checks that a FIFO topic's message has its ids. Amazon fails a whole batch otherwise. */
struct sqs_failure sns_message_check_ids(const struct sqs_call *call,
                                         const struct sns_topic_record *topic,
                                         const struct sns_form *form, bool is_in_batch);
/* The message must have passed sns_message_check_ids(). */
struct sqs_failure sns_message_read(struct sqs_call *call, const struct sns_topic_record *topic,
                                    const struct sns_form *form, struct sns_message *out);
