/* broker/coordinators/transactions/transaction_machine.h: the transaction coordinator (broker/coordinators/transactions/) as a machine of
 * each partition of __transaction_state (broker/partition/machine.h).
 */
#pragma once

#include "broker/coordinators/transactions/txns.h"
#include "broker/partition/machine.h"

extern const struct machine_kind transaction_machine;

/* Serves a call, now or later; refuses it while loading. */
void transaction_machine_run(struct machine *m, struct coordinator_call *call,
                             txn_operation *operation);
/* The transactional ids of one partition; NULL while loading or stopped. */
const struct txns *transaction_machine_txns(const struct machine *m);
