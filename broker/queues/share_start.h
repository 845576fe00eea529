/* broker/queues/share_start.h: chooses the start offset of a share group in a partition. Runs on the partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* A group gets every record from `offset` on, and those from `scheduled_from` up to `offset` that are not due yet. */
struct share_start {
    int64_t scheduled_from, offset;
};

/* Returns where a group starts after a reset to `offset`. `old` is the group's state before the reset, or NULL if it had none. */
struct share_start share_start_after(struct share_partition *old, int64_t offset,
                                     enum queue_reset reset);
/* Sets the start offset. No record is delivered until that change is committed. */
void share_start_at(struct share_partition *sp, struct share_start start);
/* Chooses the start offset by share.auto.offset.reset. With by_duration, the search for the offset may finish later, and then wakes
 * the waiting fetches. Does nothing if the group has a start offset or is searching for one. A group whose state may have been
 * lost starts at the log start, which must be known. Returns the errors of plog_find_start(). */
enum err share_start(struct share_partition *sp);
/* Detaches a pending search from a group that is about to be freed. */
void share_start_cancel(struct share_partition *sp);
/* Call these at shutdown, after all cores have stopped. share_searches_close() releases the partitions of pending searches.
 * share_searches_free() frees the searches, and must be called after storage is closed. */
void share_searches_close(struct share_core *sc);
void share_searches_free(struct share_core *sc);
