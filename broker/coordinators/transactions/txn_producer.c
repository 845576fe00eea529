/* broker/coordinators/transactions/txn_producer.c: InitProducerId of a transactional producer (KIP-98, KIP-360).
 *
 * FENCING  Each call gives the id a new epoch; what the producer before it still sends is refused by every partition. What it
 *          had begun is aborted first: the caller hears CONCURRENT_TRANSACTIONS until that is done, and comes again.
 * AGAIN    A producer that recovers from an error names the id and epoch it had. It gets the next epoch only if nobody else
 *          came in between; the same answer once more if its last call was answered and the answer got lost.
 * LATE     Once the producer has used its new epoch, the same call can only be a copy that was long on its way. It is refused, and
 *          neither aborts the open transaction nor makes the coordinator forget how the last one ended. The log does not keep
 *          the old epoch for an open transaction, so after a move of the coordinator such a copy aborts it, as a new producer would.
 * USED UP  With the last epoch the transactional id gets a fresh producer id.
 */
#include "broker/coordinators/transactions/txns_internal.h"
#include "schema/init_producer_id.h"

enum { FENCED_FROM = 4 }; /* older versions call it INVALID_PRODUCER_EPOCH */

static void answer(struct txns *t, const struct txn *one, struct coordinator_call *c,
                   enum kafka_error error)
{
    struct init_producer_id_response *out = c->out;
    bool good = error == KAFKA_NONE && one != NULL;

    out->error_code = error == KAFKA_PRODUCER_FENCED && c->version < FENCED_FROM
                          ? KAFKA_INVALID_PRODUCER_EPOCH
                          : error;
    out->producer_id = good ? one->value.producer_id : -1;
    out->producer_epoch = good ? one->value.producer_epoch : TXN_NO_EPOCH;
    coordinator_call_end(&t->base, one == NULL ? NULL : &one->subject, c);
}

/* Is the producer that calls the one that has the id, or had it until its epochs were used up? */
static bool is_known(const struct transaction_log_value *v,
                     const struct init_producer_id_request *in)
{
    return v->producer_epoch == TXN_NO_EPOCH || in->producer_id == v->producer_id ||
           (in->producer_id == v->previous_producer_id && in->producer_epoch >= TXN_EPOCH_LAST);
}

/* The next epoch for the caller. */
static enum kafka_error next_epoch(const struct txn *one, const struct init_producer_id_request *in,
                                   int64_t fresh_id, struct transaction_log_value *v)
{
    bool names = in->producer_epoch != TXN_NO_EPOCH;

    if (v->producer_epoch >= TXN_EPOCH_LAST &&
        (!names || in->producer_epoch == v->producer_epoch)) {
        v->previous_producer_id = v->producer_id;
        v->producer_id = fresh_id;
        v->producer_epoch = 0;
    } else if (!names || v->producer_epoch == TXN_NO_EPOCH ||
               in->producer_epoch == v->producer_epoch) {
        v->producer_epoch++;
    } else if (one == NULL || in->producer_epoch != one->last_epoch) {
        return KAFKA_PRODUCER_FENCED;
    }
    return KAFKA_NONE;
}

static bool is_late_copy(const struct txn *one, const struct init_producer_id_request *in)
{
    return one->value.transaction_status == TXN_ONGOING && in->producer_epoch != TXN_NO_EPOCH &&
           in->producer_epoch == one->last_epoch;
}

static void begin(struct txns *t, struct txn *one, struct coordinator_call *c)
{
    const struct init_producer_id_request *in = c->in;
    int64_t fresh_id = ((const struct init_producer_id_response *)c->out)->producer_id;
    struct transaction_log_value v = txn_value(t, one);
    int16_t before = v.producer_epoch;

    if (one == NULL) {
        v.producer_id = fresh_id;
    }
    enum kafka_error error = next_epoch(one, in, fresh_id, &v);
    if (error != KAFKA_NONE) {
        answer(t, one, c, error);
        return;
    }
    v.transaction_status = TXN_EMPTY;
    v.transaction_partitions = (struct transaction_log_value_transaction_partitions){0};
    v.transaction_timeout_ms = in->transaction_timeout_ms;
    v.transaction_start_timestamp_ms = -1;
    v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    if (one != NULL) { /* before the record, which has it */
        int16_t last = v.producer_epoch == before ? one->last_epoch : before;

        one->last_epoch = in->producer_epoch == TXN_NO_EPOCH ? TXN_NO_EPOCH : last;
    }
    answer(t, txns_put(t, in->transactional_id, &v), c, KAFKA_NONE);
}

void txn_init_producer(struct txns *t, struct coordinator_call *c)
{
    const struct init_producer_id_request *in = c->in;
    int64_t longest_ms = config_i64(t->base.host.config, CONFIG_TRANSACTION_MAX_TIMEOUT_MS);
    struct txn *one = txn_find(t, in->transactional_id);

    if (in->transactional_id.len == 0) {
        answer(t, one, c, KAFKA_INVALID_REQUEST);
        return;
    }
    if (in->transaction_timeout_ms <= 0 || in->transaction_timeout_ms > longest_ms) {
        answer(t, one, c, KAFKA_INVALID_TRANSACTION_TIMEOUT);
        return;
    }
    if (one == NULL) {
        if (t->base.host.memory->bytes > t->base.host.memory->bytes_max) {
            answer(t, one, c, KAFKA_COORDINATOR_NOT_AVAILABLE);
        } else {
            begin(t, one, c);
        }
        return;
    }
    if (in->producer_id != -1 && (!is_known(&one->value, in) || is_late_copy(one, in))) {
        answer(t, one, c, KAFKA_PRODUCER_FENCED);
        return;
    }
    switch ((enum txn_state)one->value.transaction_status) {
    case TXN_PREPARE_COMMIT:
    case TXN_PREPARE_ABORT:
        answer(t, one, c, KAFKA_CONCURRENT_TRANSACTIONS);
        return;
    case TXN_ONGOING:
        txn_fence(t, one);
        answer(t, one, c, KAFKA_CONCURRENT_TRANSACTIONS);
        return;
    case TXN_EMPTY:
    case TXN_COMPLETE_COMMIT:
    case TXN_COMPLETE_ABORT:
        begin(t, one, c);
        return;
    }
    UNREACHABLE();
}
