/* broker/links/mirror_marks.h: how long ago a mirror partition can first have missed a tombstone.
 *
 * Compaction keeps a tombstone for delete.retention.ms after the pass that removed the older values of its key. A mark (offset, time)
 * says that no such pass came before `time`, for any tombstone from `offset` on whose key has a value in the mirror. That holds if
 * the source's log ended at `offset` at that time, or if the mirror was still empty.
 *
 * STORED  From feature level 5 on, the link's task stores the marks of compacted topics in the mirror record, for the next leader.
 *         A leader that finds none estimates one from the timestamps of its records.
 * OWNER   The partition's core, except for mirror_marks_store().
 */
#pragma once

#include "broker/image/cluster_links.h"

struct link_round;
struct mirror_partition;
struct reported_mirror;

struct mirror_mark {
    int64_t offset;
    int64_t wall_ms; /* 0: there is no mark */
    uint64_t us;     /* the same time on the monotonic clock; 0: unknown */
};

struct mirror_marks {
    int64_t generation;         /* of the mirror that the marks belong to */
    int32_t term;               /* the leader epoch in which this replica last got a response */
    struct mirror_mark reached; /* the newest mark whose offset the log has reached */
    struct mirror_mark next;    /* the mark that the log will reach next */
    struct mirror_mark latest;  /* from the source's last response */
};

/* Call it for each good response, before mirror_note_source(). `is_empty`: the mirror keeps no record from before this response. */
void mirror_marks_note(struct mirror_partition *m, int64_t source_end, bool is_empty);
/* Call it before the partition leaves its fetcher, whose responses confirm the latest mark by leaving the partition out. */
void mirror_marks_confirm(struct mirror_partition *m);
/* The age of the newest mark that covers the offsets from the log's end on. INT64_MAX: there is none. */
int64_t mirror_marks_age_ms(const struct mirror_partition *m);
/* The mark that the link's task should store now. Zeroed if none is due. */
struct mirror_mark mirror_marks_due(const struct mirror_partition *m);

/* For the link's task: adds a change of the mirror record to the round, if a leader has reported a mark. */
void mirror_marks_store(struct link_round *r, const struct reported_mirror *m);
