/* tools/admin/sqs_redrive.h: redrives or discards the dead letters of an SQS queue.
 *
 * They are messages of another SQS queue, where clients may receive and delete them in any order. So no position can say which are
 * pending. Instead they are received from that queue, written to their own queue, and then deleted. A failure between the last two steps
 * leaves a message in both queues, until the next redrive finds the mark of its copy (redrive_marks.h).
 * Messages that a client has received and not yet released are left alone.
 */
#pragma once

#include "tools/admin/dead_letter_choice.h"
#include "tools/admin/redrive_sender.h"

struct sqs_redrive {
    const struct dead_letters *letters; /* with sqs_queue set */
    const struct dead_letter_choice *choice;
    int64_t count_max; /* -1: no limit */
    bool discards;
};

/* Adds to `counts`, also after an error. Prints its errors and returns an exit code. */
int sqs_redrive_run(struct cli *c, const struct sqs_redrive *job, struct redrive_counts *counts);
