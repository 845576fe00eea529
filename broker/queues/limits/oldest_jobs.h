/* broker/queues/limits/oldest_jobs.h: drops or expires a group's oldest waiting jobs, which need not be the next to be delivered.
 *
 * The first two functions are steps of a sweep. They do a bounded amount of work, and plan another sweep if work is left. They return true if
 * they wait for the disk; the sweep must then leave the group's reader alone. Runs on the partition's core.
 */
#pragma once

#include "broker/queues/share_partition.h"

/* Jobs are dropped until both amounts are gone, but at most jobs_max. */
struct job_excess {
    int64_t jobs, bytes, jobs_max;
};

/* Gives up on the oldest jobs that are due and that no worker holds, as weir.queue.overflow says. */
bool oldest_jobs_drop(struct share_partition *sp, struct job_excess excess);
/* Looks at the jobs that wait for their key. Expires them, unless that would put a key's dead letters out of order. Lowers
 * sp->oldest_ready_ms and sp->head_expires_ms to the times of the oldest one that is left. */
bool oldest_jobs_review_blocked(struct share_partition *sp);
/* Plans an early sweep. Call it when the first job of a key has expired, because the jobs behind it may have expired too. */
void oldest_jobs_review_soon(struct share_partition *sp);
