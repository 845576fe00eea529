/* broker/sqs/catalog/queue_storage.h: the topic and the share group that store a queue.
 *
 * Call these inside a metadata decision (broker/metadata/metadata.h). Those that return false have refused the draft and written nothing.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"
#include "broker/sqs/catalog/queue_draft.h"

/* Creates the topic and sets the draft's topic_id. It charges the caller's mutation quota. `replication_factor` may be -1. */
bool queue_topic_create(struct metadata *m, struct request *rq, struct queue_draft *d,
                        int16_t replication_factor);
/* Makes an existing topic the draft's topic, if its settings suit the queue. Writes nothing. */
bool queue_topic_adopt(struct queue_draft *d, const struct image_topic *topic);
/* Deletes the topic, and with it the queue. It charges the caller's mutation quota. */
bool queue_topic_delete(struct metadata *m, struct request *rq, struct queue_draft *d);
/* Sets the retention of a topic that the queue has created. The change is validated like any other change of its settings. */
bool queue_topic_set_retention(struct metadata *m, struct queue_draft *d);

/* Writes the settings of the queue's group that follow from the record, and keeps its other settings. `owner` is from owner_text(). */
void queue_group_configure(struct metadata *m, const struct sqs_queue_record *queue,
                           struct bytes owner);
