/* broker/links/sync_holds.c: keeps the source's queues from deleting finished records that the link has not copied.
 *
 * The step commits the mirrors' ends to a consumer group on the source. So the hold is durable, appears as lag, and expires with the
 * group's offsets. It sends nothing unless a mirror has weir.queue.delete.finished=true.
 */
#include "broker/links/link_steps.h"

#include "broker/queues/limits/queue_survey.h"
#include "schema/apis.h"
#include "schema/find_coordinator.h"
#include "schema/offset_commit.h"

enum { FIND_ONE_KEY_UNTIL = 3 };

struct hold_sync {
    struct step_task step;
    struct find_coordinator_request find;
    struct find_coordinator_response found;
    struct offset_commit_request commit;
    struct offset_commit_response committed;
};

static void finish(struct task *t, enum kafka_error error)
{
    const struct hold_sync *s = context_of(t)->state;

    if (error != KAFKA_NONE) {
        step_error(t, error, BYTES_NULL,
                   "The source may delete finished jobs before they are copied, because the link "
                   "cannot commit to its group %.*s%s",
                   BYTES_ARG(s->commit.group_id),
                   error == KAFKA_GROUP_AUTHORIZATION_FAILED ? ", which needs Read" : "");
    }
    step_finish(t);
}

static void committed(struct task *t)
{
    const struct hold_sync *s = context_of(t)->state;
    enum kafka_error error = KAFKA_NONE;

    for (int32_t i = 0; i < s->committed.topics.len; i++) {
        for (int32_t k = 0; k < s->committed.topics.at[i].partitions.len; k++) {
            const enum kafka_error e = s->committed.topics.at[i].partitions.at[k].error_code;
            const bool is_deleted =
                e == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || e == KAFKA_UNKNOWN_TOPIC_ID;

            error = e == KAFKA_NONE || is_deleted ? error : e;
        }
    }
    finish(t, error);
}

static void found(struct task *t)
{
    struct hold_sync *s = context_of(t)->state;

    if (s->found.error_code != KAFKA_NONE) {
        finish(t, s->found.error_code);
        return;
    }
    step_call_source(
        t, s->found.node_id,
        (struct outbound_call){.api = API_OFFSET_COMMIT, .in = &s->commit, .out = &s->committed},
        committed);
}

static void add_topic(struct arena *arena, const struct link_topic *topic,
                      struct offset_commit_request_topic *out)
{
    out->name = topic->name;
    out->topic_id = topic->source_id;
    out->partitions = offset_commit_request_partitions_new(arena, topic->local->partition_count);
    for (int32_t i = 0; i < out->partitions.len; i++) {
        out->partitions.at[i].partition_index = i;
        out->partitions.at[i].committed_offset = MAX(topic->local_ends[i], 0);
    }
}

static void start(struct task *t)
{
    struct step_context *context = context_of(t);
    struct hold_sync *s = context->state;
    char id[UUID_DASHED_BYTES + 1];
    const struct bytes text = uuid_dashed_text(context->link->link_id, id);

    offset_commit_request_init(&s->commit);
    s->commit.topics = offset_commit_request_topics_new(t->arena, context->topic_count);
    for (int32_t i = 0; i < s->commit.topics.len && !context->is_dry_run; i++) {
        if (context->topics[i].local->settings.queue.deletes_finished) {
            add_topic(t->arena, &context->topics[i], &s->commit.topics.at[context->count++]);
        }
    }
    if (context->count == 0 || context->is_final) {
        step_finish(t);
        return;
    }
    s->commit.topics.len = (int32_t)context->count;
    s->commit.group_id = arena_format(t->arena, LINK_GROUP_PREFIX "%.*s", BYTES_ARG(text));
    find_coordinator_request_init(&s->find);
    s->find.key = s->commit.group_id;
    step_call_source(t, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){.api = API_FIND_COORDINATOR,
                                            .version_max = FIND_ONE_KEY_UNTIL,
                                            .in = &s->find,
                                            .out = &s->found},
                     found);
}

const struct link_step link_sync_holds = {
    .name = "queue-holds", .every = 1, .state_bytes = sizeof(struct hold_sync), .start = start};
