/* tools/admin/redrive_sender.h: writes dead letters back to their queues, so that a repeated or concurrent redrive stores no second copy.
 *
 * Pass the dead letters of a partition in order, and stop at the first error. A broker takes a stored copy as proof that all earlier
 * dead letters were handled. It remembers that for producer.id.expiration.ms.
 *
 * One thread. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "schema/describe_producers.h"
#include "tools/admin/cluster.h"
#include "tools/admin/dead_letters.h"
#include "tools/client/producer.h"

/* A topic that records are written to. The caller sets the first two fields. */
struct redrive_target {
    struct metadata_response_topic topic;
    bool may_be_queue;           /* the result of share_topic_may_be_queue() */
    struct producer *producer;   /* NULL until the first write; redrive_target_close() frees it */
    struct cluster_offset *ends; /* before the first write */
    bool had_record;             /* another redrive had stored the last record that was written */
};

void redrive_target_close(struct redrive_target *t);

/* Counts of dead letters, by outcome. */
struct redrive_counts {
    int64_t redriven; /* includes discarded ones */
    int64_t gone;     /* the original record or its topic no longer exists */
    int64_t skipped;  /* could not be redriven */
    int64_t repeated; /* another redrive had handled them */
};

/* The caller sets the first five fields, and zeroes the others. */
struct redrive_sender {
    struct cli *cli;
    const struct dead_letters *letters;
    struct arena *scratch; /* the caller resets it between dead letters */
    bool dry_run;          /* nothing is written, and every copy counts as stored */
    uint64_t salt;         /* only redrives with the same value recognize each other's copies */

    struct redrive_counts counts;
    struct redrive_target dead_letter_topic;
    struct describe_producers_response_partition *appended; /* by dead-letter partition */
};

int redrive_sender_open(struct redrive_sender *s);
void redrive_sender_close(struct redrive_sender *s);

/* True if an earlier redrive got past this dead letter, appended one again, and did not store its position. */
bool redrive_was_passed(const struct redrive_sender *s, const struct consumed *letter);
/* Writes the key, value and headers of `body` to the partition. If the topic rejects the record, the dead letter is skipped. */
int redrive_send(struct redrive_sender *s, const struct consumed *letter,
                 const struct consumed *body, struct redrive_target *to, int32_t partition);
/* Appends a dead letter that cannot be sent to its topic again, if that is allowed. The caller has printed the reason. */
int redrive_skip(struct redrive_sender *s, const struct consumed *letter);
/* Appends a dead letter that was not chosen to its topic again, so that it stays pending. */
int redrive_keep(struct redrive_sender *s, const struct consumed *letter);
