/* broker/links/sync_group.c: reads a group's offsets on the source, and writes them as the link's owner.
 *
 * The requests carry weir_copied, so that the coordinator itself applies the rules of the header: this broker's image may be old, and a
 * request may be late. Leader epochs are not copied, because a consumer waits for ever if its epoch is above the partition's.
 */
#include "broker/links/sync_group.h"

#include "broker/controller/auto_create.h"
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "schema/apis.h"

enum {
    RETRY_US = 100 * US_PER_MS,
    FETCH_STABLE_FROM = 7,
    FETCH_GROUPS_FROM = 8,
    FETCH_NAMES_UNTIL = 9,
};

static struct group_sync *group_of(struct task *t)
{
    return CONTAINER_OF(t, struct group_sync, step.task);
}

static void end(struct task *t)
{
    step_task_of(t)->failed(t);
}

/* Even a missing right fails the step, because no offset can be copied after a promotion. */
static void fail_group(struct group_sync *g, const char *verb, const char *where,
                       enum kafka_error error)
{
    const struct kafka_error_info *info = kafka_error_info(error);

    task_fail(&g->step.task, "Cannot %s the offsets of group %.*s on %s: %s (%s)%s", verb,
              SOURCE_TEXT(g->group.id), where, info->text, info->name,
              info->retriable ? "" : " Correct that, or leave the group out with --groups.");
}

static void report_source(struct group_sync *g, enum kafka_error error)
{
    if (error != KAFKA_NONE && error != KAFKA_GROUP_ID_NOT_FOUND) {
        fail_group(g, "read", "the source", error);
    }
}

static bool is_coordinator_error(enum kafka_error error)
{
    return error == KAFKA_NOT_COORDINATOR || error == KAFKA_COORDINATOR_NOT_AVAILABLE ||
           error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS || error == KAFKA_UNKNOWN_TOPIC_ID ||
           error ==
               KAFKA_UNKNOWN_TOPIC_OR_PARTITION; /* the coordinator's image lacks a new mirror */
}

static bool means_active(enum kafka_error error)
{
    return error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_NON_EMPTY_GROUP ||
           error == KAFKA_REBALANCE_IN_PROGRESS || error == KAFKA_STALE_MEMBER_EPOCH;
}

static void end_locally(struct group_sync *g, enum kafka_error error)
{
    struct step_context *context = g->step.context;

    if (is_coordinator_error(error) && context->core->now_us < g->retry_until_us) {
        task_sleep(&g->step.task, RETRY_US, g->send);
        return;
    }
    if (means_active(error)) {
        step_note(context, "Group %.*s has members on this cluster, so its offsets are not copied.",
                  SOURCE_TEXT(g->group.id));
    } else if (error == KAFKA_OFFSET_OUT_OF_RANGE) {
        step_note(context,
                  "Group %.*s is further ahead on this cluster than on the source, and keeps "
                  "that position. Delete the group here to follow the source again.",
                  SOURCE_TEXT(g->group.id));
    } else if (error == KAFKA_GROUP_ID_NOT_FOUND) {
        step_note(context, "Group %.*s is not copied, because it has another type on this cluster.",
                  SOURCE_TEXT(g->group.id));
    } else if (error != KAFKA_NONE && error != KAFKA_POLICY_VIOLATION) {
        fail_group(g, "store", "this cluster", error);
    }
    end(&g->step.task);
}

/* Returns the more important of two errors for one group. POLICY_VIOLATION only says that a topic was promoted meanwhile. */
static enum kafka_error worse(enum kafka_error a, enum kafka_error b)
{
    bool is_harmless =
        a == KAFKA_NONE || a == KAFKA_POLICY_VIOLATION ||
        (a == KAFKA_OFFSET_OUT_OF_RANGE && b != KAFKA_NONE && b != KAFKA_POLICY_VIOLATION);

    return is_harmless || kafka_error_info(b)->retriable ? b : a;
}

static void ask_coordinator(struct group_sync *g, struct task_call how, task_step *next)
{
    struct core *c = g->step.context->core;
    const struct image_topic *topic = image_topic_by_name(c->image, OFFSETS_TOPIC);
    int32_t node = -1;

    if (topic == NULL) {
        internal_topic_create(c, OFFSETS_TOPIC);
    } else {
        how.to = task_leader(topic->id, group_partition_of(g->group.id, topic->partition_count));
        node = leader_of(topic, how.to.partition).broker;
    }
    if (node < 0) {
        end_locally(g, KAFKA_COORDINATOR_NOT_AVAILABLE);
    } else {
        task_call(&g->step.task, how, next);
    }
}

struct source_offset {
    int32_t partition;
    int64_t offset;
    enum kafka_error error;
};

/* Returns the offset to store, or -1 for none. */
static int64_t offset_to_store(struct group_sync *g, const struct link_topic *topic,
                               struct source_offset from)
{
    const struct step_context *context = g->step.context;

    if (from.error != KAFKA_NONE) {
        report_source(g, from.error);
        return -1;
    }
    if (from.offset < 0 || from.partition < 0 || context->is_dry_run) {
        return MAX(from.partition < 0 ? -1 : from.offset, -1);
    }
    bool exists = topic->local != NULL && from.partition < topic->local->partition_count;
    if (exists && topic->local_ends[from.partition] >= 0) {
        return MIN(from.offset, topic->local_ends[from.partition]);
    }
    if (exists && context->is_final) {
        task_fail(&g->step.task, "The end of partition %d of topic %.*s is unknown.",
                  from.partition, BYTES_ARG(topic->name));
    }
    g->lacks_end |= exists;
    return -1;
}

/* Continues with g->send if the group has offsets to store. */
static void store(struct group_sync *g, bool has_offsets, task_step *send)
{
    g->step.context->count += has_offsets;
    g->send = send;
    if (g->lacks_end) {
        step_note(g->step.context,
                  "Some offsets of group %.*s wait until their mirror partitions have a leader.",
                  SOURCE_TEXT(g->group.id));
    }
    if (has_offsets && g->group.has_members && g->step.context->is_final) {
        step_note(g->step.context,
                  "Group %.*s still had members on the source at the promotion. What they "
                  "process from now on is delivered here again.",
                  SOURCE_TEXT(g->group.id));
    }
    if (g->step.task.arena->exhausted) {
        task_fail(&g->step.task, "Group %.*s has too many offsets.", SOURCE_TEXT(g->group.id));
    }
    (has_offsets && !g->step.context->is_dry_run ? send : end)(&g->step.task);
}

static task_step fetched, commit, committed, compared, described_on_source, describe_locally,
    described_locally, altered;

/* A transaction's offsets appear after its records. Before a promotion the step waits for them, or the group would process those records twice. */
static void prepare_fetch(struct outbound_call *source)
{
    struct group_sync *g = CONTAINER_OF(source, struct group_sync, step.source);

    offset_fetch_request_init(&g->fetch);
    g->fetch.require_stable = g->step.context->is_final;
    if (source->version < FETCH_GROUPS_FROM) {
        g->fetch.group_id = g->group.id;
        g->fetch.topics.len = -1;
    } else {
        g->fetched_group = (struct offset_fetch_request_group){
            .group_id = g->group.id, .member_epoch = -1, .topics.len = -1};
        g->fetch.groups = (struct offset_fetch_request_groups){&g->fetched_group, 1};
    }
}

void group_sync_start(struct group_sync *g)
{
    arena_reset(g->step.task.arena);
    g->lacks_end = false;
    if (!g->group.is_share) {
        step_call_source(&g->step.task, g->group.coordinator,
                         (struct outbound_call){.api = API_OFFSET_FETCH,
                                                .version_min = FETCH_STABLE_FROM,
                                                .version_max = FETCH_NAMES_UNTIL,
                                                .in = &g->fetch,
                                                .prepare = prepare_fetch,
                                                .out = &g->fetched},
                         fetched);
        return;
    }
    describe_share_group_offsets_request_init(&g->describe);
    g->describe.weir_records_max = 0; /* makes the response include weir_scheduled */
    g->described_group = (struct describe_share_group_offsets_request_group){
        .group_id = g->group.id, .topics.len = -1};
    g->describe.groups =
        (struct describe_share_group_offsets_request_groups){&g->described_group, 1};
    step_call_source(&g->step.task, g->group.coordinator,
                     (struct outbound_call){.api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                            .in = &g->describe,
                                            .out = &g->source},
                     described_on_source);
}

/* ---- consumer groups ---- */

/* Makes a response of version 7 look like one of version 8. */
static void regroup(struct group_sync *g)
{
    struct arena *arena = g->step.task.arena;
    const struct offset_fetch_response_topics old = g->fetched.topics;

    g->fetched.groups = offset_fetch_response_groups_new(arena, 1);
    if (g->fetched.groups.len == 0) {
        return;
    }
    struct offset_fetch_response_group *group = g->fetched.groups.at;
    group->error_code = g->fetched.error_code;
    group->topics = offset_fetch_response_group_topics_new(arena, old.len);
    for (int32_t i = 0; i < group->topics.len; i++) {
        struct offset_fetch_response_group_topic *to = &group->topics.at[i];

        to->name = old.at[i].name;
        to->partitions =
            offset_fetch_response_group_partitions_new(arena, old.at[i].partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            const struct offset_fetch_response_partition *p = &old.at[i].partitions.at[k];

            to->partitions.at[k].partition_index = p->partition_index;
            to->partitions.at[k].committed_offset = p->committed_offset;
            to->partitions.at[k].metadata = p->metadata;
            to->partitions.at[k].error_code = p->error_code;
        }
    }
}

static void plan_commit(struct group_sync *g, const struct offset_fetch_response_group_topic *from,
                        struct offset_commit_request_topic *to)
{
    const struct link_topic *topic = step_find_mirror(g->step.context, from->name);

    to->partitions = offset_commit_request_partitions_new(g->step.task.arena,
                                                          topic == NULL ? 0 : from->partitions.len);
    int32_t room = to->partitions.len;
    to->partitions.len = 0;
    for (int32_t i = 0; topic != NULL && i < room; i++) {
        const struct offset_fetch_response_group_partition *p = &from->partitions.at[i];
        struct offset_commit_request_partition *out = &to->partitions.at[to->partitions.len];

        to->name = topic->name;
        to->topic_id = topic->local == NULL ? (struct uuid){0} : topic->local->id;
        out->partition_index = p->partition_index;
        out->committed_metadata = p->metadata;
        out->committed_offset = offset_to_store(
            g, topic,
            (struct source_offset){p->partition_index, p->committed_offset, p->error_code});
        to->partitions.len += out->committed_offset >= 0;
    }
}

static void fetched(struct task *t)
{
    struct group_sync *g = group_of(t);

    if (step_task_of(t)->source.version < FETCH_GROUPS_FROM && !step_was_unsupported(t)) {
        regroup(g);
    }
    if (g->fetched.groups.len != 1) {
        task_fail(t, "The source sent no offsets for group %.*s.", SOURCE_TEXT(g->group.id));
        end(t);
        return;
    }
    const struct offset_fetch_response_group *from = g->fetched.groups.at;
    struct offset_commit_request_topics *topics = &g->commit.topics;

    report_source(g, from->error_code);
    offset_commit_request_init(&g->commit);
    g->commit.group_id = g->group.id;
    g->commit.weir_copied = true;
    *topics = offset_commit_request_topics_new(
        t->arena, from->error_code == KAFKA_NONE ? from->topics.len : 0);
    int32_t room = topics->len;
    topics->len = 0;
    for (int32_t i = 0; i < room; i++) {
        plan_commit(g, &from->topics.at[i], &topics->at[topics->len]);
        topics->len += topics->at[topics->len].partitions.len > 0;
    }
    store(g, topics->len > 0, commit);
}

static void commit(struct task *t)
{
    struct group_sync *g = group_of(t);

    ask_coordinator(
        g, (struct task_call){.api = API_OFFSET_COMMIT, .in = &g->commit, .out = &g->committed},
        committed);
}

/* An active group's offsets cannot be stored, so a promotion waits unless it has them already. Its members may read other topics, or be
 * left over from a crash. */
static void compare(struct group_sync *g)
{
    const struct offset_commit_request_topics wanted = g->commit.topics;
    struct offset_fetch_request_group_topics topics =
        offset_fetch_request_group_topics_new(g->step.task.arena, wanted.len);

    for (int32_t i = 0; i < topics.len; i++) {
        struct int32_array indexes =
            int32_array_new(g->step.task.arena, wanted.at[i].partitions.len);

        for (int32_t k = 0; k < indexes.len; k++) {
            indexes.at[k] = wanted.at[i].partitions.at[k].partition_index;
        }
        topics.at[i].topic_id = wanted.at[i].topic_id;
        topics.at[i].partition_indexes = indexes;
    }
    g->fetched_group = (struct offset_fetch_request_group){
        .group_id = g->group.id, .member_epoch = -1, .topics = topics};
    offset_fetch_request_init(&g->fetch);
    g->fetch.groups = (struct offset_fetch_request_groups){&g->fetched_group, 1};
    ask_coordinator(
        g, (struct task_call){.api = API_OFFSET_FETCH, .in = &g->fetch, .out = &g->fetched},
        compared);
}

static void committed(struct task *t)
{
    struct group_sync *g = group_of(t);
    enum kafka_error error = KAFKA_NONE;

    for (int32_t i = 0; i < g->committed.topics.len; i++) {
        for (int32_t k = 0; k < g->committed.topics.at[i].partitions.len; k++) {
            error = worse(error, g->committed.topics.at[i].partitions.at[k].error_code);
        }
    }
    if (context_of(t)->is_final && means_active(error)) {
        compare(g);
    } else {
        end_locally(g, error);
    }
}

/* `local` answers a request for exactly the partitions of `wanted`. */
static bool is_behind(const struct offset_commit_request_topic *wanted,
                      const struct offset_fetch_response_group_topic *local)
{
    bool behind = local->partitions.len != wanted->partitions.len;

    for (int32_t i = 0; !behind && i < local->partitions.len; i++) {
        behind =
            local->partitions.at[i].committed_offset < wanted->partitions.at[i].committed_offset;
    }
    return behind;
}

static void compared(struct task *t)
{
    struct group_sync *g = group_of(t);
    const struct offset_commit_request_topics wanted = g->commit.topics;
    bool behind = g->fetched.groups.len != 1 || g->fetched.groups.at[0].topics.len != wanted.len;

    for (int32_t i = 0; !behind && i < wanted.len; i++) {
        behind = is_behind(&wanted.at[i], &g->fetched.groups.at[0].topics.at[i]);
    }
    if (behind) {
        task_fail(
            t,
            "Group %.*s has members on this cluster, and is behind its offsets on the source. "
            "Stop these members, or let them catch up.",
            SOURCE_TEXT(g->group.id));
    }
    end_locally(g, KAFKA_NON_EMPTY_GROUP);
}

/* ---- share groups: setting a start offset discards all later state, so only offsets that differ are set ---- */

/* Kafka reports the start offset from before a group's last acknowledgement, but its lag is exact. The mirror's end was read before that
 * lag, so without lag the group has finished all that the mirror had. Weir's lag leaves out delayed records, and its start is exact. */
static int64_t share_start(struct group_sync *g, const struct link_topic *topic,
                           const struct describe_share_group_offsets_response_partition *p)
{
    const int64_t start = offset_to_store(
        g, topic, (struct source_offset){p->partition_index, p->start_offset, p->error_code});

    if (start < 0 || p->lag < 0 || g->step.context->is_dry_run) {
        return start;
    }
    const int64_t end = topic->local_ends[p->partition_index];

    if (p->lag == 0 && p->weir_scheduled < 0) {
        return end;
    }
    const int64_t finished = MAX(MAX(end - start - p->lag, 0) - MAX(p->weir_scheduled, 0), 0);

    g->acknowledged += MIN(finished, INT64_MAX - g->acknowledged);
    return start;
}

static void plan_share_topic(struct group_sync *g,
                             const struct describe_share_group_offsets_response_topic *from,
                             struct alter_share_group_offsets_request_topic *to)
{
    const struct link_topic *topic = step_find_mirror(g->step.context, from->topic_name);

    to->topic_name = from->topic_name;
    to->partitions = alter_share_group_offsets_request_partitions_new(
        g->step.task.arena, topic == NULL ? 0 : from->partitions.len);
    int32_t room = to->partitions.len;
    to->partitions.len = 0;
    for (int32_t i = 0; topic != NULL && i < room; i++) {
        const struct describe_share_group_offsets_response_partition *p = &from->partitions.at[i];
        struct alter_share_group_offsets_request_partition *out =
            &to->partitions.at[to->partitions.len];

        out->partition_index = p->partition_index;
        out->start_offset = share_start(g, topic, p);
        to->partitions.len += out->start_offset >= 0;
    }
}

/* Fills g->alter with all of the source's offsets. */
static void plan_shares(struct group_sync *g)
{
    const struct describe_share_group_offsets_response_group *from = g->source.groups.at;
    struct alter_share_group_offsets_request_topics *topics = &g->alter.topics;

    alter_share_group_offsets_request_init(&g->alter);
    g->alter.group_id = g->group.id;
    g->alter.weir_copied = true;
    g->acknowledged = 0;
    *topics = alter_share_group_offsets_request_topics_new(g->step.task.arena, from->topics.len);
    int32_t room = topics->len;
    topics->len = 0;
    for (int32_t i = 0; i < room; i++) {
        plan_share_topic(g, &from->topics.at[i], &topics->at[topics->len]);
        topics->len += topics->at[topics->len].partitions.len > 0;
    }
}

static void described_on_source(struct task *t)
{
    struct group_sync *g = group_of(t);
    enum kafka_error error =
        g->source.groups.len == 1 ? g->source.groups.at[0].error_code : KAFKA_UNKNOWN_SERVER_ERROR;

    if (error != KAFKA_NONE) {
        report_source(g, step_was_unsupported(t) ? KAFKA_UNSUPPORTED_VERSION : error);
        end(t);
        return;
    }
    plan_shares(g);
    if (g->acknowledged > 0 && context_of(t)->is_final) {
        step_note(context_of(t),
                  "Share group %.*s was not drained, so up to %" PRId64
                  " records that it has acknowledged are delivered here again.",
                  SOURCE_TEXT(g->group.id), g->acknowledged);
    }
    store(g, g->alter.topics.len > 0, describe_locally);
}

static void describe_locally(struct task *t)
{
    struct group_sync *g = group_of(t);

    plan_shares(g);
    g->describe.weir_records_max = -1;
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
    ask_coordinator(g,
                    (struct task_call){.api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                       .in = &g->describe,
                                       .out = &g->local},
                    described_locally);
}

/* Removes the partitions whose local start offset is not lower. `local` answers a request for exactly the partitions of `to`. */
static enum kafka_error keep_behind(struct alter_share_group_offsets_request_topic *to,
                                    const struct describe_share_group_offsets_response_topic *local,
                                    bool *is_ahead)
{
    enum kafka_error error = KAFKA_NONE;
    int32_t kept = 0;

    for (int32_t i = 0; i < MIN(to->partitions.len, local->partitions.len); i++) {
        const struct describe_share_group_offsets_response_partition *p = &local->partitions.at[i];

        error = worse(error, p->error_code);
        *is_ahead |= p->start_offset > to->partitions.at[i].start_offset;
        if (p->error_code == KAFKA_NONE && p->start_offset < to->partitions.at[i].start_offset) {
            to->partitions.at[kept++] = to->partitions.at[i];
        }
    }
    to->partitions.len = kept;
    return error;
}

static void described_locally(struct task *t)
{
    struct group_sync *g = group_of(t);
    const struct describe_share_group_offsets_response_group *local = g->local.groups.at;
    enum kafka_error error =
        g->local.groups.len == 1 ? local->error_code : KAFKA_UNKNOWN_SERVER_ERROR;
    struct alter_share_group_offsets_request_topics *topics = &g->alter.topics;
    bool is_ahead = false;

    if (error == KAFKA_NONE) {
        int32_t count = MIN(topics->len, local->topics.len);

        topics->len = 0;
        for (int32_t i = 0; i < count; i++) {
            topics->at[topics->len] = topics->at[i];
            error = worse(error,
                          keep_behind(&topics->at[topics->len], &local->topics.at[i], &is_ahead));
            topics->len += topics->at[topics->len].partitions.len > 0;
        }
    }
    if ((error != KAFKA_NONE && error != KAFKA_GROUP_ID_NOT_FOUND) || topics->len == 0) {
        is_ahead = is_ahead &&
                   g->acknowledged == 0; /* otherwise an earlier round may have stored the end */
        end_locally(g, error == KAFKA_NONE && is_ahead ? KAFKA_OFFSET_OUT_OF_RANGE : error);
        return;
    }
    ask_coordinator(g,
                    (struct task_call){
                        .api = API_ALTER_SHARE_GROUP_OFFSETS, .in = &g->alter, .out = &g->altered},
                    altered);
}

static void altered(struct task *t)
{
    struct group_sync *g = group_of(t);
    enum kafka_error error = g->altered.error_code;

    for (int32_t i = 0; i < g->altered.responses.len; i++) {
        for (int32_t k = 0; k < g->altered.responses.at[i].partitions.len; k++) {
            error = worse(error, g->altered.responses.at[i].partitions.at[k].error_code);
        }
    }
    end_locally(g, error);
}
