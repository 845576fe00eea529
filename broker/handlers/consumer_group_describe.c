/* broker/handlers/consumer_group_describe.c: ConsumerGroupDescribe (KIP-848): members of consumer groups, with what
 * they have and are to have (broker/coordinators/groups/group_admin.c).
 *
 * WHY      Clients that describe a group ask this first, and DescribeGroups when it is not found here.
 */
#include "schema/consumer_group_describe.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_consumer_group_describe(const struct coordinator_request *r)
{
    return ((const struct consumer_group_describe_request *)r->call.in)->group_ids.at[r->call.at];
}

static void refuse_consumer_group_describe(struct coordinator_call *c, enum kafka_error error)
{
    const struct consumer_group_describe_request *in = c->in;
    struct consumer_group_describe_response *out = c->out;
    struct consumer_group_describe_response_groups nothing =
        consumer_group_describe_response_groups_new(c->arena, 1);

    if (nothing.len == 1) {
        out->groups.at[c->at] = nothing.at[0];
    }
    out->groups.at[c->at].group_id = in->group_ids.at[c->at];
    out->groups.at[c->at].error_code = error;
}

void handle_consumer_group_describe(struct request *rq,
                                    const struct consumer_group_describe_request *in,
                                    struct consumer_group_describe_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_consumer_describe);

    if (r == NULL) {
        return;
    }
    out->groups = consumer_group_describe_response_groups_new(rq->arena, in->group_ids.len);
    r->count = out->groups.len;
    r->refusal = group_consumer_protocol_refusal(rq);
    r->key_of = group_of_consumer_group_describe;
    r->refuse = refuse_consumer_group_describe;
    coordinator_request_start(r);
}
