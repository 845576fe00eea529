/* broker/sqs/forward/move_operations.h: SQS's operations on message move tasks, for the table in broker/sqs/sqs_operations.c.
 *
 * Listing needs Describe on the dead-letter queue's topic. move_change.h has the rights for the others.
 */
#pragma once

#include "broker/sqs/sqs_call.h"

void sqs_start_message_move_task(struct sqs_call *call);
void sqs_cancel_message_move_task(struct sqs_call *call);
void sqs_list_message_move_tasks(struct sqs_call *call);
