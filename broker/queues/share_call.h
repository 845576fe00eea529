/* broker/queues/share_call.h: one request of a share group member (ShareFetch, ShareAcknowledge) on the partitions this node leads.
 *
 * A call acknowledges records, releases the member's locks and acquires records, in that order, on any number of partitions.
 * It runs on the caller's core and sends operations to the partitions' cores. It knows nothing about share sessions or group
 * membership: a member is only a name that owns locks.
 *
 *     set the input fields;  share_call_start();  done() is called;  send the response;  share_call_end()
 *
 * done() is called once, possibly inside share_call_start(): when all acknowledgements are committed or have failed, and
 * records were acquired, a partition failed or the wait is over. Everything that the call points to must live until then.
 * A call that has found nothing only because the disk or the stored state is being read waits for up to a second, even if
 * wait_us is shorter. The same holds for a call that waits for memory (broker/core/fetch_memory.h); it then ends without records.
 *
 * RECEIPTS  (share_receipt.h) To receive, set `receive` and leave `member` null. records_max is then strict, and done() is called
 *           after the receipts are committed. With order per key, one receive may get several consecutive records of a key. To delete
 *           records or change how long they are hidden, set a part's `receipts`. These errors of a part are worth a retry, possibly on
 *           another node: NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT and KAFKA_STORAGE_ERROR. The change may then have been stored or
 *           not. Below FEATURE_LEVEL_4 the error is UNSUPPORTED_VERSION.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/partition/partition.h"
#include "broker/queues/share_receipt.h"
#include "broker/queues/share_spans.h"

struct share_acquired {
    int64_t first_offset, last_offset;
    int16_t delivery_count; /* includes this delivery; stops at INT16_MAX */
    /* the wall-clock time of the record's first receive; set only for a receive */
    int64_t first_received_ms;
};

enum { SHARE_PART_RECEIPTS_MAX = 1024 };

struct share_call;

/* An operation that waits on the partition's core until the state is loaded or committed. */
struct share_waiter {
    void (*done)(struct share_waiter *w, enum kafka_error error);
    struct list_link link;
    uint64_t deadline_us;
    struct message message;
    enum kafka_error error;
};

/* What a call does on one partition. Both cores read it, and only the results of the receipts change. */
struct share_part_request {
    struct uuid topic_id;
    int32_t partition;
    const struct share_ack *acks; /* applied atomically */
    int32_t ack_count;
    /* Used instead of `acks`; the receipts are applied in order, and each has its own result. */
    struct share_receipt *receipts;
    int32_t receipt_count; /* at most SHARE_PART_RECEIPTS_MAX */
    bool release;          /* after the acknowledgements, release the member's remaining locks */
    bool is_shutdown;   /* the release is due to this node's shutdown, which stored locks outlast */
    bool is_superseded; /* the release is for a session whose member has opened a later one */
    bool acquire;
};

/* Valid from done() on. Messages are string literals or null. */
struct share_part_result {
    enum kafka_error ack_error; /* the error from acknowledging, releasing or using receipts */
    struct bytes ack_message;
    enum kafka_error error; /* the error from acquiring records */
    struct bytes message;
    struct bytes records; /* whole batches in ascending order; valid until share_call_end() */
    const struct share_acquired *acquired; /* ascending; valid as long as `records` */
    int32_t acquired_count;
    int32_t state_epoch; /* set if a receive got records; each receipt must include this epoch */
    /* Set if a receive got no records because the group is at SHARE_RECEIPTS_MAX. */
    bool has_most_receipts;
    bool is_ready;   /* with only_watches, set if a receive may now find a record */
    bool has_waited; /* with only_watches, set if the part waited and was woken */
};

/* One attempt to acquire records. The partition's core owns it while acquire_op is in flight, and the calling core otherwise. */
struct share_part_attempt {
    /* Input. */
    int32_t records_max;
    size_t bytes_max, bytes_min;
    bool is_first; /* the call has no records yet */

    /* Output. */
    struct buf record_bytes, acquired_ranges;
    int32_t record_count;
    size_t bytes_ready; /* the bytes that are ready if they are fewer than bytes_min, or else 0 */
    bool is_busy;       /* the search for records is not finished */
    bool awaits_commit; /* the records may be sent only after the group's state is committed */
    bool did_park, did_unpark;
};

/* The fields of a part that the partition's core owns. A part is parked while it waits there for
 * records. */
struct share_part_on_partition {
    struct share_waiter ack_waiter, acquire_waiter;
    struct replica_confirmation confirmation;
    int waits; /* the commit and the confirmation that acquired records still wait for */
    struct message wake;
    struct list_link parked;
    struct list *parked_in;
    bool was_woken;
};

/* The fields of a part that the calling core owns. */
struct share_part_on_caller {
    enum {
        SHARE_PART_IDLE,
        SHARE_PART_READY, /* waits for its turn to acquire */
        SHARE_PART_ACQUIRING,
        SHARE_PART_WOKEN_EARLY, /* acquiring, and the wake message has overtaken the result */
        SHARE_PART_PARKED,
    } state;
    bool needs_recall;   /* the last attempt parked the part */
    bool counts_as_busy; /* the part is counted in share_call.busy */
};

/* One partition of a call. The caller zeroes it and sets `request`. */
struct share_part {
    struct share_part_request request;
    struct share_part_result result;

    /* Private to broker/queues/. */
    struct share_call *call;
    struct partition_op ack_op, acquire_op;
    struct share_part_attempt attempt;
    struct share_part_on_partition on_partition;
    struct share_part_on_caller on_caller;
};

/* One request of a member. The caller zeroes the struct and sets the fields up to `done`. */
struct share_call {
    struct core *core;
    struct bytes group, member;
    /* The serial number of the member's session, or 0. A release skips the locks of later sessions. */
    uint32_t session;
    struct bytes client_id; /* for the history of dead letters; may be null */
    /* The user, who has Read on the topics of all parts; NULL for a broker's own call. */
    const struct caller *caller;
    struct share_part *parts; /* records are acquired in this order, so rotate it between calls */
    int32_t count;
    /* Limits over all parts. The first batch may exceed bytes_max. */
    int32_t records_max;
    size_t bytes_max;
    /* Acquired ranges are split at the first batch boundary after this many records; 0 disables
     * splitting. */
    int32_t batch_size;
    bool
        record_limit; /* records_max is strict (KIP-1206); otherwise a batch is acquired to its end */
    uint64_t wait_us; /* how long to wait for the first record; 0 means do not wait */
    size_t
        bytes_min; /* until the wait is over, nothing is acquired unless the parts have this much together */
    /* If set, a partition that has no state for the group creates that state with epoch 0. If not
     * set, the part fails with UNKNOWN_TOPIC_OR_PARTITION. */
    bool may_create;
    /* If set, records that keep failing still go first, instead of alternating with other records
     * (share_turns.h). */
    bool retries_first;
    struct share_receive receive;
    struct fetch_claim claim; /* the caller may set since_us, and read it in done() */
    void (*done)(struct share_call *call);

    /* Private to share_call.c. */
    struct timer timer;
    uint64_t start_us;
    int32_t next, acquires_wanted; /* the next part to try; the number of READY parts */
    int32_t in_flight, parked;     /* operations in flight; parts that wait for records */
    int32_t busy;                  /* parked parts that wait only for the disk or the state */
    int32_t acquire_count;         /* acquire operations so far, capped at `count` */
    int32_t record_count;
    /* Bytes of fetch memory in use, and bytes reserved for the running attempt. */
    size_t bytes, bytes_reserved;
    size_t bytes_ready; /* the sum over all parts */
    /* When to retry the parts that had too few bytes, or 0 if there are none. */
    uint64_t recheck_us;
    bool is_acquiring, is_advancing, has_failed, is_over, has_recalled, is_done;
};

void share_call_start(struct share_call *call);
/* Stops waiting for records, for example because the client has disconnected. done() is then called, possibly inside this function,
 * and may still return records. Does nothing after done(). */
void share_call_stop_waiting(struct share_call *call);
/* Frees the records. Call it after done(), or at shutdown for a call that is still in progress. */
void share_call_end(struct share_call *call);
