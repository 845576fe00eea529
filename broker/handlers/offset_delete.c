/* broker/handlers/offset_delete.c: OffsetDelete (KIP-496): to the group's coordinator (broker/coordinators/groups/offsets/offsets_delete.c).
 *
 * FAILURE  An error of the group is the answer's, and no topic is named then.
 */
#include "schema/offset_delete.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_offset_delete(const struct coordinator_request *r)
{
    return ((const struct offset_delete_request *)r->call.in)->group_id;
}

static void refuse_offset_delete(struct coordinator_call *c, enum kafka_error error)
{
    struct offset_delete_response *out = c->out;

    offset_delete_response_init(out);
    out->error_code = error;
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct offset_delete_request *in = r->call.in;

    for (int32_t i = 0; i < in->topics.len; i++) {
        coordinator_request_check_topic(r, ACL_READ,
                                        (struct coordinator_topic){.name = in->topics.at[i].name,
                                                                   .at = i,
                                                                   .count = in->topics.len});
    }
    return KAFKA_NONE;
}

void handle_offset_delete(struct request *rq, const struct offset_delete_request *in,
                          struct offset_delete_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_offset_delete);

    if (r != NULL) {
        r->key_of = group_of_offset_delete;
        r->refuse = refuse_offset_delete;
        r->authorize = authorize;
        r->writes = true;
        coordinator_request_start(r);
    }
}
