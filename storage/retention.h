/* storage/retention.h: queries about a log's segments, which tiered storage makes before records may be deleted.
 * Except for plog_roll_if_expired(), they change nothing and do no I/O. On the log's core.
 */
#pragma once

#include "storage/plog.h"

/* Returns the log start offset that plog_retain() would set. */
int64_t plog_retained_from(const struct plog *l, const struct plog_retention *r, int64_t limit);
/* Starts a new segment if plog_retain() would delete all records, so that later appends do not renew their age. */
enum err plog_roll_if_expired(struct plog *l, const struct plog_retention *r, int64_t limit);
/* The approximate size of the records from `offset` on. It is exact at the ends of segments, and 0 at the end of the log. */
uint64_t plog_bytes_from(const struct plog *l, int64_t offset);
/* The wall-clock time of the first append to the segment that holds `offset`; 0 if there is none. */
int64_t plog_segment_created_ms(const struct plog *l, int64_t offset);
/* Like plog_max_timestamp(), but ignores the timestamps of truncated records. After a truncation the result may be too small. */
int64_t plog_surviving_timestamp(const struct plog *l);
