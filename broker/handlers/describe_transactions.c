/* broker/handlers/describe_transactions.c: DescribeTransactions: to the coordinator of each transactional id
 * (broker/coordinators/transactions/txn_describe.c).
 */
#include "schema/describe_transactions.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/handlers/handler.h"

static struct bytes id_of_describe(const struct coordinator_request *r)
{
    return ((const struct describe_transactions_request *)r->call.in)
        ->transactional_ids.at[r->call.at];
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
    struct coordinator_request *r = transaction_request_new(rq, in, out, txn_describe);

    out->transaction_states =
        describe_transactions_response_transaction_states_new(rq->arena, in->transactional_ids.len);
    if (r != NULL) {
        r->count = out->transaction_states.len;
        r->key_of = id_of_describe;
        r->refuse = refuse_describe_transactions;
        coordinator_request_start(r);
    }
}
