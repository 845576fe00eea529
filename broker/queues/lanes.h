/* broker/queues/lanes.h: the order in which one share group is offered the records of a partition.
 *
 * A reader yields each offset once. It is defined by a small position, which its user stores together with the records that were
 * yielded and are not finished. A reader that is opened at a stored position, on any replica, yields exactly the other records.
 *
 * PLAIN     One lane: every offset in order. It needs no index.
 * IN ORDER  One lane, without the duplicates of `weir-id`. Priorities and due times are ignored.
 * PRIORITY  One lane for each priority, without duplicates. The highest lane that has something comes first. Within a lane,
 *           delayed records that became due come first, and then the others in offset order. The due ones are ordered by due time,
 *           unless they are scattered over many blocks of the index: then a pass yields them in offset order (FEATURE_LEVEL_2).
 *
 * A lane's position is an offset and a point in time. The offset passes every record; it yields those that have no due time or
 * are due before that point, and skips the others. The point moves over the skipped records as they become due. So a delayed
 * record costs the group no state, and replicas need not agree on a clock.
 *
 * A yielded offset may be a transaction marker, an aborted record, or a record that compaction has removed.
 * OWNER     The partition's core. wake() never runs inside a call of this header.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/queue_headers.h"

enum { LANES_MAX = QUEUE_PRIORITY_MAX + 1 };

enum lanes_order { LANES_PLAIN, LANES_IN_ORDER, LANES_PRIORITY };

struct lane_position {
    int64_t offset;
    int64_t due_ms, due_offset; /* skipped records before this point were yielded */
    /* So were those due before pass_ms and below pass_offset. Zeroes: no pass is under way. */
    int64_t pass_ms, pass_offset;
};

struct lanes_position {
    enum lanes_order order;
    int64_t floor;                         /* nothing below it is yielded */
    struct lane_position lanes[LANES_MAX]; /* by priority; the other orders use only the first */
};

/* Everything from `offset` on is still to be yielded. */
struct lanes_position lanes_position_at(enum lanes_order order, int64_t offset);
/* With priorities: the same, and so are the records from `floor` on that are due after `now_ms`. */
struct lanes_position lanes_position_keeping(int64_t floor, int64_t offset, int64_t now_ms);
/* Nothing from this offset on was yielded. */
int64_t lanes_position_end(const struct lanes_position *position);

enum { LANES_POSITION_BYTES_MAX = 512 };
/* Returns the length: a few bytes for one lane. */
size_t lanes_position_encode(const struct lanes_position *position,
                             uint8_t out[LANES_POSITION_BYTES_MAX]);
/* ERR_MALFORMED. */
enum err lanes_position_decode(struct bytes in, struct lanes_position *out);
/* The log has lost the records from `end` on, and other records get their offsets. */
void lanes_position_truncate(struct lanes_position *position, int64_t end);

struct lanes_reader;

/* wake() is called when lanes_peek() may say something new: after ERR_AGAIN, or when the index has grown. For new records of a
 * plain reader, and for the time, the user watches itself. Close the reader at the latest in the partition's closed() hook.
 * ERR_NOMEM. */
enum err lanes_open(struct partition *p, const struct lanes_position *position,
                    void (*wake)(void *context), void *context, struct lanes_reader **out);
/* NULL is allowed. */
void lanes_close(struct lanes_reader *r);
/* It also changes in lanes_peek(). It may be stored at any time, and must be stored with the first change to a taken record. */
const struct lanes_position *lanes_position(const struct lanes_reader *r);

/* Adopts the order that the topic's and the group's settings ask for, without repeating or dropping a record. That happens at
 * once, except from PRIORITY to PLAIN, and from PRIORITY to IN ORDER below FEATURE_LEVEL_2: these wait until no record was yielded
 * ahead of an earlier one and none is scheduled. Cheap; call it before lanes_peek(). */
void lanes_reorder(struct lanes_reader *r, enum lanes_order order);
/* Does it yield offsets in ascending order? After a change to IN ORDER its position may still have priorities for a while. */
bool lanes_ascend(const struct lanes_reader *r);

/* Consecutive offsets of one lane. Runs of fresh records ascend within a lane; runs that became due need not. */
struct lanes_run {
    int64_t offset, count;
    int priority;
    bool became_due; /* they were skipped earlier */
    bool ascends;    /* they became due, and belong to a pass, whose runs ascend */
    /* With ERR_NOT_FOUND: look again at this time, INT64_MAX for never. */
    int64_t next_due_ms;
};

/* The next records below `end` (the high watermark or the last stable offset), without taking them. Records below the log start
 * are passed over. ERR_AGAIN: the index is being read or built, and wake() follows. ERR_NOT_FOUND: none is ready among the records
 * that the index has reached. Only the position says how far that is; wake() follows when the index gets further. */
enum err lanes_peek(struct lanes_reader *r, int64_t end, struct lanes_run *out);
/* Takes the first `count` offsets of a run. The run may have been peeked in an earlier turn, if this reader was not used since. */
void lanes_take(struct lanes_reader *r, const struct lanes_run *run, int64_t count);

/* The clock by which records become due: the guarded wall clock, in ms. */
int64_t lanes_now_ms(const struct partition *p);

enum lanes_index_state {
    LANES_INDEX_READY,  /* or the reader needs none */
    LANES_INDEX_BEHIND, /* it is being loaded, or has not reached the reader's position yet */
    LANES_INDEX_FAILED, /* it cannot follow the log, and tries again */
};
enum lanes_index_state lanes_index_state(struct lanes_reader *r);
/* Where a corrupt batch of the log has made the index fail; -1: nowhere. */
int64_t lanes_corrupt_offset(struct lanes_reader *r);

/* What is still to be yielded. Records that the index has not reached count as ready. */
struct lanes_backlog {
    int64_t ready,
        scheduled; /* their sum is exact once the reader has caught up; the split may be an estimate */
    int64_t lowest_offset; /* none of them is below it; `end` if there is none */
    bool
        is_unknown; /* the index is behind the reader, so `ready` includes records that were yielded */
};
/* Reads nothing from disk. Costs a step per 4,096 records of an indexed backlog, so do not call it for every request. */
struct lanes_backlog lanes_backlog(struct lanes_reader *r, int64_t end);

/* The first invariant that the partition's index or one of its readers violates; NULL: none. For the simulator, between turns. */
const char *lanes_check(const struct partition *p);
