/* broker/coordinators/transactions/marker_sender.h: sends a transaction's commit or abort marker to all of its partitions.
 *
 * Each marker (broker/partition/marker.h) is retried until it is written. Partitions that no longer exist are skipped.
 */
#pragma once

#include "broker/coordinators/transactions/txns.h"
#include "broker/core/core.h"

/* The parameters of marker_sender_start(). The markers carry `coordinator_epoch`. `done` is called once, never synchronously, when
 * every partition has its marker. It is not called after marker_sender_forget(). Until `done` or marker_sender_forget() is called,
 * the sender owns the `context` field of the txn_marking. */
struct marker_sender_order {
    int32_t coordinator_epoch;
    void (*done)(void *context, struct txn_marking *m);
    void *context;
};
/* Starts sending. Returns false, and does nothing, if out of memory. */
bool marker_sender_start(struct core *c, struct txn_marking *m,
                         const struct marker_sender_order *order);
/* Cancels sending: there are no more retries, and `done` is not called. */
void marker_sender_forget(struct txn_marking *m);
/* Frees the core's senders. Call after all cores have stopped (broker/core/module.h). */
void markings_free(struct core *c);
