/* broker/coordinators/groups/streams/streams_response.c: the response to a successful StreamsGroupHeartbeat.
 *
 * Everything is copied into the call's arena, because the response is sent later, when the group's records are durable.
 */
#include "broker/config/config_value.h"
#include "broker/coordinators/groups/streams/streams_internal.h"
#include "broker/coordinators/groups/streams/topic_creation.h"

enum {
    STATUSES_MAX = 5, /* one each for topology, delay, topics, shutdown and tags */
    CLIENT_TAGS_FROM = 1,
};

DEFINE_TASK_WRITER(response_ids, streams_group_heartbeat_response)

static void add_status(struct streams_group_heartbeat_response *out, enum streams_status code,
                       struct bytes detail)
{
    ASSERT(out->status.len < STATUSES_MAX);
    out->status.at[out->status.len].status_code = (int8_t)code;
    out->status.at[out->status.len++].status_detail = detail;
}

struct missing_tags {
    struct arena *arena;
    const struct streams_member *member;
    struct bytes names;
};

static void check_tag(void *context, struct bytes name)
{
    struct missing_tags *missing = context;

    for (int32_t i = 0; i < missing->member->tags.len; i++) {
        if (bytes_equal(missing->member->tags.at[i].key, name)) {
            return;
        }
    }
    missing->names = arena_format(missing->arena, "%.*s%s%.*s", BYTES_ARG(missing->names),
                                  missing->names.len == 0 ? "" : ", ", BYTES_ARG(name));
}

/* The tags in streams.rack.aware.assignment.tags that the member does not have. */
static struct bytes missing_tags(struct groups *g, const struct streams_member *m, struct arena *a)
{
    const struct config_view view = config_view_of(g->base.host.config, groups_image(g));
    struct missing_tags missing = {a, m, BYTES("")};
    struct own_configs own = {0};

    own.at = image_group_configs(groups_image(g), m->base.group->id, &own.len);
    config_list_each(group_config_text(&view, own, GROUP_CONFIG_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS),
                     check_tag, &missing);
    return missing.names;
}

static void set_statuses(struct groups *g, const struct streams_member *m,
                         const struct coordinator_call *call)
{
    const struct streams_group *sg = m->base.group->streams;
    struct streams_group_heartbeat_response *out = call->out;
    struct arena *a = call->arena;

    out->status = streams_group_heartbeat_response_statuses_new(a, STATUSES_MAX);
    if (out->status.len == 0) {
        return;
    }
    out->status.len = 0;
    if (m->topology_epoch < sg->topology->value.epoch) {
        add_status(out, STREAMS_STALE_TOPOLOGY,
                   arena_format(a,
                                "The member's topology epoch %" PRId32
                                " is behind the group's topology epoch %" PRId32 ".",
                                m->topology_epoch, sg->topology->value.epoch));
    }
    if (sg->base.target_epoch < sg->base.epoch) {
        add_status(out, STREAMS_ASSIGNMENT_DELAYED,
                   coordinator_timer_runs(&sg->initial_delay)
                       ? BYTES("Assignment delayed due to the configured initial rebalance delay.")
                       : BYTES("Assignment delayed due to the configured assignment interval."));
    }
    if (sg->layout->status != STREAMS_READY) {
        add_status(out, sg->layout->status, arena_copy(a, sg->layout->detail));
    }
    if (sg->shutdown_by.at != NULL) {
        add_status(out, STREAMS_SHUTDOWN_APPLICATION,
                   arena_format(a,
                                "Streams group member %.*s encountered a fatal error and requested "
                                "a shutdown for the entire application.",
                                BYTES_ARG(sg->shutdown_by)));
    }
    struct bytes tags = call->version >= CLIENT_TAGS_FROM ? missing_tags(g, m, a) : BYTES_NULL;
    if (tags.len > 0) {
        add_status(out, STREAMS_MISSING_CLIENT_TAGS,
                   arena_format(a,
                                "The group requires client tags that this member lacks: [%.*s]. "
                                "Set client.tag.<name> in the application's configuration.",
                                BYTES_ARG(tags)));
    }
}

void streams_respond(struct groups *g, const struct streams_member *m,
                     struct coordinator_call *call, bool with_tasks)
{
    const struct streams_group_heartbeat_request *in = call->in;
    struct streams_group_heartbeat_response *out = call->out;
    const struct group *group = m->base.group;
    const struct streams_group *sg = group->streams;
    const struct group_parts tasks = m->base.assigned;
    struct arena *a = call->arena;

    out->member_id = in->member_id;
    out->member_epoch = m->base.epoch;
    out->heartbeat_interval_ms =
        (int32_t)group_setting(g, group, GROUP_CONFIG_STREAMS_HEARTBEAT_INTERVAL_MS);
    out->task_offset_interval_ms =
        (int32_t)group_setting(g, group, GROUP_CONFIG_STREAMS_TASK_OFFSET_INTERVAL_MS);
    out->acceptable_recovery_lag =
        group_setting(g, group, GROUP_CONFIG_STREAMS_ACCEPTABLE_RECOVERY_LAG);
    if (with_tasks) {
        out->active_tasks = response_ids(a, task_lists_of(a, sg->topology, tasks, TASK_ACTIVE));
        out->standby_tasks = response_ids(a, task_lists_of(a, sg->topology, tasks, TASK_STANDBY));
        out->warmup_tasks = response_ids(a, task_lists_of(a, sg->topology, tasks, TASK_WARMUP));
    }
    /* A joining member may have its epoch from an earlier group with the same id. */
    out->endpoint_information_epoch = sg->endpoint_epoch;
    if (in->endpoint_information_epoch != sg->endpoint_epoch ||
        (in->member_epoch == EPOCH_JOIN && sg->endpoint_count > 0)) {
        out->partitions_by_user_endpoint = streams_endpoints(groups_image(g), sg, a);
    }
    set_statuses(g, m, call);
    if (sg->layout->status == STREAMS_MISSING_INTERNAL_TOPICS) {
        call->missing_topics = streams_missing_topics(a, sg->layout);
    }
}
