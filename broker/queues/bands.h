/* broker/queues/bands.h: the order in which one share group is offered the records of a partition.
 *
 * A reader yields each offset once. Its state is a small position, which the caller stores together with the yielded records that
 * are unfinished. A reader that is opened at a stored position, on any replica, yields exactly the records not yet yielded.
 *
 * PLAIN     One band: every offset in order. It needs no index.
 * IN ORDER  One band, without the duplicates of `weir-id`. Priorities and due times are ignored.
 * PRIORITY  One band for each priority, without duplicates. The highest band with a ready record comes first. Within a band,
 *           delayed records that became due come first, and then the others in offset order. The due ones are ordered by due time,
 *           unless they are scattered over many blocks of the index: then a "pass" yields them in offset order (FEATURE_LEVEL_2).
 *
 * A band's position is two cursors. The offset cursor passes every record; it yields those that have no due time or are due
 * before the time cursor, and skips the others. The time cursor moves over the skipped records as they become due. So a delayed
 * record costs the group no state, and replicas need not agree on a clock.
 *
 * A yielded offset may be a transaction marker, an aborted record, or a record that compaction has removed.
 * OWNER     The partition's core. wake() is never called from inside these functions.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/queue_headers.h"

enum { BANDS_MAX = QUEUE_PRIORITY_MAX + 1 };

enum bands_order { BANDS_PLAIN, BANDS_IN_ORDER, BANDS_PRIORITY };

struct band_position {
    int64_t offset;
    int64_t due_ms, due_offset; /* the time cursor: skipped records before it were yielded */
    /* Skipped records that are due before pass_ms and below pass_offset were yielded too. Zeroes: no pass is in progress. */
    int64_t pass_ms, pass_offset;
};

struct bands_position {
    enum bands_order order;
    int64_t floor;                         /* nothing below it is yielded */
    struct band_position bands[BANDS_MAX]; /* by priority; the other orders use only the first */
};

/* A position that yields every record from `offset` on. */
struct bands_position bands_position_at(enum bands_order order, int64_t offset);
/* A position with priorities that yields every record from `offset` on, and also those from `floor` on that are due after `now_ms`. */
struct bands_position bands_position_keeping(int64_t floor, int64_t offset, int64_t now_ms);
/* The offset from which on no record has been yielded. */
int64_t bands_position_end(const struct bands_position *position);

enum { BANDS_POSITION_BYTES_MAX = 512 };
/* Returns the length: a few bytes for one band. */
size_t bands_position_encode(const struct bands_position *position,
                             uint8_t out[BANDS_POSITION_BYTES_MAX]);
/* ERR_MALFORMED. */
enum err bands_position_decode(struct bytes in, struct bands_position *out);
/* Adjusts the position after the log has lost the records from `end` on; new records will reuse their offsets. */
void bands_position_truncate(struct bands_position *position, int64_t end);

struct bands_reader;

/* wake() is called when bands_peek() may have a new result: after ERR_AGAIN, or when the index has grown. It is not called for new
 * records of a plain reader, or when a due time arrives. Close the reader at the latest in the partition's closed() hook.
 * ERR_NOMEM. */
enum err bands_open(struct partition *p, const struct bands_position *position,
                    void (*wake)(void *context), void *context, struct bands_reader **out);
/* NULL is allowed. */
void bands_close(struct bands_reader *r);
/* bands_peek() also changes the position. It may be stored at any time, and must be stored with the first change to a taken record. */
const struct bands_position *bands_position(const struct bands_reader *r);

/* Switches to `order`, without repeating or dropping a record. The switch is immediate, except from PRIORITY to PLAIN, and from
 * PRIORITY to IN ORDER below FEATURE_LEVEL_2: these wait until no record was yielded ahead of an earlier one and none is
 * scheduled. Cheap; call it before bands_peek(). */
void bands_reorder(struct bands_reader *r, enum bands_order order);
/* Does the reader yield offsets in ascending order? After a switch to IN ORDER its position may have priorities for a while. */
bool bands_ascend(const struct bands_reader *r);

/* Consecutive offsets of one band. Runs of new records ascend within a band; runs that became due need not. */
struct bands_run {
    int64_t offset, count;
    int priority;
    bool became_due; /* the records were skipped earlier */
    bool ascends;    /* they became due and are part of a pass, so later runs ascend */
    /* After ERR_NOT_FOUND: when to peek again; INT64_MAX for never. */
    int64_t next_due_ms;
};

/* Finds the next records below `end` (the high watermark or the last stable offset), without taking them. Records below the log start
 * are skipped. ERR_AGAIN: the index is being read or built; wake() is called later. ERR_NOT_FOUND: no indexed record is ready. The
 * index may not have reached `end`: the position shows how far it got, and wake() is called when it advances. */
enum err bands_peek(struct bands_reader *r, int64_t end, struct bands_run *out);
/* Takes the first `count` offsets of a run. The run stays valid across event loop iterations until the reader is used again. */
void bands_take(struct bands_reader *r, const struct bands_run *run, int64_t count);

/* The time in ms by which records become due: the wall clock, guarded against jumps (base/expiry_clock.h). */
int64_t bands_now_ms(const struct partition *p);

enum bands_index_state {
    BANDS_INDEX_READY,  /* also if the reader needs no index */
    BANDS_INDEX_BEHIND, /* it is being loaded, or has not reached the reader's position yet */
    BANDS_INDEX_FAILED, /* it cannot index new records, and is retrying */
};
enum bands_index_state bands_index_state(struct bands_reader *r);
/* The offset of the corrupt batch at which indexing is stuck; -1: none. */
int64_t bands_corrupt_offset(struct bands_reader *r);

/* The records that are still to be yielded. Those that are not indexed yet are counted as ready. */
struct bands_backlog {
    int64_t ready,
        scheduled; /* their sum is exact once the reader has caught up; the split may be an estimate */
    int64_t lowest_offset; /* none of them is below it; `end` if there is none */
    bool
        is_unknown; /* the index is behind the reader, so `ready` includes records that were yielded */
};
/* Reads nothing from disk, but takes one step per 4,096 records of an indexed backlog, so do not call it for every request. */
struct bands_backlog bands_backlog(struct bands_reader *r, int64_t end);

/* The first invariant that the partition's index or a reader violates, or NULL. For the simulator, between event loop iterations. */
const char *bands_check(const struct partition *p);
