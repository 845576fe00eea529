/* broker/partition/mirror_access.h: whether a local write may take an offset in a partition that may be a mirror.
 *
 * A write is refused if either the log or the metadata image says that the partition is a mirror, because each may be ahead of the other.
 */
#pragma once

#include "broker/partition/partition.h"

enum mirror_access {
    MIRROR_WRITABLE,
    MIRROR_WRITABLE_SOON, /* the promotion is decided, and the leader is about to append its entry */
    MIRROR_READ_ONLY,
};

#define MIRROR_READ_ONLY_MESSAGE                                                                 \
    "This topic is a read-only mirror of a topic in another cluster. Write to that cluster, or " \
    "make the topic writable with `weir link promote`."

/* Returns whether local writes to the partition are allowed. Call it on the partition's core. */
enum mirror_access mirror_access(const struct partition *p);
/* The generation that the log of a topic with a mirror record must have. That is the record's epoch, unless a rebuild of the metadata
 * quorum has lost a later one that the log has. */
int64_t mirror_generation(const struct partition *p);
/* Has the metadata quorum been rebuilt since its log had this offset? */
bool quorum_was_rebuilt_since(const struct core *c, int64_t offset);
/* An *orphan* is a log that became a mirror before a rebuild of the metadata quorum, and that the metadata does not know as one. The
 * other cluster probably takes the writes, so the log stays read-only until an operator reverses the link again or fails over. */
bool mirror_is_orphan(const struct partition *p);
/* Returns the generation with which the leader must call mirror_log_end() now, or 0. */
int64_t mirror_promotion_due(const struct partition *p);
/* Returns the id of the replica that must begin a truncation which this log has not had yet, or 0. */
uint64_t mirror_truncating_replica(const struct partition *p);
/* For a partition that was just restored from the object store, returns the offset with which the leader must call
 * partition_start_at() now; otherwise 0. Until then the partition is MIRROR_WRITABLE_SOON. */
int64_t restored_start_due(const struct partition *p);
