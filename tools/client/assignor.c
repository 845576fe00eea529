/* tools/client/assignor.c: partition assignment for classic consumer groups.
 *
 * WHY      Any member may be elected leader, and a group accepts only members that share an assignor with the others.
 *          These three cover the defaults of the Java client, librdkafka, kafka-go, Sarama and franz-go.
 * FORMAT   Subscriptions and assignments start with a 16-bit version; newer versions only append fields. We write
 *          version 0, which every client reads, and never report owned partitions: we release all before we rejoin.
 */
#include "tools/client/assignor.h"

#include "base/sort.h"

#include <stdlib.h>

enum { VERSION_BYTES = 2, UNASSIGNED = -1 };

struct member {
    const struct join_group_response_member *joined;
    struct consumer_protocol_subscription subscription;
    struct consumer_protocol_assignment assignment;
};

struct assigning {
    struct arena *arena;
    struct member *members; /* sorted */
    int32_t count;
    int32_t *subscribers; /* indexes of the members subscribed to the current topic */
    int64_t dealt;        /* round-robin counter, which continues across topics */
    bool range, cooperative;
};

/* ---- encoding ---- */

static struct bytes encode(struct arena *arena, const struct message_info *info,
                           const void *message)
{
    size_t len = VERSION_BYTES + message_size(info, 0, message);
    uint8_t *at = arena_alloc(arena, len); /* zeroed, so the version prefix is 0 */

    if (at == NULL) {
        return BYTES("");
    }
    struct wire_writer w = wire_writer_of(at + VERSION_BYTES, len - VERSION_BYTES);
    message_write(&w, info, 0, message);
    return (struct bytes){at, len};
}

static enum err decode(struct arena *arena, struct bytes from, const struct message_info *info,
                       void *out)
{
    if (from.len < VERSION_BYTES || wire_load_u16(from.at) > INT16_MAX) {
        return fail(ERR_MALFORMED, "%s has no valid version", info->name);
    }
    struct wire_reader r = wire_reader_of(bytes_slice(from, VERSION_BYTES, from.len));
    return message_read(&r, arena, info, (int16_t)MIN((int16_t)wire_load_u16(from.at), info->last),
                        out);
}

static struct consumer_protocol_subscription subscription_of(struct arena *arena, struct bytes from)
{
    struct consumer_protocol_subscription s;

    if (decode(arena, from, &consumer_protocol_subscription_message, &s) != OK) {
        consumer_protocol_subscription_init(&s);
    }
    return s;
}

enum err assignor_decode(struct arena *arena, struct bytes from,
                         struct consumer_protocol_assignment *out)
{
    consumer_protocol_assignment_init(out);
    return from.len == 0 ? OK : decode(arena, from, &consumer_protocol_assignment_message, out);
}

struct join_group_request_protocols assignor_protocols(struct arena *arena,
                                                       struct string_array topics)
{
    static const char *const names[] = {"range", "roundrobin", "cooperative-sticky"};
    struct join_group_request_protocols out =
        join_group_request_protocols_new(arena, COUNT_OF(names));
    struct consumer_protocol_subscription s;

    consumer_protocol_subscription_init(&s);
    s.topics = topics;
    struct bytes encoded = encode(arena, &consumer_protocol_subscription_message, &s);
    for (size_t i = 0; out.len > 0 && i < COUNT_OF(names); i++) {
        out.at[i].name = bytes_of(names[i]);
        out.at[i].metadata = encoded;
    }
    return out;
}

/* ---- subscriptions ---- */

/* Static members sort by instance id, so that a restart does not change their place. */
static int by_member(const void *a, const void *b)
{
    const struct member *x = a, *y = b;
    int order = bytes_compare(x->joined->group_instance_id, y->joined->group_instance_id);

    return order != 0 ? order : bytes_compare(x->joined->member_id, y->joined->member_id);
}

static struct member *members_of(struct arena *arena, const struct join_group_response *group)
{
    struct member *members =
        group->members.len > 0 ? ARENA_ARRAY(arena, struct member, group->members.len) : NULL;

    if (members == NULL) {
        return NULL;
    }
    for (int32_t i = 0; i < group->members.len; i++) {
        members[i].joined = &group->members.at[i];
        members[i].subscription = subscription_of(arena, group->members.at[i].metadata);
        consumer_protocol_assignment_init(&members[i].assignment);
    }
    qsort(members, (size_t)group->members.len, sizeof(*members), by_member);
    return members;
}

struct string_array assignor_topics(struct arena *arena, const struct join_group_response *group)
{
    const struct member *members = members_of(arena, group);
    int32_t count = 0;

    for (int32_t i = 0; members != NULL && i < group->members.len; i++) {
        count += members[i].subscription.topics.len;
    }
    struct string_array all = string_array_new(arena, count);
    if (members == NULL || all.len == 0) {
        return all;
    }
    count = 0;
    for (int32_t i = 0; i < group->members.len; i++) {
        for (int32_t k = 0; k < members[i].subscription.topics.len; k++) {
            all.at[count++] = members[i].subscription.topics.at[k];
        }
    }
    qsort(all.at, (size_t)count, sizeof(*all.at), sort_compare_bytes);
    all.len = 1;
    for (int32_t i = 1; i < count; i++) {
        if (!bytes_equal(all.at[i], all.at[all.len - 1])) {
            all.at[all.len++] = all.at[i];
        }
    }
    return all;
}

static bool subscribes(const struct member *m, struct bytes topic)
{
    for (int32_t i = 0; i < m->subscription.topics.len; i++) {
        if (bytes_equal(m->subscription.topics.at[i], topic)) {
            return true;
        }
    }
    return false;
}

/* ---- assigning ---- */

/* The first (partitions % subscribers) ranges are one longer than the rest. */
static int32_t range_of(int32_t partition, int32_t partitions, int32_t subscribers)
{
    int32_t size = partitions / subscribers, longer = partitions % subscribers;
    int32_t in_longer = longer * (size + 1);

    return partition < in_longer ? partition / (size + 1)
                                 : longer + (partition - in_longer) / MAX(size, 1);
}

/* Unassigns any partition that `member` still owns but that was assigned to a different member. */
static void withhold_owned(const struct assigning *a, int32_t member, struct bytes topic,
                           struct int32_array *targets)
{
    const struct consumer_protocol_subscription_owned_partitions *owned =
        &a->members[member].subscription.owned_partitions;

    for (int32_t i = 0; i < owned->len; i++) {
        for (int32_t k = 0;
             bytes_equal(owned->at[i].topic, topic) && k < owned->at[i].partitions.len; k++) {
            int32_t p = owned->at[i].partitions.at[k];
            if (p >= 0 && p < targets->len && targets->at[p] != member) {
                targets->at[p] = UNASSIGNED;
            }
        }
    }
}

static void give(struct assigning *a, int32_t member, struct bytes topic,
                 const struct int32_array *targets)
{
    struct consumer_protocol_assignment_assigned_partitions *all =
        &a->members[member].assignment.assigned_partitions;
    int32_t count = 0;

    for (int32_t p = 0; p < targets->len; p++) {
        count += targets->at[p] == member;
    }
    struct int32_array mine = int32_array_new(a->arena, count);
    if (mine.len == 0 || all->at == NULL) {
        return;
    }
    count = 0;
    for (int32_t p = 0; p < targets->len; p++) {
        if (targets->at[p] == member) {
            mine.at[count++] = p;
        }
    }
    all->at[all->len++] = (struct consumer_protocol_assignment_assigned_partition){topic, mine};
}

static void assign_topic(struct assigning *a, const struct metadata_response_topic *topic)
{
    struct int32_array targets = int32_array_new(a->arena, topic->partitions.len);
    int32_t count = 0;

    for (int32_t i = 0; i < a->count; i++) {
        if (subscribes(&a->members[i], topic->name)) {
            a->subscribers[count++] = i;
        }
    }
    for (int32_t p = 0; count > 0 && p < targets.len; p++) {
        targets.at[p] =
            a->subscribers[a->range ? range_of(p, targets.len, count) : a->dealt++ % count];
    }
    for (int32_t i = 0; a->cooperative && i < a->count; i++) {
        withhold_owned(a, i, topic->name, &targets);
    }
    for (int32_t i = 0; i < count; i++) {
        give(a, a->subscribers[i], topic->name, &targets);
    }
}

struct sync_group_request_assignments assignor_assign(struct arena *arena,
                                                      const struct join_group_response *group,
                                                      const struct metadata_response_topics *topics)
{
    struct assigning a = {.arena = arena,
                          .members = members_of(arena, group),
                          .count = group->members.len,
                          .subscribers = ARENA_ARRAY(arena, int32_t, group->members.len),
                          .range = bytes_equal(group->protocol_name, BYTES("range")),
                          .cooperative =
                              bytes_equal(group->protocol_name, BYTES("cooperative-sticky"))};

    if (a.members == NULL || a.subscribers == NULL) {
        return (struct sync_group_request_assignments){0};
    }
    for (int32_t i = 0; i < a.count; i++) {
        struct consumer_protocol_assignment *one = &a.members[i].assignment;
        one->assigned_partitions =
            consumer_protocol_assignment_assigned_partitions_new(arena, topics->len);
        one->assigned_partitions.len = 0;
    }
    for (int32_t i = 0; i < topics->len; i++) {
        assign_topic(&a, &topics->at[i]);
    }
    struct sync_group_request_assignments out = sync_group_request_assignments_new(arena, a.count);
    for (int32_t i = 0; i < out.len; i++) {
        out.at[i].member_id = a.members[i].joined->member_id;
        out.at[i].assignment =
            encode(arena, &consumer_protocol_assignment_message, &a.members[i].assignment);
    }
    return out;
}
