/* broker/queues/share_spans.h: the unfinished records of one share group on one partition, in memory. No I/O and no clock.
 *
 * Records that the group has not reached yet have no state here (broker/queues/bands/bands.h), and finished records are forgotten.
 * The others form spans: ranges of offsets that are in the same state. Spans are split as needed and never joined.
 *
 *     add -> AVAILABLE -- lock --> LOCKED -- accept, gap --> finished
 *               ^  ^                 |
 *               |  +-----------------+  release or lock expiry, below the delivery limit
 *               +----- WAITING <-----+  the same, with a back-off
 *                         DEAD <-----+  reject or delivery limit; finished once its dead letter is written
 *
 * HIDDEN   A stored lock (share_hidden.h) makes a span HIDDEN instead of LOCKED. It has the same transitions, except that a receipt at
 *          the delivery limit leaves its span AVAILABLE, so that a late delete still works. The next fetch makes the span DEAD.
 * QUEUED   A span that would be available is QUEUED while another span of its key must go first (share_keys.h).
 * POSTPONED With per-key ordering, a record that the bands have yielded may have to wait without a span. It then has a bit in
 *          `postponed`, and is either deferred by its key (share_keys.h) or in the group's schedule (share_schedule.h).
 * SAVING   share_format.h encodes what has changed. Saves are numbered by `generation`. Two actions need a change to be durable, and
 *          so wait for share_spans_committed(): delivering the next record of a key, and writing a dead letter. A job that expires,
 *          overflows or is filtered may not block its key. With per-key ordering, responses therefore wait until `dropped_in` is committed.
 * MEMORY   If an allocation fails, `failed` is set and the operation stops half-way. The owner must then discard the state
 *          without saving it.
 */
#pragma once

#include "base/hash_map.h"
#include "base/list.h"
#include "broker/queues/offset_set.h"
#include "broker/queues/share_settings.h"
#include "protocol/queue_headers.h"
#include "schema/errors.h"

/* The values are those of the Kafka protocol. */
enum share_ack_type {
    SHARE_ACK_GAP,
    SHARE_ACK_ACCEPT,
    SHARE_ACK_RELEASE,
    SHARE_ACK_REJECT,
    SHARE_ACK_RENEW,
};

/* The acknowledgement of a range of offsets. `types` has one type for the whole range, or one per offset. The caller must have checked
 * that the types are known, and that the ranges ascend and do not overlap. */
struct share_ack {
    int64_t first_offset, last_offset;
    const int8_t *types; /* enum share_ack_type */
    int32_t type_count;
};

/* The first four values are stored on disk and sent to clients, so they must not change. */
enum share_record_state {
    SHARE_RECORD_AVAILABLE, /* can be acquired */
    SHARE_RECORD_LOCKED,
    SHARE_RECORD_WAITING, /* waits for its back-off or delay to end */
    SHARE_RECORD_DEAD,    /* waits for its dead letter to be written */
    SHARE_RECORD_HIDDEN,  /* has a stored lock; stored and shown as LOCKED */
    SHARE_RECORD_QUEUED, /* waits for another span of its key; stored as AVAILABLE and shown as WAITING */
};
enum { SHARE_RECORD_STATE_COUNT = SHARE_RECORD_QUEUED + 1 };

/* Why a record is dead. The numeric values are stored on disk, so they must not change. */
enum share_cause {
    SHARE_CAUSE_REJECTED,
    SHARE_CAUSE_EXHAUSTED,
    SHARE_CAUSE_EXPIRED,
    SHARE_CAUSE_OVERFLOW, /* from FEATURE_LEVEL_7 on */
};

/* What can happen to a record; counted for the metrics. */
enum share_outcome {
    SHARE_DELIVERED,
    SHARE_ACCEPTED,
    SHARE_RELEASED,
    SHARE_REJECTED,
    SHARE_TIMED_OUT, /* the record's lock expired */
    SHARE_EXHAUSTED, /* the record reached the delivery limit */
    SHARE_EXPIRED,   /* the record's time to live ended */
    SHARE_FILTERED,
    SHARE_DEAD_LETTERED,
    SHARE_REMOVED, /* retention or DeleteRecords removed the unfinished record */
    /* The record was rejected, exhausted or expired, and the group has no dead-letter topic. */
    SHARE_DISCARDED,
    SHARE_OVERFLOWED, /* the record was dropped, or became a dead letter, at a depth limit */
};
enum { SHARE_OUTCOME_COUNT = SHARE_OVERFLOWED + 1 };

enum { SHARE_HISTORY_BYTES_MAX = 2048, SHARE_CLIENT_ID_BYTES_MAX = 48 };

enum {
    SHARE_FAILING_ATTEMPTS = 3,                   /* see share_turns.h */
    SHARE_FAILING_ORDER = QUEUE_PRIORITY_MAX + 1, /* added to the sort key of a failing span */
};

/* The current time on both clocks. All locks expire by the monotonic clock, and waits by the wall clock. */
struct share_time {
    int64_t monotonic_ms, wall_ms;
};

/* The holder of a new lock. */
struct share_holder {
    struct bytes member, client_id;
    int64_t now_ms; /* on the monotonic clock */
};

struct share_key;    /* broker/queues/share_keys.h */
struct share_member; /* broker/queues/share_holders.h */

struct share_span {
    struct ordered_node by_offset; /* `major` is the first offset */
    /* The node in the set of the span's state. Its sort key `major` is the negated priority for AVAILABLE, the deadline for LOCKED,
     * HIDDEN and WAITING, and the save generation for DEAD. */
    struct ordered_node by_state;
    struct list_link unsaved;
    int64_t last;
    struct share_member *member; /* the holder of the lock; NULL for a receipt without attempt id */
    struct list_link held;       /* in member->spans */
    int64_t first_received_ms;   /* wall clock; 0 if the span never had a receipt */
    int64_t received_ms;         /* the last receive, on the monotonic clock; may be negative */
    struct share_span *key_next; /* the key's span with the next higher offset */
    struct share_key
        *key;           /* the key that this span blocks, if any; such a span has a single record */
    char *history;      /* the span's failed attempts as text, or NULL */
    int32_t first_size; /* size of the span when its records were first delivered */
    uint32_t session;   /* share_call.session of the last delivery; not stored */
    int16_t delivery_count;
    uint8_t state; /* enum share_record_state */
    uint8_t cause; /* enum share_cause */
    uint8_t priority;
    uint8_t head_saves; /* how often the span was saved inside the head entry while hidden */
    bool has_entry;     /* stored as its own map entry, not inside the head entry */
};

struct share_keys {
    struct map all;
    struct list freed;          /* keys whose record is finished, but not committed yet */
    struct ordered_set starved; /* keys whose next record must be searched in the log */
    struct list unsaved;
    int64_t blocked,
        deferred;     /* number of keys with deferred records, and number of those records */
    int64_t unmarked; /* blocked keys whose records have no bit in `postponed` */
    uint64_t scan;    /* number of the current search */
};

struct share_spans {
    const struct share_settings *settings;
    size_t *memory; /* a counter to which allocated bytes are added */
    uint64_t seed, random;
    struct ordered_set spans, by_state[SHARE_RECORD_STATE_COUNT];
    int64_t records[SHARE_RECORD_STATE_COUNT];
    int64_t delayed; /* waiting records that were never delivered */
    int64_t failing; /* records for which span_is_failing() is true */
    struct map members;
    struct share_keys keys;
    struct offset_set postponed;
    struct offset_set
        ahead; /* records taken beyond the bands' position, finished or not (share_fair.h) */
    bool may_postpone;  /* set by share_partition.c; needs FEATURE_LEVEL_2 */
    bool has_scheduled; /* some postponed records may belong in the schedule */
    bool
        has_delayed; /* some postponed records have a delay, which applies even without weir.queue */
    int8_t stored_scheduled;   /* has_scheduled and has_delayed, as last saved by share_format.c */
    bool schedule_is_outdated; /* the scheduled records changed; share_schedule.c clears it */
    uint64_t outcomes[SHARE_OUTCOME_COUNT];

    /* Converts the times of stored locks to the wall clock and back. The owner sets it before each save or load. */
    struct share_time clock;
    struct list unsaved;     /* spans that have changed or have no entry */
    struct buf removed;      /* uint64_t: map keys that the next save removes */
    int64_t log_start;       /* the last value passed to share_spans_trim() */
    int64_t generation;      /* the number of the next save, from 1 */
    int64_t committed;       /* the last generation that is durable */
    int64_t dropped_in;      /* the last generation that ended a job which did not block its key */
    bool wants_save, failed; /* a lock that is not stored does not set wants_save */
    bool needs_trim;         /* share_spans_trim() has stopped because too much is unsaved */
};

static inline int64_t span_first(const struct share_span *span)
{
    return span->by_offset.major;
}

static inline int64_t span_size(const struct share_span *span)
{
    return span->last - span_first(span) + 1;
}

static inline bool span_is_held(const struct share_span *span)
{
    return span->state == SHARE_RECORD_LOCKED || span->state == SHARE_RECORD_HIDDEN;
}

/* Is the span available, and has it failed so often that it takes turns with the other records? */
static inline bool span_is_failing(const struct share_span *span)
{
    return span->state == SHARE_RECORD_AVAILABLE && span->by_state.major > 0;
}

/* Has an available span used all its attempts in receives? It must then be given up instead of being delivered. */
static inline bool span_is_exhausted(const struct share_spans *s, const struct share_span *span)
{
    return span->first_received_ms != 0 && !s->settings->is_unlimited &&
           span->delivery_count >= s->settings->delivery_limit;
}

/* The deadline of a stored lock. The clock is rounded down, so one more millisecond keeps the lock from ending early. */
static inline int64_t share_hidden_until(int64_t now_ms, int64_t hide_ms)
{
    return now_ms + hide_ms + (hide_ms > 0);
}

/* `settings` and `memory` must outlive the state. `seed` is a random number. */
void share_spans_init(struct share_spans *s, const struct share_settings *settings, size_t *memory,
                      uint64_t seed);
void share_spans_deinit(struct share_spans *s);

/* ---- lookups; NULL if there is no such span ---- */

/* The first span that ends at or after `offset`. */
struct share_span *share_spans_from(const struct share_spans *s, int64_t offset);
/* The first span in this state: the next to time out, to become available, or to get a dead letter. share_turns.h chooses among the
 * available ones. */
struct share_span *share_spans_next(const struct share_spans *s, enum share_record_state state);
/* Returns the span that follows `span` in the order of share_spans_next(). */
struct share_span *share_spans_after(const struct share_spans *s, const struct share_span *span);
/* The lowest offset that is unfinished here; INT64_MAX if there is none. */
int64_t share_spans_lowest(const struct share_spans *s);

/* ---- changes made by the leader ---- */

/* Adds an available span, which must not overlap another span. Returns NULL if out of memory. */
struct share_span *share_spans_add(struct share_spans *s, int64_t first, int64_t last,
                                   int priority);
/* Splits the span after offset `last`, if it extends beyond that offset. Returns false if out of memory. */
bool share_spans_cut(struct share_spans *s, struct share_span *span, int64_t last);
/* Changes the span's state and releases its lock. `order` becomes by_state.major. It requests no save and counts no outcome. */
void share_spans_move(struct share_spans *s, struct share_span *span, enum share_record_state state,
                      int64_t order);
/* Like share_spans_move(), but the change is saved. */
void share_spans_change(struct share_spans *s, struct share_span *span,
                        enum share_record_state state, int64_t order);
/* Requests a save that includes the span. */
void share_spans_save_soon(struct share_spans *s, struct share_span *span);
/* Makes the span hidden until this monotonic time. A span that is hidden already keeps its holder. */
void share_spans_hide(struct share_spans *s, struct share_span *span, int64_t until_ms);
/* Ends the attempt of a locked or hidden span as failed. */
void share_spans_release(struct share_spans *s, struct share_span *span, int64_t wall_ms);
/* Counts one more delivery of the span's records. */
void share_spans_count_delivery(struct share_spans *s, struct share_span *span);
/* Locks an available span and counts the delivery. */
void share_spans_lock(struct share_spans *s, struct share_span *span,
                      const struct share_holder *holder);
/* Extends a span so that it ends at `last`. The span must have just been added, and locked or hidden. */
void share_spans_extend(struct share_spans *s, struct share_span *span, int64_t last);
/* Makes an available span wait until this wall-clock time. */
void share_spans_delay(struct share_spans *s, struct share_span *span, int64_t due_ms);
/* Makes the span dead, or finishes it if the group writes no dead letter for this cause. */
void share_spans_give_up(struct share_spans *s, struct share_span *span, enum share_cause cause);
/* Handles a span whose records were deleted from the log. The span becomes dead if it was delivered and expired records get dead
 * letters. Otherwise it is finished. */
void share_spans_drop(struct share_spans *s, struct share_span *span);
/* Frees the span. */
void share_spans_finish(struct share_spans *s, struct share_span *span);

/* Returns the hidden span whose lock ends next. Returns NULL while too many changes are unsaved to end a stored lock. */
struct share_span *share_spans_next_to_show(const struct share_spans *s);
/* Ends up to `max` locks and waits whose deadline has passed. */
void share_spans_advance(struct share_spans *s, struct share_time now, int max);
/* Drops the records below the new log start. Locked, hidden and dead records stay until they are acknowledged or dead-lettered.
 * Call it again after the next save if it sets `needs_trim`. */
void share_spans_trim(struct share_spans *s, int64_t log_start);
/* Forgets the records from `end` on, which the log has lost. */
void share_spans_truncate(struct share_spans *s, int64_t end);
void share_spans_committed(struct share_spans *s, int64_t generation);

/* ---- requests of members ---- */

struct share_acks {
    struct bytes member;
    const struct share_ack *at;
    int32_t count;
    int64_t
        start_offset; /* as in Kafka, lower offsets are ignored unless the member holds their lock */
};

/* Applies all acknowledgements or none. After INVALID_RECORD_STATE, *message is a string literal with the reason. */
enum kafka_error share_spans_acknowledge(struct share_spans *s, const struct share_acks *acks,
                                         struct share_time now, const char **message);
/* Releases the member's locks, except those of sessions after `session`. If the member has such a session (`is_superseded`), that
 * includes the locks whose session is unknown because they were loaded. The delivery counts stay raised, but there is no back-off. */
void share_spans_release_all(struct share_spans *s, struct bytes member, uint32_t session,
                             bool is_superseded, struct share_time now);
