/* broker/handlers/streams_group_describe.c: StreamsGroupDescribe (KIP-1071), served by
 * broker/coordinators/groups/streams/streams_describe.c.
 *
 * A group whose topology names a topic that the caller may not describe is hidden as a whole.
 */
#include "schema/streams_group_describe.h"
#include "broker/coordinators/describe_request.h"
#include "broker/coordinators/topic_visibility.h"
#include "broker/handlers/handler.h"

static bool is_visible(const struct request *rq, const void *item)
{
    const struct streams_group_describe_response_group *group = item;

    for (int32_t i = 0; group->topology != NULL && i < group->topology->subtopologies.len; i++) {
        if (!SUBTOPOLOGY_IS_VISIBLE(rq, group->topology->subtopologies.at[i])) {
            return false;
        }
    }
    return true;
}

void handle_streams_group_describe(struct request *rq,
                                   const struct streams_group_describe_request *in,
                                   struct streams_group_describe_response *out)
{
    out->groups = streams_group_describe_response_groups_new(rq->arena, in->group_ids.len);
    struct describe_request request = {
        .operation = group_streams_describe,
        .ids = in->group_ids,
        .groups = DESCRIBED_GROUPS(out->groups),
        .includes_operations = in->include_authorized_operations,
        .refusal = group_streams_protocol_refusal(rq),
        .is_visible = is_visible,
        .hidden_message = "The group uses topics that the client may not describe."};

    describe_request_start(rq, in, out, request);
}
