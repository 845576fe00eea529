/* broker/handlers/describe_groups.c: DescribeGroups: members of classic groups (broker/coordinators/groups/group_admin.c).
 *
 * WHY      What kafka-consumer-groups and dashboards show. A consumer group (KIP-848) is not found here; clients ask
 *          ConsumerGroupDescribe first.
 */
#include "schema/describe_groups.h"
#include "broker/coordinators/describe_request.h"
#include "broker/handlers/handler.h"

void handle_describe_groups(struct request *rq, const struct describe_groups_request *in,
                            struct describe_groups_response *out)
{
    out->groups = describe_groups_response_groups_new(rq->arena, in->groups.len);
    struct describe_request request = {.operation = group_describe,
                                       .ids = in->groups,
                                       .groups = DESCRIBED_GROUPS(out->groups),
                                       .includes_operations = in->include_authorized_operations};

    describe_request_start(rq, in, out, request);
}
