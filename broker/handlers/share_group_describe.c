/* broker/handlers/share_group_describe.c: ShareGroupDescribe (KIP-932): the members of share groups and their assignments
 * (broker/coordinators/groups/share/share.c).
 */
#include "schema/share_group_describe.h"
#include "broker/coordinators/describe_request.h"
#include "broker/coordinators/share/share_feature.h"
#include "broker/coordinators/topic_visibility.h"
#include "broker/handlers/handler.h"

static bool is_visible(const struct request *rq, const void *item)
{
    const struct share_group_describe_response_group *group = item;

    for (int32_t i = 0; i < group->members.len; i++) {
        if (!TOPICS_ARE_VISIBLE(rq, group->members.at[i].assignment.topic_partitions, topic_name)) {
            return false;
        }
    }
    return true;
}

void handle_share_group_describe(struct request *rq, const struct share_group_describe_request *in,
                                 struct share_group_describe_response *out)
{
    bool is_off = image_allows(rq->image, FEATURE_LEVEL_1) && share_feature_refusal(rq).at != NULL;

    out->groups = share_group_describe_response_groups_new(rq->arena, in->group_ids.len);
    struct describe_request request = {.operation = group_share_describe,
                                       .ids = in->group_ids,
                                       .groups = DESCRIBED_GROUPS(out->groups),
                                       .includes_operations = in->include_authorized_operations,
                                       .refusal = is_off ? KAFKA_UNSUPPORTED_VERSION : KAFKA_NONE,
                                       .is_visible = is_visible,
                                       .hidden_message =
                                           "The group reads a topic that you may not describe."};

    describe_request_start(rq, in, out, request);
}
