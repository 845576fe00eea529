/* tools/admin/redrive_lock.h: keeps two concurrent redrives of a group from treating one dead letter differently.
 *
 * Runs that only send dead letters write the same batches to the same partitions, whose leaders drop the repeats. Such runs share the
 * lock. A run needs the lock exclusively to keep a dead letter pending, or to write with the producer ids of --again.
 *
 * The lock is a lease, which ends with the holder's session in the redrive group. One thread. Functions that return int print their errors
 * and return an exit code.
 */
#pragma once

#include "tools/admin/dead_letters.h"

enum redrive_lock_state {
    REDRIVE_UNLOCKED,
    REDRIVE_SHARED,
    REDRIVE_EXCLUSIVE,
    REDRIVE_LOCK_LOST, /* the lock was lost in a failure; nothing more may be written */
};

/* The caller sets the first two fields, and zeroes the others. */
struct redrive_lock {
    struct cli *cli;
    const struct dead_letters *letters;

    enum redrive_lock_state state;
    struct bytes member;
    int32_t epoch; /* member epoch; 0 before joining the group */
    uint64_t renew_at_us;
};

/* Gives up a shared lock, and then waits a limited time for conflicting runs. Release the lock even if this fails. */
int redrive_lock_take(struct redrive_lock *l, enum redrive_lock_state wanted);
/* Renews the lock. Call before each write, and write nothing if the renewal fails. Most calls send no request. */
int redrive_lock_renew(struct redrive_lock *l);
/* Gives up the lock without leaving the group. Call this if a write may still reach the broker. Conflicting runs
 * then wait for the session to time out, as they do for a killed run. */
void redrive_lock_abandon(struct redrive_lock *l);
void redrive_lock_release(struct redrive_lock *l);
