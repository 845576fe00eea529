/* broker/sqs/messages/message_operations.h: the operations of SQS on messages. broker/sqs/sqs_operations.c has their table. */
#pragma once

#include "broker/sqs/sqs_call.h"

/* send_message.c */
void sqs_send_message(struct sqs_call *call);
void sqs_send_message_batch(struct sqs_call *call);

/* receive_message.c */
void sqs_receive_message(struct sqs_call *call);

/* settle_message.c */
void sqs_delete_message(struct sqs_call *call);
void sqs_delete_message_batch(struct sqs_call *call);
void sqs_change_message_visibility(struct sqs_call *call);
void sqs_change_message_visibility_batch(struct sqs_call *call);
