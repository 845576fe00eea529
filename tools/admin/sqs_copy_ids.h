/* tools/admin/sqs_copy_ids.h: lets a user without Read on an SQS queue recognize what an interrupted redrive has sent to it.
 *
 * Such a user sends one copy at a time, and deletes its dead letter before the next. So only a producer's last write can be in doubt, and its
 * id and epoch name that dead letter. The leader keeps them for producer.id.expiration.ms. One thread.
 */
#pragma once

#include "tools/admin/redrive_sender.h"

struct sqs_copy_ids {
    struct redrive_sender
        sender; /* only lists producers; the caller opens, refreshes and closes it */
    struct redrive_target queue;
    struct producer_identity last;
    uint64_t serial; /* the caller sets a random start */
};

struct sqs_copy {
    const struct consumed *letter;
    int32_t state_epoch; /* as for sqs_copy_mark() */
    int32_t partition;   /* of the queue */
    bool was_received;   /* before this run */

    /* The result. A repeat is written too: that stores nothing, but waits until the first copy is committed. */
    struct producer_identity identity;
    bool is_repeat;
};

/* Prints its errors and returns an exit code. */
int sqs_copy_identify(struct sqs_copy_ids *s, struct sqs_copy *copy);
