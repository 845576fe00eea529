/* broker/queues/bands/band_outcomes.h: tells a band index how transactions have ended, for weir.queue.dedup.transactions.
 *
 * With that setting the index stops before the first transaction whose outcome may still change. So it knows the outcome of each record
 * that it adds, and never revises a block. Everything runs on the partition's core. A zeroed struct is empty.
 */
#pragma once

#include "broker/partition/partition.h"
#include "storage/plog_aborted.h"

struct band_index;

struct band_outcomes {
    int64_t end; /* every transaction that begins below this offset has a durable marker */
    int64_t next_end,
        next_needs;           /* `end` becomes next_end when the log is durable up to next_needs */
    int64_t unsaved_used_end; /* the used end (band_files.h) to store with the next block, or 0 */
    bool allows_abort;        /* from the last load */
    struct aborted_lookup lookup;
    struct buf aborted; /* the result of the lookup */
    bool has_lookup;
    bool has_failed; /* the last finished lookup could not read a file */
};

static inline bool band_outcomes_are_needed(const struct partition *p)
{
    return p->settings.queue.enabled && p->settings.queue.dedups_transactions &&
           p->settings.queue.dedup_ms > 0;
}

/* The offset that band_outcomes.end will reach without further appends; INT64_MAX if outcomes are not needed. */
int64_t band_outcomes_goal(const struct partition *p);
/* Updates x->outcomes.end. Call before each step of the index. */
void band_outcomes_follow(struct band_index *x);
/* Lists the aborted transactions from the end of the table up to *end, which it may lower. The list stays until band_outcomes_drop().
 * After ERR_AGAIN the index is woken. May return the errors of struct aborted_lookup. */
enum err band_outcomes_list(struct band_index *x, int64_t *end);
void band_outcomes_drop(struct band_outcomes *o);
/* Where the oldest open transaction begins, which may be below the log start; INT64_MAX if there is none. */
int64_t band_outcomes_first_open(const struct partition *p);
