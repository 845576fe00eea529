/* broker/links/local_group.c: compares what was read for one group with its positions on this cluster.
 *
 * A group without a valid offset starts where its reset policy says, which by default skips all records. So while its offsets wait for
 * their output, it gets the first offset of the mirror.
 */
#include "broker/links/sync_group.h"

#include "schema/apis.h"

static int64_t first_offset(const struct group_sync *g, const struct group_position *p)
{
    const struct link_topic *topic = group_sync_topic(g, p);

    if (topic == NULL || topic->local_starts == NULL) {
        return -1;
    }
    /* If the start is unknown, 0 will do for a consumer group, because a failover moves it to the log start. */
    return MIN(MAX(topic->local_starts[p->partition], g->group->is_share ? -1 : 0), p->offset);
}

static void begin_comparison(struct group_sync *g)
{
    g->reads_mirror = false;
    for (int32_t i = 0; i < g->group->read.len; i++) {
        struct group_position *p = &g->group->read.at[i];

        p->local = -1;
        p->interim = first_offset(g, p);
    }
}

static void note_position(struct group_sync *g, struct uuid topic_id, int32_t partition,
                          int64_t offset, enum kafka_error error)
{
    const struct image_topic *topic = image_topic_by_id(g->step.context->image, topic_id);
    struct group_position *p = group_positions_find(g->group->read, topic_id, partition);

    g->reads_mirror |= topic != NULL && step_find_mirror(g->step.context, topic->name) != NULL;
    if (p == NULL) {
        return;
    }
    p->local = error == KAFKA_NONE ? offset : -1;
    if (p->local - p->finished > p->offset) { /* a reset on the source */
        p->interim = p->offset;
    } else if (error != KAFKA_NONE || offset >= (g->group->is_share ? 0 : p->interim)) {
        p->interim = -1;
    }
}

static void end_comparison(struct group_sync *g, enum kafka_error error)
{
    const bool is_foreign = g->group->read.len == 0 && error == KAFKA_GROUP_AUTHORIZATION_FAILED;

    if (error == KAFKA_NONE || error == KAFKA_GROUP_ID_NOT_FOUND || is_foreign) {
        g->compared(&g->step.task);
    } else {
        group_sync_end_locally(g, error);
    }
}

static void offsets_fetched(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct offset_fetch_response_group *local = g->fetched.groups.at;
    const enum kafka_error error =
        g->fetched.groups.len == 1 ? local->error_code : KAFKA_UNKNOWN_SERVER_ERROR;

    for (int32_t i = 0; error == KAFKA_NONE && i < local->topics.len; i++) {
        for (int32_t k = 0; k < local->topics.at[i].partitions.len; k++) {
            const struct offset_fetch_response_group_partition *p =
                &local->topics.at[i].partitions.at[k];

            note_position(g, local->topics.at[i].topic_id, p->partition_index, p->committed_offset,
                          p->error_code);
        }
    }
    end_comparison(g, error);
}

static void shares_described(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct describe_share_group_offsets_response_group *local = g->local.groups.at;
    const enum kafka_error error =
        g->local.groups.len == 1 ? local->error_code : KAFKA_UNKNOWN_SERVER_ERROR;

    for (int32_t i = 0; error == KAFKA_NONE && i < local->topics.len; i++) {
        for (int32_t k = 0; k < local->topics.at[i].partitions.len; k++) {
            const struct describe_share_group_offsets_response_partition *p =
                &local->topics.at[i].partitions.at[k];

            note_position(g, local->topics.at[i].topic_id, p->partition_index, p->start_offset,
                          p->error_code);
        }
    }
    end_comparison(g, error);
}

static void ask_positions(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    begin_comparison(g);
    if (g->group->is_share) {
        group_sync_plan_describe(g);
        group_sync_ask_coordinator(g,
                                   (struct task_call){.api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                                      .in = &g->describe,
                                                      .out = &g->local},
                                   shares_described);
        return;
    }
    offset_fetch_request_init(&g->fetch);
    g->fetched_group = (struct offset_fetch_request_group){
        .group_id = g->group->id, .member_epoch = -1, .topics.len = -1};
    g->fetch.groups = (struct offset_fetch_request_groups){&g->fetched_group, 1};
    group_sync_ask_coordinator(
        g, (struct task_call){.api = API_OFFSET_FETCH, .in = &g->fetch, .out = &g->fetched},
        offsets_fetched);
}

void group_sync_compare(struct group_sync *g, task_step *next)
{
    arena_reset(g->step.task.arena);
    g->compared = next;
    g->send = ask_positions;
    task_sleep(&g->step.task, 0, ask_positions);
}
