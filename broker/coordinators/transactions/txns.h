/* broker/coordinators/transactions/txns.h: the transaction coordinator: the state machine of one partition of __transaction_state.
 *
 * For each transactional id it tracks the producer id, the epoch, and the partitions of the current transaction;
 * broker/coordinators/coordinator.h explains calls and records. The durable state is the partition's log, in Kafka's format.
 *
 *     txns_new -> txns_load (each batch of the log) -> txns_loaded -> txns_run (each request) -> txns_free
 *
 * ENDING   The EndTxn response is sent when the decision is durable. Only then is txns_host.mark() called to write the markers;
 *          the host calls txns_marked() when all are written. After a restart or failover, the markers of every decided but
 *          incomplete transaction are sent again, so a partition may get a marker twice.
 * IDS      The handler passes a fresh, never used producer id in out->producer_id. If the operation does not need it, it is discarded.
 */
#pragma once

#include "broker/coordinators/coordinator.h"

struct txns;
struct txn_aborts;

struct txn_topic {
    struct bytes name;
    const int32_t *partitions; /* ascending */
    int32_t count;
};

/* The markers to write for one decided transaction. Owned by the coordinator; valid until txns_marked() or txns_host.forget(). */
struct txn_marking {
    struct bytes transactional_id;
    int64_t producer_id;
    int16_t producer_epoch;
    bool commit;
    /* Set if the markers carry a bumped producer epoch. If a partition has an open transaction in that epoch, the producer has begun
     * its next transaction there, so the partition already has this marker. */
    bool bumped;
    /* Set if partitions may know later producer or coordinator epochs from lost records. A partition that does needs no marker. */
    bool may_be_outdated;
    bool next_is_open;        /* set by the host if a partition has the next transaction open */
    int32_t abort_free_epoch; /* no transaction of this producer epoch or a later one was aborted */
    /* May be NULL. The host adds the positions of abort markers, and sends them with commit markers (txn_aborts.h). */
    struct txn_aborts *aborts;
    const struct txn_topic *topics;
    int32_t topic_count;
    void *context; /* for the host's use; initially NULL */
};

struct txns_host {
    struct coordinator_host base;
    /* Writes the marker to each partition, however long that takes. Must not call txns_marked() synchronously. */
    void (*mark)(void *context, struct txn_marking *m);
    /* Cancels mark(), because the coordinator is being freed. txns_marked() must not be called afterwards. */
    void (*forget)(void *context, struct txn_marking *m);
    /* Optional. While it returns true, commits wait for txns_resume_commits(). */
    bool (*holds_commits)(void *context);
    /* Returns peer_history.restored_ms, which can grow at any time. Records written under a lower value may be outdated. */
    int64_t (*restored_ms)(void *context);
    /* Records from before this leader epoch may be outdated (txn_outdated.c). 0: none are. */
    int32_t forced_term;
    int32_t rebuilds; /* of the metadata quorum, so far */
};

/* Creates a coordinator. `host` is copied. `partition` is the partition of __transaction_state, for log lines. May return
 * ERR_NOMEM. */
enum err txns_new(const struct txns_host *host, int32_t partition, struct txns **out);
/* Frees the coordinator, and fails its waiting requests with NOT_COORDINATOR. `t` may be NULL. */
void txns_free(struct txns *t);
/* Drops all calls without responding. For node teardown, when the requests have already been freed. */
void txns_forget_calls(struct txns *t);

/* Replays one whole, uncompressed batch, in log order. After ERR_CORRUPT or ERR_NOMEM, `t` can only be freed. */
enum err txns_load(struct txns *t, struct bytes batch);
/* Reports that loading has reached the end of the log. Begins serving calls, and resends the markers of decided transactions. */
void txns_loaded(struct txns *t, int64_t end_offset);
/* Reports that all records below this offset are durable. */
void txns_durable(struct txns *t, int64_t end_offset);
/* Reports that the appended records that were not yet durable are lost. */
void txns_append_lost(struct txns *t);
/* Reports that every partition has its marker, or was deleted. */
void txns_marked(struct txns *t, struct txn_marking *m);

/* txns_run() serves a call with one of the operations below. */
typedef void txn_operation(struct txns *t, struct coordinator_call *c);
void txns_run(struct txns *t, struct coordinator_call *c, txn_operation *operation);
size_t txns_count(const struct txns *t);

/* Returns the start time of the oldest open transaction, in milliseconds since 1970, or INT64_MAX if none is open. */
int64_t txns_oldest_open_ms(const struct txns *t);
/* Likewise, the time of the oldest decision to commit whose markers are not all written. */
int64_t txns_oldest_commit_ms(const struct txns *t);
void txns_resume_commits(struct txns *t);

/* One transactional id, as ListTransactions shows it. */
struct txn_listing {
    struct bytes transactional_id; /* valid only during the callback */
    int state;                     /* see txn_state_name() */
    int64_t producer_id;
    int64_t start_ms; /* start of the latest transaction, since 1970; -1 if there was none */
};
/* Calls each() with the current state of every transactional id. That state may not be durable yet. */
void txns_list(const struct txns *t, void (*each)(void *context, const struct txn_listing *one),
               void *context);

/* There is one operation per API. The call's `in` and `out` must be the request and response of that API. The operations marked with
 * an asterisk serve only the transaction at index c->at of the request. */
txn_operation txn_init_producer; /* InitProducerId; out->producer_id must hold a fresh id */
txn_operation
    txn_add_partitions; /* AddPartitionsToTxn *; from version 4 on, fills out->results_by_transaction.at[at] */
/* Like txn_add_partitions, for the request that a partition's leader sends before it appends a batch. It may respond before its
 * records are durable (see COVERED in txn_partitions.c). */
txn_operation txn_add_for_batch; /* AddPartitionsToTxn * */
txn_operation txn_add_offsets;   /* AddOffsetsToTxn */
txn_operation txn_end; /* EndTxn; out->producer_id must hold a fresh id if txn_end_needs_id() */

txn_operation txn_describe; /* DescribeTransactions *; fills out->transaction_states.at[at] */

/* States are numbered from 0 to TXN_STATES - 1. The last two have names, but are never entered. */
enum { TXN_STATES = 8 };
struct bytes txn_state_name(int state);
/* Returns the number of the state with this name, or -1. */
int txn_state_find(struct bytes name);

/* True if this EndTxn request exhausts the epochs of its producer id, and so needs a fresh id. */
bool txn_end_needs_id(int16_t version, int16_t producer_epoch);
