/* protocol/first_offsets.h: the metadata of a group offset that stands for "the first record of this mirror".
 *
 * A link writes such offsets in advance. When the topic becomes writable, the coordinator replaces them with the log start
 * (broker/coordinators/groups/offsets/offsets_rewind.h). The texts are stored, and must not change.
 */
#pragma once

#include "base/bytes.h"

/* The source has no commit. A promotion deletes the offset, because it is like a restart of the consumers on the source. Version 0.2.0
 * does not delete it, so below feature level 5 the offset is -1, which clients read as no commit. */
#define FIRST_OFFSET_UNCOMMITTED BYTES("weir-link:uncommitted")
/* The source has a commit, which waits for its output. */
#define FIRST_OFFSET_WAITING BYTES("weir-link:waiting")
/* A seek has replaced one of those. It is a client's commit, but it still moves up to the log start when the topic becomes
 * writable. Version 0.2.0 does not move it, so below feature level 5 a failover is refused if retention has passed it. */
#define FIRST_OFFSET_CHOSEN BYTES("weir-link:chosen")

/* The topic setting that gives running groups the log start in place of a missing offset (broker/coordinators/replay_starts.h). */
#define FIRST_OFFSET_SETTING "weir.replay.until.ms"
/* The coordinator's error for such a partition. No client sees it. */
#define FIRST_OFFSET_WANTED KAFKA_OFFSET_NOT_AVAILABLE

/* The replica_id of the coordinator's ListOffsets. The leader refuses it until it knows of the failover, and so has paused retention.
 * In OffsetForLeaderEpoch, it asks for leader epoch -1 in the response if the epoch ends at the log start. */
enum { FIRST_OFFSET_REPLICA_ID = -30770 };

/* Returns true for the texts that only a link may write. */
static inline bool marks_first_offset(struct bytes metadata)
{
    return bytes_equal(metadata, FIRST_OFFSET_UNCOMMITTED) ||
           bytes_equal(metadata, FIRST_OFFSET_WAITING);
}
