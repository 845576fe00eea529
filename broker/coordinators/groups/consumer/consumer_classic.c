/* broker/coordinators/groups/consumer/consumer_classic.c: members of the classic protocol in a consumer group.
 *
 * WHY      While a group is moved from one protocol to the other, old and new members share it. The coordinator
 *          divides for all; an old member just gets its part in the old words: JoinGroup says which epoch it is in
 *          (as generation, and without any leader), SyncGroup gives the assignment, Heartbeat tells when to join
 *          again. The partitions it says it owns in JoinGroup are what a heartbeat of the new protocol reports.
 * WAITING  Nothing waits: all are answered at once. A member told to join again, or that has joined and not asked
 *          for its assignment, has its rebalance timeout for it.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

#include "broker/coordinators/groups/classic/classic_internal.h"
#include "broker/coordinators/groups/consumer/consumer_protocol.h"

enum { VERSION_ID_REQUIRED = 4, LEAVE_BATCH_FROM = 3 };

/* ---- JoinGroup ---- */

static void join_refuse(struct groups *g, struct group *group, struct coordinator_call *c,
                        enum kafka_error error, struct bytes member_id)
{
    struct join_group_response *out = c->out;

    out->error_code = error;
    out->protocol_name = BYTES_NULL;
    out->member_id = arena_copy(c->arena, member_id);
    group_call_end(g, group, c);
}

static bool member_offers(const struct consumer_member *m, struct bytes name)
{
    for (int32_t i = 0; i < m->offer_count; i++) {
        if (bytes_equal(m->offers[i].name, name)) {
            return true;
        }
    }
    return false;
}

static bool offers_fit(const struct join_group_request_protocols *offers)
{
    size_t bytes = 0;

    for (int32_t i = 0; i < offers->len; i++) {
        bytes += offers->at[i].name.len + offers->at[i].metadata.len;
    }
    return offers->len <= CLASSIC_OFFERS_MAX && bytes <= CONSUMER_SUBSCRIPTION_BYTES_MAX;
}

/* Is there one that all members of the classic protocol have, too? */
static bool accepts(const struct group *group, const struct join_group_request *in)
{
    if (!bytes_equal(in->protocol_type, BYTES("consumer")) || !offers_fit(&in->protocols)) {
        return false;
    }
    for (int32_t i = 0; i < in->protocols.len; i++) {
        bool all = true;

        list_for_each (&group->consumer->base.members, link) {
            const struct consumer_member *m =
                CONTAINER_OF(link, const struct consumer_member, base.link);
            all = all &&
                  (!consumer_member_is_classic(m) || member_offers(m, in->protocols.at[i].name));
        }
        if (all) {
            return true;
        }
    }
    return false;
}

struct group_parts consumer_parts_owned(struct groups *g,
                                        const struct consumer_protocol_subscription *s)
{
    struct group_parts owned;
    int32_t room = 0;

    for (int32_t i = 0; i < s->owned_partitions.len; i++) {
        room += MAX(s->owned_partitions.at[i].partitions.len, 0);
    }
    owned = group_parts_new(&g->base.scratch, room);
    owned.len = 0;
    for (int32_t i = 0; owned.at != NULL && i < s->owned_partitions.len; i++) {
        const struct int32_array *numbers = &s->owned_partitions.at[i].partitions;
        const struct image_topic *t =
            image_topic_by_name(groups_image(g), s->owned_partitions.at[i].topic);

        for (int32_t k = 0; t != NULL && k < numbers->len; k++) {
            owned.at[owned.len++] =
                (struct group_part){.topic_id = t->id, .partition = numbers->at[k]};
        }
    }
    group_parts_sort(owned);
    return owned;
}

static struct consumer_profile profile_of(struct groups *g, const struct coordinator_call *c,
                                          const struct consumer_member *m,
                                          const struct consumer_protocol_subscription *s)
{
    const struct join_group_request *in = c->in;
    struct consumer_profile p = consumer_profile_of(m);
    struct consumer_offer *offers =
        ARENA_ARRAY(&g->base.scratch, struct consumer_offer, in->protocols.len);

    for (int32_t i = 0; offers != NULL && i < in->protocols.len; i++) {
        offers[i] = (struct consumer_offer){in->protocols.at[i].name, in->protocols.at[i].metadata};
    }
    p.instance_id = in->group_instance_id.at == NULL ? p.instance_id : in->group_instance_id;
    p.rack_id = s->rack_id.at == NULL ? p.rack_id : s->rack_id;
    p.client_id = c->client_id;
    p.client_host = c->client_host;
    p.names = s->topics.at;
    p.name_count = MAX(s->topics.len, 0);
    p.rebalance_timeout_ms =
        in->rebalance_timeout_ms == -1 ? in->session_timeout_ms : in->rebalance_timeout_ms;
    p.offers = offers;
    p.offer_count = in->protocols.len;
    p.session_timeout_ms = in->session_timeout_ms;
    return p;
}

static void join_answer(struct groups *g, struct group *group, struct coordinator_call *c,
                        const struct consumer_member *m)
{
    const struct join_group_request *in = c->in;
    struct join_group_response *out = c->out;

    (void)g;
    (void)group;
    out->generation_id = m->base.epoch;
    out->protocol_type = BYTES("consumer");
    out->protocol_name = in->protocols.at[0].name;
    out->member_id = arena_copy(c->arena, m->base.id);
}

/* `replaces`: it has taken the place of a static member of the consumer protocol, perhaps of the last one. Then the group
 * is classic from now on, and if its target is out of date, its members divide anew: the answer's generation 0 is no
 * generation, so that this one joins again, too. */
static void join_serve(struct groups *g, struct coordinator_call *c, struct consumer_member *m,
                       const struct consumer_protocol_subscription *s, bool replaces)
{
    struct group *group = m->base.group;
    struct consumer_profile p = profile_of(g, c, m, s);
    bool is_new = !m->base.named;
    bool changed = consumer_profile_set(g, m, &p);

    if (g->base.broken) {
        return;
    }
    consumer_bump_if_changed(g, group, changed,
                             arena_format(&g->base.scratch, "%.*s %s", BYTES_ARG(m->base.id),
                                          is_new ? "joined" : "changed its subscription"));
    bool down = replaces && consumer_may_downgrade(g, group, NULL, 0);
    if (!down) {
        epoch_target_update(g, &group->consumer->base);
    }
    if (!down || group->consumer->base.epoch == group->consumer->base.target_epoch) {
        epoch_reconcile(g, &m->base,
                        (struct epoch_owned){.given = true, .parts = consumer_parts_owned(g, s)},
                        changed);
    }
    if (g->base.broken) {
        return;
    }
    epoch_session_start(g, &m->base);
    coordinator_timer_stop(&g->base, &m->base.rebalance);
    epoch_rebalance_start(g, &m->base); /* until it asks for its assignment */
    join_answer(g, group, c, m);
    if (down) {
        consumer_downgrade(
            g, group,
            &(struct consumer_downgrade){.reason = BYTES("the last member on the consumer protocol "
                                                         "rejoined with the classic protocol")});
    }
    group_call_end(g, group, c);
}

/* Full for others than those in it; a static member that returns takes the place it had. */
static bool is_full(const struct groups *g, const struct group *group,
                    const struct join_group_request *in)
{
    int64_t max = MIN(groups_config(g, CONFIG_GROUP_CONSUMER_MAX_SIZE), (int64_t)EPOCH_MEMBERS_MAX);
    bool known = in->group_instance_id.at == NULL
                     ? consumer_find(g, group, in->member_id) != NULL
                     : consumer_find_instance(g, group, in->group_instance_id) != NULL;
    const struct epoch_arrival a = {.member_id = in->member_id,
                                    .instance_id = in->group_instance_id};

    return ((int64_t)group->consumer->base.members.len >= max && !known) ||
           !epoch_ids_fit(g, &group->consumer->base, &a);
}

void consumer_classic_join(struct groups *g, struct group *group, struct coordinator_call *c)
{
    const struct join_group_request *in = c->in;
    struct consumer_protocol_subscription subscription;
    struct group_refusal why;
    bool unknown = in->member_id.len == 0;

    if (consumer_is_empty(group) && !unknown) {
        join_refuse(g, group, c, KAFKA_UNKNOWN_MEMBER_ID, in->member_id);
        return;
    }
    if (consumer_is_empty(group)) {
        if (group_make_classic(g, group)) {
            group_join(g, c); /* as to any classic group */
        }
        return;
    }
    if (!consumer_may_mix(g)) {
        join_refuse(g, group, c, KAFKA_INCONSISTENT_GROUP_PROTOCOL, BYTES(""));
        return;
    }
    if (is_full(g, group, in)) {
        join_refuse(g, group, c, KAFKA_GROUP_MAX_SIZE_REACHED, BYTES(""));
        return;
    }
    if (!accepts(group, in)) {
        join_refuse(g, group, c, KAFKA_INCONSISTENT_GROUP_PROTOCOL, BYTES(""));
        return;
    }
    struct bytes id = unknown ? consumer_new_id(g, c->arena) : in->member_id;
    if (unknown && in->group_instance_id.at == NULL && c->version >= VERSION_ID_REQUIRED) {
        join_refuse(g, group, c, KAFKA_MEMBER_ID_REQUIRED, id);
        return;
    }
    if (consumer_protocol_take_subscription(&g->base.scratch, in->protocols.at[0].metadata,
                                            &subscription) != OK) {
        join_refuse(g, group, c, KAFKA_INCONSISTENT_GROUP_PROTOCOL, BYTES(""));
        return;
    }
    struct epoch_arrival a = {.member_id = id,
                              .instance_id = in->group_instance_id,
                              .join = unknown || in->group_instance_id.at == NULL,
                              .classic = true};
    const struct consumer_member *old =
        in->group_instance_id.at == NULL ? NULL
                                         : consumer_find_instance(g, group, in->group_instance_id);
    bool replaces = old != NULL && !consumer_member_is_classic(old);
    struct consumer_member *m =
        consumer_member_of(epoch_arrive(g, &group->consumer->base, &a, c->arena, &why));
    if (m != NULL) {
        join_serve(g, c, m, &subscription, replaces);
    } else if (!g->base.broken) {
        join_refuse(g, group, c, why.error, BYTES(""));
    }
}

/* ---- SyncGroup, Heartbeat ---- */

/* The member of the classic protocol that a request is from, in this generation; else *error. */
static struct consumer_member *find_classic(struct groups *g, struct group *group,
                                            const struct group_committer *by,
                                            enum kafka_error *error)
{
    struct consumer_member *m = by->instance_id.at == NULL
                                    ? consumer_find(g, group, by->member_id)
                                    : consumer_find_instance(g, group, by->instance_id);

    *error = KAFKA_NONE;
    if (m != NULL && !bytes_equal(m->base.id, by->member_id)) {
        *error = KAFKA_FENCED_INSTANCE_ID;
    } else if (m == NULL || !consumer_member_is_classic(m)) {
        *error = KAFKA_UNKNOWN_MEMBER_ID;
    } else if (by->generation != m->base.epoch) {
        *error = KAFKA_ILLEGAL_GENERATION;
    }
    return *error == KAFKA_NONE ? m : NULL;
}

/* Is there something for it to join again for? A new epoch without a target waits for the heartbeat that computes it,
 * if one can come. */
static bool is_behind(const struct consumer_member *m)
{
    const struct consumer_group *cg = m->base.group->consumer;

    return m->base.epoch < cg->base.target_epoch ||
           (m->base.epoch < cg->base.epoch && cg->classic_count == (int32_t)cg->base.members.len);
}

static enum kafka_error check_sync(struct groups *g, const struct sync_group_request *in,
                                   struct consumer_member *m)
{
    bool type_differs =
        in->protocol_type.at != NULL && !bytes_equal(in->protocol_type, BYTES("consumer"));
    bool name_differs =
        in->protocol_name.at != NULL && !bytes_equal(in->protocol_name, m->offers[0].name);

    if (type_differs || name_differs) {
        return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    }
    if (is_behind(m) && m->base.state != MEMBER_UNREVOKED) {
        epoch_rebalance_start(g, &m->base);
        return KAFKA_REBALANCE_IN_PROGRESS;
    }
    return KAFKA_NONE;
}

void consumer_classic_sync(struct groups *g, struct group *group, struct coordinator_call *c)
{
    const struct sync_group_request *in = c->in;
    struct sync_group_response *out = c->out;
    enum kafka_error error;
    struct consumer_member *m =
        find_classic(g, group,
                     &(struct group_committer){in->member_id, in->group_instance_id,
                                               in->generation_id, 0, false},
                     &error);

    error = m == NULL ? error : check_sync(g, in, m);
    if (error != KAFKA_NONE) {
        out->error_code = error;
        group_call_end(g, group, c);
        return;
    }
    epoch_session_start(g, &m->base);
    coordinator_timer_stop(&g->base, &m->base.rebalance);
    epoch_rebalance_watch(g, &m->base);
    out->protocol_type = in->protocol_type;
    out->protocol_name = in->protocol_name;
    out->assignment =
        consumer_assignment_bytes(g, c->arena, m->base.assigned, m->offers[0].metadata);
    group_call_end(g, group, c);
}

/* Is something of the target still held by somebody else? */
static bool waits_for_others(const struct consumer_member *m)
{
    for (int32_t i = 0; i < m->base.target.len; i++) {
        if (epoch_held_by_other(&m->base, m->base.target.at[i], NULL)) {
            return true;
        }
    }
    return false;
}

void consumer_classic_heartbeat(struct groups *g, struct group *group, struct coordinator_call *c)
{
    const struct heartbeat_request *in = c->in;
    struct heartbeat_response *out = c->out;
    enum kafka_error error;
    struct consumer_member *m =
        find_classic(g, group,
                     &(struct group_committer){in->member_id, in->group_instance_id,
                                               in->generation_id, 0, false},
                     &error);

    if (m != NULL) {
        epoch_session_start(g, &m->base);
        if (is_behind(m) || m->base.state == MEMBER_UNREVOKED ||
            (m->base.state == MEMBER_UNRELEASED && !waits_for_others(m))) {
            error = KAFKA_REBALANCE_IN_PROGRESS;
            epoch_rebalance_start(g, &m->base);
        }
    }
    out->error_code = error;
    group_call_end(g, group, c);
}

/* ---- LeaveGroup ---- */

static struct consumer_member *find_leaver(const struct groups *g, const struct group *group,
                                           struct bytes id, struct bytes instance_id,
                                           enum kafka_error *error)
{
    struct consumer_member *m = instance_id.at == NULL
                                    ? consumer_find(g, group, id)
                                    : consumer_find_instance(g, group, instance_id);

    *error = KAFKA_NONE;
    if (m == NULL) {
        *error = KAFKA_UNKNOWN_MEMBER_ID;
    } else if (instance_id.at != NULL && id.len > 0 && !bytes_equal(m->base.id, id)) {
        *error = KAFKA_FENCED_INSTANCE_ID;
    }
    return *error == KAFKA_NONE ? m : NULL;
}

static void leave_all(struct groups *g, struct group *group, struct consumer_member **leavers,
                      int32_t count)
{
    if (count > 0) {
        consumer_remove_all(g, group, leavers, count,
                            arena_format(&g->base.scratch, "%.*s%s left",
                                         BYTES_ARG(leavers[0]->base.id),
                                         count > 1 ? " and others" : ""));
    }
}

static bool is_among(struct consumer_member *const *list, int32_t count,
                     const struct consumer_member *m)
{
    for (int32_t i = 0; i < count; i++) {
        if (list[i] == m) {
            return true;
        }
    }
    return false;
}

void consumer_classic_leave(struct groups *g, struct group *group, struct coordinator_call *c)
{
    const struct leave_group_request *in = c->in;
    struct leave_group_response *out = c->out;
    int32_t count = c->version < LEAVE_BATCH_FROM ? 1 : in->members.len, leaving = 0;
    struct consumer_member **leavers =
        ARENA_ARRAY(&g->base.scratch, struct consumer_member *, count);

    if (leavers == NULL) {
        groups_break(g);
        return;
    }
    if (c->version < LEAVE_BATCH_FROM) {
        leavers[0] = find_leaver(g, group, in->member_id, BYTES_NULL, &out->error_code);
        leave_all(g, group, leavers, leavers[0] != NULL ? 1 : 0);
        group_call_end(g, group, c);
        return;
    }
    out->members = leave_group_response_members_new(c->arena, count);
    for (int32_t i = 0; i < out->members.len; i++) {
        const struct leave_group_request_member *from = &in->members.at[i];
        struct consumer_member *m = find_leaver(g, group, from->member_id, from->group_instance_id,
                                                &out->members.at[i].error_code);

        out->members.at[i].member_id = from->member_id;
        out->members.at[i].group_instance_id = from->group_instance_id;
        if (m != NULL && !is_among(leavers, leaving, m)) { /* who is named twice leaves once */
            leavers[leaving++] = m;
        }
    }
    leave_all(g, group, leavers, leaving);
    group_call_end(g, group, c);
}
