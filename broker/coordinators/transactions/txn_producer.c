/* broker/coordinators/transactions/txn_producer.c: InitProducerId of a transactional producer (KIP-98, KIP-360).
 *
 * FENCING  Each request bumps the epoch, which fences the previous producer. That producer's open transaction is aborted first. Until
 *          the abort is complete, the caller gets CONCURRENT_TRANSACTIONS and retries.
 * RECOVERY A producer that recovers from an error sends its old producer id and epoch. It gets the next epoch only if no other
 *          producer has initialized since. If the epoch was already bumped for this producer (txn.last_epoch), it gets the current
 *          epoch.
 * LATE     While a transaction is open, a request with another epoch is from a fenced producer, or is a delayed duplicate. It is
 *          rejected and changes nothing. Kafka aborts the open transaction in this case.
 * ROTATION When the epochs are exhausted, the transactional id gets a fresh producer id.
 */
#include "broker/coordinators/transactions/txns_internal.h"
#include "schema/init_producer_id.h"

enum { FENCED_FROM = 4 }; /* older versions get INVALID_PRODUCER_EPOCH instead of PRODUCER_FENCED */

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

/* True if the request has the current producer id and epoch. */
static bool is_current(const struct txn *one, const struct init_producer_id_request *in)
{
    return (in->producer_id == one->value.producer_id &&
            in->producer_epoch == one->value.producer_epoch) ||
           txn_is_next_producer(one, in->producer_id, in->producer_epoch);
}

/* True if the request has the producer id and epoch from before the last bump, which may have rotated the id. */
static bool is_previous(const struct txn *one, const struct init_producer_id_request *in)
{
    const struct transaction_log_value *v = &one->value;
    int64_t id = one->last_epoch > v->producer_epoch ? v->previous_producer_id : v->producer_id;

    return v->transaction_status != TXN_ONGOING && one->last_epoch != TXN_NO_EPOCH &&
           in->producer_id == id && in->producer_epoch == one->last_epoch;
}

/* Gives the producer its id and epoch, and responds. `one` has no open transaction, or is NULL for a new transactional id. */
static void begin(struct txns *t, struct txn *one, struct coordinator_call *c)
{
    const struct init_producer_id_request *in = c->in;
    int64_t fresh_id = ((const struct init_producer_id_response *)c->out)->producer_id;
    struct transaction_log_value v = txn_value(t, one);
    int epoch = v.producer_epoch + (one != NULL && is_previous(one, in) ? 0 : 1);

    if (one == NULL) {
        v.producer_id = fresh_id;
    } else {
        one->last_epoch =
            in->producer_epoch; /* set before txns_put(), which writes it as a header */
    }
    if (epoch > TXN_EPOCH_LAST) {
        txn_rotate(&v, fresh_id);
    } else {
        v.producer_epoch = (int16_t)epoch;
    }
    v.transaction_status = TXN_EMPTY;
    v.transaction_partitions = (struct transaction_log_value_transaction_partitions){0};
    v.transaction_timeout_ms = in->transaction_timeout_ms;
    v.transaction_start_timestamp_ms = -1;
    v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    answer(t, txns_put(t, in->transactional_id, &v), c, KAFKA_NONE);
}

void txn_init_producer(struct txns *t, struct coordinator_call *c)
{
    const struct init_producer_id_request *in = c->in;
    int64_t longest_ms = config_i64(t->base.host.config, CONFIG_TRANSACTION_MAX_TIMEOUT_MS);
    struct txn *one = txn_settle(t, txn_find(t, in->transactional_id));

    if (in->transactional_id.len == 0) {
        answer(t, one, c, KAFKA_INVALID_REQUEST);
        return;
    }
    if (in->transaction_timeout_ms <= 0 || in->transaction_timeout_ms > longest_ms) {
        answer(t, one, c, KAFKA_INVALID_TRANSACTION_TIMEOUT);
        return;
    }
    if (one == NULL) {
        if (!coordinator_admits(&t->base, MEMORY_TRANSACTIONS, GROWTH_NEW_ID,
                                sizeof(*one) + in->transactional_id.len)) {
            answer(t, one, c, KAFKA_COORDINATOR_NOT_AVAILABLE);
        } else {
            begin(t, one, c);
        }
        return;
    }
    if (in->producer_id != -1 && !is_current(one, in) && !is_previous(one, in)) {
        answer(t, one, c, KAFKA_PRODUCER_FENCED);
        return;
    }
    switch ((enum txn_state)one->value.transaction_status) {
    case TXN_PREPARE_COMMIT:
    case TXN_PREPARE_ABORT:
        answer(t, one, c, KAFKA_CONCURRENT_TRANSACTIONS);
        return;
    case TXN_ONGOING:
        txn_abort(t, one, in->producer_id != -1);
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
