/* tools/client/group_session.c: the requests of a classic consumer group member.
 *
 * OWNER    One thread. There is no heartbeat thread: a caller that blocks for SESSION_TIMEOUT_MS is dropped from the
 *          group, and its next call fails with ERR_AGAIN.
 * LIMITS   A join fails after JOIN_ATTEMPTS_MAX consecutive rebalances that do not complete.
 */
#include "tools/client/group_session.h"

#include "schema/find_coordinator.h"
#include "schema/heartbeat.h"
#include "schema/leave_group.h"
#include "tools/client/assignor.h"

enum {
    SESSION_TIMEOUT_MS = 45000,
    REBALANCE_TIMEOUT_MS = 60000,
    JOIN_WAIT_MS = 305000, /* a Java member may take 5 minutes to rejoin */
    JOIN_ATTEMPTS_MAX = 100,
    ARENA_BYTES_MAX = 512 << 20,
    FIND_MANY_FIRST = 4,
    LEAVE_ONE_LAST = 2,
    OFFSET_FETCH_STABLE = 7, /* has require_stable; last version with one group per request */
    OFFSET_COMMIT_LAST = 9,  /* the last version with topic names */
};

void group_session_init(struct group_session *s, struct client *client, struct bytes group)
{
    *s = (struct group_session){
        .client = client, .group = group, .coordinator = -1, .generation = -1};
    buf_init(&s->member_id, INT16_MAX);
    arena_init(&s->joined, ARENA_BYTES_MAX);
    arena_init(&s->scratch, ARENA_BYTES_MAX);
}

void group_session_deinit(struct group_session *s)
{
    buf_deinit(&s->member_id);
    arena_deinit(&s->joined);
    arena_deinit(&s->scratch);
}

uint64_t topics_layout(const struct metadata_response_topics *topics)
{
    uint64_t sum = 0;

    for (int32_t i = 0; i < topics->len; i++) {
        const struct metadata_response_topic *t = &topics->at[i];
        struct bytes id = {(const uint8_t *)&t->topic_id, sizeof(t->topic_id)};
        sum += bytes_hash(id, bytes_hash(t->name, (uint64_t)t->partitions.len));
    }
    return sum;
}

/* ---- the coordinator ---- */

static bool is_retriable(enum kafka_error e)
{
    return e != KAFKA_NONE && kafka_error_info(e)->retriable;
}

static enum err query_coordinator(struct client *c, struct arena *arena, struct bytes group,
                                  struct find_coordinator_response *rs)
{
    struct find_coordinator_request rq;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_FIND_COORDINATOR, .request = &rq, .response = rs};
    int16_t version;

    TRY(client_negotiate(c, CLIENT_ANY_BROKER, API_FIND_COORDINATOR, &version));
    bool many = version >= FIND_MANY_FIRST;
    find_coordinator_request_init(&rq);
    if (many) {
        rq.coordinator_keys = (struct string_array){&group, 1};
    } else {
        rq.key = group;
        call.version_max = FIND_MANY_FIRST - 1;
    }
    TRY(client_do(c, &call, arena));
    if (many && rs->coordinators.len != 1) {
        return fail(ERR_MALFORMED, "the response lists %d coordinators instead of one",
                    rs->coordinators.len);
    }
    if (many) {
        rs->error_code = rs->coordinators.at[0].error_code;
        rs->node_id = rs->coordinators.at[0].node_id;
    }
    return OK;
}

enum err group_coordinator_once(struct client *c, struct arena *arena, struct bytes group,
                                int32_t *out)
{
    struct find_coordinator_response rs;

    TRY(query_coordinator(c, arena, group, &rs));
    if (is_retriable(rs.error_code)) {
        return fail(ERR_AGAIN, "the group has no coordinator: %s",
                    kafka_error_info(rs.error_code)->name);
    }
    if (rs.error_code != KAFKA_NONE) {
        return client_refused(c, "cannot find the group's coordinator", rs.error_code, BYTES_NULL);
    }
    *out = rs.node_id;
    return OK;
}

enum err group_coordinator(struct client *c, struct arena *arena, struct bytes group, int32_t *out)
{
    struct client_retry retry = {0};
    enum err e;

    do {
        e = group_coordinator_once(c, arena, group, out);
    } while ((e == ERR_CLOSED || e == ERR_AGAIN) && client_retry(c, &retry));
    return e == ERR_AGAIN ? fail(ERR_UNSUPPORTED, "%s", err_reason()) : e;
}

static enum err send_once(struct group_session *s, struct client_call *call, struct arena *arena)
{
    struct metadata_response brokers;

    if (s->coordinator < 0) {
        TRY(client_metadata(s->client, arena, &BYTES_NULL, 0,
                            &brokers)); /* so the client knows the coordinator's address */
        TRY(group_coordinator(s->client, arena, s->group, &s->coordinator));
    }
    call->broker = s->coordinator;
    return client_do(s->client, call, arena);
}

static enum err outcome(struct group_session *s)
{
    const struct kafka_error_info *info = kafka_error_info(s->error);

    if (s->error == KAFKA_UNKNOWN_MEMBER_ID) {
        buf_reset(&s->member_id);
    }
    bool rejoin = s->error == KAFKA_UNKNOWN_MEMBER_ID || s->error == KAFKA_MEMBER_ID_REQUIRED ||
                  s->error == KAFKA_REBALANCE_IN_PROGRESS || s->error == KAFKA_ILLEGAL_GENERATION;
    return s->error == KAFKA_NONE ? OK : fail(rejoin ? ERR_AGAIN : ERR_USAGE, "%s", info->name);
}

/* Sends the call to the coordinator. `error_of` finds the error code in its response. */
static enum err call_coordinator(struct group_session *s, struct client_call *call,
                                 struct arena *arena,
                                 enum kafka_error (*error_of)(const void *response))
{
    struct client_retry retry = {0};
    enum err e;

    do {
        e = send_once(s, call, arena);
        s->error = e == OK ? error_of(call->response) : KAFKA_NONE;
        if (e == OK && !is_retriable(s->error)) {
            return outcome(s);
        }
        s->coordinator = -1;
    } while ((e == OK || e == ERR_CLOSED || e == ERR_NOT_FOUND) && client_retry(s->client, &retry));
    return e == OK ? outcome(s) : e;
}

/* ---- joining ---- */

static enum kafka_error join_error(const void *response)
{
    return ((const struct join_group_response *)response)->error_code;
}

static enum kafka_error sync_error(const void *response)
{
    return ((const struct sync_group_response *)response)->error_code;
}

static struct bytes member_id(const struct group_session *s)
{
    return s->member_id.len == 0 ? BYTES("") : buf_view(&s->member_id);
}

static enum err send_join(struct group_session *s, struct string_array topics,
                          struct join_group_response *rs)
{
    struct join_group_request rq;
    struct client_call call = {
        .api = API_JOIN_GROUP, .request = &rq, .response = rs, .wait_ms = JOIN_WAIT_MS};

    join_group_request_init(&rq);
    rq.group_id = s->group;
    rq.session_timeout_ms = SESSION_TIMEOUT_MS;
    rq.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
    rq.member_id = member_id(s);
    rq.protocol_type = BYTES("consumer");
    rq.protocols = assignor_protocols(&s->joined, topics);
    enum err e = call_coordinator(s, &call, &s->joined, join_error);
    if (e == OK || s->error == KAFKA_MEMBER_ID_REQUIRED) {
        buf_reset(&s->member_id);
        TRY(buf_add(&s->member_id, rs->member_id));
        s->generation = rs->generation_id;
    }
    return e;
}

static enum err assign(struct group_session *s, const struct join_group_response *group,
                       struct sync_group_request_assignments *out)
{
    struct client_retry retry = {0};
    struct metadata_response m;
    enum err e;

    s->led_topics = assignor_topics(&s->joined, group);
    do {
        e = client_metadata(s->client, &s->joined,
                            s->led_topics.len > 0 ? s->led_topics.at : &BYTES_NULL,
                            s->led_topics.len, &m);
    } while (e == ERR_CLOSED && client_retry(s->client, &retry));
    TRY(e);
    s->led_layout = topics_layout(&m.topics);
    *out = assignor_assign(&s->joined, group, &m.topics);
    return s->joined.exhausted ? fail(ERR_NOMEM, "out of memory for the assignment") : OK;
}

static enum err join_once(struct group_session *s, struct string_array topics)
{
    struct join_group_response group;
    struct sync_group_request rq;
    struct sync_group_response rs;
    struct client_call call = {
        .api = API_SYNC_GROUP, .request = &rq, .response = &rs, .wait_ms = JOIN_WAIT_MS};

    arena_reset(&s->joined);
    s->led_topics = (struct string_array){0};
    consumer_protocol_assignment_init(&s->assignment);
    TRY(send_join(s, topics, &group));
    sync_group_request_init(&rq);
    rq.group_id = s->group;
    rq.generation_id = s->generation;
    rq.member_id = member_id(s);
    rq.protocol_type = BYTES("consumer");
    rq.protocol_name = group.protocol_name;
    if (bytes_equal(group.leader, group.member_id)) {
        TRY(assign(s, &group, &rq.assignments));
    }
    TRY(call_coordinator(s, &call, &s->joined, sync_error));
    return assignor_decode(&s->joined, rs.assignment, &s->assignment);
}

enum err group_session_join(struct group_session *s, struct string_array topics)
{
    for (int attempt = 0; attempt < JOIN_ATTEMPTS_MAX; attempt++) {
        enum err e = join_once(s, topics);
        if (e != ERR_AGAIN) {
            return e;
        }
    }
    return fail(ERR_LIMIT, "the group did not become stable in %d rebalances", JOIN_ATTEMPTS_MAX);
}

/* ---- heartbeats, offsets and leaving ---- */

static enum kafka_error heartbeat_error(const void *response)
{
    return ((const struct heartbeat_response *)response)->error_code;
}

enum err group_session_heartbeat(struct group_session *s)
{
    struct heartbeat_request rq;
    struct heartbeat_response rs;
    struct client_call call = {.api = API_HEARTBEAT, .request = &rq, .response = &rs};

    arena_reset(&s->scratch);
    heartbeat_request_init(&rq);
    rq.group_id = s->group;
    rq.generation_id = s->generation;
    rq.member_id = member_id(s);
    return call_coordinator(s, &call, &s->scratch, heartbeat_error);
}

static enum kafka_error offsets_error(const void *response)
{
    const struct offset_fetch_response *rs = response;

    for (int32_t i = 0; i < rs->topics.len; i++) {
        for (int32_t k = 0; k < rs->topics.at[i].partitions.len; k++) {
            enum kafka_error e = rs->topics.at[i].partitions.at[k].error_code;
            if (e != KAFKA_NONE && e != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
                return e;
            }
        }
    }
    return rs->error_code;
}

enum err group_session_offsets(struct group_session *s, struct arena *arena,
                               struct offset_fetch_response_topics *out)
{
    const struct consumer_protocol_assignment_assigned_partitions *assigned =
        &s->assignment.assigned_partitions;
    struct offset_fetch_request rq;
    struct offset_fetch_response rs;
    struct client_call call = {.api = API_OFFSET_FETCH,
                               .version_max = OFFSET_FETCH_STABLE,
                               .request = &rq,
                               .response = &rs};
    int16_t version;

    /* Negotiate with any broker, because the coordinator may have just failed. */
    TRY(client_negotiate(s->client, CLIENT_ANY_BROKER, API_OFFSET_FETCH, &version));
    offset_fetch_request_init(&rq);
    rq.group_id = s->group;
    rq.require_stable = version >= OFFSET_FETCH_STABLE;
    rq.topics = offset_fetch_request_topics_new(arena, assigned->len);
    for (int32_t i = 0; i < rq.topics.len; i++) {
        rq.topics.at[i].name = assigned->at[i].topic;
        rq.topics.at[i].partition_indexes = assigned->at[i].partitions;
    }
    TRY(call_coordinator(s, &call, arena, offsets_error));
    *out = rs.topics;
    return OK;
}

static enum kafka_error commit_error(const void *response)
{
    const struct offset_commit_response *rs = response;

    for (int32_t i = 0; i < rs->topics.len; i++) {
        for (int32_t k = 0; k < rs->topics.at[i].partitions.len; k++) {
            enum kafka_error e = rs->topics.at[i].partitions.at[k].error_code;
            if (e != KAFKA_NONE && e != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
                return e;
            }
        }
    }
    return KAFKA_NONE;
}

enum err group_session_commit(struct group_session *s, struct offset_commit_request_topics offsets)
{
    struct offset_commit_request rq;
    struct offset_commit_response rs;
    struct client_call call = {.api = API_OFFSET_COMMIT,
                               .version_max = OFFSET_COMMIT_LAST,
                               .request = &rq,
                               .response = &rs};

    if (s->member_id.len == 0) {
        return fail(ERR_AGAIN, "this member was removed from the group");
    }
    arena_reset(&s->scratch);
    offset_commit_request_init(&rq);
    rq.group_id = s->group;
    rq.generation_id_or_member_epoch = s->generation;
    rq.member_id = member_id(s);
    rq.topics = offsets;
    return call_coordinator(s, &call, &s->scratch, commit_error);
}

void group_session_leave(struct group_session *s)
{
    struct leave_group_request rq;
    struct leave_group_response rs;
    struct client_call call = {
        .api = API_LEAVE_GROUP, .version_max = LEAVE_ONE_LAST, .request = &rq, .response = &rs};

    if (s->member_id.len > 0) {
        leave_group_request_init(&rq);
        rq.group_id = s->group;
        rq.member_id = member_id(s);
        (void)send_once(s, &call, &s->scratch);
    }
}
