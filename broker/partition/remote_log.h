/* broker/partition/remote_log.h: the part of a partition's log that is in the object store, and the log start that clients see.
 *
 * plog_start() is only the start of the local log. One observer of a tiered partition, which has OBSERVER_KNOWS_REMOTE_LOG, lists the
 * objects through the three remote_ hooks of partition_observer.h. The reads of partition/ need nothing else from it.
 *
 * The log start is unknown on a follower, and until the leader has loaded its list of objects. It must then never be replaced by the
 * local start: a consumer would skip the records between the two. Everything runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/partition/remote_cache.h"

enum { LOG_START_UNKNOWN = -1, REMOTE_READ_FAILURE_BYTES = 512 };

/* The last object that a reader could not read. It is forgotten when `offset`, or any part of a missing object, has been read. */
struct remote_read_failure {
    int64_t base, end; /* the object's offsets; `end` is 0 if there is no object */
    int64_t offset;
    uint64_t since_us, last_us;
    /* The object store responds, but lacks the object; only another missing object overwrites this
     * failure. */
    bool is_missing;
    char text[REMOTE_READ_FAILURE_BYTES];
};

/* The objects are in offset order and do not overlap. They cover `start` up to `end`, and `end` is not below the local start unless
 * there are none. An offset from `start` up to the local start that no object has gives a storage error. */
struct remote_log {
    int64_t start; /* the log start across both tiers; it may lie inside the first object */
    int64_t end;   /* the end offset of the last object, if there is one */
    size_t object_count;
    /* Owned by the observer and updated by readers; may be NULL. */
    struct remote_read_failure *failure;
};

bool partition_is_tiered(const struct partition *p);
/* Returns false if the remote log is unknown. A partition that is not tiered has no objects, and starts at its local start. */
bool partition_remote_log(const struct partition *p, struct remote_log *out);
/* Like partition_remote_log(), for a reader that can wait. Returns ERR_AGAIN if the list of objects
 * is not loaded; `w` then waits unless it is NULL. Returns ERR_CLOSED if the partition is deleted.
 * Can also fail with ERR_NOMEM. */
enum err partition_remote_await(struct partition *p, struct remote_wait *w, struct remote_log *out);
/* Returns the summary of object `i`, which must be below object_count. */
struct remote_summary partition_remote_summary(const struct partition *p, size_t i);
/* Like partition_remote_summary(), and also writes the object's key into `key`, which must have room for OBJECT_KEY_BYTES_MAX. */
struct remote_object partition_remote_object(const struct partition *p, size_t i, char *key);
/* Returns the first object that ends after `offset`, or object_count if there is none. */
size_t partition_remote_find(const struct partition *p, const struct remote_log *log,
                             int64_t offset);
/* Finds the object that contains `offset`, which must lie between log->start and the local log
 * start. Returns ERR_IO if there is no such object. */
enum err partition_remote_locate(const struct partition *p, const struct remote_log *log,
                                 int64_t offset, size_t *out);
/* Implements partition_epoch_end() for an epoch that ends before the local log. Leaves *found_epoch
 * unchanged if the epoch also ends before the remote log. */
void partition_remote_epoch_end(const struct partition *p, const struct remote_log *log,
                                int32_t epoch, int32_t *found_epoch, int64_t *end_offset);
/* Like plog_time_bounds() for an offset below the local start, but only as precise as the objects' summaries. */
struct plog_time_bounds partition_remote_time_bounds(const struct partition *p, int64_t offset);
/* The leader epoch of the record at `offset`. Below the local start, the remote log must be known. */
int32_t partition_epoch_at(const struct partition *p, int64_t offset);

/* The first offset that clients can read from either tier, or LOG_START_UNKNOWN. */
int64_t partition_log_start(const struct partition *p);
/* The log start or, while that is unknown, a lower bound. Records below it are certainly deleted. */
int64_t partition_log_start_min(const struct partition *p);

/* The observer calls this after its remote log has become known or unknown, or its start has moved. It wakes waiting reads, and calls
 * the observers' moved() hooks. Put a move of the start between the two calls of observers_start_may_move(), so that share groups
 * count the records that they lose. */
void partition_remote_changed(struct partition *p);
