/* tools/admin/txn_view.h: all transactions of a cluster: their coordinator state, and the partitions where they block consumers.
 *
 * Every broker is queried, since any may be a coordinator. Results live in the command's arena.
 */
#pragma once

#include "tools/cli/cli.h"

/* A partition that a transaction touches. */
struct txn_place {
    int64_t producer_id;
    struct bytes topic;
    int32_t partition, leader;
    int16_t producer_epoch;
    int32_t coordinator_epoch;
    int64_t first_offset; /* where the open transaction begins here; -1 if it has no records */
    int64_t waiting;      /* offsets from first_offset on, which read_committed cannot read yet */
    int64_t written_ms;   /* timestamp of the producer's last write here; -1: unknown */
    bool owned;           /* a coordinator lists this partition in the transaction */
};

struct txn_places {
    struct txn_place *at; /* open transactions, sorted by producer id, topic and partition */
    int32_t count;
    int32_t unknown; /* number of partitions that could not be queried */
};

/* Finds the open transactions of all partitions. Prints any error and returns an exit code. */
int txn_places_find(struct cli *c, struct txn_places *out);
/* Looks up by producer id, topic and partition. NULL if that producer has no open transaction there. */
struct txn_place *txn_places_get(const struct txn_places *places, const struct txn_place *which);

struct txn_view_one {
    struct bytes id; /* transactional id; null if no coordinator knows the transaction */
    struct bytes state;
    int64_t producer_id;
    int16_t producer_epoch;
    int32_t coordinator;
    int32_t timeout_ms; /* -1: not known */
    int64_t since_ms;   /* start time; -1 if the transaction is not open */
    struct txn_place *places;
    int32_t place_count;
    int64_t waiting; /* the sum of `waiting` over all its partitions */
};

struct txn_view {
    struct txn_view_one *at; /* open transactions first, oldest first */
    int32_t count;
    /* Number of brokers, partitions or ids that could not be queried. If any coordinator did not respond, no transaction gets the
     * state TXN_FORGOTTEN. */
    int32_t unknown;
    /* The user lacks Describe on some transactional ids, or on __transaction_state. A live transaction may then look Forgotten. */
    bool hides_ids, hides_coordinators;
};

/* Transactions that no coordinator knows have this state. */
#define TXN_FORGOTTEN BYTES("Forgotten")

/* Loads all transactions, and warns about parts that could not be queried. Prints any error and returns an exit code. */
int txn_view_load(struct cli *c, struct txn_view *out);
/* Loads only the transactional ids, with their states and producer ids. */
int txn_view_ids(struct cli *c, struct txn_view *v);
/* Whether the transaction matches the command's arguments (names or globs) or --producer. Without either, all match. */
bool txn_is_named(struct cli *c, const struct txn_view_one *one);
/* Whether the transaction has been open for `limit_ms`, and is Forgotten or past its timeout. Without --hanging, all match. */
bool txn_matches_hanging(struct cli *c, const struct txn_view_one *one, int64_t limit_ms);
/* Names a transaction for messages: "app-1", or "producer 4000" if it has no id. */
struct bytes txn_name(struct cli *c, const struct txn_view_one *one);
/* Prints that the requested transaction does not exist, and returns CLI_NOT_FOUND. */
int txn_not_found(struct cli *c);
