/* broker/coordinators/transactions/transaction_call.h: AddPartitionsToTxn, asked by a broker of the coordinator on another node.
 */
#pragma once

#include "base/arena.h"
#include "broker/peers/peers.h"
#include "schema/add_partitions_to_txn.h"

/* In the arena of the request that waits for it. */
struct transaction_call {
    const struct add_partitions_to_txn_request *in; /* of one transaction */
    struct add_partitions_to_txn_response *out;     /* at its defaults */
    int16_t version;
    int32_t epoch; /* of the coordinator that answered (machine_epoch()) */
    struct arena *arena;
    /* Once, never inside transaction_call_start(). Without an answer out->error_code is COORDINATOR_NOT_AVAILABLE: partitions may
     * have been added or not. */
    void (*done)(struct transaction_call *t);
    struct peer_call call; /* transaction_call.c's own */
};

/* Where the transactional id is coordinated: the node, the id of __transaction_state, and the partition. */
struct transaction_place {
    int32_t node;
    struct uuid topic_id;
    int32_t partition;
};
void transaction_call_start(struct core *c, const struct transaction_place *to,
                            struct transaction_call *t);

/* On the coordinator's node: for the table of takers in broker/node_life.c. */
void transaction_asked(struct core *on, const struct peer_message *m, struct peer_request *q);
/* No core runs any more: the memory of what other nodes asked. */
void transactions_asked_free(struct core *c);
