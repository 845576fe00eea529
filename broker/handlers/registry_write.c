/* broker/handlers/registry_write.c: RegistryWrite, one of Weir's own requests: a node passes a write to the controller.
 *
 * It is not marked for_controller, because the sender decides whether a write with an unknown outcome may be sent again.
 */
#include "schema/registry_write.h"
#include "broker/handlers/handler.h"
#include "broker/registry/registry_writer.h"

void handle_registry_write(struct request *rq, const struct registry_write_request *in,
                           struct registry_write_response *out)
{
    registry_writer_submit(rq, in, out);
}
