/* broker/handlers/end_txn.c: EndTxn: passes the request to the coordinator (broker/coordinators/transactions/txn_end.c).
 * If ending the transaction exhausts the producer's epochs, a new producer id is allocated first.
 */
#include "schema/end_txn.h"
#include "broker/controller/producer_ids.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/handlers/handler.h"

struct ending {
    struct producer_id_allocation wish;
    const struct end_txn_request *in;
    struct end_txn_response *out;
};

static struct bytes id_of_end(const struct coordinator_request *r)
{
    return ((const struct end_txn_request *)r->call.in)->transactional_id;
}

static void refuse_end(struct coordinator_call *c, enum kafka_error error)
{
    struct end_txn_response *out = c->out;

    out->error_code = error;
    out->producer_id = -1;
    out->producer_epoch = -1;
}

static void submit(struct request *rq, const struct end_txn_request *in,
                   struct end_txn_response *out)
{
    struct coordinator_request *r = transaction_request_new(rq, in, out, txn_end);

    if (r != NULL) {
        r->key_of = id_of_end;
        r->refuse = refuse_end;
        r->writes = true;
        coordinator_request_start(r);
    }
}

static void have_id(struct producer_id_allocation *w)
{
    struct ending *e = CONTAINER_OF(w, struct ending, wish);

    if (w->id < 0) {
        e->out->error_code = KAFKA_COORDINATOR_NOT_AVAILABLE;
        return;
    }
    e->out->producer_id = w->id;
    submit(w->rq, e->in, e->out);
}

void handle_end_txn(struct request *rq, const struct end_txn_request *in,
                    struct end_txn_response *out)
{
    struct ending *e;

    if (!txn_end_needs_id(rq->version, in->producer_epoch)) {
        submit(rq, in, out);
        return;
    }
    e = ARENA_NEW(rq->arena, struct ending);
    if (e != NULL) {
        *e = (struct ending){.wish = {.rq = rq, .done = have_id}, .in = in, .out = out};
        producer_id_allocate(&e->wish);
    }
}
