/* broker/coordinators/groups/share/share_heartbeat.c: ShareGroupHeartbeat, with which members join, stay in and leave a share group.
 *
 * The response to the first heartbeat usually contains the member's assignment. If the assignment is not ready yet, the response
 * sets a short heartbeat interval, so that the member does not wait a whole interval for its partitions.
 */
#include "base/log.h"
#include "broker/coordinators/groups/share/share_internal.h"
#include "broker/image/config_view.h"
#include "schema/share_group_heartbeat.h"
#include "schema/share_group_records.h"

enum {
    EPOCH_JOIN = 0,
    EPOCH_LEAVE = -1,
    SOON_MS = 100,
    /* Limits per member. With the largest group.share.max.size, the assignments of all members still fit into one batch. */
    SUBSCRIPTION_TOPICS_MAX = 2000,
    SUBSCRIPTION_BYTES_MAX = 512 << 10,
    /* Limits the subscriptions of all members, to bound the assignor's memory. */
    GROUP_SUBSCRIPTIONS_MAX = 500000,
};

struct beat {
    struct groups *g;
    struct coordinator_call *call;
    const struct share_group_heartbeat_request *in;
    struct share_group_heartbeat_response *out;
    struct group *group;
    struct share_group_member *member;
};

static int64_t setting(const struct groups *g, const struct group *group, enum group_config_key key)
{
    return group_config_i64(g->base.host.config, groups_image(g), group->id, key);
}

/* ---- leaving ---- */

static void remove_member(struct groups *g, struct share_group_member *m)
{
    struct group *group = m->group;

    share_put_member_tombstones(g, m);
    share_put_next_epoch(g, group, share_topics_refresh(g, group));
    if (list_empty(&group->share->members)) {
        share_put_target_epoch(g, group, 0);
    }
}

static void session_expired(struct coordinator *c, struct coordinator_timer *t)
{
    struct share_group_member *m = CONTAINER_OF(t, struct share_group_member, session);

    log_info("share group member removed after its session timeout", "group=%.*s member=%.*s",
             BYTES_ARG(m->group->id), BYTES_ARG(m->id));
    remove_member(groups_of(c), m);
}

void share_session_start(struct groups *g, struct share_group_member *m)
{
    coordinator_timer_start(&g->base, &m->session,
                            setting(g, m->group, GROUP_CONFIG_SHARE_SESSION_TIMEOUT_MS),
                            session_expired);
}

/* ---- checks: each returns false after it has set an error ---- */

static bool refuse(const struct beat *b, enum kafka_error error, struct bytes message)
{
    b->out->error_code = error;
    b->out->error_message = message;
    return false;
}

static bool is_blank(struct bytes text)
{
    return bytes_trim(text).len == 0;
}

static bool check_request(const struct beat *b)
{
    const struct share_group_heartbeat_request *in = b->in;
    const char *problem = NULL;
    size_t bytes = group_names_bytes(in->subscribed_topic_names.at, in->subscribed_topic_names.len);

    if (in->subscribed_topic_names.len > SUBSCRIPTION_TOPICS_MAX ||
        bytes > SUBSCRIPTION_BYTES_MAX) {
        return refuse(b, KAFKA_INVALID_REQUEST,
                      arena_format(b->call->arena,
                                   "A member can subscribe to at most %d topics with valid names.",
                                   SUBSCRIPTION_TOPICS_MAX));
    }
    if (is_blank(in->member_id)) {
        problem = "MemberId can't be empty.";
    } else if (is_blank(in->group_id)) {
        problem = "GroupId can't be empty.";
    } else if (in->rack_id.at != NULL && is_blank(in->rack_id)) {
        problem = "RackId can't be empty.";
    } else if (in->member_epoch == EPOCH_JOIN && in->subscribed_topic_names.len <= 0) {
        problem = "SubscribedTopicNames must be set in first request.";
    } else if (in->member_epoch < EPOCH_LEAVE) {
        problem = "MemberEpoch is invalid.";
    }
    return problem == NULL || refuse(b, KAFKA_INVALID_REQUEST, bytes_of(problem));
}

static bool check_room(const struct beat *b)
{
    int64_t most = groups_config(b->g, CONFIG_GROUP_SHARE_MAX_SIZE);

    if (b->group != NULL && (int64_t)b->group->share->members.len >= most) {
        return refuse(b, KAFKA_GROUP_MAX_SIZE_REACHED,
                      arena_format(b->call->arena,
                                   "The share group already has %" PRId64
                                   " members (group.share.max.size).",
                                   most));
    }
    size_t bytes = share_group_heartbeat_request_size(b->in, b->call->version);

    return !groups_refuse_member(b->g, b->group != NULL, bytes) ||
           refuse(b, KAFKA_GROUP_MAX_SIZE_REACHED, GROUPS_NO_MEMORY);
}

static bool check_growth(const struct beat *b)
{
    struct string_array before = b->member->topics, after = b->in->subscribed_topic_names;

    return after.len < 0 || b->in->member_epoch == EPOCH_LEAVE ||
           !groups_refuse_growth(b->g, group_names_bytes(before.at, before.len),
                                 group_names_bytes(after.at, after.len)) ||
           refuse(b, KAFKA_GROUP_MAX_SIZE_REACHED, GROUPS_NO_MEMORY);
}

/* Finds the group and the member. For a join, either may be NULL. */
static bool check_member(struct beat *b)
{
    struct arena *a = b->call->arena;
    int32_t epoch = b->in->member_epoch;

    b->group = group_find(b->g, b->in->group_id);
    if (b->group == NULL ? epoch != EPOCH_JOIN : b->group->share == NULL) {
        return refuse(b, KAFKA_GROUP_ID_NOT_FOUND,
                      share_why_not_found(a, b->group, b->in->group_id));
    }
    b->member = b->group == NULL ? NULL : share_member_find(b->group, b->in->member_id);
    if (b->member == NULL && epoch == EPOCH_JOIN) {
        return check_room(b);
    }
    if (b->member == NULL) {
        return refuse(b, KAFKA_UNKNOWN_MEMBER_ID,
                      arena_format(a, "Member %.*s is not a member of group %.*s.",
                                   BYTES_ARG(b->in->member_id), BYTES_ARG(b->in->group_id)));
    }
    /* A member sends its previous epoch if it missed the last response. */
    if (epoch > EPOCH_JOIN && epoch != b->member->epoch && epoch != b->member->previous_epoch) {
        return refuse(
            b, KAFKA_FENCED_MEMBER_EPOCH,
            arena_format(a,
                         "The member sent epoch %d, but its epoch is %d. It must rejoin the group.",
                         epoch, b->member->epoch));
    }
    return check_growth(b);
}

/* Checks the group-wide limits if the request increases one of the group's totals. */
static bool check_sums(const struct beat *b)
{
    int32_t topics =
        b->in->subscribed_topic_names.len - (b->member == NULL ? 0 : b->member->topics.len);
    size_t ids_bytes = b->in->group_id.len + b->in->member_id.len;

    if (b->group == NULL || topics <= 0 || b->in->member_epoch == EPOCH_LEAVE) {
        return true;
    }
    list_for_each (&b->group->share->members, link) {
        const struct share_group_member *m = CONTAINER_OF(link, struct share_group_member, link);

        topics += m->topics.len;
        ids_bytes += b->group->id.len + m->id.len;
    }
    if (b->member == NULL && ids_bytes > GROUP_IDS_BYTES_MAX) {
        return refuse(b, KAFKA_GROUP_MAX_SIZE_REACHED, GROUP_IDS_TOO_LONG);
    }
    return topics <= GROUP_SUBSCRIPTIONS_MAX ||
           refuse(b, KAFKA_GROUP_MAX_SIZE_REACHED,
                  arena_format(b->call->arena,
                               "The members of a share group can have at most %d subscriptions "
                               "together. Use fewer members or topics.",
                               GROUP_SUBSCRIPTIONS_MAX));
}

/* ---- joins and regular heartbeats ---- */

static bool names_equal(struct string_array a, struct string_array b)
{
    for (int32_t i = 0; i < a.len && a.len == b.len; i++) {
        if (!bytes_equal(a.at[i], b.at[i])) {
            return false;
        }
    }
    return a.len == b.len;
}

/* Adds the member, or writes its changed metadata. Returns true if its subscription is new or changed. */
static bool update_member(struct beat *b)
{
    const struct share_group_member *m = b->member;
    struct share_group_member_metadata_value v = {
        .rack_id = b->in->rack_id.at == NULL && m != NULL ? m->rack : b->in->rack_id,
        .client_id = b->call->client_id,
        .client_host = b->call->client_host,
    };
    struct string_array names = b->in->subscribed_topic_names.len < 0 && m != NULL
                                    ? m->topics
                                    : b->in->subscribed_topic_names;

    v.subscribed_topic_names = string_array_new(&b->g->base.scratch, names.len);
    for (int32_t i = 0; i < v.subscribed_topic_names.len; i++) {
        v.subscribed_topic_names.at[i] = names.at[i];
    }
    share_names_sort(&v.subscribed_topic_names);
    bool is_new = m == NULL || !names_equal(m->topics, v.subscribed_topic_names);
    if (is_new || !bytes_equal(m->rack, v.rack_id) || !bytes_equal(m->client_id, v.client_id) ||
        !bytes_equal(m->client_host, v.client_host)) {
        share_put_member(b->g, b->group, b->in->member_id, &v);
        b->member = share_member_find(b->group, b->in->member_id);
    }
    return is_new;
}

/* Computes the target assignment if it is due. Returns the milliseconds until a newer target is expected, or -1 if none is
 * expected. */
static int64_t update_target(const struct beat *b)
{
    struct share_group *sg = b->group->share;
    bool is_working = share_is_working(b->g, b->group);

    if (sg->target_epoch < sg->epoch) {
        int64_t age_ms = groups_wall_ms(b->g) - sg->target_ms;
        int64_t left_ms =
            setting(b->g, b->group, GROUP_CONFIG_SHARE_ASSIGNMENT_INTERVAL_MS) - age_ms;

        if (is_working && sg->work_holds_assignment) {
            return SOON_MS;
        }
        if (left_ms > 0 && age_ms >= 0) {
            return MAX(left_ms, (int64_t)SOON_MS);
        }
        share_assign(b->g, b->group);
    }
    return is_working && sg->needs_work ? SOON_MS : -1;
}

/* Assigns the member its target, except for topics that it no longer subscribes to. Returns true if its partitions changed. */
static bool reconcile(const struct beat *b)
{
    struct share_group_member *m = b->member;
    struct share_assignment next = {
        ARENA_ARRAY(&b->g->base.scratch, struct share_assigned_topic, m->target.len), 0};

    for (int32_t i = 0; i < m->target.len && next.at != NULL; i++) {
        const struct share_topic *topic =
            share_topic_find(b->group->share->topics, m->target.at[i].id);

        if (topic != NULL && share_member_subscribes(m, topic->name)) {
            next.at[next.len++] = m->target.at[i];
        }
    }
    bool has_changed = !share_assignment_equal(next, m->assigned);
    if (has_changed || m->epoch != b->group->share->target_epoch) {
        share_put_assigned(b->g, m, b->group->share->target_epoch, next);
    }
    return has_changed;
}

static void write_assignment(const struct beat *b)
{
    struct arena *a = b->call->arena;
    struct share_assignment assigned = b->member->assigned;
    struct share_group_heartbeat_response_assignment *out =
        ARENA_NEW(a, struct share_group_heartbeat_response_assignment);

    if (out == NULL) {
        return;
    }
    out->topic_partitions = share_group_heartbeat_response_topic_partitions_new(a, assigned.len);
    for (int32_t i = 0; i < out->topic_partitions.len; i++) {
        struct share_group_heartbeat_response_topic_partition *to = &out->topic_partitions.at[i];

        to->topic_id = assigned.at[i].id;
        to->partitions = int32_array_new(a, assigned.at[i].partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k] = assigned.at[i].partitions.at[k];
        }
    }
    b->out->assignment = out;
}

static void stay(struct beat *b)
{
    struct groups *g = b->g;
    struct share_group *sg = b->group->share;
    bool has_new_subscription = update_member(b);

    if (g->base.broken) {
        return;
    }
    bool is_stale = sg->is_stale || sg->hashed_image_version != image_version(groups_image(g));
    int64_t hash = is_stale ? share_topics_refresh(g, b->group) : sg->metadata_hash;
    if (has_new_subscription || hash != sg->metadata_hash) {
        share_put_next_epoch(g, b->group, hash);
    }
    share_topics_prepare(g, b->member, b->call);
    int64_t soon_ms = update_target(b);
    int64_t interval_ms = setting(g, b->group, GROUP_CONFIG_SHARE_HEARTBEAT_INTERVAL_MS);
    bool has_missed_response = b->in->member_epoch != b->member->epoch;
    bool has_changed = reconcile(b);

    share_session_start(g, b->member);
    b->out->member_id = b->in->member_id;
    b->out->member_epoch = b->member->epoch;
    b->out->heartbeat_interval_ms =
        (int32_t)(soon_ms < 0 ? interval_ms : MIN(soon_ms, interval_ms));
    if (has_changed || has_missed_response || b->in->subscribed_topic_names.len >= 0) {
        write_assignment(b);
    }
}

void group_share_heartbeat(struct groups *g, struct coordinator_call *c)
{
    struct beat b = {.g = g, .call = c, .in = c->in, .out = c->out};

    if (!check_request(&b) || !check_member(&b) || !check_sums(&b)) {
        group_call_end(g, b.group, c);
        return;
    }
    if (b.in->member_epoch == EPOCH_LEAVE) {
        ASSERT(b.member != NULL);
        remove_member(g, b.member);
        b.out->member_id = b.in->member_id;
        b.out->member_epoch = EPOCH_LEAVE;
    } else if (b.group != NULL || (b.group = share_add(g, b.in->group_id)) != NULL) {
        stay(&b);
    }
    group_call_end(g, b.group, c);
}
