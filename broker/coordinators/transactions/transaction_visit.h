/* broker/coordinators/transactions/transaction_visit.h: from a handler to the coordinator of a transactional id, and back: as to a group's
 * (broker/coordinators/group_visit.h).
 */
#pragma once

#include "broker/coordinators/group_visit.h"
#include "broker/coordinators/transactions/txns.h"

/* v->group_of says the transactional id; v->refuse, v->count and v->done as there. NULL: the arena is exhausted. */
struct group_visit *transaction_visit_new(struct request *rq, const void *in, void *out,
                                          txn_operation *operation);
