/* tools/admin/sqs_copies.h: finds the dead letters that an interrupted redrive has sent to their SQS queue, but has not deleted.
 *
 * Each copy has a header with a mark of its dead letter. A dead letter can have a copy only if it was received before, so the queue's topic
 * is read only for such a message, from the time of its first receive. One thread.
 */
#pragma once

#include "tools/admin/cluster.h"
#include "tools/client/consumer.h"

#define SQS_COPY_HEADER "sqs-redrive"

struct sqs_copies {
    struct cli *cli;
    const struct metadata_response_topic *queue;
    struct buf marks;                /* int64_t, sorted */
    struct consumer_partition *read; /* what has been read: from `start` to `end` */
    int64_t since_ms;
    uint64_t read_us;
};

void sqs_copies_init(struct sqs_copies *s, struct cli *c,
                     const struct metadata_response_topic *queue);
void sqs_copies_deinit(struct sqs_copies *s);

/* A reset of the dead-letter queue's group changes `state_epoch`, so that its messages can be sent again on purpose. */
int64_t sqs_copy_mark(struct uuid topic_id, int32_t state_epoch, const struct consumed *letter);
/* Loads the marks that were written since that time. Needs Read on the queue. Prints its errors and returns an exit code. */
int sqs_copies_load(struct sqs_copies *s, struct arena *scratch, int64_t since_ms);
bool sqs_copies_has(const struct sqs_copies *s, int64_t mark);
