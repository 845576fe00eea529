/* broker/handlers/join_group.c: JoinGroup: a member comes, or comes again; answered when the generation is complete
 * (broker/coordinators/groups/classic/classic_join.c).
 */
#include "schema/join_group.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_join_group(const struct coordinator_request *r)
{
    return ((const struct join_group_request *)r->call.in)->group_id;
}

static void refuse_join_group(struct coordinator_call *c, enum kafka_error error)
{
    struct join_group_response *out = c->out;

    join_group_response_init(out);
    out->error_code = error;
    out->protocol_name = BYTES_NULL; /* empty in versions that know no null */
}

void handle_join_group(struct request *rq, const struct join_group_request *in,
                       struct join_group_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_join);

    if (r != NULL) {
        r->key_of = group_of_join_group;
        r->refuse = refuse_join_group;
        coordinator_request_start(r);
    }
}
