/* tools/admin/group_members.c: who is in the groups, and what each has.
 *
 * WHY      Each type of group has an API of its own that describes it; here they become one form.
 * FORMAT   A classic consumer's subscription and assignment are bytes to the broker: a version, and then
 *          ConsumerProtocolSubscription or ConsumerProtocolAssignment. Members of other protocol types show nothing.
 * FAILURE  A group that is gone since it was listed has no members. Members that a broker cannot describe (an API that
 *          it does not know) stay untold: member_count -1.
 */
#include "tools/admin/group_view_internal.h"

#include "schema/consumer_group_describe.h"
#include "schema/consumer_protocol.h"
#include "schema/describe_groups.h"
#include "schema/share_group_describe.h"
#include "tools/admin/group_streams.h"

#include <stdlib.h>

enum { PROTOCOL_VERSION_LAST = 3, PROTOCOL_VERSION_BYTES = 2 };

static bool is_memberless(const struct group_view_group *g, uint32_t parts)
{
    return (parts & GROUP_VIEW_EMPTY) == 0 && bytes_equal(g->state, BYTES("Empty"));
}

static struct string_array names_of(struct cli *c, const struct group_batch *b)
{
    struct string_array names = string_array_new(c->arena, b->count);

    for (int32_t i = 0; i < names.len; i++) {
        names.at[i] = b->groups[i]->name;
    }
    return names;
}

static void members_new(struct cli *c, struct group_view_group *g, int32_t count)
{
    g->members = ARENA_ARRAY(c->arena, struct group_member, count);
    g->member_count = g->members == NULL ? 0 : count;
}

/* The generated structs of the APIs differ in their types and not in their shape, so the common code is in two macros. */

/* Defines `function`, which sorts an array of topics and their partitions into a struct group_places. */
#define DEFINE_PLACES(function, array_type, topic_field)                                         \
    static struct group_places function(struct arena *arena, const struct array_type *from)      \
    {                                                                                            \
        int32_t room = 0;                                                                        \
        for (int32_t i = 0; i < from->len; i++) {                                                \
            room += from->at[i].partitions.len;                                                  \
        }                                                                                        \
        struct group_places p = {ARENA_ARRAY(arena, struct group_place, room), 0};               \
        for (int32_t i = 0; p.at != NULL && i < from->len; i++) {                                \
            for (int32_t k = 0; k < from->at[i].partitions.len; k++) {                           \
                p.at[p.len++] =                                                                  \
                    (struct group_place){from->at[i].topic_field, from->at[i].partitions.at[k]}; \
            }                                                                                    \
        }                                                                                        \
        if (p.len > 0) {                                                                         \
            qsort(p.at, (size_t)p.len, sizeof(*p.at), group_place_compare);                      \
        }                                                                                        \
        return p;                                                                                \
    }

/* Defines is_<kind>(), which selects the groups of one type, and describe_<kind>(), which passes their descriptions to take_<kind>().
 * A last argument may set further fields of the request `rq`. */
#define DEFINE_DESCRIBER(kind, group_type, schema, names_field, ...)                      \
    static bool is_##kind(const struct group_view_group *g, uint32_t parts)               \
    {                                                                                     \
        return g->type == (group_type) && !is_memberless(g, parts);                       \
    }                                                                                     \
    static enum err describe_##kind(struct cli *c, const struct group_batch *b)           \
    {                                                                                     \
        struct schema##_request rq;                                                       \
        struct schema##_response rs;                                                      \
        struct client_call call = {.broker = b->coordinator,                              \
                                   .api = schema##_request_message.key,                   \
                                   .request = &rq,                                        \
                                   .response = &rs};                                      \
        schema##_request_init(&rq);                                                       \
        rq.names_field = names_of(c, b);                                                  \
        __VA_ARGS__;                                                                      \
        TRY(client_do(c->client, &call, c->arena));                                       \
        for (int32_t i = 0; i < rs.groups.len; i++) {                                     \
            const struct schema##_response_group *from = &rs.groups.at[i];                \
            struct group_view_group *g =                                                  \
                group_answered(b, from->group_id, from->error_code, from->error_message); \
            if (g != NULL) {                                                              \
                take_##kind(c, g, from);                                                  \
            }                                                                             \
        }                                                                                 \
        return OK;                                                                        \
    }

DEFINE_PLACES(assignment_places, consumer_protocol_assignment_assigned_partitions, topic)
DEFINE_PLACES(consumer_places, consumer_group_describe_response_topic_partitions, topic_name)
DEFINE_PLACES(share_places, share_group_describe_response_topic_partitions, topic_name)

/* ---- classic ---- */

/* The version in front, cut to one that is known: later ones only add at the end. -1: there is none. */
static int16_t take_version(struct bytes *b)
{
    if (b->len < PROTOCOL_VERSION_BYTES) {
        return -1;
    }
    int version = b->at[0] << 8 | b->at[1];
    *b = bytes_slice(*b, PROTOCOL_VERSION_BYTES, b->len);
    return (int16_t)MIN(version, PROTOCOL_VERSION_LAST);
}

static struct group_places classic_places(struct arena *arena, struct bytes from)
{
    struct consumer_protocol_assignment a;
    int16_t version = take_version(&from);

    if (version < 0 || consumer_protocol_assignment_read(arena, from, version, &a) != OK) {
        return (struct group_places){NULL, 0};
    }
    return assignment_places(arena, &a.assigned_partitions);
}

static struct string_array classic_topics(struct arena *arena, struct bytes from)
{
    struct consumer_protocol_subscription s;
    int16_t version = take_version(&from);

    if (version < 0 || consumer_protocol_subscription_read(arena, from, version, &s) != OK) {
        return (struct string_array){NULL, 0};
    }
    return s.topics;
}

static void take_classic(struct cli *c, struct group_view_group *g,
                         const struct describe_groups_response_group *from)
{
    bool consumers = bytes_equal(from->protocol_type, BYTES("consumer"));

    g->state = from->group_state;
    g->protocol_type = from->protocol_type;
    g->assignor = from->protocol_data;
    members_new(c, g, from->members.len);
    for (int32_t i = 0; i < g->member_count; i++) {
        const struct describe_groups_response_member *m = &from->members.at[i];
        g->members[i] = (struct group_member){.id = m->member_id,
                                              .client_id = m->client_id,
                                              .host = m->client_host,
                                              .instance = m->group_instance_id,
                                              .epoch = -1};
        if (consumers) {
            g->members[i].assigned = classic_places(c->arena, m->member_assignment);
            g->members[i].topics = classic_topics(c->arena, m->member_metadata);
        }
    }
}

/* ---- the other types ---- */

static void take_consumer(struct cli *c, struct group_view_group *g,
                          const struct consumer_group_describe_response_group *from)
{
    g->state = from->group_state;
    g->assignor = from->assignor_name;
    g->epoch = from->group_epoch;
    g->assignment_epoch = from->assignment_epoch;
    members_new(c, g, from->members.len);
    for (int32_t i = 0; i < g->member_count; i++) {
        const struct consumer_group_describe_response_member *m = &from->members.at[i];
        g->members[i] = (struct group_member){
            .id = m->member_id,
            .client_id = m->client_id,
            .host = m->client_host,
            .instance = m->instance_id,
            .epoch = m->member_epoch,
            .topics = m->subscribed_topic_names,
            .pattern = m->subscribed_topic_regex,
            .assigned = consumer_places(c->arena, &m->assignment.topic_partitions),
            .has_target = true,
            .target = consumer_places(c->arena, &m->target_assignment.topic_partitions)};
    }
}

static void take_share(struct cli *c, struct group_view_group *g,
                       const struct share_group_describe_response_group *from)
{
    g->state = from->group_state;
    g->assignor = from->assignor_name;
    g->epoch = from->group_epoch;
    g->assignment_epoch = from->assignment_epoch;
    members_new(c, g, from->members.len);
    for (int32_t i = 0; i < g->member_count; i++) {
        const struct share_group_describe_response_member *m = &from->members.at[i];
        g->members[i] = (struct group_member){
            .id = m->member_id,
            .client_id = m->client_id,
            .host = m->client_host,
            .epoch = m->member_epoch,
            .topics = m->subscribed_topic_names,
            .assigned = share_places(c->arena, &m->assignment.topic_partitions)};
    }
}

/* group_streams_resolve() adds the members' partitions. */
static void take_streams(struct cli *c, struct group_view_group *g,
                         const struct streams_group_describe_response_group *from)
{
    g->streams = from;
    g->state = from->group_state;
    g->assignor = from->assignor_name.at == NULL ? BYTES("") : from->assignor_name;
    g->epoch = from->group_epoch;
    g->assignment_epoch = from->assignment_epoch;
    members_new(c, g, from->members.len);
    for (int32_t i = 0; i < g->member_count; i++) {
        const struct streams_group_describe_response_member *m = &from->members.at[i];
        g->members[i] = (struct group_member){.id = m->member_id,
                                              .client_id = m->client_id,
                                              .host = m->client_host,
                                              .instance = m->instance_id,
                                              .epoch = m->member_epoch};
    }
}

DEFINE_DESCRIBER(classic, GROUP_CLASSIC, describe_groups, groups)
DEFINE_DESCRIBER(consumer, GROUP_CONSUMER, consumer_group_describe, group_ids)
DEFINE_DESCRIBER(share, GROUP_SHARE, share_group_describe, group_ids)
DEFINE_DESCRIBER(streams, GROUP_STREAMS, streams_group_describe, group_ids,
                 rq.weir_include_status = true)

enum err group_view_members(struct cli *c, struct group_view *v, uint32_t parts)
{
    static const struct {
        group_wanted *wanted;
        group_ask *ask;
    } kinds[] = {{is_classic, describe_classic},
                 {is_consumer, describe_consumer},
                 {is_share, describe_share},
                 {is_streams, describe_streams}};

    for (int32_t i = 0; i < v->count; i++) {
        v->groups[i].member_count = is_memberless(&v->groups[i], parts) ? 0 : -1;
    }
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        enum err e = group_batches(c, v, kinds[i].wanted, kinds[i].ask, parts);
        if (e != OK && e != ERR_UNSUPPORTED) {
            return e;
        }
    }
    return group_streams_resolve(c, v);
}
