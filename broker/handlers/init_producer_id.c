/* broker/handlers/init_producer_id.c: InitProducerId (KIP-98, KIP-360).
 *
 * Idempotent producers get a fresh id with epoch 0 every time, also when they name one they had: they count their epochs by
 * themselves. Those with a transactional id go to its coordinator (broker/coordinators/transactions/txn_producer.c), with a
 * fresh id that it may need.
 */
#include "schema/init_producer_id.h"
#include "broker/controller/producer_ids.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/handlers/handler.h"

struct initiation {
    struct producer_id_allocation wish;
    const struct init_producer_id_request *in;
    struct init_producer_id_response *out;
};

static struct bytes id_of_init(const struct coordinator_request *r)
{
    return ((const struct init_producer_id_request *)r->call.in)->transactional_id;
}

static void refuse_init(struct coordinator_call *c, enum kafka_error error)
{
    struct init_producer_id_response *out = c->out;

    out->error_code = error;
    out->producer_id = -1;
    out->producer_epoch = -1;
}

static void have_id(struct producer_id_allocation *w)
{
    struct initiation *i = CONTAINER_OF(w, struct initiation, wish);

    i->out->producer_id = w->id;
    if (w->id < 0) {
        i->out->error_code = KAFKA_COORDINATOR_NOT_AVAILABLE; /* clients try again */
        return;
    }
    if (i->in->transactional_id.at == NULL) {
        i->out->producer_epoch = 0;
        return;
    }
    struct coordinator_request *r =
        transaction_request_new(w->rq, i->in, i->out, txn_init_producer);

    if (r != NULL) {
        r->key_of = id_of_init;
        r->refuse = refuse_init;
        r->writes = true;
        coordinator_request_start(r);
    }
}

static enum kafka_error check_access(const struct request *rq,
                                     const struct init_producer_id_request *in)
{
    if (in->transactional_id.at == NULL) {
        return access_any(rq, ACL_WRITE, ACL_TOPIC) || access_cluster(rq, ACL_IDEMPOTENT_WRITE)
                   ? KAFKA_NONE
                   : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    }
    return access_allowed(rq, ACL_WRITE, ACL_TRANSACTIONAL_ID, in->transactional_id) &&
                   (!in->enable2_pc || access_allowed(rq, ACL_TWO_PHASE_COMMIT,
                                                      ACL_TRANSACTIONAL_ID, in->transactional_id))
               ? KAFKA_NONE
               : KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
}

void handle_init_producer_id(struct request *rq, const struct init_producer_id_request *in,
                             struct init_producer_id_response *out)
{
    struct initiation *i = ARENA_NEW(rq->arena, struct initiation);
    bool has_id = in->producer_id != -1, has_epoch = in->producer_epoch != -1;

    out->producer_epoch = -1;
    out->error_code = check_access(rq, in);
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    if (has_id != has_epoch || (in->transactional_id.at != NULL && in->transactional_id.len == 0)) {
        out->error_code = KAFKA_INVALID_REQUEST;
        return;
    }
    if (i != NULL) {
        i->wish = (struct producer_id_allocation){.rq = rq, .done = have_id};
        i->in = in;
        i->out = out;
        producer_id_allocate(&i->wish);
    }
}
