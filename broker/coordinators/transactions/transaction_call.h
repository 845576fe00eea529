/* broker/coordinators/transactions/transaction_call.h: sends AddPartitionsToTxn from a broker to a coordinator on another node.
 */
#pragma once

#include "base/arena.h"
#include "broker/peers/peers.h"
#include "schema/add_partitions_to_txn.h"

/* Allocated in the arena of the request that waits for it. */
struct transaction_call {
    const struct add_partitions_to_txn_request *in; /* contains exactly one transaction */
    struct add_partitions_to_txn_response *out;     /* initialized to its defaults */
    int16_t version;
    int32_t epoch; /* machine_epoch() of the coordinator that responded */
    struct arena *arena;
    /* Called once, never inside transaction_call_start(). If no response arrives, out->error_code is COORDINATOR_NOT_AVAILABLE,
     * and the partitions may or may not have been added. */
    void (*done)(struct transaction_call *t);
    struct peer_call call; /* private to transaction_call.c */
};

/* The location of a transactional id's coordinator: the node, the topic id of __transaction_state, and the partition. */
struct transaction_place {
    int32_t node;
    struct uuid topic_id;
    int32_t partition;
};
void transaction_call_start(struct core *c, const struct transaction_place *to,
                            struct transaction_call *t);

/* The peer message handler on the coordinator's node; registered in broker/node_modules.c. */
void transaction_call_serve(struct core *on, const struct peer_message *m, struct peer_request *q);
/* Frees the unfinished requests from other nodes. Call after all cores have stopped. */
void transaction_calls_free(struct core *c);
