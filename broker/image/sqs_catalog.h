/* broker/image/sqs_catalog.h: what the image knows of the SQS and SNS APIs. protocol/schema/metadata_records.json describes the fields.
 *
 * QUEUE      The queue NAME (struct sqs_queue_record) is the topic NAME with the share group sqs.NAME.
 * SNS TOPIC  An SNS topic (struct sns_topic_record) names the topic that stores its messages.
 * FORWARDING A subscription or a message move task (struct forwarding_record) takes the messages of a topic from a share group.
 * REMOVAL    Each of these records has its topic, and is removed with it. The settings of a queue's or a subscription's group are
 *            removed with the record.
 * LIFETIME   Everything returned lives as long as the image. Any core may read. Lookups accept a NULL image, and cost O(log n).
 */
#pragma once

#include "broker/image/image_records.h"

#define SQS_GROUP_PREFIX          "sqs."
#define SUBSCRIPTION_GROUP_PREFIX "sns-subscription."
#define SNS_TOPIC_PREFIX          "sns." /* begins the name of every topic that stores an SNS topic */

enum {
    SQS_QUEUE_NAME_BYTES_MAX = 80,
    SQS_GROUP_BYTES_MAX = sizeof(SQS_GROUP_PREFIX) - 1 + SQS_QUEUE_NAME_BYTES_MAX,
    /* A longer SNS name is truncated to this length in its topic's name. */
    SNS_SHORTENED_BYTES = 200,
};

/* The attribute of a subscription that holds the queue of its RedrivePolicy. */
#define SUBSCRIPTION_DEAD_LETTER_QUEUE "weir.dead.letter.queue"

/* The values of forwarding_record.kind. They are stored, and must not change. */
enum forwarding_kind { FORWARDING_SUBSCRIPTION = 0, FORWARDING_MOVE_TASK = 1 };
/* The values of a move task's forwarding_record.state. They are stored, and must not change. */
enum move_state { MOVE_RUNNING, MOVE_COMPLETED, MOVE_CANCELLED, MOVE_FAILED };

/* These return NULL if there is no such record. */
const struct sqs_queue_record *image_sqs_queue(const struct image *i, struct bytes name);
const struct sqs_queue_record *image_sqs_queue_of_group(const struct image *i, struct bytes group);
const struct sns_topic_record *image_sns_topic(const struct image *i, struct bytes name);
const struct forwarding_record *image_forwarding(const struct image *i, struct uuid source_topic_id,
                                                 struct uuid id);
const struct access_key_record *image_access_key(const struct image *i, struct bytes key_id);

/* The SNS topic whose messages this topic stores, or NULL. For a name that was shortened, it searches all SNS topics. */
const struct sns_topic_record *image_sns_topic_stored_in(const struct image *i,
                                                         const struct image_topic *topic);

/* Does the topic store a queue or an SNS topic? */
bool image_topic_has_messages(const struct image *i, const struct image_topic *topic);
/* Returns true if the topic existed before its queue or SNS topic. Such a topic may have records whose `sqs-sender` header was not
 * checked. */
bool image_topic_is_adopted(const struct image *i, const struct image_topic *topic);
/* Was the last topic with this name deleted by DeleteQueue or DeleteTopic? */
bool image_queue_was_deleted(const struct image *i, struct bytes topic);

/* Reads a subscription's id from the name of its share group. Returns false for any other group. */
bool subscription_of_group(struct bytes group, struct uuid *id);
/* Returns the subscription with this id, or NULL. Searches all SNS topics, and returns the oldest match. */
const struct forwarding_record *image_subscription(const struct image *i, struct uuid id);

/* The forwardings of a topic in order of id: `at` counts from 0. Returns NULL after the last one. */
const struct forwarding_record *image_forwarding_at(const struct image *i,
                                                    struct uuid source_topic_id, int32_t at);

/* Room for the name of a queue's share group. */
struct sqs_group_name {
    uint8_t text[SQS_GROUP_BYTES_MAX];
};

/* Returns the name of the queue's share group, which points into `room`. `queue` has at most SQS_QUEUE_NAME_BYTES_MAX bytes. */
struct bytes sqs_group_of(struct bytes queue, struct sqs_group_name *room);

/* The text of an attribute that has no field of its own in the record, or null if it is not set. */
struct bytes sqs_queue_attribute(const struct sqs_queue_record *queue, struct bytes name);
