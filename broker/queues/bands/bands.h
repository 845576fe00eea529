/* broker/queues/bands/bands.h: the order in which one share group is offered the records of a partition.
 *
 * A reader yields (returns to its caller) each offset once. The reader's state is a small position. The caller stores that position
 * together with the yielded records that are unfinished. A reader that is opened at a stored position, on any replica, yields exactly
 * the records not yet yielded. A band is a class of records with its own position. There are three orders:
 *
 * PLAIN     One band has every offset, in order. This order needs no index.
 * IN ORDER  One band has every offset except the duplicates of a `weir-id`. Priorities and due times are ignored.
 * PRIORITY  Each priority has its own band, without duplicates. The highest band with a ready record comes first. Within a band,
 *           delayed records that became due come first, and then the others in offset order. The due records are normally ordered by
 *           due time. If they are scattered over many blocks of the index, a "pass" yields them in offset order (FEATURE_LEVEL_2).
 *
 * A band's position is two cursors. The offset cursor passes every record. It yields a record that has no due time or is due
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
    /* The progress of a pass: skipped records that are due before pass_ms and lie below pass_offset were yielded too. Both fields are
     * 0 if no pass is in progress. */
    int64_t pass_ms, pass_offset;
};

struct bands_position {
    enum bands_order order;
    int64_t floor;                         /* no offset below this one is yielded */
    struct band_position bands[BANDS_MAX]; /* by priority; the other orders use only the first */
};

/* A position that yields every record from `offset` on. */
struct bands_position bands_position_at(enum bands_order order, int64_t offset);
/* Returns a BANDS_PRIORITY position that yields every record from `offset` on. It also yields the records between `floor` and `offset`
 * that are due after `now_ms`. */
struct bands_position bands_position_keeping(int64_t floor, int64_t offset, int64_t now_ms);
/* Returns an offset such that no record at or above it has been yielded. */
int64_t bands_position_end(const struct bands_position *position);

enum { BANDS_POSITION_BYTES_MAX = 512 };
/* Encodes the position into `out`, and returns its length. A position with one band takes only a few bytes. */
size_t bands_position_encode(const struct bands_position *position,
                             uint8_t out[BANDS_POSITION_BYTES_MAX]);
/* Decodes a stored position. Returns ERR_MALFORMED if the bytes are invalid. */
enum err bands_position_decode(struct bytes in, struct bands_position *out);
/* Adjusts the position after the log has lost the records from `end` on; new records will reuse their offsets. */
void bands_position_truncate(struct bands_position *position, int64_t end);

struct bands_reader;

/* Opens a reader at the position. May return ERR_NOMEM. wake() is called when bands_peek() may have a new result, which is after
 * ERR_AGAIN or when the index has grown. It is not called when a due time arrives, or for new records of a BANDS_PLAIN reader.
 * Close the reader no later than in the partition's closed() hook. */
enum err bands_open(struct partition *p, const struct bands_position *position,
                    void (*wake)(void *context), void *context, struct bands_reader **out);
/* `r` may be NULL. */
void bands_close(struct bands_reader *r);
/* Returns the reader's position, which both bands_take() and bands_peek() change. The caller may store the position at any time. It
 * must store the position together with the first state change of a record that it has taken. */
const struct bands_position *bands_position(const struct bands_reader *r);
/* Returns an offset below which the reader has nothing left to yield, delayed records included. It is cheap, but may be too low: by up
 * to one index block, or by more while the index is not ready. */
int64_t bands_lowest_pending(const struct bands_reader *r);

/* Switches the reader to `order`, without repeating or dropping a record. It is cheap; call it before bands_peek(). Most switches are
 * immediate. Two may be deferred: PRIORITY to PLAIN, and, below FEATURE_LEVEL_2, PRIORITY to IN ORDER. These two wait until no record
 * has been yielded ahead of an earlier record, and no record is scheduled for later. */
void bands_reorder(struct bands_reader *r, enum bands_order order);
/* Returns true if the reader yields offsets in ascending order. After a switch to IN ORDER this can be true while the position still
 * has priorities. */
bool bands_ascend(const struct bands_reader *r);

/* A run is a range of consecutive offsets of one band. Within a band, runs of new records come in ascending order. Runs of delayed
 * records that became due may come in any order. */
struct bands_run {
    int64_t offset, count;
    int priority;
    bool became_due; /* the records were skipped earlier */
    bool ascends;    /* the run is part of a pass, so the following runs have higher offsets */
    /* Set when bands_peek() returns ERR_NOT_FOUND: the time at which to peek again, or INT64_MAX for never. */
    int64_t next_due_ms;
};

/* Finds the next run of records below `end`, without taking them. `end` is the high watermark or the last stable offset. Records below
 * the log start are skipped.
 * Returns ERR_AGAIN while the index is being read or built, and wake() is called later.
 * Returns ERR_NOT_FOUND if no indexed record is ready. The index may not have reached `end` yet. The position then shows how far the
 * reader got, and wake() is called when the index advances. */
enum err bands_peek(struct bands_reader *r, int64_t end, struct bands_run *out);
/* Like bands_peek(), but chooses the band whose next run has the lowest offset, whatever its priority. */
enum err bands_peek_oldest(struct bands_reader *r, int64_t end, struct bands_run *out);
/* Takes the first `count` offsets of a run. The run stays valid across event loop iterations until the reader is used again. */
void bands_take(struct bands_reader *r, const struct bands_run *run, int64_t count);

/* ---- taking records ahead of the position ---- */

struct offset_set;

/* `ahead` has the records that the caller takes after bands_find(). The reader neither yields nor counts them, and removes each when its
 * position passes it. So the caller must store the set together with the position. The set must outlive the reader. */
void bands_exclude(struct bands_reader *r, struct offset_set *ahead);
/* False if the order is IN ORDER, or is changing to it. */
bool bands_can_find(const struct bands_reader *r);
/* Finds the first run between `from` and `end` that is due and neither yielded nor taken. The work is bounded, so the run may be empty;
 * its offset is then above `from`, and says where to continue. May return ERR_AGAIN as bands_peek() does. */
enum err bands_find(struct bands_reader *r, int64_t from, int64_t end, struct bands_run *out);

/* ---- status ---- */

/* Returns the time in ms that due times are compared with. It is the wall clock, guarded against jumps (base/expiry_clock.h). */
int64_t bands_now_ms(const struct partition *p);

enum bands_index_state {
    BANDS_INDEX_READY,  /* includes a reader that needs no index */
    BANDS_INDEX_BEHIND, /* the index is being loaded, or has not reached the reader's position yet */
    BANDS_INDEX_FAILED, /* indexing of new records has failed, and is being retried */
};
enum bands_index_state bands_index_state(struct bands_reader *r);
/* Returns the offset of the corrupt batch that blocks indexing, or -1 if there is none. */
int64_t bands_corrupt_offset(struct bands_reader *r);

/* Counts of the records that the reader has not yielded yet. Records that are not indexed yet count as ready. */
struct bands_backlog {
    /* `ready` and `scheduled` may be estimates. */
    int64_t ready, scheduled;
    int64_t ready_min, ready_max; /* bounds for the estimate */
    /* By how much the sum may be too high, and too low, for partly counted blocks whose details are on disk. */
    int64_t overcount_max, undercount_max;
    int64_t
        lowest_offset; /* a lower bound on the offsets of these records, or `end` if there are none */
    bool
        is_unknown; /* the index is behind the reader or still being read, so the counts include yielded records */
};
/* Counts the reader's backlog. It reads nothing from disk, but takes one step per 4,096 indexed records of the backlog. Do not call it
 * for every request. */
struct bands_backlog bands_backlog(struct bands_reader *r, int64_t end);

/* Returns the first invariant that the partition's index or a reader violates, or NULL. The simulator calls it between event loop
 * iterations. */
const char *bands_check(const struct partition *p);
