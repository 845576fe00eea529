/* broker/coordinators/transactions/transaction_machine.h: the transaction coordinator (broker/coordinators/transactions/) as a machine of
 * each partition of __transaction_state (broker/partition/machine.h).
 */
#pragma once

#include "broker/coordinators/coordinator_request.h"
#include "broker/coordinators/transactions/txns.h"
#include "broker/partition/machine.h"

extern const struct machine_kind transaction_machine;

/* A request for the coordinator of a transactional id. NULL: the request's arena is exhausted. */
struct coordinator_request *transaction_request_new(struct request *rq, const void *in, void *out,
                                                    txn_operation *operation);

/* Serves a call, now or later; refuses it while loading. */
void transaction_machine_run(struct machine *m, struct coordinator_call *call,
                             txn_operation *operation);
/* The transactional ids of one partition; NULL while loading or stopped. */
const struct txns *transaction_machine_txns(const struct machine *m);
