/* broker/queues/dead_letters.h: writes the dead records of a share group on a partition to its dead-letter topic (KIP-1191).
 *
 * A record is finished only after its dead letter is committed. A write that is not authorized (broker/queues/share_rights.h), or
 * whose target is missing, not enabled or unavailable, is tried again without limit. After a crash a dead letter may be written twice. The partition's core.
 */
#pragma once

#include "base/timer_wheel.h"
#include "broker/queues/share_rights.h"

struct share_partition;
struct dead_letter_write;

/* Part of a share_partition; all zero at first. */
struct dead_letters {
    struct dead_letter_write *write; /* NULL: none is under way */
    struct timer retry;
    int failures;        /* in a row */
    const char *problem; /* a literal that says why the last attempt failed; NULL: it did not */
    enum share_denial denial; /* of the last attempt */
    uint64_t failed_total;    /* for the metrics */
};

/* Starts a write if there are dead records and none is under way. The group is refreshed. */
void dead_letters_write(struct share_partition *sp);
/* The metadata has changed: gives up a write that is not allowed any more, before it is retried. */
void dead_letters_recheck(struct share_partition *sp);
void dead_letters_close(struct share_partition *sp);

/* Why the dead letters that wait cannot be written: the right that is missing now, and any other cause as a literal or NULL. The
 * group is refreshed. */
enum share_denial dead_letters_denial(struct share_partition *sp);
const char *dead_letters_problem(const struct share_partition *sp);
/* The group's dead-letter topic is compacted, so it keeps only the last dead letter of each key. */
bool dead_letters_are_compacted(const struct share_partition *sp);

/* Between two turns of the core: the invariant that does not hold, or NULL. */
const char *dead_letters_check(const struct share_partition *sp);
