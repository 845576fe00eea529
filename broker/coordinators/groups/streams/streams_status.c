/* broker/coordinators/groups/streams/streams_status.c: the status and task counts of a streams group, for operators.
 *
 * Kafka sends statuses only to members. Weir also returns them in a tagged field of StreamsGroupDescribe, if the request asks for it.
 */
#include "broker/coordinators/groups/streams/streams_internal.h"
#include "broker/coordinators/groups/streams/topic_creation.h"
#include "schema/streams_group_describe.h"

enum { STATUSES_MAX = 2 }; /* one each for topics and shutdown */

void group_streams_creation_failed(struct groups *g, struct coordinator_call *c)
{
    const struct streams_creation_failure *in = c->in;
    struct group *group = group_find(g, in->group_id);
    struct streams_layout *layout =
        group == NULL || group->streams == NULL ? NULL : group->streams->layout;

    if (layout != NULL && layout->status == STREAMS_MISSING_INTERNAL_TOPICS) {
        streams_layout_set_failure(layout, in->cause);
    }
    c->early = true;
    group_call_end(g, group, c);
}

void streams_describe_status(const struct streams_group *sg, struct arena *a,
                             struct streams_group_describe_response_group *out)
{
    const struct streams_layout *layout = sg->layout;
    struct streams_group_describe_response_status *all =
        streams_group_describe_response_statuses_new(a, STATUSES_MAX).at;
    int32_t count = 0;

    if (all == NULL || layout == NULL || list_empty(&sg->base.members)) {
        return;
    }
    if (layout->status != STREAMS_READY) {
        all[count].status_code = (int8_t)layout->status;
        all[count++].status_detail = arena_format(a, "%.*s%s", BYTES_ARG(layout->detail),
                                                  layout->failure == NULL ? "" : layout->failure);
    }
    if (sg->shutdown_by.at != NULL) {
        all[count].status_code = STREAMS_SHUTDOWN_APPLICATION;
        all[count++].status_detail = arena_format(
            a, "Member %.*s has asked all instances to shut down.", BYTES_ARG(sg->shutdown_by));
    }
    out->weir_status = (struct streams_group_describe_response_statuses){all, count};
}

struct group_streams_numbers streams_numbers(const struct streams_group *sg)
{
    static const char *const reasons[] = {
        [STREAMS_MISSING_SOURCE_TOPICS] = "missing_source_topics",
        [STREAMS_INCORRECTLY_PARTITIONED_TOPICS] = "incorrectly_partitioned_topics",
        [STREAMS_MISSING_INTERNAL_TOPICS] = "missing_internal_topics",
    };
    const struct streams_layout *layout = sg->layout;
    struct group_streams_numbers n = {0};

    if (layout == NULL || list_empty(&sg->base.members)) {
        return n;
    }
    n.is_known = true;
    n.not_ready = layout->status == STREAMS_READY ? NULL : reasons[layout->status];
    list_for_each (&sg->base.members, link) {
        struct group_parts assigned = epoch_member_of(link)->assigned;

        n.active += tasks_in_role(assigned, TASK_ACTIVE).len;
        n.standby += tasks_in_role(assigned, TASK_STANDBY).len;
    }
    n.unassigned = layout->task_counts == NULL ? -1 : MAX(layout->task_total - n.active, 0);
    return n;
}
