/* broker/handlers/sync_group.c: SyncGroup: the leader divides, everybody gets a share; answered when the leader has
 * (broker/coordinators/groups/classic/classic_sync.c).
 */
#include "schema/sync_group.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_sync_group(const struct coordinator_request *r)
{
    return ((const struct sync_group_request *)r->call.in)->group_id;
}

static void refuse_sync_group(struct coordinator_call *c, enum kafka_error error)
{
    struct sync_group_response *out = c->out;

    sync_group_response_init(out);
    out->error_code = error;
}

void handle_sync_group(struct request *rq, const struct sync_group_request *in,
                       struct sync_group_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_sync);

    if (r != NULL) {
        r->key_of = group_of_sync_group;
        r->refuse = refuse_sync_group;
        r->writes = in->assignments.len > 0; /* the leader's */
        coordinator_request_start(r);
    }
}
