/* broker/links/store_share_group.c: writes the start offsets that were read for one share group.
 *
 * Setting a start offset discards all later state, so only offsets that differ are set.
 */
#include "broker/links/sync_group.h"

#include "schema/apis.h"

static task_step described_locally, altered;

/* Fills g->alter with all offsets of g->commit. */
static void plan_shares(struct group_sync *g)
{
    struct arena *arena = g->step.task.arena;

    alter_share_group_offsets_request_init(&g->alter);
    g->alter.group_id = g->group->id;
    g->alter.weir_copied = true;
    g->alter.topics = alter_share_group_offsets_request_topics_new(arena, g->commit.topics.len);
    for (int32_t i = 0; i < g->alter.topics.len; i++) {
        const struct offset_commit_request_topic *from = &g->commit.topics.at[i];
        struct alter_share_group_offsets_request_topic *to = &g->alter.topics.at[i];

        to->topic_name = from->name;
        to->partitions =
            alter_share_group_offsets_request_partitions_new(arena, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = from->partitions.at[k].partition_index;
            to->partitions.at[k].start_offset = from->partitions.at[k].committed_offset;
        }
    }
}

void group_sync_plan_describe(struct group_sync *g)
{
    describe_share_group_offsets_request_init(&g->describe);
    g->describe.weir_records_max = 0; /* makes the response include Weir's fields */
    g->described_group = (struct describe_share_group_offsets_request_group){
        .group_id = g->group->id, .topics.len = -1};
    g->describe.groups =
        (struct describe_share_group_offsets_request_groups){&g->described_group, 1};
}

void group_sync_store_shares(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    plan_shares(g);
    group_sync_plan_describe(g);
    struct describe_share_group_offsets_request_topics *topics = &g->described_group.topics;
    *topics = describe_share_group_offsets_request_topics_new(t->arena, g->alter.topics.len);
    for (int32_t i = 0; i < topics->len; i++) {
        const struct alter_share_group_offsets_request_topic *from = &g->alter.topics.at[i];

        topics->at[i].topic_name = from->topic_name;
        topics->at[i].partitions = int32_array_new(t->arena, from->partitions.len);
        for (int32_t k = 0; k < topics->at[i].partitions.len; k++) {
            topics->at[i].partitions.at[k] = from->partitions.at[k].partition_index;
        }
    }
    group_sync_ask_coordinator(g,
                               (struct task_call){.api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                                  .in = &g->describe,
                                                  .out = &g->local},
                               described_locally);
}

const struct group_position *
group_sync_own_position(const struct group_sync *g, struct uuid topic_id,
                        const struct describe_share_group_offsets_response_partition *local)
{
    const struct group_position *p =
        group_positions_find(g->group->written, topic_id, local->partition_index);

    return p != NULL &&
                   (local->start_offset == p->own_before || local->start_offset == p->own_after)
               ? p
               : NULL;
}

/* Removes the partitions that are neither behind here nor reset on the source. `local` answers a request for exactly the partitions of `to`. */
static enum kafka_error
keep_changed(struct group_sync *g, struct alter_share_group_offsets_request_topic *to,
             const struct describe_share_group_offsets_response_topic *local, bool *is_ahead)
{
    enum kafka_error error = KAFKA_NONE;
    int32_t kept = 0;

    for (int32_t i = 0; i < MIN(to->partitions.len, local->partitions.len); i++) {
        const struct describe_share_group_offsets_response_partition *p = &local->partitions.at[i];
        const struct group_position *own = group_sync_own_position(g, local->topic_id, p);
        struct group_position *read =
            group_positions_find(g->group->read, local->topic_id, p->partition_index);

        error = group_sync_worse(error, p->error_code);
        if (p->error_code != KAFKA_NONE || read == NULL) {
            continue;
        }
        /* A new task knows of no write, and relies on what the partition has stored. */
        const bool is_own = own != NULL || p->weir_unused;
        /* A lower offset alone is no reset, because an earlier round may have stored the end. */
        const bool is_reset =
            read->offset < p->start_offset && (read->offset + read->finished < p->start_offset ||
                                               (own != NULL && read->reported < own->reported));

        *is_ahead |= is_reset && !is_own;
        read->is_stored = p->start_offset >= 0;
        read->own_before = is_own ? p->start_offset : -1;
        read->own_after = to->partitions.at[i].start_offset;
        if (p->start_offset < read->own_after || (is_reset && is_own)) {
            to->partitions.at[kept++] = to->partitions.at[i];
        }
    }
    to->partitions.len = kept;
    return error;
}

/* A partition that is not compared in this round keeps what was known about it. */
static void inherit_positions(const struct source_group *group)
{
    for (int32_t i = 0; i < group->read.len; i++) {
        struct group_position *p = &group->read.at[i];
        const struct group_position *old =
            group_positions_find(group->written, p->topic_id, p->partition);

        p->is_stored = old != NULL && old->is_stored;
        p->own_before = old != NULL ? old->own_before : -1;
        p->own_after = old != NULL ? old->own_after : p->offset;
    }
}

static void described_locally(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct describe_share_group_offsets_response_group *local = g->local.groups.at;
    enum kafka_error error =
        g->local.groups.len == 1 ? local->error_code : KAFKA_UNKNOWN_SERVER_ERROR;
    struct alter_share_group_offsets_request_topics *topics = &g->alter.topics;
    bool is_ahead = false;

    inherit_positions(g->group);
    if (error == KAFKA_NONE) {
        int32_t count = MIN(topics->len, local->topics.len);

        topics->len = 0;
        for (int32_t i = 0; i < count; i++) {
            topics->at[topics->len] = topics->at[i];
            error = group_sync_worse(
                error, keep_changed(g, &topics->at[topics->len], &local->topics.at[i], &is_ahead));
            topics->len += topics->at[topics->len].partitions.len > 0;
        }
    }
    g->group->written = g->group->read;
    if ((error != KAFKA_NONE && error != KAFKA_GROUP_ID_NOT_FOUND) || topics->len == 0) {
        group_sync_end_locally(g,
                               error == KAFKA_NONE && is_ahead ? KAFKA_OFFSET_OUT_OF_RANGE : error);
        return;
    }
    group_sync_ask_coordinator(g,
                               (struct task_call){.api = API_ALTER_SHARE_GROUP_OFFSETS,
                                                  .in = &g->alter,
                                                  .out = &g->altered},
                               altered);
}

static void confirm_written(const struct group_sync *g,
                            const struct alter_share_group_offsets_request_topic *sent)
{
    const struct link_topic *topic = step_find_topic(g->step.context, sent->topic_name);

    for (int32_t i = 0; topic != NULL && i < sent->partitions.len; i++) {
        struct group_position *p = group_positions_find(g->group->written, topic->local->id,
                                                        sent->partitions.at[i].partition_index);

        if (p != NULL) {
            p->own_before = p->own_after = sent->partitions.at[i].start_offset;
            p->is_stored = true;
        }
    }
}

static void altered(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    enum kafka_error error = g->altered.error_code;

    for (int32_t i = 0; i < g->altered.responses.len; i++) {
        for (int32_t k = 0; k < g->altered.responses.at[i].partitions.len; k++) {
            error = group_sync_worse(error, g->altered.responses.at[i].partitions.at[k].error_code);
        }
    }
    for (int32_t i = 0; error == KAFKA_NONE && i < g->alter.topics.len; i++) {
        confirm_written(g, &g->alter.topics.at[i]);
    }
    group_sync_end_locally(g, error);
}
