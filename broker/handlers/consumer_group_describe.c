/* broker/handlers/consumer_group_describe.c: ConsumerGroupDescribe (KIP-848): members of consumer groups, with what
 * they have and are to have (broker/coordinators/groups/group_admin.c).
 *
 * WHY      Clients that describe a group ask this first, and DescribeGroups when it is not found here.
 */
#include "schema/consumer_group_describe.h"
#include "broker/coordinators/describe_request.h"
#include "broker/coordinators/topic_visibility.h"
#include "broker/handlers/handler.h"

static bool is_visible(const struct request *rq, const void *item)
{
    const struct consumer_group_describe_response_group *group = item;

    for (int32_t i = 0; i < group->members.len; i++) {
        if (!TOPICS_ARE_VISIBLE(rq, group->members.at[i].assignment.topic_partitions, topic_name) ||
            !TOPICS_ARE_VISIBLE(rq, group->members.at[i].target_assignment.topic_partitions,
                                topic_name)) {
            return false;
        }
    }
    return true;
}

void handle_consumer_group_describe(struct request *rq,
                                    const struct consumer_group_describe_request *in,
                                    struct consumer_group_describe_response *out)
{
    out->groups = consumer_group_describe_response_groups_new(rq->arena, in->group_ids.len);
    struct describe_request request = {
        .operation = group_consumer_describe,
        .ids = in->group_ids,
        .groups = DESCRIBED_GROUPS(out->groups),
        .includes_operations = in->include_authorized_operations,
        .refusal = group_consumer_protocol_refusal(rq),
        .is_visible = is_visible,
        .hidden_message = "The group reads topics that the client may not describe."};

    describe_request_start(rq, in, out, request);
}
