/* tests/sim/sqs_clients.h: HTTP clients that create a standard and a FIFO queue, and send, receive and delete through any broker.
 *
 * They check what they see against sqs_model.h. Consumers also extend, release and abandon messages, hide some for an hour, and give up
 * long polls. The brokers need weir.sqs.listener at SQS_LINK_PORT_TEXT, and must accept unsigned requests.
 */
#pragma once

#include "tests/sim/cluster_stage.h"
#include "tests/sim/sqs_link.h"

/* The queues, and their dead-letter queues. */
#define SQS_CLIENTS_QUEUES "plain", "ordered.fifo", "plain-dead", "ordered-dead.fifo"

struct sqs_clients;

/* Starts the clients on a new machine. `receives_max` is the maxReceiveCount of the queues, or 0 for no redrive policy. */
struct sqs_clients *sqs_clients_new(struct cluster_stage *s, int32_t receives_max);
void sqs_clients_free(struct sqs_clients *all);
/* Sets weir.sqs.listener. Call it before the broker starts. */
void sqs_clients_configure(struct cluster_stage *s, int broker);
/* From now on producers do not pause, and consumers delete everything, also what they have hidden for an hour. */
void sqs_clients_finish(struct sqs_clients *all);
/* NULL once every message has ended and both queues have since been counted as empty. Otherwise a
 * description of what is missing, valid until the next call. */
const char *sqs_clients_pending(struct sqs_clients *all);
/* Forgets that the queues were empty, so that they are counted again. */
void sqs_clients_recount(struct sqs_clients *all);
