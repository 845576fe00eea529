/* broker/links/sync_offsets.c: lists the source's groups broker by broker, and copies the offsets of many groups at a time.
 *
 * A failure of one group or broker does not keep the others from being copied. It fails the run at its end.
 *
 * ListGroups has no error for the groups of an offline partition of __consumer_offsets, so the last run first checks their leaders. If
 * the login may not see that topic, it looks up the coordinators of a sample of the groups that the task has seen.
 */
#include "broker/links/link_sync.h"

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
    GROUP_MEMORY_PART = 32,                 /* of the run's ceiling, for each group at a time */
    COORDINATOR_WAIT_US = 5000 * US_PER_MS, /* for a whole run */
    /* A multiple of the usual partition counts of __consumer_offsets, so that each partition with a group has a sample. */
    SAMPLES = 100,
    METADATA_NO_CREATION_FROM = 4,
    FIND_ONE_KEY_UNTIL = 3,
};

/* Kept from run to run. */
struct seen_groups {
    int64_t count;               /* in the last run without a failure */
    struct buf samples[SAMPLES]; /* ids, by their hash; empty: none */
};

struct offset_sync {
    struct sync_call call;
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
    int32_t next_broker, next_group; /* in run->source_brokers and `listed` */
    int busy;
    int64_t group_count;
    struct group_sync groups[GROUPS_AT_ONCE];
};

static void cancel(struct link_run *run)
{
    struct offset_sync *s = run->current;

    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        sync_call_deinit(&s->groups[i].call);
    }
    sync_cancel(run);
}

/* While its coordinator moves, a group may be in no broker's list. So a promotion does not trust a list that has just shrunk. */
static void check_group_count(struct offset_sync *s)
{
    struct link_run *run = s->call.run;
    struct seen_groups *seen = run->kept;

    if (seen != NULL && s->call.failure[0] == 0) {
        if (run->is_final && s->group_count < seen->count) {
            sync_fail(&s->call, "The source lists fewer groups than before.");
        }
        seen->count = s->group_count;
    }
}

static void finish(struct sync_call *call)
{
    struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);

    check_group_count(s);
    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        sync_call_deinit(&s->groups[i].call);
    }
    sync_finish(&s->call);
}

static void rights_described(struct sync_call *call)
{
    const struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);
    const int32_t operations = s->described.cluster_authorized_operations;

    if (operations != INT32_MIN && ((uint32_t)operations & acl_bit(ACL_DESCRIBE)) == 0) {
        link_run_note(call->run,
                      "The source hides the groups that the link's user may not describe, so "
                      "their offsets are not copied. Grant it Describe on the source's cluster.");
    }
    finish(call);
}

/* ListGroups does not say that it has left groups out. */
static void ask_rights(struct offset_sync *s)
{
    s->call.failed = finish;
    describe_cluster_request_init(&s->describe);
    s->describe.include_cluster_authorized_operations = true;
    sync_ask_source(&s->call, OUTBOUND_ANY_BROKER,
                    (struct outbound_call){
                        .api = API_DESCRIBE_CLUSTER, .in = &s->describe, .out = &s->described},
                    rights_described);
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
        (void)buf_add(sample, id); /* without memory, the next run tries again */
    }
}

/* Returns false if the current list has no more groups. */
static bool start_next_group(struct offset_sync *s, struct group_sync *g)
{
    while (s->next_group < s->listed.groups.len) {
        const struct list_groups_response_group *from = &s->listed.groups.at[s->next_group++];

        if (link_run_wants_group(s->call.run, from->group_id)) {
            g->group = (struct source_group){
                .id = from->group_id,
                .coordinator = s->call.run->source_brokers[s->next_broker - 1],
                .is_share = bytes_equal_ignoring_case(from->group_type, BYTES("share")),
                .has_members = has_members(from->group_state)};
            s->group_count++;
            keep_sample(s->call.run->kept, from->group_id);
            group_sync_start(g);
            return true;
        }
    }
    return false;
}

static void list_next_broker(struct sync_call *call);

static void group_ended(struct sync_call *call)
{
    struct offset_sync *s = call->run->current;

    if (call->failure[0] != 0) {
        sync_fail(&s->call, "%s", call->failure);
        call->failure[0] = 0;
    }
    if (call->was_unanswered) { /* each further group could wait for a timeout too */
        s->next_group = s->listed.groups.len;
    }
    if (!start_next_group(s, CONTAINER_OF(call, struct group_sync, call)) && --s->busy == 0) {
        list_next_broker(&s->call);
    }
}

static void listed(struct sync_call *call)
{
    struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);

    if (s->listed.error_code != KAFKA_NONE) {
        sync_report(call, s->listed.error_code, BYTES_NULL,
                    "Cannot list the groups of source broker %d",
                    call->run->source_brokers[s->next_broker - 1]);
    }
    s->next_group = 0;
    while (s->busy < GROUPS_AT_ONCE && start_next_group(s, &s->groups[s->busy])) {
        s->busy++;
    }
    if (s->busy == 0) {
        list_next_broker(call);
    }
}

static void list_next_broker(struct sync_call *call)
{
    struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);

    arena_reset(&call->arena);
    if (s->next_broker == call->run->source_broker_count) {
        if (call->failure[0] == 0) {
            ask_rights(s);
        } else {
            finish(call);
        }
        return;
    }
    list_groups_request_init(&s->list);
    sync_ask_source(
        call, call->run->source_brokers[s->next_broker++],
        (struct outbound_call){.api = API_LIST_GROUPS, .in = &s->list, .out = &s->listed}, listed);
}

/* ---- before the last run: will every coordinator be asked? ---- */

static bool is_listed(const struct link_run *run, int32_t broker)
{
    for (int32_t i = 0; i < run->source_broker_count; i++) {
        if (run->source_brokers[i] == broker) {
            return true;
        }
    }
    return false;
}

static void find_next_sample(struct sync_call *call);

static void sample_found(struct sync_call *call)
{
    const struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);
    const enum kafka_error error = s->found.error_code;

    if (error == KAFKA_GROUP_AUTHORIZATION_FAILED ||
        (error == KAFKA_NONE && is_listed(call->run, s->found.node_id))) {
        find_next_sample(call);
        return;
    }
    sync_fail(call,
              "Group %.*s has no live coordinator on the source, so its last offsets cannot be "
              "read. Start the source's brokers that are down.",
              SYNC_NAME(s->find.key));
    list_next_broker(call);
}

static void find_next_sample(struct sync_call *call)
{
    struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);
    const struct seen_groups *seen = call->run->kept;

    while (seen != NULL && s->next_sample < SAMPLES) {
        const struct bytes id = buf_view(&seen->samples[s->next_sample++]);

        if (id.len > 0) {
            find_coordinator_request_init(&s->find);
            s->find.key = id;
            sync_ask_source(call, OUTBOUND_ANY_BROKER,
                            (struct outbound_call){.api = API_FIND_COORDINATOR,
                                                   .version_max = FIND_ONE_KEY_UNTIL,
                                                   .in = &s->find,
                                                   .out = &s->found},
                            sample_found);
            return;
        }
    }
    list_next_broker(call);
}

static void leaders_described(struct sync_call *call)
{
    const struct offset_sync *s = CONTAINER_OF(call, struct offset_sync, call);

    for (int32_t i = 0; i < s->leaders.topics.len; i++) {
        const struct metadata_response_topic *topic = &s->leaders.topics.at[i];

        if (topic->error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED) {
            find_next_sample(call);
            return;
        }
        if (topic->error_code != KAFKA_NONE &&
            topic->error_code != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            sync_report(call, topic->error_code, BYTES_NULL,
                        "Cannot describe __consumer_offsets on the source");
        }
        for (int32_t k = 0; k < topic->partitions.len; k++) {
            if (!is_listed(call->run, topic->partitions.at[k].leader_id)) {
                sync_fail(call,
                          "Partition %d of __consumer_offsets has no live leader on the source, so "
                          "the last offsets of its groups cannot be read. Start the source's "
                          "brokers that are down.",
                          topic->partitions.at[k].partition_index);
            }
        }
    }
    list_next_broker(call);
}

static void describe_leaders(struct offset_sync *s)
{
    metadata_request_init(&s->metadata);
    s->offsets_topic.name = OFFSETS_TOPIC;
    s->metadata.topics = (struct metadata_request_topics){&s->offsets_topic, 1};
    s->metadata.allow_auto_topic_creation = false;
    sync_ask_source(&s->call, OUTBOUND_ANY_BROKER,
                    (struct outbound_call){.api = API_METADATA,
                                           .version_min = METADATA_NO_CREATION_FROM,
                                           .in = &s->metadata,
                                           .out = &s->leaders},
                    leaders_described);
}

/* ---- the step ---- */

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

static void start(struct link_run *run)
{
    struct offset_sync *s = sync_begin(run, sizeof(*s));

    if (s == NULL) {
        return;
    }
    s->call.failed = list_next_broker;
    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        sync_call_init(&s->groups[i].call, run);
        s->groups[i].call.arena.bytes_max /= GROUP_MEMORY_PART;
        s->groups[i].call.failed = group_ended;
        s->groups[i].retry_until_us = run->core->now_us + COORDINATOR_WAIT_US;
    }
    if (run->kept == NULL && !run->is_dry_run) {
        run->kept = seen_groups_new();
    }
    if (run->is_final) {
        describe_leaders(s);
    } else {
        list_next_broker(&s->call);
    }
}

const struct link_step link_sync_offsets = {
    .name = "offsets", .every = 1, .start = start, .cancel = cancel, .free = seen_groups_free};
