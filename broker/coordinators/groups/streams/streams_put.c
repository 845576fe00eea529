/* broker/coordinators/groups/streams/streams_put.c: writes the records of a streams group, as Kafka 4.4 does.
 *
 * All values have version 0. Only active tasks have assignment epochs, because only they commit offsets.
 */
#include "broker/coordinators/groups/streams/streams_internal.h"

DEFINE_TASK_WRITER(target_ids, streams_group_target_assignment_member_value)
DEFINE_TASK_WRITER(current_ids, streams_group_current_member_assignment_value)

/* ---- the group ---- */

void streams_put_topology(struct groups *g, struct group *group,
                          const struct streams_group_topology_value *value)
{
    const struct streams_group_topology_key key = {.group_id = group->id};

    groups_put(g, group, &GROUP_RECORD(streams_group_topology, 0, &key, value));
}

void streams_put_epoch(struct groups *g, struct group *group, struct streams_inputs inputs,
                       struct bytes reason)
{
    const struct streams_group_metadata_key key = {.group_id = group->id};
    struct streams_group_metadata_value_last_assignment_config standbys = {
        .key = STREAMS_STANDBYS_KEY,
        .value = arena_format(&g->base.scratch, "%" PRId32, inputs.standby_replicas)};
    struct streams_group_metadata_value value;

    if (g->base.scratch.exhausted) {
        groups_break(g);
        return;
    }
    streams_group_metadata_value_init(&value);
    value.epoch = group->streams->base.epoch + 1;
    value.metadata_hash = inputs.topics_hash;
    value.validated_topology_epoch = inputs.validated_epoch;
    value.last_assignment_configs.at = &standbys;
    value.last_assignment_configs.len = 1;

    struct group_record r = GROUP_RECORD(streams_group_metadata, 0, &key, &value);
    r.reason = reason;
    g->base.host.stats->group_rebalances_streams++;
    groups_put(g, group, &r);
}

void streams_put_target_epoch(struct groups *g, struct group *group, int64_t wall_ms)
{
    const struct streams_group_target_assignment_metadata_key key = {.group_id = group->id};
    const struct streams_group_target_assignment_metadata_value value = {
        .assignment_epoch = group->streams->base.epoch, .assignment_timestamp = wall_ms};

    groups_put(g, group, &GROUP_RECORD(streams_group_target_assignment_metadata, 0, &key, &value));
}

void streams_put_tombstones(struct groups *g, struct group *group)
{
    const struct streams_group_target_assignment_metadata_key target = {.group_id = group->id};
    const struct streams_group_metadata_key epoch = {.group_id = group->id};

    ASSERT(list_empty(&group->streams->base.members));
    groups_put(g, group, &GROUP_RECORD(streams_group_target_assignment_metadata, 0, &target, NULL));
    groups_put(g, group, &GROUP_RECORD(streams_group_metadata, 0, &epoch, NULL));
    streams_put_topology(g, group, NULL);
}

/* ---- members ---- */

streams_profile streams_profile_of(const struct streams_member *m)
{
    return (streams_profile){
        .instance_id = m->base.instance_id,
        .rack_id = m->base.rack_id,
        .client_id = m->base.client_id,
        .client_host = m->base.client_host,
        .rebalance_timeout_ms = m->base.rebalance_timeout_ms,
        .topology_epoch = m->topology_epoch,
        .process_id = m->base.named ? m->process_id : BYTES(""),
        .user_endpoint = m->endpoint.host.at == NULL ? NULL : &m->endpoint,
        .client_tags = m->tags,
    };
}

void streams_put_member(struct groups *g, struct group *group, struct bytes id,
                        const streams_profile *p)
{
    const struct streams_group_member_metadata_key key = {.group_id = group->id, .member_id = id};

    groups_put(g, group, &GROUP_RECORD(streams_group_member_metadata, 0, &key, p));
}

void streams_put_target(struct groups *g, const struct epoch_member *m, struct group_parts target)
{
    const struct streams_topology *t = m->group->streams->topology;
    struct arena *a = &g->base.scratch;
    const struct streams_group_target_assignment_member_key key = {.group_id = m->group->id,
                                                                   .member_id = m->id};
    const struct streams_group_target_assignment_member_value value = {
        .active_tasks = target_ids(a, task_lists_of(a, t, target, TASK_ACTIVE)),
        .standby_tasks = target_ids(a, task_lists_of(a, t, target, TASK_STANDBY)),
        .warmup_tasks = target_ids(a, task_lists_of(a, t, target, TASK_WARMUP)),
    };

    groups_put(g, m->group, &GROUP_RECORD(streams_group_target_assignment_member, 0, &key, &value));
}

static struct streams_group_current_member_assignment_value_task_ids
current_of(struct arena *a, const struct streams_topology *t, struct group_parts parts,
           enum task_role role)
{
    struct task_lists lists = task_lists_of(a, t, parts, role);
    struct streams_group_current_member_assignment_value_task_ids ids = current_ids(a, lists);

    for (int32_t i = 0; role == TASK_ACTIVE && i < ids.len && i < lists.len; i++) {
        ids.at[i].assignment_epochs = lists.at[i].epochs;
    }
    return ids;
}

void streams_put_current(struct groups *g, struct epoch_member *m, const struct epoch_current *c)
{
    const struct streams_topology *t = m->group->streams->topology;
    struct arena *a = &g->base.scratch;
    const struct streams_group_current_member_assignment_key key = {.group_id = m->group->id,
                                                                    .member_id = m->id};
    const struct streams_group_current_member_assignment_value value = {
        .member_epoch = c->epoch,
        .previous_member_epoch = c->previous_epoch,
        .state = (int8_t)(STREAMS_RECORD_STATE_FIRST + c->state),
        .active_tasks = current_of(a, t, c->assigned, TASK_ACTIVE),
        .standby_tasks = current_of(a, t, c->assigned, TASK_STANDBY),
        .warmup_tasks = current_of(a, t, c->assigned, TASK_WARMUP),
        .active_tasks_pending_revocation = current_of(a, t, c->revoking, TASK_ACTIVE),
        .standby_tasks_pending_revocation = current_of(a, t, c->revoking, TASK_STANDBY),
        .warmup_tasks_pending_revocation = current_of(a, t, c->revoking, TASK_WARMUP),
    };

    groups_put(g, m->group,
               &GROUP_RECORD(streams_group_current_member_assignment, 0, &key, &value));
}

void streams_put_member_tombstones(struct groups *g, const struct epoch_member *m)
{
    struct group *group = m->group;
    const struct streams_group_current_member_assignment_key current = {.group_id = group->id,
                                                                        .member_id = m->id};
    const struct streams_group_target_assignment_member_key target = {.group_id = group->id,
                                                                      .member_id = m->id};

    groups_put(g, group, &GROUP_RECORD(streams_group_current_member_assignment, 0, &current, NULL));
    groups_put(g, group, &GROUP_RECORD(streams_group_target_assignment_member, 0, &target, NULL));
    streams_put_member(g, group, m->id, NULL);
}
