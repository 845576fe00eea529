/* broker/handlers/share_group_describe.c: ShareGroupDescribe (KIP-932): the members of share groups and their assignments
 * (broker/coordinators/groups/share/share.c).
 */
#include "schema/share_group_describe.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/share/share_feature.h"
#include "broker/handlers/handler.h"
#include "broker/security/access.h"

static struct bytes group_of(const struct coordinator_request *r)
{
    return ((const struct share_group_describe_request *)r->call.in)->group_ids.at[r->call.at];
}

static void set_error(struct arena *a, struct bytes group, enum kafka_error error,
                      struct share_group_describe_response_group *out)
{
    struct share_group_describe_response_groups nothing =
        share_group_describe_response_groups_new(a, 1);

    if (nothing.len == 1) {
        *out = nothing.at[0];
    }
    out->group_id = group;
    out->error_code = error;
}

static void refuse(struct coordinator_call *c, enum kafka_error error)
{
    const struct share_group_describe_request *in = c->in;
    struct share_group_describe_response *out = c->out;

    set_error(c->arena, in->group_ids.at[c->at], error, &out->groups.at[c->at]);
}

static bool topics_are_visible(const struct request *rq,
                               const struct share_group_describe_response_group *group)
{
    for (int32_t i = 0; i < group->members.len; i++) {
        struct share_group_describe_response_topic_partitions topics =
            group->members.at[i].assignment.topic_partitions;

        for (int32_t k = 0; k < topics.len; k++) {
            if (!access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, topics.at[k].topic_name)) {
                return false;
            }
        }
    }
    return true;
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    return coordinator_request_needs(r, ACL_DESCRIBE, ACL_GROUP);
}

static void apply_access(struct coordinator_request *r)
{
    struct request *rq = r->rq;
    const struct share_group_describe_request *in = r->call.in;
    struct share_group_describe_response *out = r->call.out;

    for (int32_t i = 0; i < out->groups.len && !rq->arena->exhausted; i++) {
        struct share_group_describe_response_group *group = &out->groups.at[i];
        struct bytes id = in->group_ids.at[i];

        if (!topics_are_visible(rq, group)) {
            set_error(rq->arena, id, KAFKA_TOPIC_AUTHORIZATION_FAILED, group);
            group->error_message = BYTES("The group reads a topic that you may not describe.");
        } else if (in->include_authorized_operations && group->error_code == KAFKA_NONE) {
            group->authorized_operations = access_operations(rq, ACL_GROUP, id);
        }
    }
}

void handle_share_group_describe(struct request *rq, const struct share_group_describe_request *in,
                                 struct share_group_describe_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_share_describe);

    if (r == NULL) {
        return;
    }
    out->groups = share_group_describe_response_groups_new(rq->arena, in->group_ids.len);
    r->count = out->groups.len;
    if (image_allows(rq->image, FEATURE_LEVEL_1) && share_feature_refusal(rq).at != NULL) {
        r->refusal = KAFKA_UNSUPPORTED_VERSION;
    }
    r->key_of = group_of;
    r->refuse = refuse;
    r->authorize = authorize;
    r->done = apply_access;
    coordinator_request_start(r);
}
