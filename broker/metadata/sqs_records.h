/* broker/metadata/sqs_records.h: applies the records of SQS queues, SNS topics and forwardings to an image.
 *
 * broker/image/sqs_catalog.h states what is removed together. Removing a record that does not exist has no effect.
 */
#pragma once

#include "broker/image/image_edit.h"

/* Returns ERR_CORRUPT if the record's topic is missing, or the record has a value that no version
 * of Weir writes. */
enum err sqs_queue_record_apply(struct image_edit *edit, const struct sqs_queue_record *r);
enum err sns_topic_record_apply(struct image_edit *edit, const struct sns_topic_record *r);
enum err forwarding_record_apply(struct image_edit *edit, const struct forwarding_record *r);
void deleted_queue_record_apply(struct image_edit *edit, const struct deleted_queue_record *r);
/* Removes the records of a topic. Call it before the topic is removed from the edit. */
void sqs_topic_removal_apply(struct image_edit *edit, struct uuid topic_id);
