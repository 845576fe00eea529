/* broker/coordinators/transactions/txns.h: the transaction coordinator of one partition of __transaction_state: a state
 * machine.
 *
 * A coordinator (broker/coordinators/coordinator.h says how calls and records go) that knows transactional ids: which
 * producer has one, with which epoch, and what its transaction has touched. Its memory of last resort is the partition's log,
 * in Kafka's own record format.
 *
 *     txns_new -> txns_load (each batch of the log) -> txns_loaded -> txns_run (each request) -> txns_free
 *
 * ENDING   EndTxn is answered when the decision is durable. Then, and not before, struct txns_host is told to write markers to
 *          all partitions; when all have theirs it calls txns_marked(). After a restart or on another node all that was
 *          decided and not marked is written again: markers may come twice.
 * IDS      A producer id comes with the request: in out->producer_id, a fresh one that was never given. A producer that needs none loses it.
 */
#pragma once

#include "broker/coordinators/coordinator.h"

struct txns;

struct txn_topic {
    struct bytes name;
    const int32_t *partitions; /* rising */
    int32_t count;
};

/* A decision that partitions are to hear of. The coordinator's; it lives until txns_marked(), or until the host is told to
 * forget it. */
struct txn_marking {
    struct bytes transactional_id;
    int64_t producer_id;
    int16_t producer_epoch;
    bool commit;
    /* The markers bring a new epoch. A partition with an open transaction in that epoch has its marker already. */
    bool bumped;
    bool next_is_open; /* set by the host: it has found such a partition */
    const struct txn_topic *topics;
    int32_t topic_count;
    void *context; /* the host's own; NULL at first */
};

struct txns_host {
    struct coordinator_host base;
    /* Writes the marker to each partition, however long that takes. Never calls txns_marked() from within. */
    void (*mark)(void *context, struct txn_marking *m);
    /* The coordinator is gone: no request waits for it any more. */
    void (*forget)(void *context, struct txn_marking *m);
};

/* ERR_NOMEM. `host` is copied. partition: its number in __transaction_state, for log lines. */
enum err txns_new(const struct txns_host *host, int32_t partition, struct txns **out);
/* Requests that wait are refused with NOT_COORDINATOR. NULL is allowed. */
void txns_free(struct txns *t);
/* The requests are gone already (the node is being taken apart): none is answered. */
void txns_forget_calls(struct txns *t);

/* One whole batch of the log, uncompressed, in the order of the log. ERR_CORRUPT, ERR_NOMEM: of no use. */
enum err txns_load(struct txns *t, struct bytes batch);
/* The end of the log was reached at this offset: calls are served, what was decided is marked. */
void txns_loaded(struct txns *t, int64_t end_offset);
/* All below this offset is durable. */
void txns_durable(struct txns *t, int64_t end_offset);
/* What was appended and is not durable is gone. */
void txns_append_lost(struct txns *t);
/* Every partition has its marker, or is gone. */
void txns_marked(struct txns *t, struct txn_marking *m);

/* Serves a call by one of the operations. */
typedef void txn_operation(struct txns *t, struct coordinator_call *c);
void txns_run(struct txns *t, struct coordinator_call *c, txn_operation *operation);
size_t txns_count(const struct txns *t);

/* When the oldest one that has not ended began, in milliseconds since 1970; INT64_MAX: there is none. */
int64_t txns_oldest_open_ms(const struct txns *t);

/* A transactional id in a list. */
struct txn_listing {
    struct bytes transactional_id; /* valid during the call */
    int state;                     /* as txn_state_find() numbers it */
    int64_t producer_id;
    int64_t start_ms; /* since 1970: of the newest transaction; -1: there was none */
};
/* As it is now, although its last change may not be durable yet. */
void txns_list(const struct txns *t, void (*each)(void *context, const struct txn_listing *one),
               void *context);

/* Each is for calls whose in and out are of that API. Those marked with * serve the one transaction at c->at. */
txn_operation txn_init_producer; /* InitProducerId; out->producer_id: a fresh one */
txn_operation
    txn_add_partitions; /* AddPartitionsToTxn *: from version 4 on, out->results_by_transaction.at[at] */
/* The same, asked by the leader of the partitions before it appends a batch. It may be answered early (txn_partitions.c). */
txn_operation txn_add_for_batch; /* AddPartitionsToTxn * */
txn_operation txn_add_offsets;   /* AddOffsetsToTxn */
txn_operation txn_end;           /* EndTxn; out->producer_id: a fresh one, if txn_end_needs_id() */

txn_operation txn_describe; /* DescribeTransactions *: out->transaction_states.at[at] */

/* States have numbers from 0 to TXN_STATES - 1. Some exist by name only. */
enum { TXN_STATES = 8 };
struct bytes txn_state_name(int state);
/* -1: there is no such state. */
int txn_state_find(struct bytes name);

/* Does this EndTxn request use up the epochs of its producer id? */
bool txn_end_needs_id(int16_t version, int16_t producer_epoch);
