/* broker/queues/share_bounds.h: the limits that stop a share group from getting records of a partition. Runs on its core. */
#pragma once

#include "broker/queues/share_partition.h"

/* May the group deliver records or sweep now? */
bool share_may_work(const struct share_partition *sp);
/* Returns false if the group is at a limit. It then gets only records that already have a span, such as retries. */
bool share_may_take_new(const struct share_partition *sp);
/* How many more records the members may lock, and how many more receives may hide. Either can be negative. */
int64_t share_free_locks(const struct share_partition *sp);
int64_t share_free_receipts(const struct share_partition *sp);

/* Finds the next records that have no span yet, within the group's limits. They come from the bands or from the schedule, and
 * *is_released is set if they come from the schedule. Records from the schedule have priority 0, and come before other records of that
 * priority. Returns the errors of bands_peek(). */
enum err share_peek(struct share_partition *sp, struct bands_run *run, bool *is_released);
/* Returns true if share_acquire() might find a record now, provided that a lock or a receipt is free. This check reads no
 * records. */
bool share_can_acquire(struct share_partition *sp);
/* Returns true if the bands have yielded all that they can, but only because their index lacks the newest records. */
bool share_awaits_index(const struct share_partition *sp);

/* The limit that keeps a group from getting records that are, or may be, ready. */
enum share_limit {
    SHARE_LIMIT_NONE,
    SHARE_LIMIT_LOCKS, /* share.partition.max.record.locks or SHARE_RECEIPTS_MAX; normal while workers are busy */
    SHARE_LIMIT_WAITING,      /* weir.share.waiting.max */
    SHARE_LIMIT_MEMORY,       /* the memory that the core has for share groups */
    SHARE_LIMIT_UNSAVED,      /* too many changes await __share_group_state; normal if brief */
    SHARE_LIMIT_INDEX_BEHIND, /* the band index or the schedule is being built; normal after a restart */
    SHARE_LIMIT_INDEX_FAILED, /* building the index or schedule fails with an I/O error, which is logged */
};

/* Returns the limit that blocks the group. Returns SHARE_LIMIT_NONE if no limit is reached, or if the limit blocks no record. It reads
 * no records, and costs as much as bands_backlog(). */
enum share_limit share_limit_reached(struct share_partition *sp);
