/* tools/client/share_member.c: ShareGroupHeartbeat.
 *
 * Kafka's first response has no assignment, and schedules the next heartbeat in 5 s. A member without partitions therefore
 * sends a few heartbeats early, so that a worker starts at once.
 */
#include "tools/client/share_member.h"

#include "schema/share_group_heartbeat.h"
#include "tools/client/group_session.h"

enum {
    EPOCH_JOIN = 0,
    EPOCH_LEAVE = -1,
    RETRY_MS = 200,
    EARLY_HEARTBEATS_MAX = 25,
    ARENA_BYTES_MAX = 64 << 20,
};

void share_member_init(struct share_member *m, struct env *env, struct client *client,
                       struct bytes group, struct bytes topic)
{
    *m = (struct share_member){.client = client, .group = group, .topic = topic, .coordinator = -1};
    uuid_text(uuid_draw(env), m->id);
    arena_init(&m->assigned, ARENA_BYTES_MAX);
    arena_init(&m->scratch, ARENA_BYTES_MAX);
}

static enum err send_heartbeat(struct share_member *m, int32_t epoch,
                               struct share_group_heartbeat_response *rs)
{
    struct share_group_heartbeat_request rq;
    struct metadata_response brokers;

    arena_reset(&m->scratch);
    if (m->coordinator < 0) {
        TRY(client_metadata(m->client, &m->scratch, &BYTES_NULL, 0, &brokers));
        TRY(group_coordinator_once(m->client, &m->scratch, m->group, &m->coordinator));
    }
    share_group_heartbeat_request_init(&rq);
    rq.group_id = m->group;
    rq.member_id = bytes_of(m->id);
    rq.member_epoch = epoch;
    if (epoch == EPOCH_JOIN) {
        rq.subscribed_topic_names = (struct string_array){&m->topic, 1};
    }
    struct client_call call = {
        .broker = m->coordinator, .api = API_SHARE_GROUP_HEARTBEAT, .request = &rq, .response = rs};
    return client_do(m->client, &call, &m->scratch);
}

static enum err
take_assignment(struct share_member *m,
                const struct share_group_heartbeat_response_topic_partitions *topics)
{
    arena_reset(&m->assigned);
    m->partitions = (struct int32_array){0};
    m->assignments++;
    for (int32_t i = 0; i < topics->len && m->partitions.len == 0; i++) {
        m->topic_id = topics->at[i].topic_id;
        m->partitions = int32_array_new(&m->assigned, topics->at[i].partitions.len);
        for (int32_t k = 0; k < m->partitions.len; k++) {
            m->partitions.at[k] = topics->at[i].partitions.at[k];
        }
    }
    return m->assigned.exhausted ? fail(ERR_NOMEM, "out of memory for the assignment") : OK;
}

static enum err take_error(struct share_member *m, const struct share_group_heartbeat_response *rs)
{
    const struct kafka_error_info *info = kafka_error_info(rs->error_code);

    if (rs->error_code == KAFKA_UNKNOWN_MEMBER_ID || rs->error_code == KAFKA_FENCED_MEMBER_EPOCH ||
        (rs->error_code == KAFKA_GROUP_ID_NOT_FOUND && m->epoch != EPOCH_JOIN)) {
        m->epoch = EPOCH_JOIN;
        m->early_heartbeats = 0;
        return OK;
    }
    if (info->retriable) {
        m->coordinator = -1;
        return fail(ERR_AGAIN, "the group's coordinator is not available: %s", info->name);
    }
    bool is_off = rs->error_code == KAFKA_UNSUPPORTED_VERSION && rs->error_message.len == 0;

    return client_refused(m->client, "cannot join the share group", rs->error_code,
                          is_off ? SHARE_GROUPS_OFF : rs->error_message);
}

enum err share_member_maintain(struct share_member *m, uint64_t now_us)
{
    struct share_group_heartbeat_response rs;

    if (now_us < m->next_us) {
        return OK;
    }
    m->next_us = now_us + RETRY_MS * US_PER_MS;
    enum err e = send_heartbeat(m, m->epoch, &rs);
    if (e != OK) {
        m->coordinator = -1;
        return e;
    }
    if (rs.error_code != KAFKA_NONE) {
        return take_error(m, &rs);
    }
    m->epoch = rs.member_epoch;
    if (rs.assignment != NULL) {
        TRY(take_assignment(m, &rs.assignment->topic_partitions));
    }
    if (m->partitions.len == 0 && m->early_heartbeats < EARLY_HEARTBEATS_MAX) {
        m->early_heartbeats++;
    } else {
        m->next_us = now_us + (uint64_t)MAX(rs.heartbeat_interval_ms, RETRY_MS) * US_PER_MS;
    }
    return OK;
}

void share_member_deinit(struct share_member *m)
{
    struct share_group_heartbeat_response rs;

    if (m->epoch != EPOCH_JOIN && m->coordinator >= 0) {
        (void)send_heartbeat(m, EPOCH_LEAVE, &rs);
    }
    arena_deinit(&m->assigned);
    arena_deinit(&m->scratch);
}
