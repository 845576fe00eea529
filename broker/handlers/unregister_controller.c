/* broker/handlers/unregister_controller.c: UnregisterController: removes a controller-only node from the cluster.
 * The work is done in broker/controller/unregister.h.
 */
#include "schema/unregister_controller.h"
#include "broker/handlers/handler.h"

#include "broker/controller/unregister.h"

void handle_unregister_controller(struct request *rq,
                                  const struct unregister_controller_request *in,
                                  struct unregister_controller_response *out)
{
    struct unregistration *u = ARENA_NEW(rq->arena, struct unregistration);

    if (u != NULL) {
        *u = (struct unregistration){.rq = rq,
                                     .node = in->controller_id,
                                     .controller = true,
                                     .error = &out->error_code,
                                     .message = &out->error_message};
        unregister(u);
    }
}
