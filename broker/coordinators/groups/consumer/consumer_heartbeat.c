/* broker/coordinators/groups/consumer/consumer_heartbeat.c: ConsumerGroupHeartbeat (KIP-848): the one request of a member.
 *
 *     1. is the request sound?          INVALID_REQUEST and the like, in Kafka's words
 *     2. leaving (epoch -1, -2)?        epochs/epoch_arrive.c
 *     3. whose is it?                   epochs/epoch_arrive.c
 *     4. what it says of itself         -> perhaps a new group epoch
 *     5. is there a target for it?      consumer_target.c
 *     6. one step towards the target    epochs/epoch_reconcile.c
 *     7. the answer: epoch, interval, and the assignment if there is news
 *
 * COST     Without news: two look-ups and a timer; no record, no memory.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

#include "broker/config/config_value.h"

enum { VERSION_CLIENT_MEMBER_ID = 1 };

struct beat {
    struct groups *g;
    struct group *group;
    struct coordinator_call *call;
    const struct consumer_group_heartbeat_request *in;
    struct consumer_group_heartbeat_response *out;
    bool upgraded; /* the group, by this request */
};

static void refuse_beat(const struct beat *b, enum kafka_error error, struct bytes message)
{
    consumer_group_heartbeat_response_init(b->out);
    b->out->error_code = error;
    b->out->error_message = message;
    group_call_end(b->g, b->group, b->call);
}

/* ---- 1. the request ---- */

static bool is_blank(struct bytes text)
{
    return bytes_trim(text).len == 0;
}

static const char *unsound_join(const struct consumer_group_heartbeat_request *in)
{
    if (in->rebalance_timeout_ms == -1) {
        return "RebalanceTimeoutMs must be provided in first request.";
    }
    if (in->topic_partitions.len != 0) { /* null is -1 */
        return "TopicPartitions must be empty when (re-)joining.";
    }
    if (in->subscribed_topic_names.len < 0 && in->subscribed_topic_regex.at == NULL) {
        return "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when "
               "(re-)joining.";
    }
    return NULL;
}

/* In version 0 the coordinator chooses the id, and a static member that goes for a while is known by its instance. */
static bool needs_id(const struct consumer_group_heartbeat_request *in, int16_t version)
{
    return version >= VERSION_CLIENT_MEMBER_ID ||
           (in->member_epoch != EPOCH_JOIN && in->member_epoch != EPOCH_LEAVE_STATIC);
}

static bool subscription_fits(struct string_array names)
{
    return names.len <= CONSUMER_TOPICS_MAX &&
           group_names_bytes(names.at, names.len) <= CONSUMER_SUBSCRIPTION_BYTES_MAX;
}

/* NULL: it is sound. */
static const char *unsound(const struct consumer_group_heartbeat_request *in, int16_t version)
{
    if (is_blank(in->group_id)) {
        return "GroupId can't be empty.";
    }
    if (is_blank(in->member_id) && needs_id(in, version)) {
        return "MemberId can't be empty.";
    }
    if (in->instance_id.at != NULL && is_blank(in->instance_id)) {
        return "InstanceId can't be empty.";
    }
    if (in->rack_id.at != NULL && is_blank(in->rack_id)) {
        return "RackId can't be empty.";
    }
    if (!subscription_fits(in->subscribed_topic_names)) {
        return "SubscribedTopicNames is too large. Subscribe to fewer topics.";
    }
    if (in->member_epoch == EPOCH_JOIN) {
        return unsound_join(in);
    }
    if (in->member_epoch == EPOCH_LEAVE_STATIC && in->instance_id.at == NULL) {
        return "InstanceId can't be null.";
    }
    return in->member_epoch < EPOCH_LEAVE_STATIC ? "MemberEpoch is invalid." : NULL;
}

/* As configured; the names of plug-ins are not there. */
static bool assignor_served(const struct groups *g, struct bytes name, struct bytes *all)
{
    *all = config_text(g->base.host.config, CONFIG_GROUP_CONSUMER_ASSIGNORS);
    return config_list_has(*all, name) && assignor_find(name) != NULL;
}

static struct bytes assignor_list(struct arena *a, struct bytes names)
{
    struct bytes out = BYTES("");

    while (names.len > 0) {
        struct bytes name = bytes_trim(bytes_take_until(&names, ','));

        out = arena_format(a, "%.*s%s%.*s", BYTES_ARG(out), out.len == 0 ? "" : ", ",
                           BYTES_ARG(name));
    }
    return out;
}

/* True: refused. */
static bool refuse_unsound(const struct beat *b)
{
    const char *what = unsound(b->in, b->call->version);
    struct bytes why, all;

    if (what != NULL) {
        refuse_beat(b, KAFKA_INVALID_REQUEST, bytes_of(what));
        return true;
    }
    if (b->in->server_assignor.at != NULL && !assignor_served(b->g, b->in->server_assignor, &all)) {
        refuse_beat(b, KAFKA_UNSUPPORTED_ASSIGNOR,
                    arena_format(b->call->arena,
                                 "ServerAssignor %.*s is not supported. Supported assignors: %.*s.",
                                 BYTES_ARG(b->in->server_assignor),
                                 BYTES_ARG(assignor_list(b->call->arena, all))));
        return true;
    }
    if (b->in->subscribed_topic_regex.len > 0 &&
        consumer_regex_check(b->g, b->call->arena, b->in->subscribed_topic_regex, &why) !=
            KAFKA_NONE) {
        refuse_beat(b, KAFKA_INVALID_REGULAR_EXPRESSION, why);
        return true;
    }
    return false;
}

/* ---- 2. the group, and leaving ---- */

static struct bytes group_words(const struct beat *b, const char *before, const char *after)
{
    return arena_format(b->call->arena, "%s%.*s%s", before, BYTES_ARG(b->in->group_id), after);
}

/* The group of the request, made or changed over if it may be; false: the call has ended. */
static bool group_get(struct beat *b)
{
    bool join = b->in->member_epoch == EPOCH_JOIN;

    b->group = group_find(b->g, b->in->group_id);
    if (b->group == NULL && !join) {
        refuse_beat(b, KAFKA_GROUP_ID_NOT_FOUND,
                    b->in->member_epoch > 0 ? group_words(b, "Consumer group ", " not found.")
                                            : group_words(b, "Group ", " not found."));
        return false;
    }
    if (b->group == NULL) {
        b->group = group_add(b->g, b->in->group_id);
        return b->group != NULL && consumer_new(b->g, b->group) == OK;
    }
    if (b->group->consumer != NULL) {
        return true;
    }
    if (!join || b->group->classic == NULL) {
        refuse_beat(b, KAFKA_GROUP_ID_NOT_FOUND,
                    group_words(b, "Group ", " is not a consumer group."));
        return false;
    }
    if (classic_is_empty(b->group)) {
        return consumer_from_empty(b->g, b->group);
    }
    struct group_refusal why = consumer_upgrade(b->g, b->group, b->call->arena);
    if (why.error != KAFKA_NONE) {
        refuse_beat(b, why.error, why.message);
    }
    b->upgraded = why.error == KAFKA_NONE;
    return b->upgraded && !b->g->base.broken;
}

static void leave(const struct beat *b, const struct epoch_arrival *a)
{
    struct group_refusal why = epoch_leave(b->g, &b->group->consumer->base, a, b->call->arena);

    if (why.error != KAFKA_NONE) {
        refuse_beat(b, why.error, why.message);
        return;
    }
    b->out->member_id = b->in->member_id;
    b->out->member_epoch = b->in->member_epoch;
    group_call_end(b->g, b->group, b->call);
}

/* ---- 3. to 6. ---- */

static struct epoch_owned owned_of(const struct beat *b)
{
    const struct consumer_group_heartbeat_request_topic_partitions *from = &b->in->topic_partitions;
    struct epoch_owned owned = {.given = from->len >= 0};
    int32_t count = 0, at = 0;

    for (int32_t i = 0; i < from->len; i++) {
        count += MAX(from->at[i].partitions.len, 0);
    }
    owned.parts = group_parts_new(b->call->arena, count);
    for (int32_t i = 0; owned.parts.len > 0 && i < from->len; i++) {
        for (int32_t k = 0; k < from->at[i].partitions.len; k++) {
            owned.parts.at[at++] = (struct group_part){.topic_id = from->at[i].topic_id,
                                                       .partition = from->at[i].partitions.at[k]};
        }
    }
    group_parts_sort(owned.parts);
    return owned;
}

/* True: refused. `group` may be NULL or of another type. */
static bool refuse_full(const struct beat *b, const struct group *group,
                        const struct epoch_arrival *a)
{
    bool exists = group != NULL && group->consumer != NULL;
    struct group_refusal why =
        epoch_check_room(b->g, exists ? &group->consumer->base : NULL, a, b->call->arena);

    if (why.error != KAFKA_NONE) {
        refuse_beat(b, why.error, why.message);
    }
    return why.error != KAFKA_NONE;
}

/* True: refused: the group has as many expressions as it may have, and this would be one more. */
static bool refuse_regex(const struct beat *b)
{
    if (b->in->subscribed_topic_regex.len == 0 ||
        b->group->consumer->regexes.len < CONSUMER_REGEX_MAX ||
        consumer_regex_is_resolved(b->group, b->in->subscribed_topic_regex)) {
        return false;
    }
    refuse_beat(
        b, KAFKA_INVALID_REGULAR_EXPRESSION,
        BYTES("The members of this group subscribe with too many different regular expressions."));
    return true;
}

/* What the request leaves out stays as it is. */
static struct consumer_profile profile_of(const struct beat *b, const struct consumer_member *m)
{
    const struct consumer_group_heartbeat_request *in = b->in;
    struct consumer_profile p = consumer_profile_of(m);

    p.instance_id = in->instance_id.at == NULL ? p.instance_id : in->instance_id;
    p.rack_id = in->rack_id.at == NULL ? p.rack_id : in->rack_id;
    p.assignor = in->server_assignor.at == NULL ? p.assignor : in->server_assignor;
    p.regex = in->subscribed_topic_regex.at == NULL ? p.regex : in->subscribed_topic_regex;
    if (in->subscribed_topic_names.len >= 0) {
        p.names = in->subscribed_topic_names.at;
        p.name_count = in->subscribed_topic_names.len;
    }
    if (in->rebalance_timeout_ms != -1) {
        p.rebalance_timeout_ms = in->rebalance_timeout_ms;
    }
    p.client_id = b->call->client_id;
    p.client_host = b->call->client_host;
    p.offers = NULL;
    p.offer_count = 0;
    return p;
}

static size_t subscription_bytes(struct consumer_profile p)
{
    return group_names_bytes(p.names, p.name_count) + p.regex.len;
}

/* True: refused, because the subscription would grow and there is no memory for that. */
static bool refuse_growth(const struct beat *b, const struct epoch_arrival *a)
{
    if (b->in->subscribed_topic_names.len < 0 && b->in->subscribed_topic_regex.at == NULL) {
        return false;
    }
    const struct consumer_member *m =
        consumer_member_of(epoch_find_sender(b->g, &b->group->consumer->base, a));
    if (m == NULL || !groups_refuse_growth(b->g, subscription_bytes(consumer_profile_of(m)),
                                           subscription_bytes(profile_of(b, m)))) {
        return false;
    }
    refuse_beat(b, KAFKA_GROUP_MAX_SIZE_REACHED, GROUPS_NO_MEMORY);
    return true;
}

/* ---- 7. the answer ---- */

static void assignment_set(const struct beat *b, const struct consumer_member *m)
{
    struct arena *a = b->call->arena;
    struct consumer_group_heartbeat_response_assignment *to =
        ARENA_NEW(a, struct consumer_group_heartbeat_response_assignment);
    int32_t topics = 0, topic = -1;

    for (int32_t i = 0; i < m->base.assigned.len; i++) {
        topics += i == 0 ||
                  !uuid_equal(m->base.assigned.at[i].topic_id, m->base.assigned.at[i - 1].topic_id);
    }
    if (to == NULL) {
        return;
    }
    to->topic_partitions = consumer_group_heartbeat_response_topic_partitions_new(a, topics);
    for (int32_t i = 0; i < m->base.assigned.len && to->topic_partitions.len == topics; i++) {
        const struct group_part *p = &m->base.assigned.at[i];

        if (i == 0 || !uuid_equal(p->topic_id, p[-1].topic_id)) {
            topic++;
            to->topic_partitions.at[topic].topic_id = p->topic_id;
            to->topic_partitions.at[topic].partitions =
                int32_array_new(a, group_parts_run_length(m->base.assigned, i));
            to->topic_partitions.at[topic].partitions.len = 0;
        }
        if (a->exhausted) {
            return;
        }
        struct int32_array *list = &to->topic_partitions.at[topic].partitions;
        list->at[list->len++] = p->partition;
    }
    b->out->assignment = to;
}

/* Everything a member tells when it joins or does not know where it stands. */
static bool is_full(const struct beat *b)
{
    return b->in->rebalance_timeout_ms != -1 &&
           (b->in->subscribed_topic_names.len >= 0 || b->in->subscribed_topic_regex.at != NULL) &&
           b->in->topic_partitions.len >= 0;
}

/* What members had in a classic group may be a part of all there is (between two generations: nothing), and whoever took
 * it over need not be a reason for a new epoch. Epoch 0 would tell it to join. */
static void upgrade_finish(struct beat *b)
{
    const struct consumer_group *cg = b->group->consumer;
    bool short_of =
        cg->base.epoch == cg->base.target_epoch && !consumer_target_is_whole(b->g, b->group);

    consumer_bump_if_changed(b->g, b->group, cg->base.epoch == 0 || short_of,
                             BYTES("some partitions were unassigned"));
}

static void serve(struct beat *b, struct consumer_member *m, struct epoch_owned owned)
{
    struct groups *g = b->g;
    struct group_parts before = {0};
    struct consumer_profile profile = profile_of(b, m);
    bool is_new = !m->base.named;

    if (m->base.assigned.len > 0) {
        before = group_parts_new(&g->base.scratch, m->base.assigned.len);
        if (before.len == 0) {
            groups_break(g);
            return;
        }
        memcpy(before.at, m->base.assigned.at, (size_t)before.len * sizeof(before.at[0]));
    }
    bool other_regex = !bytes_equal(m->regex, profile.regex);
    bool changed = consumer_profile_set(g, m, &profile);
    if (g->base.broken) {
        return;
    }
    consumer_bump_if_changed(g, b->group, changed,
                             arena_format(&g->base.scratch, "%.*s %s", BYTES_ARG(m->base.id),
                                          is_new ? "joined" : "changed its subscription"));
    if (m->regex.len > 0 && !g->base.broken) {
        consumer_regex_heartbeat(g, m, other_regex, b->call->caller);
    }
    if (b->upgraded && !g->base.broken) {
        upgrade_finish(b);
    }
    epoch_target_update(g, &b->group->consumer->base);
    epoch_reconcile(g, &m->base, owned, changed || other_regex);
    if (g->base.broken) {
        return;
    }
    epoch_session_start(g, &m->base);
    b->out->member_id = arena_copy(b->call->arena, m->base.id);
    b->out->member_epoch = m->base.epoch;
    b->out->heartbeat_interval_ms =
        (int32_t)group_setting(g, b->group, GROUP_CONFIG_CONSUMER_HEARTBEAT_INTERVAL_MS);
    if (b->in->member_epoch == EPOCH_JOIN || is_full(b) ||
        !group_parts_equal(before, m->base.assigned)) {
        assignment_set(b, m);
    }
    group_call_end(g, b->group, b->call);
}

void group_consumer_heartbeat(struct groups *g, struct coordinator_call *c)
{
    struct beat b = {.g = g, .call = c, .in = c->in, .out = c->out};
    struct epoch_arrival a = {.member_id = b.in->member_id,
                              .instance_id = b.in->instance_id,
                              .epoch = b.in->member_epoch,
                              .join = b.in->member_epoch == EPOCH_JOIN};
    struct group_refusal why;

    a.request_bytes = a.join ? consumer_group_heartbeat_request_size(b.in, c->version) : 0;
    /* The room is checked before the group is created, and again if an upgrade has brought members into it. */
    if (refuse_unsound(&b) || refuse_full(&b, group_find(g, b.in->group_id), &a) ||
        !group_get(&b)) {
        return;
    }
    if (b.in->member_epoch < EPOCH_JOIN) {
        leave(&b, &a);
        return;
    }
    if ((b.upgraded && refuse_full(&b, b.group, &a)) || refuse_regex(&b) || refuse_growth(&b, &a)) {
        return;
    }
    a.owned = owned_of(&b);
    if (a.member_id.len == 0) {
        a.member_id = consumer_new_id(g, c->arena);
    }
    /* An incomplete set would release partitions that the member still reads. A join owns none. */
    if (!a.join && c->arena->exhausted) {
        refuse_beat(&b, KAFKA_INVALID_REQUEST, BYTES("The request is too large."));
        return;
    }
    struct consumer_member *m =
        consumer_member_of(epoch_arrive(g, &b.group->consumer->base, &a, c->arena, &why));
    if (m != NULL) {
        serve(&b, m, a.owned);
    } else if (!g->base.broken) {
        refuse_beat(&b, why.error, why.message);
    }
}
