/* broker/links/read_group.c: reads one group's offsets on the source.
 *
 * A group that no broker lists may only be moving. So it counts as deleted only when its coordinator reports no offsets.
 */
#include "broker/links/sync_group.h"

#include "protocol/offset_fetch_groups.h"
#include "schema/apis.h"

enum { FETCH_STABLE_FROM = 7, FETCH_GROUPS_FROM = 8, FETCH_NAMES_UNTIL = 9 };

static void report_source(struct group_sync *g, enum kafka_error error)
{
    if (error != KAFKA_NONE && error != KAFKA_GROUP_ID_NOT_FOUND) {
        group_sync_fail(g, "read", "the source", error);
    }
}

static void reserve_positions(struct group_sync *g, size_t count)
{
    g->group->read.at = ARENA_ARRAY(&g->reading->arena, struct group_position,
                                    g->step.context->is_dry_run ? 0 : count);
}

/* Returns NULL if there is nothing to store. */
static struct group_position *add_position(struct group_sync *g, const struct link_topic *topic,
                                           struct group_position from, enum kafka_error error)
{
    struct group_positions *read = &g->group->read;

    report_source(g, error);
    if (error != KAFKA_NONE || from.offset < 0 || from.partition < 0) {
        return NULL;
    }
    g->has_offsets = true;
    if (topic->local == NULL || from.partition >= topic->local->partition_count ||
        read->at == NULL) {
        return NULL;
    }
    from.topic_id = topic->local->id;
    from.mirror_epoch = group_sync_mirror_epoch(g, from.topic_id);
    from.metadata =
        from.metadata.len == 0 ? BYTES("") : arena_copy(&g->reading->arena, from.metadata);
    read->at[read->len] = from;
    return &read->at[read->len++];
}

static uint64_t hash_of(struct bytes group, const struct group_position *p)
{
    const int64_t numbers[] = {p->partition, p->mirror_epoch, p->offset};
    uint64_t hash = bytes_hash(p->metadata, bytes_hash(group, 0));

    hash = bytes_hash((struct bytes){p->topic_id.at, sizeof(p->topic_id.at)}, hash);
    return bytes_hash((struct bytes){(const uint8_t *)numbers, sizeof(numbers)}, hash);
}

static void end_reading(struct group_sync *g, int32_t topic_count)
{
    struct task *t = &g->step.task;

    if (t->arena->exhausted) {
        task_fail(t, "Group %.*s has too many offsets.", SOURCE_TEXT(g->group->id));
    }
    for (int32_t i = 0; i < g->group->read.len; i++) {
        g->reading->hash += hash_of(g->group->id, &g->group->read.at[i]);
    }
    group_positions_sort(g->group->read);
    g->group->is_gone = g->group->coordinator < 0 && topic_count <= 0 && task_failure(t) == NULL;
    g->reading->count += g->has_offsets;
    if (g->group->is_share || g->step.context->is_dry_run || task_failure(t) != NULL) {
        group_sync_end(t);
    } else if (g->group->consumers == CONSUMERS_NONE) {
        group_sync_check_stopped(g);
    } else {
        group_sync_check_subscriptions(g);
    }
}

static task_step coordinator_found, fetched, described_on_source;

/* A transaction's offsets appear after its records. Before a promotion the step waits for them, or the group would process those records twice. */
static void prepare_fetch(struct outbound_call *source)
{
    struct group_sync *g = CONTAINER_OF(source, struct group_sync, step.source);

    offset_fetch_request_init(&g->fetch);
    g->fetch.require_stable = g->step.context->is_final;
    if (source->version < FETCH_GROUPS_FROM) {
        g->fetch.group_id = g->group->id;
        g->fetch.topics.len = -1;
    } else {
        g->fetched_group = (struct offset_fetch_request_group){
            .group_id = g->group->id, .member_epoch = -1, .topics.len = -1};
        g->fetch.groups = (struct offset_fetch_request_groups){&g->fetched_group, 1};
    }
}

static void ask_source(struct group_sync *g, int32_t broker)
{
    if (!g->group->is_share) {
        step_call_source(&g->step.task, broker,
                         (struct outbound_call){.api = API_OFFSET_FETCH,
                                                .version_min = FETCH_STABLE_FROM,
                                                .version_max = FETCH_NAMES_UNTIL,
                                                .in = &g->fetch,
                                                .prepare = prepare_fetch,
                                                .out = &g->fetched},
                         fetched);
        return;
    }
    group_sync_plan_describe(g);
    step_call_source(&g->step.task, broker,
                     (struct outbound_call){.api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                            .in = &g->describe,
                                            .out = &g->source},
                     described_on_source);
}

static void checked_locally(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    g->group->is_unchecked = false;
    g->group->was_copied = g->reads_mirror;
    if (g->reads_mirror) {
        group_sync_read(g);
    } else {
        group_sync_end(t);
    }
}

void group_sync_read(struct group_sync *g)
{
    if (g->group->is_unchecked) {
        group_sync_compare(g, checked_locally);
        return;
    }
    arena_reset(g->step.task.arena);
    g->has_offsets = false;
    if (g->group->coordinator >= 0) {
        ask_source(g, g->group->coordinator);
        return;
    }
    find_coordinator_request_init(&g->find);
    g->find.key = g->group->id;
    step_call_source(&g->step.task, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){.api = API_FIND_COORDINATOR,
                                            .version_max = FIND_ONE_KEY_UNTIL,
                                            .in = &g->find,
                                            .out = &g->found},
                     coordinator_found);
}

/* A group without a coordinator stays as it is. Before a promotion, sync_offsets.c checks the coordinators. */
static void coordinator_found(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    if (step_was_unsupported(t) || g->found.error_code != KAFKA_NONE || g->found.node_id < 0) {
        group_sync_end(t);
    } else {
        ask_source(g, g->found.node_id);
    }
}

/* ---- consumer groups ---- */

static void fetched(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    if (step_task_of(t)->source.version < FETCH_GROUPS_FROM && !step_was_unsupported(t)) {
        offset_fetch_regroup(&g->fetched, t->arena);
    }
    if (g->fetched.groups.len != 1) {
        task_fail(t, "The source sent no offsets for group %.*s.", SOURCE_TEXT(g->group->id));
        group_sync_end(t);
        return;
    }
    const struct offset_fetch_response_group *from = g->fetched.groups.at;
    const int32_t topic_count = from->error_code == KAFKA_NONE ? from->topics.len : 0;
    size_t count = 0;

    report_source(g, from->error_code);
    for (int32_t i = 0; i < topic_count; i++) {
        count += step_find_mirror(context_of(t), from->topics.at[i].name) == NULL
                     ? 0
                     : (size_t)from->topics.at[i].partitions.len;
    }
    reserve_positions(g, count);
    for (int32_t i = 0; i < topic_count; i++) {
        const struct link_topic *topic = step_find_mirror(context_of(t), from->topics.at[i].name);

        for (int32_t k = 0; topic != NULL && k < from->topics.at[i].partitions.len; k++) {
            const struct offset_fetch_response_group_partition *p =
                &from->topics.at[i].partitions.at[k];

            (void)add_position(g, topic,
                               (struct group_position){.partition = p->partition_index,
                                                       .offset = p->committed_offset,
                                                       .metadata = p->metadata},
                               p->error_code);
        }
    }
    end_reading(g, topic_count);
}

/* ---- share groups ---- */

/* Kafka reports the start offset from before a group's last acknowledgement, but its lag is exact. The mirror's end was read before that
 * lag, so without lag the group has finished all that the mirror had. Weir's lag leaves out delayed records, and its start is exact. */
static void add_share(struct group_sync *g, const struct link_topic *topic,
                      const struct describe_share_group_offsets_response_partition *p)
{
    struct group_position *to =
        add_position(g, topic,
                     (struct group_position){.partition = p->partition_index,
                                             .offset = p->start_offset,
                                             .reported = p->start_offset},
                     p->error_code);

    if (to == NULL || p->lag < 0) {
        return;
    }
    const int64_t end = MAX(topic->local_ends[to->partition], to->offset);

    if (p->lag == 0 && p->weir_scheduled < 0) {
        to->offset = end;
    } else {
        to->finished = MAX(MAX(end - to->offset - p->lag, 0) - MAX(p->weir_scheduled, 0), 0);
    }
}

static void described_on_source(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct describe_share_group_offsets_response_group *from = g->source.groups.at;
    const enum kafka_error error =
        g->source.groups.len == 1 ? from->error_code : KAFKA_UNKNOWN_SERVER_ERROR;
    const int32_t topic_count = error == KAFKA_NONE ? from->topics.len : 0;
    size_t count = 0;

    report_source(g, step_was_unsupported(t) ? KAFKA_UNSUPPORTED_VERSION : error);
    for (int32_t i = 0; i < topic_count; i++) {
        count += (size_t)from->topics.at[i].partitions.len;
    }
    reserve_positions(g, count);
    for (int32_t i = 0; i < topic_count; i++) {
        const struct link_topic *topic =
            step_find_mirror(context_of(t), from->topics.at[i].topic_name);

        for (int32_t k = 0; topic != NULL && k < from->topics.at[i].partitions.len; k++) {
            add_share(g, topic, &from->topics.at[i].partitions.at[k]);
        }
    }
    end_reading(g, topic_count);
}
