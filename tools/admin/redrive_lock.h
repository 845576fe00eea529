/* tools/admin/redrive_lock.h: keeps other redrives of a group away from one that chooses among the dead letters.
 *
 * Runs that treat every dead letter alike write to the same partitions, whose leaders drop the repeats. They share the lock. A run that keeps
 * a dead letter writes to another partition than one that sends it, so it needs the lock alone.
 *
 * The lock is a lease: it ends with the holder's session in the redrive group. One thread. Functions that return int print their errors and
 * return an exit code. Renewing or releasing a zeroed lock does nothing.
 */
#pragma once

#include "tools/admin/dead_letters.h"

struct redrive_lock {
    struct cli *cli;
    const struct dead_letters *letters;
    struct bytes member;
    int32_t epoch; /* 0: not a member */
    uint64_t renew_at_us;
    int lost; /* the exit code of a failed renewal */
};

/* Waits for conflicting runs, but not for ever. Release the lock even if this fails. */
int redrive_lock_take(struct redrive_lock *l, struct cli *c, const struct dead_letters *letters,
                      bool is_exclusive);
/* Call before each write, and write nothing if it fails. Most calls send no request. */
int redrive_lock_renew(struct redrive_lock *l);
void redrive_lock_release(struct redrive_lock *l);
