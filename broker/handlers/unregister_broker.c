/* broker/handlers/unregister_broker.c: UnregisterBroker (KIP-500): removes a broker from the cluster.
 * The work is done in broker/controller/unregister.h.
 */
#include "schema/unregister_broker.h"
#include "broker/handlers/handler.h"

#include "broker/controller/unregister.h"

void handle_unregister_broker(struct request *rq, const struct unregister_broker_request *in,
                              struct unregister_broker_response *out)
{
    struct unregistration *u = ARENA_NEW(rq->arena, struct unregistration);

    if (u != NULL) {
        *u = (struct unregistration){.rq = rq,
                                     .node = in->broker_id,
                                     .error = &out->error_code,
                                     .message = &out->error_message};
        unregister(u);
    }
}
