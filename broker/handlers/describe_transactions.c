/* broker/handlers/describe_transactions.c: DescribeTransactions: passes each transactional id to its coordinator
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

static enum kafka_error authorize(struct coordinator_request *r)
{
    return coordinator_request_needs(r, ACL_DESCRIBE, ACL_TRANSACTIONAL_ID);
}

/* Leaves out the topics that the caller may not describe. */
static void apply_access(struct coordinator_request *r)
{
    struct describe_transactions_response *out = r->call.out;

    for (int32_t i = 0; i < out->transaction_states.len; i++) {
        struct describe_transactions_response_topics *topics =
            &out->transaction_states.at[i].topics;
        int32_t kept = 0;

        for (int32_t k = 0; k < topics->len; k++) {
            if (access_visible(r->rq, ACL_DESCRIBE, ACL_TOPIC, topics->at[k].topic)) {
                topics->at[kept++] = topics->at[k];
            }
        }
        topics->len = kept;
    }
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
        r->authorize = authorize;
        r->done = apply_access;
        coordinator_request_start(r);
    }
}
