/* broker/links/sync_group.c: writes the offsets that were read for one group, as the link's owner.
 *
 * The requests carry weir_copied, so that the coordinator itself applies the rules of the header: this broker's image may be old, and a
 * request may be late. Leader epochs are not copied, because a consumer waits for ever if its epoch is above the partition's.
 */
#include "broker/links/sync_group.h"

#include "broker/controller/auto_create.h"
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "protocol/first_offsets.h"
#include "schema/apis.h"

enum { RETRY_US = 100 * US_PER_MS };

/* Even a missing right fails the step, because no offset can be copied after a promotion. */
void group_sync_fail(struct group_sync *g, const char *verb, const char *where,
                     enum kafka_error error)
{
    const struct kafka_error_info *info = kafka_error_info(error);

    task_fail(&g->step.task, "Cannot %s the offsets of group %.*s on %s: %s (%s)%s", verb,
              SOURCE_TEXT(g->group->id), where, info->text, info->name,
              info->retriable ? "" : " Correct that, or leave the group out with --groups.");
}

int64_t group_sync_mirror_epoch(const struct group_sync *g, struct uuid topic_id)
{
    const struct mirror_record *m = image_mirror(g->step.context->image, topic_id);

    return m == NULL ? -1 : m->epoch;
}

static bool is_coordinator_error(enum kafka_error error)
{
    return error == KAFKA_NOT_COORDINATOR || error == KAFKA_COORDINATOR_NOT_AVAILABLE ||
           error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS || error == KAFKA_UNKNOWN_TOPIC_ID ||
           error ==
               KAFKA_UNKNOWN_TOPIC_OR_PARTITION; /* the coordinator's image lacks a new mirror */
}

bool group_sync_means_active(enum kafka_error error)
{
    return error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_NON_EMPTY_GROUP ||
           error == KAFKA_REBALANCE_IN_PROGRESS || error == KAFKA_STALE_MEMBER_EPOCH;
}

void group_sync_end_locally(struct group_sync *g, enum kafka_error error)
{
    struct step_context *context = g->step.context;

    if (is_coordinator_error(error) && context->core->now_us < g->retry_until_us) {
        task_sleep(&g->step.task, RETRY_US, g->send);
        return;
    }
    if (group_sync_means_active(error)) {
        step_note(context, "Group %.*s has members on this cluster, so its offsets are not copied.",
                  SOURCE_TEXT(g->group->id));
    } else if (error == KAFKA_OFFSET_OUT_OF_RANGE) {
        step_note(context,
                  "Group %.*s is further ahead on this cluster than on the source, and keeps "
                  "that position. Delete the group here to follow the source again.",
                  SOURCE_TEXT(g->group->id));
    } else if (error == KAFKA_GROUP_ID_NOT_FOUND) {
        step_note(context, "Group %.*s is not copied, because it has another type on this cluster.",
                  SOURCE_TEXT(g->group->id));
    } else if (error != KAFKA_NONE && error != KAFKA_POLICY_VIOLATION) {
        group_sync_fail(g, "store", "this cluster", error);
    }
    group_sync_end(&g->step.task);
}

/* POLICY_VIOLATION only says that a topic was promoted meanwhile. */
enum kafka_error group_sync_worse(enum kafka_error a, enum kafka_error b)
{
    bool is_harmless =
        a == KAFKA_NONE || a == KAFKA_POLICY_VIOLATION ||
        (a == KAFKA_OFFSET_OUT_OF_RANGE && b != KAFKA_NONE && b != KAFKA_POLICY_VIOLATION);

    return is_harmless || kafka_error_info(b)->retriable ? b : a;
}

void group_sync_ask_coordinator(struct group_sync *g, struct task_call how, task_step *next)
{
    struct core *c = g->step.context->core;
    const struct image_topic *topic = image_topic_by_name(c->image, OFFSETS_TOPIC);
    int32_t node = -1;

    if (topic == NULL) {
        internal_topic_create(c, OFFSETS_TOPIC);
    } else {
        how.to = task_leader(topic->id, group_partition_of(g->group->id, topic->partition_count));
        node = leader_of(topic, how.to.partition).broker;
    }
    if (node < 0) {
        group_sync_end_locally(g, KAFKA_COORDINATOR_NOT_AVAILABLE);
    } else {
        task_call(&g->step.task, how, next);
    }
}

const struct link_topic *group_sync_topic(const struct group_sync *g,
                                          const struct group_position *p)
{
    const struct image_topic *local = image_topic_by_id(g->step.context->image, p->topic_id);

    return local == NULL || group_sync_mirror_epoch(g, p->topic_id) != p->mirror_epoch
               ? NULL
               : step_find_mirror(g->step.context, local->name);
}

/* True if the position's partition has no leader, and the group may get a first offset there all the same. */
static bool needs_placeholder(const struct group_sync *g, const struct group_position *p)
{
    const struct link_topic *topic = group_sync_topic(g, p);

    return !g->group->is_share && !g->step.context->is_final && topic != NULL &&
           topic->local_starts != NULL && topic->local_starts[p->partition] < 0;
}

/* Returns the offset to store, or -1 for none. */
static int64_t offset_to_store(struct group_sync *g, const struct link_topic *topic,
                               const struct group_position *p)
{
    const int64_t end = topic->local_ends[p->partition];

    if (end < 0 && g->step.context->is_final) {
        task_fail(&g->step.task, "The end of partition %d of topic %.*s is unknown.", p->partition,
                  BYTES_ARG(topic->name));
    }
    g->lacks_end |= end < 0;
    if (end < 0) {
        return needs_placeholder(g, p) && p->local < 0 ? p->interim : -1;
    }
    if (p->is_uncommitted) { /* the start may have moved while the reading was held */
        return topic->local_starts == NULL ? -1 : MIN(topic->local_starts[p->partition], end);
    }
    return MIN(g->is_interim ? p->interim : p->offset, end);
}

/* Fills g->commit with what can be stored, also for a share group. */
static void plan_commit(struct group_sync *g)
{
    const struct group_positions read = g->group->read;
    struct offset_commit_request_topics *topics = &g->commit.topics;
    struct offset_commit_request_partition *out =
        offset_commit_request_partitions_new(g->step.task.arena, read.len).at;
    int32_t topic_count = 0;

    for (int32_t i = 0; i < read.len; i++) {
        topic_count += i == 0 || !uuid_equal(read.at[i].topic_id, read.at[i - 1].topic_id);
    }
    offset_commit_request_init(&g->commit);
    g->commit.group_id = g->group->id;
    g->commit.weir_copied = true;
    topics->at = offset_commit_request_topics_new(g->step.task.arena, topic_count).at;
    for (int32_t i = 0; i < read.len && !g->step.task.arena->exhausted; i++) {
        const struct group_position *p = &read.at[i];
        const struct link_topic *topic = group_sync_topic(g, p);

        if (topic == NULL || (out->committed_offset = offset_to_store(g, topic, p)) < 0) {
            continue;
        }
        if (topics->len == 0 || !uuid_equal(topics->at[topics->len - 1].topic_id, p->topic_id)) {
            topics->at[topics->len++] = (struct offset_commit_request_topic){
                .name = topic->name, .topic_id = p->topic_id, .partitions.at = out};
        }
        if (p->is_uncommitted && !image_allows(g->step.context->image, FEATURE_LEVEL_5)) {
            out->committed_offset = -1; /* see FIRST_OFFSET_UNCOMMITTED */
        }
        out->partition_index = p->partition;
        const bool waits = g->is_interim || topic->local_ends[p->partition] < 0;

        out->committed_metadata = waits && !p->is_uncommitted && p->interim != p->offset
                                      ? FIRST_OFFSET_WAITING
                                      : p->metadata;
        out++;
        topics->at[topics->len - 1].partitions.len++;
    }
}

static task_step commit, committed, compared;

static void store_checked(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const bool is_final = g->step.context->is_final && !g->is_interim;

    arena_reset(g->step.task.arena);
    g->lacks_end = false;
    plan_commit(g);
    const bool has_offsets = g->commit.topics.len > 0;

    if (g->lacks_end) {
        step_note(g->step.context,
                  "Some offsets of group %.*s wait until their mirror partitions have a leader.",
                  SOURCE_TEXT(g->group->id));
    }
    if (has_offsets && g->group->has_members && is_final) {
        step_note(g->step.context,
                  "Group %.*s still had members on the source at the promotion. What they "
                  "process from now on is delivered here again.",
                  SOURCE_TEXT(g->group->id));
    }
    if (g->step.task.arena->exhausted) {
        task_fail(&g->step.task, "Group %.*s has too many offsets.", SOURCE_TEXT(g->group->id));
    }
    g->group->was_copied |= has_offsets;
    g->reading->has_interim |= has_offsets && g->is_interim;
    if (g->group->is_gone && !image_allows(g->step.context->image, FEATURE_LEVEL_7)) {
        step_note(g->step.context,
                  "Group %.*s was deleted on the source, but not here yet: " FEATURE_LEVEL_ADVICE
                  ".",
                  SOURCE_TEXT(g->group->id));
        g->send = group_sync_end;
    } else if (g->group->is_gone) {
        g->send = group_sync_delete;
    } else {
        g->send = g->group->is_share ? group_sync_store_shares : commit;
    }
    task_sleep(&g->step.task, 0, has_offsets || g->group->is_gone ? g->send : group_sync_end);
}

static void store(struct task *t)
{
    group_sync_check_finished(group_sync_of(t), store_checked);
}

void group_sync_store(struct group_sync *g)
{
    g->is_interim = false;
    for (int32_t i = 0; i < g->group->read.len; i++) {
        if (needs_placeholder(g, &g->group->read.at[i])) {
            group_sync_compare(g, store);
            return;
        }
    }
    store(&g->step.task);
}

static void store_compared(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    for (int32_t i = 0; i < g->group->read.len; i++) {
        const struct group_position *p = &g->group->read.at[i];

        g->reading->is_needed |= p->offset > MAX(p->local, p->interim);
    }
    store(t);
}

void group_sync_store_interim(struct group_sync *g)
{
    g->is_interim = true;
    if (g->group->read.len > 0) {
        group_sync_compare(g, store_compared);
    } else {
        store(&g->step.task);
    }
}

/* ---- consumer groups ---- */

static void commit(struct task *t)
{
    struct group_sync *g = group_sync_of(t);

    group_sync_ask_coordinator(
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
        .group_id = g->group->id, .member_epoch = -1, .topics = topics};
    offset_fetch_request_init(&g->fetch);
    g->fetch.groups = (struct offset_fetch_request_groups){&g->fetched_group, 1};
    group_sync_ask_coordinator(
        g, (struct task_call){.api = API_OFFSET_FETCH, .in = &g->fetch, .out = &g->fetched},
        compared);
}

static void committed(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    enum kafka_error error = KAFKA_NONE;

    for (int32_t i = 0; i < g->committed.topics.len; i++) {
        for (int32_t k = 0; k < g->committed.topics.at[i].partitions.len; k++) {
            error = group_sync_worse(error, g->committed.topics.at[i].partitions.at[k].error_code);
        }
    }
    if (context_of(t)->is_final && group_sync_means_active(error)) {
        compare(g);
    } else {
        group_sync_end_locally(g, error);
    }
}

/* `local` answers a request for exactly the partitions of `wanted`. */
static bool is_behind(const struct offset_commit_request_topic *wanted,
                      const struct offset_fetch_response_group_topic *local)
{
    bool behind = local->partitions.len != wanted->partitions.len;

    for (int32_t i = 0; !behind && i < local->partitions.len; i++) {
        behind =
            local->partitions.at[i].committed_offset < wanted->partitions.at[i].committed_offset ||
            bytes_equal(local->partitions.at[i].metadata, FIRST_OFFSET_UNCOMMITTED);
    }
    return behind;
}

static void compared(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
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
            SOURCE_TEXT(g->group->id));
    }
    group_sync_end_locally(g, KAFKA_NON_EMPTY_GROUP);
}
