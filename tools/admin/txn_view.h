/* tools/admin/txn_view.h: the transactions of a whole cluster: what their coordinators know, and where they hold readers back.
 *
 * Every broker is asked, for any may coordinate some. All lives in the command's arena.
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
    int64_t
        first_offset; /* of its records there; -1: none of them waits for the end of the transaction */
    int64_t waiting;    /* from there on: what consumers of committed records do not get yet */
    int64_t written_ms; /* when the producer wrote there last, by its own clock; -1: not known */
    bool owned;         /* a coordinator knows of it */
};

struct txn_places {
    struct txn_place *at; /* where transactions are open; by producer id, topic and partition */
    int32_t count;
    int32_t unknown; /* partitions that could not be asked */
};

/* Prints why it cannot be had, and returns the code. */
int txn_places_find(struct cli *c, struct txn_places *out);
/* NULL: it is not open there. */
struct txn_place *txn_places_get(const struct txn_places *places, const struct txn_place *which);

struct txn_view_one {
    struct bytes id; /* null: its coordinator does not know it, or not any more */
    struct bytes state;
    int64_t producer_id;
    int16_t producer_epoch;
    int32_t coordinator;
    int32_t timeout_ms; /* -1: not known */
    int64_t since_ms;   /* it is open; -1: it is not */
    struct txn_place *places;
    int32_t place_count;
    int64_t waiting; /* in all of them */
};

struct txn_view {
    struct txn_view_one *at; /* open ones first, the oldest first */
    int32_t count;
    /* Brokers, partitions or ids that could not be asked. Then none is taken for forgotten. */
    int32_t unknown;
};

/* Transactions that no coordinator knows have this state. */
#define TXN_FORGOTTEN BYTES("Forgotten")

/* Prints why it cannot be had, and returns the code. What could not be asked is told on standard error. */
int txn_view_load(struct cli *c, struct txn_view *out);
/* Only which ids there are, and their states and producers. */
int txn_view_ids(struct cli *c, struct txn_view *v);
/* By the command's arguments (names or globs) and --producer; without any, all are. */
bool txn_is_named(struct cli *c, const struct txn_view_one *one);
/* "app-1", or "producer 4000" where there is no id; for messages. */
struct bytes txn_name(struct cli *c, const struct txn_view_one *one);
/* Says that nothing has the name that was asked for; returns the code. */
int txn_not_found(struct cli *c);
