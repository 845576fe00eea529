/* broker/queues/share_start.h: chooses where a share group starts in a partition. The partition's core. */
#pragma once

#include "broker/queues/share_partition.h"

/* Starts the group at this offset. Nothing is delivered before that is committed. */
void share_start_at(struct share_partition *sp, int64_t offset);
/* Starts it as share.auto.offset.reset says. For by_duration that may happen later; then the waiting fetches are woken. Does
 * nothing if the group is started or the search is under way. The errors of plog_find_start(). */
enum err share_start(struct share_partition *sp);
/* The group is about to be freed. */
void share_start_cancel(struct share_partition *sp);
/* No core runs any more. The searches that are under way give up their partitions, and are freed once the store is closed. */
void share_searches_close(struct share_core *sc);
void share_searches_free(struct share_core *sc);
