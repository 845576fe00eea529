/* broker/queues/share_acquire.h: chooses and locks the records of one fetch on one partition. The partition's core.
 *
 * The highest priority comes first. Within it come retries, then delayed records that became due, then new records. A reply is in
 * offset order and has one priority only. The group must be refreshed before, and share_partition_changed() follows.
 */
#pragma once

#include "broker/queues/share_partition.h"

/* Fills the part's buffers and record_count within its limits. If nothing was acquired, it sets `error`, or `is_busy` when the
 * search is not finished. The group is started. */
void share_acquire(struct share_partition *sp, struct share_part *part);
/* Might share_acquire() find something now? It reads no records. */
bool share_can_acquire(struct share_partition *sp);

/* What keeps a group from getting records that are ready, or may be. */
enum share_limit {
    SHARE_LIMIT_NONE,
    SHARE_LIMIT_LOCKS,   /* share.partition.max.record.locks; usual while workers are busy */
    SHARE_LIMIT_WAITING, /* weir.share.waiting.max */
    SHARE_LIMIT_MEMORY,  /* the memory that the core has for share groups */
    SHARE_LIMIT_UNSAVED, /* too many changes wait for __share_group_state; usual for a moment */
    SHARE_LIMIT_INDEX_BEHIND, /* the lane index or the schedule is being built; usual after a restart */
    SHARE_LIMIT_INDEX_FAILED, /* it cannot read the log or write its files; the log says why */
};

/* NONE also if a limit is reached but holds no record back. It reads no records, and costs as much as lanes_backlog(). */
enum share_limit share_limit_reached(struct share_partition *sp);

/* Does what a fetch would do up to the first record that it would get: skips, filters and expires records. It notes the age and
 * the expiry time of that record. */
void share_sweep(struct share_partition *sp);
