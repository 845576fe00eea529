/* tools/admin/redrive_sender.h: writes dead letters back to their queues, so that a repeated or concurrent redrive stores no second copy.
 *
 * Pass the dead letters of a partition in order, and stop at the first error. A broker takes a stored copy as proof that all earlier
 * dead letters were handled. It remembers that for producer.id.expiration.ms, and longer with `has_ranges`.
 *
 * One thread. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "schema/describe_producers.h"
#include "tools/admin/cluster.h"
#include "tools/admin/redrive_lock.h"
#include "tools/client/producer.h"

struct redrive_progress;

/* A topic that records are written to. The caller sets the first two fields. */
struct redrive_target {
    struct metadata_response_topic topic;
    bool may_be_queue;           /* the result of share_topic_may_be_queue() */
    struct producer *producer;   /* NULL until the first write; redrive_target_close() frees it */
    struct cluster_offset *ends; /* before the first write */
    uint8_t *results;            /* of the last write, by partition */
    struct redrive_progress *progress; /* by partition; NULL until it is needed */
    bool is_hidden;                    /* a leader has refused to list its producers */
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
    bool has_ranges;          /* the cluster knows protocol/batch_copy_range.h */
    bool has_lock;            /* the cluster knows protocol/redrive_member.h */
    struct redrive_lock lock; /* the caller takes it; the sender renews and releases it */
    struct arena progress;
    uint64_t progress_version;
};

enum redrive_action {
    REDRIVE_SEND, /* write the body to its queue, or skip the dead letter if the queue rejects it */
    REDRIVE_KEEP, /* append a dead letter that was not chosen again, so that it stays pending */
    REDRIVE_CONFIRM, /* the same after another redrive, whose write may not be committed yet */
};

struct redrive_item {
    enum redrive_action action;
    struct consumed letter, body;
    struct redrive_target *to;
    int32_t partition;
    bool is_repeat; /* another redrive is known to have sent it */
    bool is_done;
};

/* Close it even if this fails. */
int redrive_sender_open(struct redrive_sender *s);
void redrive_sender_close(struct redrive_sender *s);

/* The producers with derived ids that have written to the partition; perhaps others too. The list is kept until redrive_refresh(). If the
 * broker denies it, this warns, and the list is empty. */
int redrive_producers(struct redrive_sender *s, struct redrive_target *t, int32_t partition,
                      struct describe_producers_response_active_producers *out);
/* Sets *out if that list shows that a redrive has written this dead letter or a later one. */
int redrive_has_reached(struct redrive_sender *s, const struct consumed *letter,
                        struct redrive_target *t, int32_t partition, bool *out);
void redrive_refresh(struct redrive_sender *s);

int redrive_write(struct redrive_sender *s, struct redrive_item *item);
/* Can the two be written together? */
bool redrive_items_match(const struct redrive_item *a, const struct redrive_item *b);
/* Writes the items that are not done, with one batch for each partition. Needs `has_ranges`, and items that match. A refused batch is no
 * error: its items are just not done. */
int redrive_write_together(struct redrive_sender *s, struct redrive_item *items, int32_t count);
/* Appends a dead letter that cannot be sent to its topic again, if that is allowed. The caller has printed the reason. */
int redrive_skip(struct redrive_sender *s, const struct consumed *letter);
