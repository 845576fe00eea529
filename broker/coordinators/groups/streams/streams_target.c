/* broker/coordinators/groups/streams/streams_target.c: follows the group's topics and settings, and computes the target assignment.
 *
 * A change of the metadata only sets a flag. The next heartbeat hashes the topology's topics, and computes a new layout if the hash
 * differs. While the layout is not ready, every member's target is empty.
 */
#include "broker/coordinators/groups/epochs/topics_hash.h"
#include "broker/coordinators/groups/streams/streams_internal.h"

/* Limits for one assignment. Beyond them tasks get fewer standby copies, and some task offsets are ignored. */
enum { STANDBY_COPIES_MAX = 2 * STREAMS_TASKS_MAX, GROUP_TASK_OFFSETS_MAX = 1000000 };

/* ---- the group epoch ---- */

static int64_t topics_hash(struct groups *g, const struct streams_topology *t)
{
    const struct image_topic **topics =
        ARENA_ARRAY(&g->base.scratch, const struct image_topic *, t->topics.len);
    int32_t count = 0;

    if (topics == NULL) {
        groups_break(g);
        return 0;
    }
    for (int32_t i = 0; i < t->topics.len; i++) {
        topics[count] = image_topic_by_name(groups_image(g), t->topics.at[i]);
        count += topics[count] != NULL;
    }
    return group_topics_hash(g, topics, count);
}

bool streams_layout_update(struct groups *g, struct streams_group *sg)
{
    if (g->base.broken || (sg->layout != NULL && !sg->base.topics_changed)) {
        return !g->base.broken;
    }
    int64_t hash = topics_hash(g, sg->topology);
    sg->base.topics_changed = false;
    if (sg->layout == NULL || hash != sg->layout_hash) {
        streams_layout_free(sg->layout);
        sg->layout = NULL;
        sg->layout_hash = hash;
        if (streams_layout_new(sg->topology, streams_topics_of_image(groups_image(g)),
                               &sg->layout) != OK) {
            groups_break(g);
        }
        if (sg->endpoint_count > 0) {
            streams_endpoints_changed(sg);
        }
    }
    return !g->base.broken;
}

void streams_epoch_update(struct groups *g, struct streams_group *sg, struct bytes reason)
{
    if (!streams_layout_update(g, sg)) {
        return;
    }
    const struct streams_inputs now = {
        .topics_hash = sg->layout_hash,
        .validated_epoch =
            sg->layout->status == STREAMS_READY ? sg->topology->value.epoch : STREAMS_NOT_VALIDATED,
        .standby_replicas =
            (int32_t)group_setting(g, sg->base.group, GROUP_CONFIG_STREAMS_NUM_STANDBY_REPLICAS),
    };
    if (reason.at == NULL && (now.topics_hash != sg->inputs.topics_hash ||
                              now.validated_epoch != sg->inputs.validated_epoch)) {
        reason = BYTES("topics changed");
    }
    if (reason.at == NULL && now.standby_replicas != sg->inputs.standby_replicas) {
        reason = BYTES("the number of standby replicas changed");
    }
    if (reason.at != NULL) {
        streams_put_epoch(g, sg->base.group, now, reason);
    }
}

/* ---- the initial delay ---- */

static void initial_delay_over(struct coordinator *c, struct coordinator_timer *t)
{
    epoch_target_update(groups_of(c), &CONTAINER_OF(t, struct streams_group, initial_delay)->base);
}

void streams_initial_delay_start(struct groups *g, struct streams_group *sg)
{
    int64_t ms = group_setting(g, sg->base.group, GROUP_CONFIG_STREAMS_INITIAL_REBALANCE_DELAY_MS);

    if (ms > 0) {
        coordinator_timer_start(&g->base, &sg->initial_delay, ms, initial_delay_over);
    }
}

/* ---- the target ---- */

static struct streams_tasks tasks_of(struct arena *a, struct group_parts parts)
{
    struct streams_task *at = ARENA_ARRAY(a, struct streams_task, parts.len);

    for (int32_t i = 0; at != NULL && i < parts.len; i++) {
        at[i] = task_of(parts.at[i]);
    }
    return (struct streams_tasks){at, at == NULL ? 0 : parts.len};
}

static struct sticky_member assignor_input(struct arena *a, const struct streams_member *m)
{
    struct group_parts active = tasks_in_role(m->base.target, TASK_ACTIVE);
    int32_t *epochs = ARENA_ARRAY(a, int32_t, active.len);

    for (int32_t i = 0; epochs != NULL && i < active.len; i++) {
        const struct group_part *held =
            group_parts_find(m->base.assigned, active.at[i].topic_id, active.at[i].partition);

        epochs[i] = held == NULL ? m->base.home->epoch : held->epoch;
    }
    return (struct sticky_member){
        .member_id = m->base.id,
        .process_id = m->process_id,
        .active = tasks_of(a, active),
        .standby = tasks_of(a, tasks_in_role(m->base.target, TASK_STANDBY)),
        .active_epochs = epochs,
        .offsets = m->offsets.at,
        .offset_count =
            MIN(m->offsets.len, GROUP_TASK_OFFSETS_MAX / (int32_t)m->base.home->members.len),
    };
}

static struct group_parts assignor_output(struct arena *a, const struct sticky_member *m)
{
    int32_t active = m->new_active.len;
    struct group_parts parts = group_parts_new(a, active + m->new_standby.len);

    for (int32_t i = 0; i < parts.len; i++) {
        parts.at[i] = i < active ? task_part(TASK_ACTIVE, m->new_active.at[i])
                                 : task_part(TASK_STANDBY, m->new_standby.at[i - active]);
    }
    return parts;
}

/* Returns an element for each member, in the order of the list. Returns NULL if out of memory. */
static const struct sticky_member *assign(struct arena *a, const struct streams_group *sg)
{
    struct sticky_group input = {
        .topology = sg->topology,
        .task_counts = sg->layout->task_counts,
        .standby_replicas =
            MIN(sg->inputs.standby_replicas, STANDBY_COPIES_MAX / MAX(sg->layout->task_total, 1)),
        .members = ARENA_ARRAY(a, struct sticky_member, sg->base.members.len),
    };

    if (input.members == NULL || sg->layout->status != STREAMS_READY) {
        return input.members;
    }
    list_for_each (&sg->base.members, link) {
        input.members[input.member_count++] =
            assignor_input(a, streams_member_of(epoch_member_of(link)));
    }
    return a->exhausted || sticky_assign(&input, a) != OK ? NULL : input.members;
}

void streams_put_targets(struct groups *g, struct group *group)
{
    struct streams_group *sg = group->streams;

    streams_epoch_update(g, sg, BYTES_NULL); /* a timer may be the first to see a change */
    const struct sticky_member *result = g->base.broken ? NULL : assign(&g->base.scratch, sg);
    if (result == NULL) {
        groups_break(g);
        return;
    }
    list_for_each (&sg->base.members, link) {
        const struct epoch_member *m = epoch_member_of(link);
        struct group_parts target = assignor_output(&g->base.scratch, result++);

        if (!m->targeted || !group_parts_equal(target, m->target)) {
            streams_put_target(g, m, target);
        }
    }
    streams_put_target_epoch(g, group, groups_wall_ms(g));
}
