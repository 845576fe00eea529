/* tools/admin/redrive_sender.h: writes dead letters, so that no repeated or concurrent redrive stores a second copy.
 *
 * A redrive moves its position past a dead letter after it has done one of these:
 *
 *     send   write a copy of the job to the partition that it came from
 *     keep   append the dead letter to its own partition again, so that it stays pending
 *     skip   report a dead letter that cannot be sent, and keep it
 *
 * Both writes leave a mark (redrive_marks.h). A dead letter is handled if either partition has a mark at or after it, and is then neither
 * sent nor kept, whatever this run would have chosen. So pass the dead letters of a partition in order, and stop at the first error.
 *
 * One thread. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "tools/admin/redrive_lock.h"
#include "tools/admin/redrive_marks.h"

/* A topic that records are written to. The caller sets the first two fields. */
struct redrive_target {
    struct metadata_response_topic topic;
    bool may_be_queue;         /* the result of share_topic_may_be_queue() */
    struct producer *producer; /* NULL until the first write; redrive_target_close() frees it */
    uint8_t *results;          /* result of the last write, indexed by partition */
};

void redrive_target_close(struct redrive_target *t);

/* Counts of dead letters, by outcome. */
struct redrive_counts {
    int64_t redriven; /* includes discarded dead letters */
    int64_t gone;     /* the original record or its topic no longer exists */
    int64_t skipped;  /* could not be redriven */
    int64_t repeated; /* already handled by another redrive */
};

/* The caller sets the first five fields, and zeroes the others. */
struct redrive_sender {
    struct cli *cli;
    const struct dead_letters *letters;
    struct arena *scratch; /* the caller resets it between dead letters */
    bool dry_run;          /* nothing is written, and every copy counts as stored */
    /* Variant of the producer ids (redrive_marks.h); unless it is 0, the marks of other variants are ignored. */
    int32_t variant;

    struct redrive_counts counts;
    struct redrive_target dead_letter_topic;
    bool has_ranges;          /* the cluster supports protocol/batch_copy_range.h */
    bool commits_with_lock;   /* every coordinator supports protocol/redrive_member.h */
    struct redrive_lock lock; /* the caller takes it; the sender renews, upgrades and releases it */
    enum redrive_lock_state lock_to_retake; /* the lock that redrive_commit() has released */
    struct redrive_marks marks;
};

enum redrive_action {
    REDRIVE_SEND,
    REDRIVE_KEEP,
    REDRIVE_DROP, /* write nothing: the dead letter is discarded, or its job is gone */
};

struct redrive_item {
    enum redrive_action action;
    struct consumed letter, body;
    struct redrive_target *to;
    int32_t partition; /* the partition of `to` */
    bool is_done;
};

/* Close the sender even if this fails. */
int redrive_sender_open(struct redrive_sender *s);
void redrive_sender_close(struct redrive_sender *s);

/* Stores the position, as dead_letters_commit() does. No write may be under way. */
int redrive_commit(struct redrive_sender *s);

/* Sets item->is_done, and counts a repeat, if another run has handled the dead letter. The functions below do this themselves. */
int redrive_check(struct redrive_sender *s, struct redrive_item *item);
/* Sends or keeps one dead letter. A dead letter that its queue rejects is skipped. */
int redrive_write(struct redrive_sender *s, struct redrive_item *item);
/* Returns whether the two items can be written together. */
bool redrive_items_match(const struct redrive_item *a, const struct redrive_item *b);
/* Writes the items that are not done, with one batch for each partition. Needs `has_ranges`, and items that match. A refused batch is no
 * error: its items are just not done. */
int redrive_write_together(struct redrive_sender *s, struct redrive_item *items, int32_t count);
/* Reports why the dead letter cannot be sent, and keeps it. Fails if it cannot be kept, unless the command has --force. */
int redrive_skip(struct redrive_sender *s, const struct consumed *letter, struct bytes why);
