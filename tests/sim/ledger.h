/* tests/sim/ledger.h: the book of all transactions that simulated clients make, and what must hold of them.
 *
 * A transaction has a number, which rises with time. It writes records "<number>:<n>", n = 0, 1, 2 ... in each partition of
 * LEDGER_TOPIC, and commits the number itself as an offset of its producer's group. So whatever a consumer is given, or a
 * group is told, says which transaction it came from.
 *
 * CHECKED  At once: a consumer of committed records is never given one of a transaction that nobody asked to commit, or that
 *          was answered as aborted; each once, in order. A group is never told an offset of such a transaction, nor an older
 *          one than the last that was answered as committed.
 *          At the end, by ledger_settle(): a transaction is there in all its partitions and with its offsets, or nowhere; one
 *          that was answered as committed is there.
 * OWNER    Every client of one world: they run in one thread.
 */
#pragma once

#include "base/base.h"

enum {
    LEDGER_PARTITIONS = 3,
    LEDGER_OWNERS_MAX = 3, /* transactional ids */
    LEDGER_KEYS = 2,       /* partitions that a group commits offsets of */
    LEDGER_TRANSACTIONS_MAX = 4096,
};

#define LEDGER_TOPIC "ledger"

enum ledger_outcome { LEDGER_UNKNOWN, LEDGER_COMMITTED, LEDGER_ABORTED };

struct ledger_transaction {
    int32_t owner;
    int32_t records[LEDGER_PARTITIONS]; /* acknowledged */
    uint32_t keys;                      /* a bit for each whose offset was accepted */
    int32_t commits_asked;
    enum ledger_outcome outcome; /* as answered */
    bool read;                   /* a consumer of committed records has one of its records */
};

struct ledger {
    int32_t count; /* numbers begin at 1 */
    bool settled;  /* ledger_settle() was called */
    bool
        steady; /* until it is at peace, all producers are Java's of version 2, and stay in one partition */
    bool moves;    /* partitions get other replicas */
    bool at_peace; /* no fault any more, one producer for each id: nothing is refused */
    struct ledger_transaction at[LEDGER_TRANSACTIONS_MAX];
    struct ledger_id {
        int64_t producer_id;
        int16_t epoch;
    } given[LEDGER_TRANSACTIONS_MAX]; /* to producers */
    int32_t given_count;
    const char *wrong; /* the first thing that was */
    char wrong_text[200];
};

/* Of one consumer: how many records of each transaction it has. */
struct ledger_reading {
    int32_t partition;
    int32_t got[LEDGER_TRANSACTIONS_MAX];
};

void ledger_wrong(struct ledger *l, const char *what, int64_t a, int64_t b);
/* A producer was given this id with this epoch, which never happens twice. */
void ledger_given(struct ledger *l, int64_t producer_id, int16_t epoch);
/* Its number; 0: the book is full. */
int32_t ledger_begin(struct ledger *l, int32_t owner);
void ledger_end(struct ledger *l, int32_t number, enum ledger_outcome outcome);
/* Record n of this transaction was given to a consumer. */
void ledger_read(struct ledger *l, struct ledger_reading *r, int32_t number, int32_t n);
/* The newest transaction that was answered as committed and has this key; 0: none. */
int32_t ledger_committed(const struct ledger *l, int32_t owner, int32_t key);
/* The group was told this offset (-1: none); `before`: ledger_committed() when it asked. */
void ledger_offset(struct ledger *l, int32_t owner, int32_t key, int64_t offset, int32_t before);
/* All is over, and `readings` (one for each partition) have everything. From now on ledger_offset() wants exactly the newest
 * transaction that is there. */
void ledger_settle(struct ledger *l, const struct ledger_reading *readings);
