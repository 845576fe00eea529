/* broker/links/delete_group.c: deletes the copy of a group that the source has deleted.
 *
 * A position that clients have used on this cluster is kept.
 */
#include "broker/links/sync_group.h"

#include "schema/apis.h"

#include <stdlib.h>

static void end_deletion(struct group_sync *g, enum kafka_error error)
{
    if (error == KAFKA_NONE || error == KAFKA_GROUP_ID_NOT_FOUND ||
        group_sync_means_active(error)) {
        g->group->was_copied = false;
    } else if (kafka_error_info(error)->retriable) {
        group_sync_end_locally(g, error);
        return;
    } else {
        step_note(g->step.context,
                  "Group %.*s was deleted on the source, but the link cannot delete it here: %s",
                  SOURCE_TEXT(g->group->id), kafka_error_info(error)->text);
    }
    group_sync_end(&g->step.task);
}

static void deleted(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    end_deletion(g, g->deleted.results.len == 1 ? g->deleted.results.at->error_code
                                                : KAFKA_UNKNOWN_SERVER_ERROR);
}

/* Returns NON_EMPTY_GROUP if the group has a position that is not the link's. */
static enum kafka_error
check_unused(const struct group_sync *g,
             const struct describe_share_group_offsets_response_topic *topic, bool *has_copy)
{
    for (int32_t i = 0; i < topic->partitions.len; i++) {
        const struct describe_share_group_offsets_response_partition *p = &topic->partitions.at[i];
        const bool is_own =
            p->weir_unused || group_sync_own_position(g, topic->topic_id, p) != NULL;

        if (p->error_code != KAFKA_NONE) {
            return p->error_code;
        }
        *has_copy |= is_own;
        if ((p->start_offset >= 0 && !is_own) ||
            step_find_mirror(g->step.context, topic->topic_name) == NULL) {
            return KAFKA_NON_EMPTY_GROUP;
        }
    }
    return KAFKA_NONE;
}

static void deleted_described(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct describe_share_group_offsets_response_group *local = g->local.groups.at;
    const struct delete_groups_request in = {.groups_names = {&g->group->id, 1},
                                             .weir_copied = true};
    enum kafka_error error =
        g->local.groups.len == 1 ? local->error_code : KAFKA_UNKNOWN_SERVER_ERROR;
    bool has_copy = false;

    for (int32_t i = 0; error == KAFKA_NONE && i < local->topics.len; i++) {
        error = check_unused(g, &local->topics.at[i], &has_copy);
    }
    if (error != KAFKA_NONE || !has_copy) {
        end_deletion(g, error);
    } else {
        group_sync_ask_coordinator(
            g, (struct task_call){.api = API_DELETE_GROUPS, .in = &in, .out = &g->deleted},
            deleted);
    }
}

static void describe_deleted(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    group_sync_plan_describe(g);
    group_sync_ask_coordinator(g,
                               (struct task_call){.api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                                  .in = &g->describe,
                                                  .out = &g->local},
                               deleted_described);
}

static void offsets_deleted(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    end_deletion(g, g->imported.results.len == 1 ? g->imported.results.at->error_code
                                                 : KAFKA_UNKNOWN_SERVER_ERROR);
}

static int compare_ids(const void *a, const void *b)
{
    return uuid_compare(*(const struct uuid *)a, *(const struct uuid *)b);
}

/* Importing a group without offsets makes its coordinator delete those that a link has written. */
static void delete_offsets(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct step_context *context = context_of(t);
    struct import_groups_request_group group = {.group_id = g->group->id, .share_epoch = -1};
    struct import_groups_request in = {
        .taken_ms = g->reading->read_ms, .follows = true, .groups = {&group, 1}};

    arena_reset(t->arena);
    in.scope = uuid_array_new(t->arena, context->topic_count);
    for (int32_t i = 0; i < in.scope.len; i++) {
        in.scope.at[i] = context->topics[i].local->id;
    }
    if (in.scope.len > 0) {
        qsort(in.scope.at, (size_t)in.scope.len, sizeof(*in.scope.at), compare_ids);
    }
    group_sync_ask_coordinator(
        g, (struct task_call){.api = API_IMPORT_GROUPS, .in = &in, .out = &g->imported},
        offsets_deleted);
}

void group_sync_delete(struct task *t)
{
    if (group_sync_of(t)->group->is_share) {
        describe_deleted(t);
    } else {
        delete_offsets(t);
    }
}
