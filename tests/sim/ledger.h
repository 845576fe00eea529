/* tests/sim/ledger.h: a model of all transactions of the simulated clients, and the checks on them.
 *
 * Transactions are numbered in increasing order. Each writes records "<number>:<n>", n = 0, 1, 2 ... to partitions of
 * LEDGER_TOPIC, and commits its own number as an offset of its producer's group. So every fetched record and every fetched
 * offset identifies its transaction.
 *
 * CHECKED  Continuously: a read_committed consumer gets records once and in order, and never from a transaction that was aborted or
 *          whose commit was never requested. OffsetFetch never returns an offset of such a transaction, nor one older than the
 *          last acknowledged commit.
 *          At the end, by ledger_settle(): each transaction is atomic across its partitions and offsets, and every acknowledged
 *          commit is present.
 * OWNER    Shared by all clients of a simulation, which run in one thread.
 */
#pragma once

#include "base/base.h"

enum {
    LEDGER_PARTITIONS = 3,
    LEDGER_OWNERS_MAX = 3, /* transactional ids */
    /* the number of keys; a key is a partition for which a group commits offsets */
    LEDGER_KEYS = 2,
    LEDGER_TRANSACTIONS_MAX = 4096,
};

#define LEDGER_TOPIC "ledger"

enum ledger_outcome { LEDGER_UNKNOWN, LEDGER_COMMITTED, LEDGER_ABORTED };

struct ledger_transaction {
    int32_t owner;
    int32_t records[LEDGER_PARTITIONS]; /* acknowledged records in each partition */
    uint32_t keys;                      /* bitmap of the keys whose offset was accepted */
    int32_t commits_requested;
    enum ledger_outcome outcome; /* according to the EndTxn response */
    bool read;                   /* a read_committed consumer has received one of its records */
};

struct ledger {
    int32_t count; /* numbers begin at 1 */
    bool settled;  /* ledger_settle() was called */
    bool
        steady; /* until faults_ended, all producers are Java-like, use version 2 and keep to one partition */
    bool moves;        /* partitions are being reassigned */
    bool faults_ended; /* faults have ended and each id has one producer, so no request may fail */
    struct ledger_transaction at[LEDGER_TRANSACTIONS_MAX];
    struct ledger_id {
        int64_t producer_id;
        int16_t epoch;
    } given[LEDGER_TRANSACTIONS_MAX]; /* the ids and epochs given to producers */
    int32_t given_count;
    const char *wrong; /* the first violation, or NULL */
    char wrong_text[200];
};

/* How many records of each transaction one consumer has received. */
struct ledger_reading {
    int32_t partition;
    int32_t got[LEDGER_TRANSACTIONS_MAX];
};

void ledger_wrong(struct ledger *l, const char *what, int64_t a, int64_t b);
/* Records that a producer received this id and epoch. No pair may be issued twice. */
void ledger_given(struct ledger *l, int64_t producer_id, int16_t epoch);
/* Returns the new transaction's number, or 0 if the ledger is full. */
int32_t ledger_begin(struct ledger *l, int32_t owner);
void ledger_end(struct ledger *l, int32_t number, enum ledger_outcome outcome);
/* Reports that a consumer received record n of this transaction. */
void ledger_read(struct ledger *l, struct ledger_reading *r, int32_t number, int32_t n);
/* Returns the newest transaction with an acknowledged commit that includes this key, or 0. */
int32_t ledger_committed(const struct ledger *l, int32_t owner, int32_t key);
/* Checks an OffsetFetch result (-1: no offset). `before` is ledger_committed() from when the request was sent. */
void ledger_offset(struct ledger *l, int32_t owner, int32_t key, int64_t offset, int32_t before);
/* The final check. `readings`, one per partition, must be complete. Afterwards ledger_offset() requires exactly the newest
 * committed transaction. */
void ledger_settle(struct ledger *l, const struct ledger_reading *readings);
