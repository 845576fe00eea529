/* tests/sim/sns_clients.h: HTTP clients that publish to SNS topics, subscribe, run move tasks and read the queues, through any broker.
 *
 * They check what they see against sns_model.h. The brokers are configured as for tests/sim/sqs_clients.h.
 */
#pragma once

#include "tests/sim/cluster_stage.h"

/* The Kafka topics of the two SNS topics. */
#define SNS_CLIENTS_TOPICS "sns.news", "sns.news.fifo"
/* In the order of enum sns_model_queue, followed by the sources of the two move tasks. */
#define SNS_CLIENTS_QUEUES                                                               \
    "all", "even", "rare", "brief", "undelivered", "undelivered2", "news.fifo", "moved", \
        "moved.fifo", "letters", "letters.fifo"

struct sns_clients;
struct sns_model;

/* Starts the clients on a new machine. They first create their topics, queues and subscriptions. Only at feature level 5 does a move
 * task recognize the copies of a cancelled one, so below it the task of the FIFO queue is never cancelled. Only at level 7 do
 * they change where a subscription with a RedrivePolicy puts its large messages. */
struct sns_clients *sns_clients_new(struct cluster_stage *s, bool has_level_5, bool has_level_7);
/* From now on, a publisher may be throttled. */
void sns_clients_expect_full_disks(struct sns_clients *all);
void sns_clients_free(struct sns_clients *all);
const struct sns_model *sns_clients_model(const struct sns_clients *all);
/* For sim_run_until(): are the topics, queues and subscriptions there? */
bool sns_clients_are_set_up(void *clients);
/* Each publisher sends one more message, and no task is cancelled any more. Whatever was forwarded twice is ahead of these messages.
 * It may be called again. */
void sns_clients_finish(struct sns_clients *all);
/* NULL once all messages have arrived, the tasks have emptied their sources, and no broker has
 * state of a removed subscription. Otherwise a description of what is missing, valid until the next
 * call. */
const char *sns_clients_pending(struct sns_clients *all);
