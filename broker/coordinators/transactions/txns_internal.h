/* broker/coordinators/transactions/txns_internal.h: what the files of this folder share.
 *
 * CHANGES  All that a restart must bring back is a TransactionLogValue. An operation takes the current one (txn_value()),
 *          changes fields, and hands it to txns_put(), which writes it and makes it the state, by the same function that
 *          replays the log.
 * MEMORY   Counted in host.memory; who runs out of it calls coordinator_break() and returns.
 */
#pragma once

#include "base/hash_map.h"
#include "base/mem.h"
#include "broker/coordinators/transactions/txns.h"
#include "schema/transaction_records.h"

/* As Kafka numbers them in its records. 6 and 7 are states that are never written. */
enum txn_state {
    TXN_EMPTY = 0,
    TXN_ONGOING = 1,
    TXN_PREPARE_COMMIT = 2,
    TXN_PREPARE_ABORT = 3,
    TXN_COMPLETE_COMMIT = 4,
    TXN_COMPLETE_ABORT = 5,
};

enum {
    TXN_NO_EPOCH = -1,
    TXN_EPOCH_MAX = INT16_MAX,
    TXN_EPOCH_LAST = TXN_EPOCH_MAX - 1, /* that a producer is given: one is left to fence it */
    TXN_BUMPS_EPOCH =
        2, /* client_transaction_version from which on each end bumps the epoch (KIP-890) */
};

struct txn {
    struct map_link link; /* txns->by_id */
    struct bytes id;      /* owned */
    struct coordinator_subject subject;
    struct transaction_log_value value; /* its partitions are `topics` */
    struct txn_topic *topics;           /* owned, one block with names and numbers; NULL: none */
    int32_t topic_count;
    /* The epoch that the producer had before the last bump, while it may not know the new one: its own InitProducerId or EndTxn
     * bumped it, or a timeout. With it the producer can recover. TXN_NO_EPOCH: no producer can. */
    int16_t last_epoch;
    int64_t idle_stamp_ms;            /* of the last change, by the expiry clock */
    struct coordinator_timer timeout; /* while ongoing or marked */
    struct list_link open;            /* txns->open, until all partitions know how it ended */
    struct list_link decided;         /* txns->decided, until the decision is durable */
    struct txn_marking marking;
    bool marks; /* the host has `marking` */
    /* Prepared, and all markers are written. The Complete record is held back for TXN_LINGER_MS, or until the next request. */
    bool marked;
    /* Ongoing, and all its partitions are in the previous transaction's Prepare record, which directly precedes its records. */
    bool covered;
    bool commit_deferred; /* a commit without an open transaction was told to retry (txn_end.c) */
    bool resuming;        /* txn_resume() is running */
    struct list waiting;  /* calls that wait for the markers */
    struct coordinator_timer wait_timer;
};

struct txns {
    struct coordinator base;
    struct txns_host host;
    uint64_t seed;
    struct map by_id;
    struct list open;    /* struct txn */
    struct list decided; /* struct txn, in the order of their records */
    struct coordinator_timer expiry;
};

static inline bool txn_is_prepared(const struct txn *one)
{
    return one->value.transaction_status == TXN_PREPARE_COMMIT ||
           one->value.transaction_status == TXN_PREPARE_ABORT;
}

/* EndTxn has told the producer this id and epoch, which take effect when the markers are written. */
static inline bool txn_is_next_producer(const struct txn *one, int64_t producer_id, int16_t epoch)
{
    return txn_is_prepared(one) && one->value.next_producer_id != -1 &&
           one->value.next_producer_id == producer_id && epoch == 0;
}

/* Replaces a producer id whose epochs are exhausted. */
static inline void txn_rotate(struct transaction_log_value *v, int64_t fresh_id)
{
    v->previous_producer_id = v->producer_id;
    v->producer_id = fresh_id;
    v->producer_epoch = 0;
    v->next_producer_id = -1;
}

/* ---- txns.c ---- */

static inline struct txns *txns_of(struct coordinator *c)
{
    return CONTAINER_OF(c, struct txns, base);
}
/* NULL: there is none. */
struct txn *txn_find(const struct txns *t, struct bytes id);
/* The current record of a transactional id; a new one has no epoch yet. Its partitions are views into the state, and valid until
 * the next txns_put(). */
struct transaction_log_value txn_value(struct txns *t, const struct txn *one);
/* Writes it and makes it the state. A new id becomes known. NULL: no memory, the coordinator is broken. */
struct txn *txns_put(struct txns *t, struct bytes id, struct transaction_log_value *value);
int64_t txns_wall_ms(const struct txns *t);

/* ---- txn_end.c ---- */

enum { TXN_LINGER_MS = 10 };

/* Inside an operation: writes the Complete record if it was held back. `one` may be NULL; it is returned. */
struct txn *txn_settle(struct txns *t, struct txn *one);
/* Its Complete record is held back, and its Prepare record may cover the next transaction. */
bool txn_may_cover(const struct txns *t, const struct txn *one);
/* Its record has just become the state: timers and markers follow. */
void txn_changed(struct txns *t, struct txn *one);
/* Aborts the ongoing transaction with the next epoch. may_recover: its producer may continue with that epoch; otherwise it is fenced
 * for good. */
void txn_abort(struct txns *t, struct txn *one, bool may_recover);

/* ---- txn_wait.c ---- */

enum {
    TXN_WAIT_MS = 5000,   /* well below the request timeouts of clients and of other nodes */
    TXN_WAITING_MAX = 64, /* calls per transactional id */
};

/* The transaction is prepared. True: `operation` runs again with this call when the markers are written or the wait is over.
 * False: the call cannot wait, and the operation must end it. */
bool txn_wait(struct txns *t, struct txn *one, struct coordinator_call *c,
              txn_operation *operation);
/* Inside an operation: runs the waiting calls in their order. None of them waits again. */
void txn_resume(struct txns *t, struct txn *one);
