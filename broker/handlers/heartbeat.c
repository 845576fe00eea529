/* broker/handlers/heartbeat.c: Heartbeat: a member is alive and hears that it must join again
 * (broker/coordinators/groups/classic/classic_sync.c).
 *
 * FAILURE  While the coordinator loads, sessions do not run: a member is told that all is well, as it cannot be known
 *          that it is not.
 */
#include "schema/heartbeat.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_heartbeat(const struct coordinator_request *r)
{
    return ((const struct heartbeat_request *)r->call.in)->group_id;
}

static void refuse_heartbeat(struct coordinator_call *c, enum kafka_error error)
{
    struct heartbeat_response *out = c->out;

    heartbeat_response_init(out);
    out->error_code = error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ? KAFKA_NONE : error;
}

void handle_heartbeat(struct request *rq, const struct heartbeat_request *in,
                      struct heartbeat_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_heartbeat);

    if (r != NULL) {
        r->key_of = group_of_heartbeat;
        r->refuse = refuse_heartbeat;
        coordinator_request_start(r);
    }
}
