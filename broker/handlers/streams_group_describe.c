/* broker/handlers/streams_group_describe.c: StreamsGroupDescribe (KIP-1071), served by
 * broker/coordinators/groups/streams/streams_describe.c.
 *
 * A group whose topology names a topic that the caller may not describe is hidden as a whole.
 */
#include "schema/streams_group_describe.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of(const struct coordinator_request *r)
{
    return ((const struct streams_group_describe_request *)r->call.in)->group_ids.at[r->call.at];
}

static void refuse(struct coordinator_call *c, enum kafka_error error)
{
    const struct streams_group_describe_request *in = c->in;
    struct streams_group_describe_response *out = c->out;
    struct streams_group_describe_response_groups nothing =
        streams_group_describe_response_groups_new(c->arena, 1);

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

static bool may_describe_names(const struct request *rq, struct string_array names)
{
    for (int32_t i = 0; i < names.len; i++) {
        if (!access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, names.at[i])) {
            return false;
        }
    }
    return true;
}

static bool may_describe_topics(const struct request *rq,
                                struct streams_group_describe_response_topic_infos topics)
{
    for (int32_t i = 0; i < topics.len; i++) {
        if (!access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, topics.at[i].name)) {
            return false;
        }
    }
    return true;
}

static bool may_describe(const struct request *rq,
                         const struct streams_group_describe_response_topology *topology)
{
    for (int32_t i = 0; topology != NULL && i < topology->subtopologies.len; i++) {
        const struct streams_group_describe_response_subtopology *s =
            &topology->subtopologies.at[i];

        if (!may_describe_names(rq, s->source_topics) ||
            !may_describe_names(rq, s->repartition_sink_topics) ||
            !may_describe_topics(rq, s->repartition_source_topics) ||
            !may_describe_topics(rq, s->state_changelog_topics)) {
            return false;
        }
    }
    return true;
}

static void apply_access(struct coordinator_request *r)
{
    const struct streams_group_describe_request *in = r->call.in;
    struct streams_group_describe_response *out = r->call.out;

    for (r->call.at = 0; r->call.at < out->groups.len; r->call.at++) {
        struct streams_group_describe_response_group *group = &out->groups.at[r->call.at];

        if (!may_describe(r->rq, group->topology)) {
            refuse(&r->call, KAFKA_TOPIC_AUTHORIZATION_FAILED);
            group->error_message = BYTES("The group uses topics that the client may not describe.");
        } else if (in->include_authorized_operations && group->error_code == KAFKA_NONE) {
            group->authorized_operations = access_operations(r->rq, ACL_GROUP, group->group_id);
        }
    }
}

void handle_streams_group_describe(struct request *rq,
                                   const struct streams_group_describe_request *in,
                                   struct streams_group_describe_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_streams_describe);

    if (r == NULL) {
        return;
    }
    out->groups = streams_group_describe_response_groups_new(rq->arena, in->group_ids.len);
    r->count = out->groups.len;
    r->refusal = group_streams_protocol_refusal(rq);
    r->key_of = group_of;
    r->refuse = refuse;
    r->authorize = authorize;
    r->done = apply_access;
    coordinator_request_start(r);
}
