/* broker/queues/share_call.h: what one member of a share group asks of the partitions that this node leads.
 *
 * A call acknowledges records, releases the member's locks and acquires records, in that order, on any number of partitions.
 * It runs on the core of the caller and visits the cores of the partitions. It knows nothing about share sessions or group
 * membership: a member is only a name that owns locks.
 *
 *     fill the upper parts;  share_call_start();  done() is called;  send the reply;  share_call_end()
 *
 * done() is called once, possibly inside share_call_start(): when all acknowledgements are committed or have failed, and
 * records were acquired, a partition failed or the wait is over. Everything that the call points to must live until then.
 */
#pragma once

#include "broker/partition/partition.h"

/* The protocol's numbers. */
enum share_ack_type {
    SHARE_ACK_GAP,
    SHARE_ACK_ACCEPT,
    SHARE_ACK_RELEASE,
    SHARE_ACK_REJECT,
    SHARE_ACK_RENEW,
};

/* The caller has validated these: ascending, not overlapping, known types, and one type or one per offset. */
struct share_ack {
    int64_t first_offset, last_offset;
    const int8_t *types; /* enum share_ack_type */
    int32_t type_count;
};

struct share_acquired {
    int64_t first_offset, last_offset;
    int16_t delivery_count;
};

struct share_call;

/* An operation that waits on the partition's core until the state is committed. */
struct share_waiter {
    struct list_link link;
    uint64_t flush; /* number of the state entry that it waits for */
    void (*done)(struct share_waiter *w, enum kafka_error error);
};

/* One partition of a call. The caller zeroes it and fills the upper part. */
struct share_part {
    struct uuid topic_id;
    int32_t partition;
    const struct share_ack *acks; /* applied all or not at all */
    int32_t ack_count;
    bool release; /* after the acknowledgements, give back the member's remaining locks */
    bool acquire;

    /* The result. Messages are literals or null. */
    enum kafka_error ack_error; /* of the acknowledgements and the release */
    struct bytes ack_message;
    enum kafka_error error; /* of acquiring */
    struct bytes message;
    struct bytes records; /* whole batches in ascending order; valid until share_call_end() */
    const struct share_acquired *acquired; /* ascending; likewise */
    int32_t acquired_count;

    /* Private to broker/queues/. */
    struct share_call *call;
    struct partition_op ack_op, acquire_op;
    struct share_waiter ack_waiter, acquire_waiter;
    struct replica_confirmation confirmation;
    struct buf record_bytes, acquired_ranges;
    int32_t records_max, record_count;
    size_t bytes_max;
    bool may_wait, is_away, is_ready, is_recalled;
    struct message wake, recall;
    struct list_link waiting;
    struct list *waits_in;
};

struct share_call {
    struct core *core;
    struct bytes group, member;
    struct bytes client_id;   /* for the history of dead letters; may be null */
    struct share_part *parts; /* records are acquired in this order, so rotate it between calls */
    int32_t count;
    /* Limits over all parts. The first batch may exceed bytes_max. */
    int32_t records_max;
    size_t bytes_max;
    int32_t
        batch_size; /* acquired ranges are split at batch boundaries after so many records; 0: never */
    bool
        record_limit; /* records_max is strict (KIP-1206); otherwise a batch is acquired to its end */
    uint64_t wait_us; /* for the first record; 0: do not wait */
    /* A partition without state for the group creates it with state epoch 0. Otherwise it reports UNKNOWN_TOPIC_OR_PARTITION. */
    bool may_create;
    void (*done)(struct share_call *call);

    /* Private to share_call.c. */
    struct timer timer;
    int32_t acks_away, visits_away, waits_away, next;
    int32_t record_count;
    size_t bytes;
    bool is_advancing, is_over, is_done;
};

void share_call_start(struct share_call *call);
/* Stops waiting for records, for example because the client has gone. done() follows, possibly inside this function, and may
 * still bring records. Does nothing after done(). */
void share_call_hurry(struct share_call *call);
/* Frees the records. Call it after done(), or for a call that is still under way when the node is taken apart. */
void share_call_end(struct share_call *call);
