/* broker/coordinators/transactions/txns_internal.h: declarations shared by the files of the transaction coordinator.
 *
 * CHANGES  The durable state of a transactional id is one TransactionLogValue. An operation gets the current one (txn_value()),
 *          changes fields, and passes it to txns_put(), which writes it and applies it with the same function that replays the log.
 * MEMORY   Charged to host.memory. When an allocation fails, call coordinator_break() and return.
 */
#pragma once

#include "base/hash_map.h"
#include "base/mem.h"
#include "broker/coordinators/transactions/txns.h"
#include "schema/transaction_records.h"

/* Numbered as in Kafka's records. States 6 and 7 are never written. */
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
    TXN_EPOCH_LAST =
        TXN_EPOCH_MAX - 1, /* highest epoch given to a producer; the next is reserved for fencing */
    TXN_BUMPS_EPOCH =
        2, /* from this client_transaction_version on, EndTxn bumps the epoch (KIP-890) */
};

/* Whether the log may have lost records after an id's last one. A restore of copies from different moments counts as a recovery. */
enum txn_age { TXN_CURRENT, TXN_BEFORE_RESTORE, TXN_BEFORE_RECOVERY };

struct txn {
    struct map_link link; /* in txns->by_id */
    struct bytes id;      /* owned */
    struct coordinator_subject subject;
    struct transaction_log_value
        value;                /* the current record; its partitions are stored in `topics` */
    struct txn_topic *topics; /* owned, one allocation with names and partitions; may be NULL */
    int32_t topic_count;
    /* The producer's epoch before the last bump. The bump may come from the producer's own InitProducerId or EndTxn, or from a
     * timeout. While the producer may not know the new epoch, it can recover with this one. The value is TXN_NO_EPOCH if no producer
     * may recover. */
    int16_t last_epoch;
    /* No transaction of this producer epoch or a later one was aborted (see RECOVERY in broker/partition/marker.h). */
    int32_t abort_free_epoch;
    struct txn_aborts *aborts; /* owned; NULL if this epoch has no aborts, or they are unknown */
    enum txn_age age;
    int64_t idle_stamp_ms; /* time of the last change, by the expiry clock */
    struct coordinator_timer
        timeout; /* times out an Ongoing transaction, or ends the TXN_LINGER_MS wait while `marked` */
    struct list_link open;    /* in txns->open until the transaction is complete */
    struct list_link decided; /* in txns->decided until the decision is durable */
    struct txn_marking marking;
    bool marks; /* the host is writing the markers in `marking` */
    /* Set if the transaction is prepared and all its markers are written. The Complete record is then held back for TXN_LINGER_MS, or
     * until the next request. */
    bool marked;
    /* Set if the transaction is Ongoing and the previous transaction's Prepare record lists all its partitions. That Prepare record
     * must come directly before this transaction's records (see COVERED in txn_partitions.c). */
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
    struct list open;    /* the open transactions (struct txn) */
    struct list decided; /* list of struct txn, in the order of their records */
    struct coordinator_timer expiry;
};

static inline bool txn_is_prepared(const struct txn *one)
{
    return one->value.transaction_status == TXN_PREPARE_COMMIT ||
           one->value.transaction_status == TXN_PREPARE_ABORT;
}

/* Returns true if these are the fresh producer id and epoch that EndTxn returned when the old id ran out of epochs. They take effect
 * once the markers are written. */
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
static inline size_t *txns_memory(struct txns *t)
{
    return &t->base.host.memory[MEMORY_TRANSACTIONS].bytes;
}
/* Returns NULL if the id is unknown. */
struct txn *txn_find(const struct txns *t, struct bytes id);
/* Returns the id's current record, or a blank one without an epoch if `one` is NULL. Its partitions point into the state, and are
 * valid until the next txns_put(). */
struct transaction_log_value txn_value(struct txns *t, const struct txn *one);
/* Writes the record and applies it, creating the id if necessary. If out of memory, calls coordinator_break() and returns NULL. */
struct txn *txns_put(struct txns *t, struct bytes id, struct transaction_log_value *value);
int64_t txns_wall_ms(const struct txns *t);

/* ---- txn_end.c ---- */

enum { TXN_LINGER_MS = 10 };

/* Writes the Complete record if it was held back. Call it inside an operation. Returns `one`, which may be NULL. */
struct txn *txn_settle(struct txns *t, struct txn *one);
/* True if the Complete record is held back, and the Prepare record may cover the next transaction (txn_partitions.c, COVERED). */
bool txn_may_cover(const struct txns *t, const struct txn *one);
/* Called after a record was applied: starts or stops the timeout, and queues the markers of a decided transaction. */
void txn_changed(struct txns *t, struct txn *one);
/* Aborts the ongoing transaction and bumps the epoch. If `may_recover`, its producer may continue with the new epoch; otherwise it
 * is fenced permanently. */
void txn_abort(struct txns *t, struct txn *one, bool may_recover);

/* ---- txn_outdated.c ---- */

/* image_copy_count() of the current metadata. */
int32_t txns_copy_count(const struct txns *t);

/* The leader epoch, the copy count and the values of struct txns_host under which a record was written. */
struct txn_origin {
    int32_t leader_epoch, copy_count, rebuilds;
    int64_t restored_ms;
};

enum txn_age txn_age_of(const struct txns *t, struct txn_origin origin);
/* Replaces txn_changed() at the end of the load, for an id that is not TXN_CURRENT. */
void txn_outdated_loaded(struct txns *t, struct txn *one);
/* Fences such an id, and aborts whatever is open in the partitions of its transaction. Call it inside an operation. */
void txn_outdated_abort(struct txns *t, struct txn *one);

/* ---- txn_wait.c ---- */

enum {
    TXN_WAIT_MS = 5000,   /* well below the request timeouts of clients and of other nodes */
    TXN_WAITING_MAX = 64, /* calls per transactional id */
};

/* Makes a call wait until the prepared transaction is complete, or a commit until its hold ends.
 * If this returns true, `operation` runs again with the call when the
 * markers are written or the wait times out. If it returns false, the call cannot wait, and the operation must end the call. */
bool txn_wait(struct txns *t, struct txn *one, struct coordinator_call *c,
              txn_operation *operation);
/* Runs the waiting calls in arrival order. None of them waits again. Call it inside an operation. */
void txn_resume(struct txns *t, struct txn *one);
