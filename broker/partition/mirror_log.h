/* broker/partition/mirror_log.h: writes a partition's log as a copy of a partition in another cluster, at the same offsets.
 *
 *     (writable) -- mirror_log_begin() --> COPYING -- mirror_log_end() --> ENDING -- abort markers --> PROMOTED (writable)
 *
 * The state is in the log (storage/plog_mirror.h), so every future leader has it, whatever its metadata image says.
 *
 * GENERATION  The `epoch` of the topic's mirror record. It is positive, and rises each time the topic becomes a mirror. So a leader
 *             whose image lags can neither restart a promoted mirror nor promote a newer one.
 * LEVEL       Call mirror_log_begin() and mirror_log_end() only at FEATURE_LEVEL_3.
 * ERRORS      Every function that appends can fail with the errors of replica_append(), and may then have done a part of its work.
 *             It continues where the log is when it is called again.
 * OWNER       The partition's core, on the leader.
 */
#pragma once

#include "broker/partition/partition.h"
#include "storage/plog_mirror.h"

/* The widest range of offsets without records that can be skipped. It takes 61 bytes for each 2^31 offsets. */
#define PARTITION_GAP_MAX (INT64_C(1) << 48)

/* Makes the log a mirror that continues at its end. Does nothing if the log has this generation or a later one. */
enum err mirror_log_begin(struct partition *p, int64_t generation);

/* Appends batches of the source, which must be valid. Their offsets must rise, and may have gaps.
 * The first must not begin before the log's end. Advances *batches past the appended batches, even
 * after an error. Returns ERR_USAGE if the log is not COPYING. */
enum err mirror_log_append(struct partition *p, struct bytes *batches);

/* Moves the log's end up to `offset`, because the source has deleted the records before it. Open
 * transactions are aborted, since their markers may be among those records. Each abort takes one of
 * the skipped offsets, so the newest transactions may stay open. Returns ERR_USAGE if the log is
 * not COPYING. */
enum err mirror_log_skip(struct partition *p, int64_t offset);

/* Ends the copying, aborts the open transactions, forgets the source's producers and makes the log writable. Does nothing if the log
 * has a later generation, or this one is promoted already. */
enum err mirror_log_end(struct partition *p, int64_t generation);

/* For a log that is not a mirror and has no records: makes `offset` its start and its end on all
 * replicas. Returns OK when this replica's start is there, and ERR_AGAIN if it must be called again
 * after the observers' moved() hook. Refuse producers until then. Returns ERR_USAGE if the log ends
 * after `offset`, or `offset` is above PARTITION_GAP_MAX. For the first epoch see
 * replica_config.epoch_floor. */
enum err partition_start_at(struct partition *p, int64_t offset);
