/* broker/queues/share_bounds.h: whether a share group may get records on a partition, and what stops it. The partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* False: the group can neither deliver nor sweep. */
bool share_may_work(const struct share_partition *sp);
/* False: it gets only records that already have a span. */
bool share_may_take_new(const struct share_partition *sp);
int64_t share_free_locks(const struct share_partition *sp);

/* The next records without a span, within the limits: from the schedule (*is_released), or from the lanes. Released records have
 * priority 0, and come first there. The errors of lanes_peek(). */
enum err share_peek(struct share_partition *sp, struct lanes_run *run, bool *is_released);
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
