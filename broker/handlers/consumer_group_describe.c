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

static enum kafka_error authorize(struct coordinator_request *r)
{
    return coordinator_request_needs(r, ACL_DESCRIBE, ACL_GROUP);
}

static bool may_describe(const struct request *rq,
                         const struct consumer_group_describe_response_assignment *assignment)
{
    for (int32_t i = 0; i < assignment->topic_partitions.len; i++) {
        if (!access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC,
                            assignment->topic_partitions.at[i].topic_name)) {
            return false;
        }
    }
    return true;
}

static bool may_describe_topics(const struct request *rq,
                                const struct consumer_group_describe_response_group *group)
{
    for (int32_t i = 0; i < group->members.len; i++) {
        if (!may_describe(rq, &group->members.at[i].assignment) ||
            !may_describe(rq, &group->members.at[i].target_assignment)) {
            return false;
        }
    }
    return true;
}

/* A group whose assignments name a topic that the caller may not describe is hidden as a whole. */
static void apply_access(struct coordinator_request *r)
{
    const struct consumer_group_describe_request *in = r->call.in;
    struct consumer_group_describe_response *out = r->call.out;

    for (r->call.at = 0; r->call.at < out->groups.len; r->call.at++) {
        struct consumer_group_describe_response_group *group = &out->groups.at[r->call.at];

        if (!may_describe_topics(r->rq, group)) {
            refuse_consumer_group_describe(&r->call, KAFKA_TOPIC_AUTHORIZATION_FAILED);
            group->error_message =
                BYTES("The group reads topics that the client may not describe.");
        } else if (in->include_authorized_operations && group->error_code == KAFKA_NONE) {
            group->authorized_operations = access_operations(r->rq, ACL_GROUP, group->group_id);
        }
    }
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
    r->authorize = authorize;
    r->done = apply_access;
    coordinator_request_start(r);
}
