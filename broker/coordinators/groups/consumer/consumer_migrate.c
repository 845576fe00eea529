/* broker/coordinators/groups/consumer/consumer_migrate.c: a group changes its protocol while it works.
 *
 * UP       The first member of the consumer protocol comes to a classic group of protocol type "consumer": its
 *          generation becomes the epoch of group, target and members, the assignments that its leader made become
 *          targets and present assignments. Members who wait are told to join again, and go on speaking the classic
 *          protocol (consumer_classic.c).
 * DOWN     When only members of the classic protocol are left: what each of them holds becomes its assignment, the epoch
 *          the generation, and they rebalance among themselves.
 * HELD     Both ways, what is recorded of a member is what it may still work on, not what it was to get: the next
 *          member that comes is given what the record leaves free. (Kafka records the target, and two members can
 *          then work on one partition.)
 * EMPTY    A group without members has nothing to carry over but its offsets, which are nobody's business here.
 * POLICY   group.consumer.migration.policy says which way is open.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

#include "broker/coordinators/groups/classic/classic_internal.h"
#include "broker/coordinators/groups/consumer/consumer_protocol.h"

#include <strings.h>

enum migration { MIGRATE_UP = 1, MIGRATE_DOWN = 2 };

/* A migration rewrites the whole group in one batch, so a larger group keeps its type. The factors say how much the parts of a classic
 * member grow in the records of a consumer group. */
enum { MIGRATION_BYTES_MAX = 32 << 20, IDS_FACTOR = 4, OFFER_FACTOR = 2, ASSIGNMENT_FACTOR = 8 };

static int policy(const struct groups *g)
{
    static const struct {
        const char *name;
        int ways;
    } policies[] = {{"bidirectional", MIGRATE_UP | MIGRATE_DOWN},
                    {"upgrade", MIGRATE_UP},
                    {"downgrade", MIGRATE_DOWN}};
    struct bytes text = config_text(g->base.host.config, CONFIG_GROUP_CONSUMER_MIGRATION_POLICY);

    for (size_t i = 0; i < COUNT_OF(policies); i++) {
        if (text.len == strlen(policies[i].name) &&
            strncasecmp((const char *)text.at, policies[i].name, text.len) == 0) {
            return policies[i].ways;
        }
    }
    return 0;
}

bool consumer_may_mix(const struct groups *g)
{
    return policy(g) != 0;
}

/* ---- up ---- */

/* A classic member as it will be, in the scratch arena. */
struct newcomer {
    struct bytes id;
    struct consumer_profile profile;
    struct group_parts assigned; /* what the leader gave it */
    struct group_parts owned;    /* what it had when it joined, as it said */
};

static struct group_refusal not_upgraded(const struct group *group, struct arena *a,
                                         const char *why)
{
    return (struct group_refusal){
        KAFKA_GROUP_ID_NOT_FOUND,
        arena_format(a, "Cannot upgrade classic group %.*s to consumer group because %s.",
                     BYTES_ARG(group->id), why)};
}

static struct group_parts
parts_by_name(struct groups *g, const struct consumer_protocol_assignment *from, int32_t epoch)
{
    struct group_parts parts;
    int32_t room = 0;

    for (int32_t i = 0; i < from->assigned_partitions.len; i++) {
        room += MAX(from->assigned_partitions.at[i].partitions.len, 0);
    }
    parts = group_parts_new(&g->base.scratch, room);
    parts.len = 0;
    for (int32_t i = 0; parts.at != NULL && i < from->assigned_partitions.len; i++) {
        const struct int32_array *numbers = &from->assigned_partitions.at[i].partitions;
        const struct image_topic *t =
            image_topic_by_name(groups_image(g), from->assigned_partitions.at[i].topic);

        for (int32_t k = 0; t != NULL && k < numbers->len; k++) {
            parts.at[parts.len++] =
                (struct group_part){.topic_id = t->id, .partition = numbers->at[k], .epoch = epoch};
        }
    }
    group_parts_sort(parts);
    return parts;
}

/* ERR_MALFORMED: what the member said is not the consumer protocol. ERR_UNSUPPORTED: its assignor tells it more than
 * partitions, which no server-side assignor would. */
static enum err newcomer_make(struct groups *g, const struct classic_member *m,
                              struct bytes metadata, struct newcomer *out)
{
    struct arena *a = &g->base.scratch;
    struct consumer_protocol_subscription subscription;
    struct consumer_protocol_assignment assignment = {0};
    struct consumer_offer *offers = ARENA_ARRAY(a, struct consumer_offer, m->offer_count);

    TRY(consumer_protocol_take_subscription(a, arena_copy(a, metadata), &subscription));
    if (m->assignment.len > 0) {
        TRY(consumer_protocol_take_assignment(a, arena_copy(a, m->assignment), &assignment));
    }
    if (assignment.user_data.len > 0) {
        return ERR_UNSUPPORTED;
    }
    for (int32_t i = 0; offers != NULL && i < m->offer_count; i++) {
        offers[i].name = arena_copy(a, m->offers[i].protocol->name);
        offers[i].metadata = arena_copy(a, m->offers[i].metadata);
    }
    *out = (struct newcomer){
        .id = arena_copy(a, m->id),
        .profile = {.instance_id = arena_copy(a, m->instance_id),
                    .rack_id = arena_copy(a, subscription.rack_id),
                    .client_id = arena_copy(a, m->client_id),
                    .client_host = arena_copy(a, m->client_host),
                    .names = subscription.topics.at,
                    .name_count = MAX(subscription.topics.len, 0),
                    .rebalance_timeout_ms = m->rebalance_timeout_ms,
                    .offers = offers,
                    .offer_count = m->offer_count,
                    .session_timeout_ms = m->session_timeout_ms},
        .assigned = parts_by_name(g, &assignment, m->group->classic->generation),
        .owned = consumer_parts_owned(g, &subscription),
    };
    return a->exhausted ? ERR_NOMEM : OK;
}

/* A cooperative member works on what it had when it joined until it hears of its assignment, and whether it has heard
 * is not recorded. So of that, what the assignments give to no other member stays with it until it joins again. */
static void keep_owned(struct groups *g, struct group *group, const struct newcomer *n,
                       int32_t generation)
{
    const struct epoch_member *m = epoch_find(g, &group->consumer->base, n->id);
    struct group_parts kept = group_parts_new(&g->base.scratch, n->owned.len);

    kept.len = 0;
    for (int32_t i = 0; m != NULL && kept.at != NULL && i < n->owned.len; i++) {
        if (!group_parts_have(m->assigned, n->owned.at[i]) &&
            !epoch_held_by_other(m, n->owned.at[i], NULL)) {
            kept.at[kept.len++] = n->owned.at[i];
        }
    }
    if (kept.len > 0) {
        consumer_put_current(g, group, n->id,
                             &(struct epoch_current){.epoch = generation,
                                                     .previous_epoch = generation,
                                                     .state = MEMBER_UNREVOKED,
                                                     .assigned = n->assigned,
                                                     .revoking = kept});
    }
}

static void upgrade_put(struct groups *g, struct group *group, const struct newcomer *list,
                        int32_t count, int32_t generation)
{
    for (int32_t i = 0; i < count; i++) {
        consumer_put_member(g, group, list[i].id, &list[i].profile);
    }
    if (!g->base.broken) {
        consumer_put_epoch(g, group, generation, consumer_hash(g, group),
                           BYTES("upgraded to the consumer protocol"));
    }
    for (int32_t i = 0; i < count; i++) {
        consumer_put_target(g, group, list[i].id, list[i].assigned);
    }
    consumer_put_target_epoch(g, group, generation, 0);
    for (int32_t i = 0; i < count; i++) {
        consumer_put_current(g, group, list[i].id,
                             &(struct epoch_current){.epoch = generation,
                                                     .previous_epoch = generation,
                                                     .state = MEMBER_STABLE,
                                                     .assigned = list[i].assigned});
    }
    for (int32_t i = 0; i < count; i++) {
        keep_owned(g, group, &list[i], generation);
    }
}

static void sessions_start(struct groups *g, struct group *group)
{
    list_for_each (&group->consumer->base.members, link) {
        struct consumer_member *m = CONTAINER_OF(link, struct consumer_member, base.link);

        epoch_session_start(g, &m->base);
        epoch_rebalance_watch(g, &m->base);
    }
}

/* The protocol that members are read in; NULL: they have none in common. */
static struct classic_protocol *protocol_of(struct classic_group *cg)
{
    return cg->protocol != NULL ? cg->protocol : classic_vote(cg);
}

static struct bytes metadata_in(const struct classic_member *m, const struct classic_protocol *p)
{
    for (int32_t i = 0; i < m->offer_count; i++) {
        if (m->offers[i].protocol == p) {
            return m->offers[i].metadata;
        }
    }
    return BYTES("");
}

static size_t upgrade_bytes(const struct group *group)
{
    size_t bytes = 0;

    list_for_each (&group->classic->members, link) {
        const struct classic_member *m = CONTAINER_OF(link, const struct classic_member, link);

        bytes += IDS_FACTOR * (group->id.len + m->id.len) + m->instance_id.len + m->client_id.len +
                 ASSIGNMENT_FACTOR * m->assignment.len;
        for (int32_t i = 0; i < m->offer_count; i++) {
            bytes += OFFER_FACTOR * (m->offers[i].protocol->name.len + m->offers[i].metadata.len);
        }
    }
    return bytes;
}

struct group_refusal consumer_upgrade(struct groups *g, struct group *group, struct arena *a)
{
    const char *too_large = "it is too large. Stop all its members before you change the protocol";
    struct classic_group *cg = group->classic;
    int32_t count = (int32_t)cg->members.len, generation = cg->generation, at = 0;

    if ((policy(g) & MIGRATE_UP) == 0) {
        return not_upgraded(group, a, "online upgrade is disabled");
    }
    if (!classic_is_consumer(group)) {
        return not_upgraded(group, a, "the group does not use the consumer embedded protocol");
    }
    if (count > groups_config(g, CONFIG_GROUP_CONSUMER_MAX_SIZE)) {
        return not_upgraded(group, a, "the group size exceeds the consumer group maximum size");
    }
    if (count == groups_config(g, CONFIG_GROUP_CONSUMER_MAX_SIZE)) {
        return (struct group_refusal){
            KAFKA_GROUP_MAX_SIZE_REACHED,
            arena_format(
                a, "The consumer group has reached its maximum capacity of %" PRId32 " members.",
                count)};
    }
    if (upgrade_bytes(group) > MIGRATION_BYTES_MAX) {
        return not_upgraded(group, a, too_large);
    }
    classic_refuse_waiting(g, group, KAFKA_REBALANCE_IN_PROGRESS);
    struct newcomer *list = ARENA_ARRAY(&g->base.scratch, struct newcomer, count);
    const struct classic_protocol *protocol = protocol_of(cg);
    list_for_each (&cg->members, link) {
        const struct classic_member *m = CONTAINER_OF(link, const struct classic_member, link);

        enum err e =
            list == NULL ? ERR_NOMEM : newcomer_make(g, m, metadata_in(m, protocol), &list[at++]);
        if (e == ERR_NOMEM) {
            groups_break(g);
            return (struct group_refusal){0};
        }
        if (coordinator_step_is_full(&g->base, MIGRATION_BYTES_MAX)) {
            return not_upgraded(group, a, too_large);
        }
        if (e != OK) {
            return not_upgraded(
                group, a,
                e == ERR_UNSUPPORTED
                    ? "an unsupported custom assignor is in use. Please refer to the "
                      "documentation or switch to a default assignor before "
                      "re-attempting the upgrade"
                    : "the embedded consumer protocol is malformed");
        }
    }
    classic_put_tombstone(g, group);
    classic_free(g, group);
    if (consumer_new(g, group) == OK) {
        group->consumer->base.epoch = generation;
        upgrade_put(g, group, list, count, generation);
        sessions_start(g, group);
    }
    return (struct group_refusal){0};
}

/* ---- down ---- */

static bool is_leaving(const struct consumer_downgrade *d, const struct consumer_member *m)
{
    for (int32_t i = 0; i < d->leaving_count; i++) {
        if (d->leaving[i] == m) {
            return true;
        }
    }
    return false;
}

static size_t downgrade_bytes(const struct consumer_group *cg)
{
    size_t bytes = 0;

    list_for_each (&cg->base.members, link) {
        const struct consumer_member *m =
            CONTAINER_OF(link, const struct consumer_member, base.link);

        bytes += m->base.instance_id.len + m->base.client_id.len;
        for (int32_t i = 0; i < m->offer_count; i++) {
            bytes += m->offers[i].metadata.len;
        }
    }
    return bytes;
}

bool consumer_may_downgrade(const struct groups *g, const struct group *group,
                            struct consumer_member *const *leaving, int32_t count)
{
    const struct consumer_group *cg = group->consumer;
    int64_t left = (int64_t)cg->base.members.len - count;
    int32_t classic = cg->classic_count;

    for (int32_t i = 0; i < count; i++) {
        classic -= consumer_member_is_classic(leaving[i]);
    }
    return left > 0 && classic == left && (policy(g) & MIGRATE_DOWN) != 0 &&
           left <= groups_config(g, CONFIG_GROUP_MAX_SIZE) &&
           downgrade_bytes(cg) <= MIGRATION_BYTES_MAX;
}

static struct bytes offer_of(const struct consumer_member *m, struct bytes protocol)
{
    for (int32_t i = 0; i < m->offer_count; i++) {
        if (bytes_equal(m->offers[i].name, protocol)) {
            return m->offers[i].metadata;
        }
    }
    return BYTES_NULL;
}

/* The first of the first one's offers that all have; its first if there is none. */
static struct bytes common_protocol(struct consumer_member *const *stay, int32_t count)
{
    const struct consumer_member *first = stay[0];

    for (int32_t i = 0; i < first->offer_count; i++) {
        bool all = true;

        for (int32_t k = 1; k < count && all; k++) {
            all = offer_of(stay[k], first->offers[i].name).at != NULL;
        }
        if (all) {
            return first->offers[i].name;
        }
    }
    return first->offer_count > 0 ? first->offers[0].name : BYTES("");
}

struct bytes consumer_assignment_bytes(struct groups *g, struct arena *a, struct group_parts parts,
                                       struct bytes subscription)
{
    struct consumer_protocol_assignment assignment = {.user_data = BYTES_NULL};
    int32_t topics = 0;

    for (int32_t i = 0; i < parts.len; i++) {
        topics += i == 0 || !uuid_equal(parts.at[i].topic_id, parts.at[i - 1].topic_id);
    }
    assignment.assigned_partitions.at =
        ARENA_ARRAY(a, struct consumer_protocol_assignment_assigned_partition, topics);
    for (int32_t from = 0, to; assignment.assigned_partitions.at != NULL && from < parts.len;
         from = to) {
        const struct image_topic *t = image_topic_by_id(groups_image(g), parts.at[from].topic_id);

        for (to = from;
             to < parts.len && uuid_equal(parts.at[to].topic_id, parts.at[from].topic_id);) {
            to++;
        }
        if (t == NULL) {
            continue;
        }
        struct consumer_protocol_assignment_assigned_partition *row =
            &assignment.assigned_partitions.at[assignment.assigned_partitions.len++];
        row->topic = t->name;
        row->partitions = int32_array_new(a, to - from);
        for (int32_t i = 0; i < row->partitions.len; i++) {
            row->partitions.at[i] = parts.at[from + i].partition;
        }
    }
    return consumer_protocol_put_assignment(a, consumer_protocol_version(subscription),
                                            &assignment);
}

/* All that the member has not said to have let go; in the scratch arena. */
static struct group_parts held_by(struct groups *g, const struct consumer_member *m)
{
    struct group_parts held =
        group_parts_new(&g->base.scratch, m->base.assigned.len + m->base.revoking.len);

    for (int32_t i = 0; i < held.len; i++) {
        held.at[i] = i < m->base.assigned.len ? m->base.assigned.at[i]
                                              : m->base.revoking.at[i - m->base.assigned.len];
    }
    group_parts_sort(held);
    return held;
}

/* Does every member have what it is to have? Then a classic generation may go on with it. */
static bool all_have_targets(struct groups *g, const struct group *group)
{
    bool all = group->consumer->base.epoch == group->consumer->base.target_epoch;

    list_for_each (&group->consumer->base.members, link) {
        const struct consumer_member *m =
            CONTAINER_OF(link, const struct consumer_member, base.link);

        all = all && group_parts_equal(held_by(g, m), m->base.target);
    }
    return all;
}

static void member_show(struct groups *g, const struct consumer_member *m, struct bytes protocol,
                        struct group_metadata_value_member *out)
{
    struct arena *a = &g->base.scratch;
    struct bytes subscription = offer_of(m, protocol);

    out->member_id = arena_copy(a, m->base.id);
    out->group_instance_id = arena_copy(a, m->base.instance_id);
    out->client_id = arena_copy(a, m->base.client_id);
    out->client_host = arena_copy(a, m->base.client_host);
    out->rebalance_timeout = m->base.rebalance_timeout_ms;
    out->session_timeout = m->base.session_timeout_ms;
    out->subscription = subscription.at == NULL ? BYTES("") : arena_copy(a, subscription);
    out->assignment = consumer_assignment_bytes(g, a, held_by(g, m), out->subscription);
}

void consumer_downgrade(struct groups *g, struct group *group, const struct consumer_downgrade *d)
{
    struct consumer_group *cg = group->consumer;
    struct consumer_member **stay =
        ARENA_ARRAY(&g->base.scratch, struct consumer_member *, cg->base.members.len);
    struct group_metadata_value value;
    int32_t count = 0;
    bool goes_on = d->leaving_count == 0 && all_have_targets(g, group);

    list_for_each (&cg->base.members, link) {
        struct consumer_member *m = CONTAINER_OF(link, struct consumer_member, base.link);

        if (stay != NULL && !is_leaving(d, m)) {
            stay[count++] = m;
        }
    }
    if (count == 0) {
        groups_break(g); /* no memory: somebody stays */
        return;
    }
    group_metadata_value_init(&value);
    value.protocol_type = BYTES("consumer");
    value.generation = cg->base.epoch;
    value.protocol = arena_copy(&g->base.scratch, common_protocol(stay, count));
    value.current_state_timestamp = groups_wall_ms(g);
    value.members = group_metadata_value_members_new(&g->base.scratch, count);
    for (int32_t i = 0; i < value.members.len; i++) {
        member_show(g, stay[i], value.protocol, &value.members.at[i]);
    }
    if (g->base.scratch.exhausted) {
        groups_break(g);
        return;
    }
    value.leader = goes_on ? value.members.at[0].member_id : BYTES_NULL;
    consumer_put_tombstones(g, group);
    consumer_free(g, group);
    if (g->base.broken) {
        return;
    }
    classic_become(g, group, &value);
    if (!goes_on && !g->base.broken && group->classic->state != CLASSIC_PREPARING) {
        classic_prepare(g, group, d->reason);
    }
}

/* ---- empty ---- */

bool consumer_from_empty(struct groups *g, struct group *group)
{
    classic_put_tombstone(g, group);
    classic_free(g, group);
    return !g->base.broken && consumer_new(g, group) == OK;
}
