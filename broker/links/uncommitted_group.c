/* broker/links/uncommitted_group.c: gives a running consumer group the mirror's first offset where it reads without a commit.
 *
 * Otherwise its reset policy could skip records after a failover. Each group protocol has its own request for the topics.
 */
#include "broker/links/sync_group.h"

#include "base/sort.h"
#include "broker/coordinators/groups/consumer/consumer_protocol.h"
#include "protocol/first_offsets.h"
#include "schema/apis.h"

static void check_topic(struct group_sync *g, struct bytes name)
{
    const struct link_topic *t = step_find_mirror(g->step.context, name);
    struct source_group *group = g->group;

    if (t == NULL) {
        return;
    }
    const struct uuid id = t->local->id;
    const int32_t count = group->topics.len;
    const int32_t at = LOWER_BOUND(i, count, uuid_compare(group->topics.at[i], id) < 0);

    if ((at == count || !uuid_equal(group->topics.at[at], id)) &&
        ARRAY_ADD(&g->reading->arena, &group->topics) != NULL) {
        memmove(&group->topics.at[at + 1], &group->topics.at[at],
                (size_t)(count - at) * sizeof(id));
        group->topics.at[at] = id;
    }
}

static void check_topics(struct group_sync *g, struct string_array names)
{
    for (int32_t i = 0; i < names.len; i++) {
        check_topic(g, names.at[i]);
    }
}

/* These three return false if the response does not tell, as during the rebalance of a classic group. */

static bool check_classic(struct group_sync *g)
{
    const struct describe_groups_response *r = &g->members.out.classic;
    bool is_known = r->groups.len == 1 && r->groups.at->error_code == KAFKA_NONE;

    for (int32_t i = 0; is_known && i < r->groups.at->members.len; i++) {
        struct consumer_protocol_subscription subscription;

        is_known = consumer_protocol_take_subscription(g->step.task.arena,
                                                       r->groups.at->members.at[i].member_metadata,
                                                       &subscription) == OK;
        if (is_known) {
            check_topics(g, subscription.topics);
        }
    }
    return is_known;
}

static bool check_consumer(struct group_sync *g)
{
    const struct consumer_group_describe_response *r = &g->members.out.consumer;
    const bool is_known = r->groups.len == 1 && r->groups.at->error_code == KAFKA_NONE;

    for (int32_t i = 0; is_known && i < r->groups.at->members.len; i++) {
        const struct consumer_group_describe_response_member *m = &r->groups.at->members.at[i];

        check_topics(g, m->subscribed_topic_names);
        for (int32_t k = 0; k < m->target_assignment.topic_partitions.len; k++) { /* for patterns */
            check_topic(g, m->target_assignment.topic_partitions.at[k].topic_name);
        }
    }
    return is_known;
}

static bool check_streams(struct group_sync *g)
{
    const struct streams_group_describe_response *r = &g->members.out.streams;
    const bool is_known = r->groups.len == 1 && r->groups.at->error_code == KAFKA_NONE &&
                          r->groups.at->topology != NULL &&
                          r->groups.at->topology->subtopologies.len >= 0;

    for (int32_t i = 0; is_known && i < r->groups.at->topology->subtopologies.len; i++) {
        check_topics(g, r->groups.at->topology->subtopologies.at[i].source_topics);
    }
    return is_known;
}

static void add_first_offsets(struct group_sync *g)
{
    const struct group_positions committed = g->group->read;
    struct group_positions all = committed;
    int32_t capacity = all.len;

    for (int32_t i = 0; i < g->group->topics.len; i++) {
        const struct uuid id = g->group->topics.at[i];
        struct group_position p = {.topic_id = id,
                                   .mirror_epoch = group_sync_mirror_epoch(g, id),
                                   .metadata = FIRST_OFFSET_UNCOMMITTED,
                                   .is_uncommitted = true};
        const struct link_topic *t = group_sync_topic(g, &p);

        for (; t != NULL && t->local_starts != NULL && p.partition < t->local->partition_count;
             p.partition++) {
            if (group_positions_find(committed, id, p.partition) == NULL) {
                p.offset = MAX(t->local_starts[p.partition], 0);
                (void)ARRAY_APPEND(&g->reading->arena, all.at, all.len, capacity, p);
            }
        }
    }
    group_positions_sort(all);
    g->group->read = all;
}

/* The offsets are copied in any case. */
static void described(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const enum source_consumers kind = g->group->consumers;
    const struct source_group before = *g->group;

    memset(&g->group->topics, 0, sizeof(g->group->topics));
    if (t->err == OK && (kind == CONSUMERS_CLASSIC   ? check_classic(g)
                         : kind == CONSUMERS_STREAMS ? check_streams(g)
                                                     : check_consumer(g))) {
        g->group->knows_topics = true;
    } else {
        g->group->topics = before.topics;
    }
    if (!g->step.context->is_final) {
        add_first_offsets(g);
    }
    t->on_error = g->members.on_error;
    if (!g->step.was_unanswered) { /* otherwise the coordinator's other groups are not read */
        t->failure[0] = '\0';
    }
    arena_reset(t->arena);
    group_sync_end(t);
}

static void stopped_compared(struct task *t)
{
    struct group_sync *g = group_sync_of(t);
    const struct offset_fetch_response_group_topics local = g->fetched.groups.at->topics;

    for (int32_t i = 0; i < local.len; i++) {
        const struct image_topic *topic =
            image_topic_by_id(g->step.context->image, local.at[i].topic_id);

        for (int32_t k = 0; topic != NULL && k < local.at[i].partitions.len; k++) {
            if (bytes_equal(local.at[i].partitions.at[k].metadata, FIRST_OFFSET_UNCOMMITTED)) {
                check_topic(g, topic->name);
            }
        }
    }
    add_first_offsets(g);
    group_sync_end(t);
}

void group_sync_check_stopped(struct group_sync *g)
{
    if (g->group->was_copied && !g->group->is_gone && !g->step.context->is_final) {
        group_sync_compare(g, stopped_compared);
    } else {
        group_sync_end(&g->step.task);
    }
}

void group_sync_check_subscriptions(struct group_sync *g)
{
    struct task *t = &g->step.task;
    const struct string_array ids = {&g->group->id, 1};
    struct outbound_call call = {.in = &g->members.in, .out = &g->members.out};

    if (g->group->consumers == CONSUMERS_CLASSIC) {
        call.api = API_DESCRIBE_GROUPS;
        g->members.in.classic = (struct describe_groups_request){.groups = ids};
    } else if (g->group->consumers == CONSUMERS_STREAMS) {
        call.api = API_STREAMS_GROUP_DESCRIBE;
        g->members.in.streams = (struct streams_group_describe_request){.group_ids = ids};
    } else {
        call.api = API_CONSUMER_GROUP_DESCRIBE;
        g->members.in.consumer = (struct consumer_group_describe_request){.group_ids = ids};
    }
    arena_reset(t->arena);
    g->members.on_error = t->on_error;
    t->on_error = NULL;
    step_call_source(t, g->group->coordinator, call, described);
}
