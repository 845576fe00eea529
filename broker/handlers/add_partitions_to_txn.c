/* broker/handlers/add_partitions_to_txn.c: AddPartitionsToTxn: adds partitions to a transaction, or verifies that they are in it
 * (broker/coordinators/transactions/txn_partitions.c). From version 4 on, a request can contain several transactions.
 */
#include "schema/add_partitions_to_txn.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/handlers/handler.h"

enum { BATCHED_FROM = 4 };

static struct bytes id_of_adding(const struct coordinator_request *r)
{
    const struct add_partitions_to_txn_request *in = r->call.in;

    return r->call.version < BATCHED_FROM ? in->v3_and_below_transactional_id
                                          : in->transactions.at[r->call.at].transactional_id;
}

static void refuse_add_partitions(struct coordinator_call *c, enum kafka_error error)
{
    const struct add_partitions_to_txn_request *in = c->in;
    struct add_partitions_to_txn_response *out = c->out;
    bool old = c->version < BATCHED_FROM;
    const struct add_partitions_to_txn_request_topics *topics =
        old ? &in->v3_and_below_topics : &in->transactions.at[c->at].topics;
    struct add_partitions_to_txn_response_topic_results results =
        add_partitions_to_txn_response_topic_results_new(c->arena, topics->len);

    for (int32_t i = 0; i < results.len; i++) {
        const struct int32_array *from = &topics->at[i].partitions;
        struct add_partitions_to_txn_response_partition_results *to =
            &results.at[i].results_by_partition;

        results.at[i].name = topics->at[i].name;
        *to = add_partitions_to_txn_response_partition_results_new(c->arena, from->len);
        for (int32_t k = 0; k < to->len; k++) {
            to->at[k].partition_index = from->at[k];
            to->at[k].partition_error_code = coordinator_topic_error(c, i, error);
        }
    }
    if (old) {
        out->results_by_topic_v3_and_below = results;
    } else {
        out->results_by_transaction.at[c->at].transactional_id =
            in->transactions.at[c->at].transactional_id;
        out->results_by_transaction.at[c->at].topic_results = results;
    }
}

/* Authorizes a client's request. One denied topic fails the whole request. Internal topics are denied even with an ACL. */
static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct add_partitions_to_txn_request_topics *topics =
        &((const struct add_partitions_to_txn_request *)r->call.in)->v3_and_below_topics;
    enum kafka_error error = coordinator_request_needs(r, ACL_WRITE, ACL_TRANSACTIONAL_ID);
    enum kafka_error *errors =
        error != KAFKA_NONE ? NULL : ARENA_ARRAY(r->call.arena, enum kafka_error, topics->len);

    for (int32_t i = 0; errors != NULL && i < topics->len; i++) {
        const struct image_topic *topic;

        errors[i] = access_topic(r->rq, topics->at[i].name, ACL_WRITE, &topic);
        if (topic != NULL && topic->internal) {
            errors[i] = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        }
        if (errors[i] == KAFKA_TOPIC_AUTHORIZATION_FAILED) {
            r->call.topic_errors = errors;
            error = KAFKA_OPERATION_NOT_ATTEMPTED;
        }
    }
    return error;
}

void handle_add_partitions_to_txn(struct request *rq,
                                  const struct add_partitions_to_txn_request *in,
                                  struct add_partitions_to_txn_response *out)
{
    struct coordinator_request *r = transaction_request_new(rq, in, out, txn_add_partitions);

    if (rq->version >= BATCHED_FROM && !access_cluster(rq, ACL_CLUSTER_ACTION)) {
        out->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
        return;
    }
    if (rq->version >= BATCHED_FROM) {
        out->results_by_transaction =
            add_partitions_to_txn_response_transactions_new(rq->arena, in->transactions.len);
    }
    if (r != NULL && !rq->arena->exhausted) {
        r->count = rq->version < BATCHED_FROM ? 1 : in->transactions.len;
        r->key_of = id_of_adding;
        r->refuse = refuse_add_partitions;
        r->authorize = rq->version < BATCHED_FROM ? authorize : NULL;
        r->writes =
            rq->version < BATCHED_FROM; /* later versions are sent by brokers, for verification */
        coordinator_request_start(r);
    }
}
