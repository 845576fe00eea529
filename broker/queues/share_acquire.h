/* broker/queues/share_acquire.h: chooses and locks the records of one fetch on one partition. Runs on the partition's core.
 *
 * The highest priority comes first. Within it come retries, then delayed records that became due, then new records. A response is in
 * offset order and has one priority only. Call share_partition_refresh() before and share_partition_changed() after.
 */
#pragma once

#include "broker/queues/share_bounds.h"

/* Fills the part's buffers and record_count within its limits. If nothing was acquired, it may set `error`, or `is_busy` when the
 * search is not finished. Requires share_partition_is_started(). */
void share_acquire(struct share_partition *sp, struct share_part *part);
/* A sweep skips, filters and expires records as a fetch would, up to the first deliverable record, but acquires nothing. It
 * records the age and the expiry time of that record. */
void share_sweep(struct share_partition *sp);
