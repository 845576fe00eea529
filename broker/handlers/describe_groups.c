/* broker/handlers/describe_groups.c: DescribeGroups: members of classic groups (broker/coordinators/groups/group_admin.c).
 *
 * WHY      What kafka-consumer-groups and dashboards show. A consumer group (KIP-848) is not found here; clients ask
 *          ConsumerGroupDescribe first.
 */
#include "schema/describe_groups.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_describe_groups(const struct coordinator_request *r)
{
    return ((const struct describe_groups_request *)r->call.in)->groups.at[r->call.at];
}

static void refuse_describe_groups(struct coordinator_call *c, enum kafka_error error)
{
    const struct describe_groups_request *in = c->in;
    struct describe_groups_response *out = c->out;
    struct describe_groups_response_groups nothing =
        describe_groups_response_groups_new(c->arena, 1);

    if (nothing.len == 1) {
        out->groups.at[c->at] = nothing.at[0];
    }
    out->groups.at[c->at].group_id = in->groups.at[c->at];
    out->groups.at[c->at].error_code = error;
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    return coordinator_request_needs(r, ACL_DESCRIBE, ACL_GROUP);
}

static void apply_access(struct coordinator_request *r)
{
    const struct describe_groups_request *in = r->call.in;
    struct describe_groups_response *out = r->call.out;

    for (int32_t i = 0; in->include_authorized_operations && i < out->groups.len; i++) {
        if (out->groups.at[i].error_code == KAFKA_NONE) {
            out->groups.at[i].authorized_operations =
                access_operations(r->rq, ACL_GROUP, in->groups.at[i]);
        }
    }
}

void handle_describe_groups(struct request *rq, const struct describe_groups_request *in,
                            struct describe_groups_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_describe);

    if (r == NULL) {
        return;
    }
    out->groups = describe_groups_response_groups_new(rq->arena, in->groups.len);
    r->count = out->groups.len;
    r->key_of = group_of_describe_groups;
    r->refuse = refuse_describe_groups;
    r->authorize = authorize;
    r->done = apply_access;
    coordinator_request_start(r);
}
