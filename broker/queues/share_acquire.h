/* broker/queues/share_acquire.h: chooses and locks the records of one fetch on one partition. Runs on the partition's core.
 *
 * The highest priority comes first. Within a priority, retries come first, then delayed records that became due, then new records.
 * Records that keep failing take turns with these (share_turns.h).
 *
 * A response is in offset order and has records of only one priority. Call share_partition_refresh() before these functions, and
 * share_partition_changed() after them.
 */
#pragma once

#include "broker/queues/share_bounds.h"

/* Acquires records, up to the part's limits, and fills the part's buffers and record_count. If nothing was acquired, it may set
 * part->result.error, or set part->attempt.is_busy if the search is not finished. share_partition_is_started() must be true. */
void share_acquire(struct share_partition *sp, struct share_part *part);
/* A sweep skips, filters and expires records as a fetch would, up to the first deliverable record, but acquires nothing. It
 * records the age and the expiry time of that record. */
void share_sweep(struct share_partition *sp);
