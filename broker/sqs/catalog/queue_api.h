/* broker/sqs/catalog/queue_api.h: SQS's operations on queues, for the table in broker/sqs/sqs_operations.c.
 *
 * The operations that read need Describe on the queue's topic, and the lists show only such queues. They see every change that any node
 * has acknowledged, as long as the controller can be reached. queue_change.h has the rights for changes.
 */
#pragma once

#include "broker/sqs/sqs_call.h"

/* queue_reads.c */
void sqs_get_queue_url(struct sqs_call *call);
void sqs_list_queues(struct sqs_call *call);
void sqs_list_dead_letter_source_queues(struct sqs_call *call);
void sqs_get_queue_attributes(struct sqs_call *call);
void sqs_list_queue_tags(struct sqs_call *call);

/* queue_writes.c */
void sqs_create_queue(struct sqs_call *call);
void sqs_set_queue_attributes(struct sqs_call *call);
void sqs_tag_queue(struct sqs_call *call);
void sqs_untag_queue(struct sqs_call *call);
void sqs_add_permission(struct sqs_call *call);
void sqs_remove_permission(struct sqs_call *call);
void sqs_delete_queue(struct sqs_call *call);
void sqs_purge_queue(struct sqs_call *call);
