/* broker/handlers/add_offsets_to_txn.c: AddOffsetsToTxn: adds a group's partition of __consumer_offsets to a transaction
 * (broker/coordinators/transactions/txn_partitions.c).
 */
#include "schema/add_offsets_to_txn.h"
#include "broker/controller/auto_create.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/handlers/handler.h"
#include "broker/image/internal_topics.h"

static struct bytes id_of_offsets(const struct coordinator_request *r)
{
    return ((const struct add_offsets_to_txn_request *)r->call.in)->transactional_id;
}

static void refuse_add_offsets(struct coordinator_call *c, enum kafka_error error)
{
    ((struct add_offsets_to_txn_response *)c->out)->error_code = error;
}

void handle_add_offsets_to_txn(struct request *rq, const struct add_offsets_to_txn_request *in,
                               struct add_offsets_to_txn_response *out)
{
    struct coordinator_request *r = transaction_request_new(rq, in, out, txn_add_offsets);

    /* The topic may not exist yet: a group can commit before any FindCoordinator request. */
    internal_topic_create(rq->core, OFFSETS_TOPIC);
    if (r != NULL) {
        r->key_of = id_of_offsets;
        r->refuse = refuse_add_offsets;
        r->writes = true;
        coordinator_request_start(r);
    }
}
