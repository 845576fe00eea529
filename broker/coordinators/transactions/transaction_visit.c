/* broker/coordinators/transactions/transaction_visit.c: the same way with another topic and another kind of coordinator.
 *
 * WHY      What a visit does with arenas, depth and cores is hard enough to be written once.
 * REPLACED A coordinator that was replaced without knowing may still have the transaction before this one, in the same epoch: it
 *          would say that a partition is in it already, and nothing would be written. So a majority confirms each such answer.
 */
#include "broker/coordinators/transactions/transaction_visit.h"

#include "broker/controller/topic_plan.h"
#include "broker/coordinators/transactions/transaction_machine.h"

static void run(struct machine *m, struct group_visit *v)
{
    v->txn_epoch = machine_epoch(m);
    transaction_machine_run(m, &v->call, v->txn_operation);
}

struct group_visit *transaction_visit_new(struct request *rq, const void *in, void *out,
                                          txn_operation *operation)
{
    struct group_visit *v = group_visit_new(rq, in, out);

    if (v != NULL) {
        v->topic = TRANSACTIONS_TOPIC;
        v->run = run;
        v->txn_operation = operation;
        v->confirms = true;
    }
    return v;
}
