/* broker/handlers/describe_transactions.c: DescribeTransactions: to the coordinator of each transactional id
 * (broker/coordinators/transactions/txn_describe.c).
 */
#include "schema/describe_transactions.h"
#include "broker/coordinators/transactions/transaction_visit.h"
#include "broker/handlers/handler.h"

static struct bytes id_of_describe(const struct group_visit *v)
{
    return ((const struct describe_transactions_request *)v->call.in)
        ->transactional_ids.at[v->call.at];
}

static void refuse_describe_transactions(struct coordinator_call *c, enum kafka_error error)
{
    const struct describe_transactions_request *in = c->in;
    struct describe_transactions_response *out = c->out;

    out->transaction_states.at[c->at].transactional_id = in->transactional_ids.at[c->at];
    out->transaction_states.at[c->at].error_code = error;
}

void handle_describe_transactions(struct request *rq,
                                  const struct describe_transactions_request *in,
                                  struct describe_transactions_response *out)
{
    struct group_visit *v = transaction_visit_new(rq, in, out, txn_describe);

    out->transaction_states =
        describe_transactions_response_transaction_states_new(rq->arena, in->transactional_ids.len);
    if (v != NULL) {
        v->count = out->transaction_states.len;
        v->group_of = id_of_describe;
        v->refuse = refuse_describe_transactions;
        group_visit_start(v);
    }
}
