/* broker/coordinators/transactions/txn_describe.c: DescribeTransactions, and the data for ListTransactions. The state may change
 * while a response waits for durability, so everything in the response is copied.
 */
#include "broker/coordinators/transactions/txns_internal.h"
#include "schema/describe_transactions.h"

struct bytes txn_state_name(int state)
{
    static const char *const names[TXN_STATES] = {
        [TXN_EMPTY] = "Empty",
        [TXN_ONGOING] = "Ongoing",
        [TXN_PREPARE_COMMIT] = "PrepareCommit",
        [TXN_PREPARE_ABORT] = "PrepareAbort",
        [TXN_COMPLETE_COMMIT] = "CompleteCommit",
        [TXN_COMPLETE_ABORT] = "CompleteAbort",
        /* Kafka has these states too, but Weir never enters them. */
        "Dead",
        "PrepareEpochFence",
    };

    return bytes_of(names[state]);
}

int txn_state_find(struct bytes name)
{
    for (int i = 0; i < TXN_STATES; i++) {
        if (bytes_equal(name, txn_state_name(i))) {
            return i;
        }
    }
    return -1;
}

void txns_list(const struct txns *t, void (*each)(void *context, const struct txn_listing *one),
               void *context)
{
    map_for_each(&t->by_id, link)
    {
        const struct txn *one = CONTAINER_OF(link, const struct txn, link);

        each(context, &(struct txn_listing){
                          .transactional_id = one->id,
                          .state = !one->marked          ? one->value.transaction_status
                                   : one->marking.commit ? TXN_COMPLETE_COMMIT
                                                         : TXN_COMPLETE_ABORT,
                          .producer_id = one->value.producer_id,
                          .start_ms = one->value.transaction_start_timestamp_ms,
                      });
    }
}

static void show_topics(const struct txn *one, struct arena *a,
                        struct describe_transactions_response_transaction_state *out)
{
    out->topics = describe_transactions_response_topics_new(a, one->topic_count);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct txn_topic *from = &one->topics[i];
        int32_t *numbers = ARENA_ARRAY(a, int32_t, from->count);

        if (numbers == NULL) {
            return; /* the arena is exhausted, so the connection will be closed */
        }
        if (from->count > 0) {
            memcpy(numbers, from->partitions, (size_t)from->count * sizeof(*numbers));
        }
        out->topics.at[i].topic = arena_copy(a, from->name);
        out->topics.at[i].partitions = (struct int32_array){numbers, from->count};
    }
}

void txn_describe(struct txns *t, struct coordinator_call *c)
{
    const struct describe_transactions_request *in = c->in;
    struct describe_transactions_response_transaction_state *out =
        &((struct describe_transactions_response *)c->out)->transaction_states.at[c->at];
    const struct txn *one = txn_settle(t, txn_find(t, in->transactional_ids.at[c->at]));

    out->transactional_id = in->transactional_ids.at[c->at];
    if (out->transactional_id.len == 0) {
        out->error_code = KAFKA_INVALID_REQUEST;
    } else if (one == NULL) {
        out->error_code = KAFKA_TRANSACTIONAL_ID_NOT_FOUND;
    } else {
        out->transaction_state = txn_state_name(one->value.transaction_status);
        out->transaction_timeout_ms = one->value.transaction_timeout_ms;
        out->transaction_start_time_ms = one->value.transaction_start_timestamp_ms;
        out->producer_id = one->value.producer_id;
        out->producer_epoch = one->value.producer_epoch;
        show_topics(one, c->arena, out);
    }
    coordinator_call_end(&t->base, one == NULL ? NULL : &one->subject, c);
}
