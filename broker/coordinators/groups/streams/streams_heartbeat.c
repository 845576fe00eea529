/* broker/coordinators/groups/streams/streams_heartbeat.c: StreamsGroupHeartbeat, with which a member joins, stays and leaves.
 *
 * Records take effect as they are written, so every check that can refuse the request comes before the first record.
 * A heartbeat that changes nothing writes nothing, and its cost does not depend on the size of the group.
 */
#include "broker/coordinators/groups/classic/classic.h"
#include "broker/coordinators/groups/streams/streams_internal.h"
#include "broker/security/authorizer.h"

enum {
    CLIENT_TAGS_MAX = 100,
    CLIENT_TAG_BYTES_MAX = 1024, /* key and value together */
};

DEFINE_TASK_READER(request_lists, streams_group_heartbeat_request)

struct beat {
    struct groups *g;
    struct group *group; /* NULL if there is none; may be of another type until group_prepare() */
    struct coordinator_call *call;
    const struct streams_group_heartbeat_request *in;
    struct epoch_arrival arrival;
    /* A joining member's topology, if it differs from the group's. */
    struct streams_group_topology_value topology;
    bool has_group_topology;
    struct task_lists owned[TASK_ROLE_COUNT];
    struct group_refusal why;
};

/* Sets the response's error. Always returns false. */
static bool refuse(struct beat *b, enum kafka_error error, struct bytes message)
{
    b->why = (struct group_refusal){error, message};
    return false;
}

/* ---- the request ---- */

static bool is_blank(struct bytes text)
{
    return text.at != NULL && bytes_trim(text).len == 0;
}

static const char *join_problem(const struct streams_group_heartbeat_request *in)
{
    if (in->rebalance_timeout_ms == -1) {
        return "RebalanceTimeoutMs must be provided in first request.";
    }
    if (in->active_tasks.len != 0) { /* a null array has length -1 */
        return "ActiveTasks must be empty when (re-)joining.";
    }
    if (in->standby_tasks.len != 0) {
        return "StandbyTasks must be empty when (re-)joining.";
    }
    if (in->warmup_tasks.len != 0) {
        return "WarmupTasks must be empty when (re-)joining.";
    }
    return in->topology == NULL ? "Topology must be non-null when (re-)joining." : NULL;
}

/* Returns why the request is invalid, or NULL if it is valid. */
static const char *request_problem(const struct streams_group_heartbeat_request *in)
{
    bool has_tasks = in->active_tasks.len >= 0;

    if (is_blank(in->member_id)) {
        return "MemberId can't be empty.";
    }
    if (is_blank(in->group_id)) {
        return "GroupId can't be empty.";
    }
    if (is_blank(in->instance_id)) {
        return "InstanceId can't be empty.";
    }
    if (is_blank(in->rack_id)) {
        return "RackId can't be empty.";
    }
    if (in->member_epoch == EPOCH_JOIN) {
        return join_problem(in);
    }
    if (in->member_epoch == EPOCH_LEAVE_STATIC && in->instance_id.at == NULL) {
        return "InstanceId can't be null.";
    }
    if (has_tasks != (in->standby_tasks.len >= 0) || has_tasks != (in->warmup_tasks.len >= 0)) {
        return "If one task-type is non-null, all must be non-null.";
    }
    return in->topology != NULL ? "Topology can only be provided when (re-)joining." : NULL;
}

static bool tags_fit(const struct streams_group_heartbeat_request_key_values *tags)
{
    for (int32_t i = 0; i < tags->len; i++) {
        if (tags->at[i].key.len + tags->at[i].value.len > CLIENT_TAG_BYTES_MAX) {
            return false;
        }
    }
    return tags->len <= CLIENT_TAGS_MAX;
}

static bool check_topology(struct beat *b)
{
    const struct streams_group *sg = b->group == NULL ? NULL : b->group->streams;
    struct arena *a = b->call->arena;

    b->has_group_topology = sg != NULL && sg->topology != NULL &&
                            streams_topology_matches(a, sg->topology, b->in->topology);
    if (!b->has_group_topology) {
        b->why.error =
            streams_topology_from_request(a, b->in->topology, &b->topology, &b->why.message);
    }
    return b->why.error == KAFKA_NONE;
}

static bool check_request(struct beat *b)
{
    const char *problem = request_problem(b->in);
    struct arena *a = b->call->arena;

    if (problem != NULL) {
        return refuse(b, KAFKA_INVALID_REQUEST, bytes_of(problem));
    }
    if (b->in->member_epoch < EPOCH_LEAVE_STATIC) {
        return refuse(
            b, KAFKA_INVALID_REQUEST,
            arena_format(a, "MemberEpoch is %" PRId32 ", but must be greater than or equal to -2.",
                         b->in->member_epoch));
    }
    if (!tags_fit(&b->in->client_tags)) {
        return refuse(b, KAFKA_INVALID_REQUEST,
                      arena_format(a,
                                   "A member may have at most %d client tags of at most %d bytes.",
                                   CLIENT_TAGS_MAX, CLIENT_TAG_BYTES_MAX));
    }
    return !b->arrival.join || check_topology(b);
}

/* ---- the group ---- */

static bool check_type(struct beat *b)
{
    const struct group *group = b->group;
    const char *subject = b->in->member_epoch > EPOCH_JOIN ? "Streams group" : "Group";

    if (group == NULL) {
        return b->arrival.join || refuse(b, KAFKA_GROUP_ID_NOT_FOUND,
                                         arena_format(b->call->arena, "%s %.*s not found.", subject,
                                                      BYTES_ARG(b->in->group_id)));
    }
    if (group->streams != NULL ||
        (b->arrival.join && group->classic != NULL && classic_is_empty(group))) {
        return true;
    }
    return refuse(
        b, KAFKA_GROUP_ID_NOT_FOUND,
        arena_format(b->call->arena, "Group %.*s is not a streams group.", BYTES_ARG(group->id)));
}

/* The handler has authorized only the topics in the member's topology. A member with an older topology also learns about the topics
 * of the group's topology, so those are checked here. */
static bool check_topics_visible(struct beat *b, const struct streams_topology *t)
{
    for (int32_t i = 0; i < t->topics.len; i++) {
        if (!caller_allowed(b->call->caller, groups_image(b->g), ACL_DESCRIBE, ACL_TOPIC,
                            t->topics.at[i])) {
            return refuse(b, KAFKA_TOPIC_AUTHORIZATION_FAILED, BYTES_NULL);
        }
    }
    return true;
}

static bool check_join(struct beat *b)
{
    const struct streams_group *sg = b->group == NULL ? NULL : b->group->streams;

    b->why = epoch_check_room(b->g, sg == NULL ? NULL : &sg->base, &b->arrival, b->call->arena);
    if (b->why.error != KAFKA_NONE || sg == NULL || sg->topology == NULL || b->has_group_topology) {
        return b->why.error == KAFKA_NONE;
    }
    if (b->topology.epoch < sg->topology->value.epoch) {
        return check_topics_visible(b, sg->topology);
    }
    return refuse(b, KAFKA_INVALID_REQUEST, BYTES("Topology updates are not supported yet."));
}

static bool check_growth(struct beat *b)
{
    const struct streams_group_heartbeat_request_key_values *tags = &b->in->client_tags;
    const struct streams_member *m =
        tags->len <= 0
            ? NULL
            : streams_member_of(epoch_find_sender(b->g, &b->group->streams->base, &b->arrival));
    size_t before = 0, after = 0;

    if (m == NULL) {
        return true;
    }
    const streams_profile stored = streams_profile_of(m);
    for (int32_t i = 0; i < stored.client_tags.len; i++) {
        before += stored.client_tags.at[i].key.len + stored.client_tags.at[i].value.len;
    }
    for (int32_t i = 0; i < tags->len; i++) {
        after += tags->at[i].key.len + tags->at[i].value.len;
    }
    return !groups_refuse_growth(b->g, before, after) ||
           refuse(b, KAFKA_GROUP_MAX_SIZE_REACHED, GROUPS_NO_MEMORY);
}

/* Creates the group or converts it, and stores the first topology. Returns false if there is no memory. */
static bool group_prepare(struct beat *b)
{
    struct groups *g = b->g;

    if (b->group == NULL) {
        b->group = group_add(g, b->in->group_id);
    } else if (b->group->classic != NULL) {
        classic_put_tombstone(g, b->group);
        group_drop_type(g, b->group);
    }
    if (b->group == NULL || (b->group->type == NULL && streams_new(g, b->group) != OK)) {
        return false;
    }
    if (b->group->streams->topology == NULL) {
        streams_put_topology(g, b->group, &b->topology);
    }
    return !g->base.broken;
}

/* ---- the member's tasks ---- */

static bool read_owned(struct beat *b)
{
    const struct streams_topology *t = b->group->streams->topology;
    struct arena *a = b->call->arena;

    b->arrival.owned.given = b->in->active_tasks.len >= 0;
    if (!b->arrival.owned.given || b->arrival.join || t == NULL) {
        return true;
    }
    b->owned[TASK_ACTIVE] = request_lists(a, b->in->active_tasks);
    b->owned[TASK_STANDBY] = request_lists(a, b->in->standby_tasks);
    b->owned[TASK_WARMUP] = request_lists(a, b->in->warmup_tasks);
    b->arrival.owned.parts = task_lists_parts(a, t, b->owned, 0);
    /* Refuse the request if memory ran out, because an incomplete set would release tasks that the
     * member still runs. */
    return !a->exhausted || refuse(b, KAFKA_INVALID_REQUEST, BYTES("The request is too large."));
}

static bool check_subtopologies(struct beat *b, const struct streams_topology *t,
                                struct task_lists lists)
{
    for (int32_t i = 0; i < lists.len; i++) {
        if (streams_topology_find(t, lists.at[i].subtopology_id) < 0) {
            return refuse(b, KAFKA_INVALID_REQUEST,
                          arena_format(b->call->arena,
                                       "Subtopology %.*s does not exist in the topology.",
                                       BYTES_ARG(lists.at[i].subtopology_id)));
        }
    }
    return true;
}

static bool check_owned(struct beat *b, const struct epoch_member *m)
{
    const struct streams_group *sg = b->group->streams;
    const struct group_parts owned = b->arrival.owned.parts;

    if (sg->layout->status != STREAMS_READY) {
        return true;
    }
    for (int role = 0; role < TASK_ROLE_COUNT; role++) {
        if (!check_subtopologies(b, sg->topology, b->owned[role])) {
            return false;
        }
    }
    for (int32_t i = 0; i < owned.len; i++) {
        struct streams_task task = task_of(owned.at[i]);
        int32_t count = sg->layout->task_counts[task.subtopology];

        /* A member still holds tasks that no longer exist if a topic was recreated with fewer partitions. */
        if ((task.partition >= 0 && task.partition < count) ||
            group_parts_have(m->assigned, owned.at[i]) ||
            group_parts_have(m->revoking, owned.at[i])) {
            continue;
        }
        struct bytes id = sg->topology->value.subtopologies.at[task.subtopology].subtopology_id;
        return refuse(b, KAFKA_INVALID_REQUEST,
                      arena_format(b->call->arena,
                                   "Task %" PRId32 " for subtopology %.*s is invalid. Number of "
                                   "tasks for this subtopology: %" PRId32,
                                   task.partition, BYTES_ARG(id), count));
    }
    return true;
}

/* ---- serving ---- */

static void note_shutdown(const struct beat *b)
{
    struct streams_group *sg = b->group->streams;

    if (b->in->shutdown_application && sg->shutdown_by.at == NULL &&
        !list_empty(&sg->base.members)) {
        sg->shutdown_by = group_copy(b->g, b->in->member_id);
    }
}

/* Static members stay in the group after they have shut down. Their successors must not be shut down again. */
static void end_shutdown_if_all_left(struct streams_group *sg)
{
    if (sg->shutdown_by.at == NULL) {
        return;
    }
    list_for_each (&sg->base.members, link) {
        if (epoch_member_of(link)->epoch != EPOCH_LEAVE_STATIC) {
            return;
        }
    }
    group_copy_free(sg->shutdown_by);
    sg->shutdown_by = BYTES_NULL;
}

static void leave(struct beat *b)
{
    struct streams_group_heartbeat_response *out = b->call->out;

    note_shutdown(b); /* a shutdown request counts even if its member was removed meanwhile */
    b->why = epoch_leave(b->g, &b->group->streams->base, &b->arrival, b->call->arena);
    out->member_id = b->in->member_id;
    out->member_epoch = b->in->member_epoch;
}

static bool owns_other_tasks(struct epoch_owned owned, const struct epoch_member *m)
{
    for (int32_t i = 0; i < owned.parts.len; i++) {
        if (!group_parts_have(m->assigned, owned.parts.at[i])) {
            return true;
        }
    }
    return false;
}

/* Moves the member towards its target. Returns true if the response must have its assignment.
 *
 * A client reports its tasks only when they have changed or a request has failed. If tasks are missing from a report, the client is either
 * still starting them or has missed a response. So the next heartbeat without a report gets the assignment again, before anything else
 * changes: a client would never confirm the revocation of a task that it does not know. */
static bool reconcile(const struct beat *b, struct streams_member *member)
{
    const struct epoch_owned owned = b->arrival.owned;
    struct epoch_member *m = &member->base;
    bool must_send = b->arrival.join || (member->may_lack_tasks && !owned.given);

    if ((owned.given || !must_send) &&
        (m->state != MEMBER_STABLE || m->epoch != m->home->target_epoch)) {
        struct group_parts before =
            group_parts_join(&b->g->base.scratch, m->assigned, (struct group_parts){0});

        epoch_reconcile(b->g, m, owned, false);
        must_send = must_send || !group_parts_equal(before, m->assigned);
    }
    must_send = must_send || owns_other_tasks(owned, m);
    member->may_lack_tasks = !must_send && owned.given && owned.parts.len != m->assigned.len;
    return must_send;
}

static void serve(struct beat *b, struct epoch_member *m, bool is_first)
{
    struct groups *g = b->g;
    struct streams_group *sg = b->group->streams;
    const char *change = m->named ? "changed its metadata" : "joined";
    bool changed = streams_member_update(g, streams_member_of(m), b->call);

    streams_epoch_update(
        g, sg,
        changed ? arena_format(&g->base.scratch, "%.*s %s", BYTES_ARG(m->id), change) : BYTES_NULL);
    if (is_first) {
        streams_initial_delay_start(g, sg);
    }
    if (!coordinator_timer_runs(&sg->initial_delay)) {
        epoch_target_update(g, &sg->base);
    }
    bool with_tasks = reconcile(b, streams_member_of(m));
    note_shutdown(b);
    if (g->base.broken) {
        return;
    }
    epoch_session_start(g, m);
    streams_respond(g, streams_member_of(m), b->call, with_tasks);
}

/* Kafka Streams keeps its process id in its state directory, which it locks. So a member that joins with the instance id and the
 * process id of another is that member after a crash. */
static bool is_restart(const struct beat *b)
{
    if (b->in->instance_id.at == NULL || b->in->process_id.len == 0) {
        return false;
    }
    const struct streams_member *old =
        streams_member_of(epoch_find_instance(b->g, &b->group->streams->base, b->in->instance_id));
    return old != NULL && bytes_equal(old->process_id, b->in->process_id);
}

static void run(struct beat *b)
{
    if (!check_request(b) || !check_type(b) ||
        (b->arrival.join && (!check_join(b) || !group_prepare(b)))) {
        return;
    }
    struct streams_group *sg = b->group->streams;
    if (b->in->member_epoch < EPOCH_JOIN) {
        leave(b);
        return;
    }
    if (!check_growth(b)) {
        return;
    }
    if (b->arrival.join) {
        end_shutdown_if_all_left(sg);
        b->arrival.restarted = is_restart(b);
    }
    bool is_first = list_empty(&sg->base.members);
    struct epoch_member *m =
        read_owned(b) ? epoch_arrive(b->g, &sg->base, &b->arrival, b->call->arena, &b->why) : NULL;
    if (m != NULL && streams_layout_update(b->g, sg) && check_owned(b, m)) {
        serve(b, m, is_first);
    }
}

void group_streams_heartbeat(struct groups *g, struct coordinator_call *c)
{
    const struct streams_group_heartbeat_request *in = c->in;
    struct streams_group_heartbeat_response *out = c->out;
    struct beat b = {.g = g,
                     .group = group_find(g, in->group_id),
                     .call = c,
                     .in = in,
                     .arrival = {.member_id = in->member_id,
                                 .instance_id = in->instance_id,
                                 .epoch = in->member_epoch,
                                 .join = in->member_epoch == EPOCH_JOIN}};

    run(&b);
    if (g->base.broken) {
        return;
    }
    if (b.why.error != KAFKA_NONE) {
        streams_group_heartbeat_response_init(out);
        out->error_code = b.why.error;
        out->error_message = b.why.message;
    }
    group_call_end(g, b.group, c);
}
