/* broker/links/sync_offsets.c: lists the source's groups broker by broker, and copies the offsets of many groups at a time.
 *
 * A failure of one group or broker does not keep the others from being copied. The step fails at its end.
 *
 * ListGroups has no error for the groups of an offline partition of __consumer_offsets, so before a promotion the step checks their leaders. If
 * the login may not see that topic, it looks up the coordinators of a sample of the groups that the task has seen,
 * and warns in every round.
 */
#include "broker/links/link_steps.h"

#include "base/mem.h"
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/links/sync_group.h"
#include "protocol/acl.h"
#include "schema/apis.h"
#include "schema/describe_cluster.h"
#include "schema/find_coordinator.h"
#include "schema/list_groups.h"
#include "schema/metadata.h"

enum {
    GROUPS_AT_ONCE = 64,
    GROUP_MEMORY_PART = 32,                 /* each group may use 1/32 of the step's memory */
    COORDINATOR_WAIT_US = 5000 * US_PER_MS, /* for all groups together */
    /* A multiple of the usual partition counts of __consumer_offsets, so that each partition with a group has a sample. */
    SAMPLES = 100,
    METADATA_NO_CREATION_FROM = 4,
    FIND_ONE_KEY_UNTIL = 3,
};

/* Kept from round to round. */
struct seen_groups {
    int64_t count;               /* the number of groups in the last round without a failure */
    bool sees_leaders;           /* the login may describe __consumer_offsets */
    struct buf samples[SAMPLES]; /* ids, by their hash; empty: none */
};

struct offset_sync {
    struct step_task step;
    struct list_groups_request list;
    struct list_groups_response listed;
    struct describe_cluster_request describe;
    struct describe_cluster_response described;
    struct metadata_request_topic offsets_topic;
    struct metadata_request metadata;
    struct metadata_response leaders;
    struct find_coordinator_request find;
    struct find_coordinator_response found;
    int next_sample;
    int32_t next_broker, next_group; /* indexes into context->source_brokers and `listed` */
    int busy;                        /* how many of `groups` are being copied */
    int64_t group_count;
    struct group_sync groups[GROUPS_AT_ONCE];
};

static task_step leaders_described, find_next_sample, sample_found, list_next_broker, listed,
    group_ended, rights_described, finish;

/* Returns NULL if out of memory. */
static struct seen_groups *seen_groups_new(void)
{
    struct seen_groups *seen = mem_zalloc(1, sizeof(*seen));

    for (int i = 0; seen != NULL && i < SAMPLES; i++) {
        buf_init(&seen->samples[i], INT16_MAX);
    }
    return seen;
}

static void seen_groups_free(void *kept)
{
    struct seen_groups *seen = kept;

    for (int i = 0; i < SAMPLES; i++) {
        buf_deinit(&seen->samples[i]);
    }
    mem_free(seen);
}

static void describe_leaders(struct offset_sync *s)
{
    metadata_request_init(&s->metadata);
    s->offsets_topic.name = OFFSETS_TOPIC;
    s->metadata.topics = (struct metadata_request_topics){&s->offsets_topic, 1};
    s->metadata.allow_auto_topic_creation = false;
    step_call_source(&s->step.task, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){.api = API_METADATA,
                                            .version_min = METADATA_NO_CREATION_FROM,
                                            .in = &s->metadata,
                                            .out = &s->leaders},
                     leaders_described);
}

static void start(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct step_context *context = context_of(t);

    s->step.failed = list_next_broker;
    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        step_task_init(&s->groups[i].step, context, group_ended);
        s->groups[i].step.task.arena->bytes_max /= GROUP_MEMORY_PART;
        s->groups[i].retry_until_us = context->core->now_us + COORDINATOR_WAIT_US;
    }
    if (context->kept == NULL && !context->is_dry_run) {
        context->kept = seen_groups_new();
    }
    const struct seen_groups *seen = context->kept;

    if (context->is_final || (seen != NULL && !seen->sees_leaders)) {
        describe_leaders(s);
    } else {
        list_next_broker(t);
    }
}

/* ---- before a promotion: will every coordinator be asked? ---- */

static bool is_listed(const struct step_context *context, int32_t broker)
{
    for (int32_t i = 0; i < context->source_broker_count; i++) {
        if (context->source_brokers[i] == broker) {
            return true;
        }
    }
    return false;
}

static void leaders_described(struct task *t)
{
    const struct offset_sync *s = context_of(t)->state;
    struct step_context *context = context_of(t);
    struct seen_groups *seen = context->kept;
    const bool is_denied = s->leaders.topics.len > 0 &&
                           s->leaders.topics.at[0].error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED;

    if (seen != NULL) {
        seen->sees_leaders = !is_denied;
    }
    if (is_denied) {
        step_note(context,
                  "If a broker of the source is down, a promotion can miss the last offsets of its "
                  "groups. Grant the login Describe on the topic __consumer_offsets.");
    }
    for (int32_t i = 0; context->is_final && i < s->leaders.topics.len; i++) {
        const struct metadata_response_topic *topic = &s->leaders.topics.at[i];

        if (is_denied) {
            find_next_sample(t);
            return;
        }
        if (topic->error_code != KAFKA_NONE &&
            topic->error_code != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            step_error(t, topic->error_code, BYTES_NULL,
                       "Cannot describe __consumer_offsets on the source");
        }
        for (int32_t k = 0; k < topic->partitions.len; k++) {
            if (!is_listed(context_of(t), topic->partitions.at[k].leader_id)) {
                task_fail(t,
                          "Partition %d of __consumer_offsets has no live leader on the source, so "
                          "the last offsets of its groups cannot be read. Start the source's "
                          "brokers that are down.",
                          topic->partitions.at[k].partition_index);
            }
        }
    }
    list_next_broker(t);
}

static void find_next_sample(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    const struct seen_groups *seen = context_of(t)->kept;

    while (seen != NULL && s->next_sample < SAMPLES) {
        const struct bytes id = buf_view(&seen->samples[s->next_sample++]);

        if (id.len > 0) {
            find_coordinator_request_init(&s->find);
            s->find.key = id;
            step_call_source(t, OUTBOUND_ANY_BROKER,
                             (struct outbound_call){.api = API_FIND_COORDINATOR,
                                                    .version_max = FIND_ONE_KEY_UNTIL,
                                                    .in = &s->find,
                                                    .out = &s->found},
                             sample_found);
            return;
        }
    }
    list_next_broker(t);
}

static void sample_found(struct task *t)
{
    const struct offset_sync *s = context_of(t)->state;
    const enum kafka_error error = s->found.error_code;

    if (error == KAFKA_GROUP_AUTHORIZATION_FAILED ||
        (error == KAFKA_NONE && is_listed(context_of(t), s->found.node_id))) {
        find_next_sample(t);
        return;
    }
    task_fail(t,
              "Group %.*s has no live coordinator on the source, so its last offsets cannot be "
              "read. Start the source's brokers that are down.",
              SOURCE_TEXT(s->find.key));
    list_next_broker(t);
}

/* ---- each broker's groups ---- */

/* ListGroups does not say that it has left groups out. */
static void ask_rights(struct offset_sync *s)
{
    s->step.failed = finish;
    describe_cluster_request_init(&s->describe);
    s->describe.include_cluster_authorized_operations = true;
    step_call_source(&s->step.task, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){
                         .api = API_DESCRIBE_CLUSTER, .in = &s->describe, .out = &s->described},
                     rights_described);
}

static void list_next_broker(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    arena_reset(t->arena);
    if (s->next_broker == context_of(t)->source_broker_count) {
        if (task_failure(t) == NULL) {
            ask_rights(s);
        } else {
            finish(t);
        }
        return;
    }
    list_groups_request_init(&s->list);
    step_call_source(
        t, context_of(t)->source_brokers[s->next_broker++],
        (struct outbound_call){.api = API_LIST_GROUPS, .in = &s->list, .out = &s->listed}, listed);
}

static bool has_members(struct bytes state)
{
    return state.len > 0 && !bytes_equal_ignoring_case(state, BYTES("Empty")) &&
           !bytes_equal_ignoring_case(state, BYTES("Dead"));
}

static void keep_sample(struct seen_groups *seen, struct bytes id)
{
    if (seen != NULL) {
        struct buf *sample = &seen->samples[group_partition_of(id, SAMPLES)];

        sample->len = 0;
        (void)buf_add(sample, id); /* without memory, the next round tries again */
    }
}

/* Returns false if the current list has no more groups. */
static bool start_next_group(struct offset_sync *s, struct group_sync *g)
{
    while (s->next_group < s->listed.groups.len) {
        const struct list_groups_response_group *from = &s->listed.groups.at[s->next_group++];

        if (step_wants_group(s->step.context, from->group_id)) {
            g->group = (struct source_group){
                .id = from->group_id,
                .coordinator = s->step.context->source_brokers[s->next_broker - 1],
                .is_share = bytes_equal_ignoring_case(from->group_type, BYTES("share")),
                .has_members = has_members(from->group_state)};
            s->group_count++;
            keep_sample(s->step.context->kept, from->group_id);
            group_sync_start(g);
            return true;
        }
    }
    return false;
}

static void listed(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    if (s->listed.error_code != KAFKA_NONE) {
        step_error(t, s->listed.error_code, BYTES_NULL,
                   "Cannot list the groups of source broker %d",
                   context_of(t)->source_brokers[s->next_broker - 1]);
    }
    s->next_group = 0;
    while (s->busy < GROUPS_AT_ONCE && start_next_group(s, &s->groups[s->busy])) {
        s->busy++;
    }
    if (s->busy == 0) {
        list_next_broker(t);
    }
}

static void group_ended(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    if (task_failure(t) != NULL) {
        task_fail(&s->step.task, "%s", t->failure);
        t->failure[0] = 0;
    }
    if (step_task_of(t)->was_unanswered) { /* each further group could wait for a timeout too */
        s->next_group = s->listed.groups.len;
    }
    if (!start_next_group(s, CONTAINER_OF(t, struct group_sync, step.task)) && --s->busy == 0) {
        list_next_broker(&s->step.task);
    }
}

/* ---- the end ---- */

static void rights_described(struct task *t)
{
    const struct offset_sync *s = context_of(t)->state;
    const int32_t operations = s->described.cluster_authorized_operations;

    if (operations != INT32_MIN && ((uint32_t)operations & acl_bit(ACL_DESCRIBE)) == 0) {
        step_note(context_of(t),
                  "The source hides the groups that the link's user may not describe, so "
                  "their offsets are not copied. Grant it Describe on the source's cluster.");
    }
    finish(t);
}

/* While its coordinator moves, a group may be in no broker's list. So a promotion does not trust a list that has just shrunk. */
static void check_group_count(struct offset_sync *s)
{
    struct step_context *context = s->step.context;
    struct seen_groups *seen = context->kept;

    if (seen != NULL && task_failure(&s->step.task) == NULL) {
        if (context->is_final && s->group_count < seen->count) {
            task_fail(&s->step.task, "The source lists fewer groups than before.");
        }
        seen->count = s->group_count;
    }
}

static void finish(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    check_group_count(s);
    step_finish(t);
}

static void release(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        task_deinit(&s->groups[i].step.task);
    }
}

const struct link_step link_sync_offsets = {.name = "offsets",
                                            .every = 1,
                                            .state_bytes = sizeof(struct offset_sync),
                                            .start = start,
                                            .release = release,
                                            .free = seen_groups_free};
