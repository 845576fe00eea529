/* broker/queues/share_start.h: chooses where a share group starts in a partition. The partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* Where a group starts. Of the records from `scheduled_from` up to `offset` it gets those that are not due yet. */
struct share_start {
    int64_t scheduled_from, offset;
};

/* Where a group starts after a reset to `offset`. `old` is its state before the reset; NULL: it had none. */
struct share_start share_start_after(struct share_partition *old, int64_t offset,
                                     enum queue_reset reset);
/* Nothing is delivered before the start is committed. */
void share_start_at(struct share_partition *sp, struct share_start start);
/* Starts it as share.auto.offset.reset says. For by_duration that may happen later; then the waiting fetches are woken. Does
 * nothing if the group is started or the search is under way. The errors of plog_find_start(). */
enum err share_start(struct share_partition *sp);
/* The group is about to be freed. */
void share_start_cancel(struct share_partition *sp);
/* No core runs any more. The searches that are under way give up their partitions, and are freed once the store is closed. */
void share_searches_close(struct share_core *sc);
void share_searches_free(struct share_core *sc);
