/* broker/queues/share_acquire.h: chooses and locks the records of one fetch on one partition. The partition's core.
 *
 * The highest priority comes first. Within it come retries, then delayed records that became due, then new records. A reply is in
 * offset order and has one priority only. The group must be refreshed before, and share_partition_changed() follows.
 */
#pragma once

#include "broker/queues/share_bounds.h"

/* Fills the part's buffers and record_count within its limits. If nothing was acquired, it sets `error`, or `is_busy` when the
 * search is not finished. The group is started. */
void share_acquire(struct share_partition *sp, struct share_part *part);
/* Does what a fetch would do up to the first record that it would get: skips, filters and expires records. It notes the age and
 * the expiry time of that record. */
void share_sweep(struct share_partition *sp);
