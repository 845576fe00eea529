/* broker/handlers/leave_group.c: LeaveGroup: members go, one or many
 * (broker/coordinators/groups/classic/classic_leave.c).
 */
#include "schema/leave_group.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_leave_group(const struct coordinator_request *r)
{
    return ((const struct leave_group_request *)r->call.in)->group_id;
}

static void refuse_leave_group(struct coordinator_call *c, enum kafka_error error)
{
    struct leave_group_response *out = c->out;

    leave_group_response_init(out);
    out->error_code = error;
}

void handle_leave_group(struct request *rq, const struct leave_group_request *in,
                        struct leave_group_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_leave);

    if (r != NULL) {
        r->key_of = group_of_leave_group;
        r->refuse = refuse_leave_group;
        coordinator_request_start(r);
    }
}
