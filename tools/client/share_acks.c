/* tools/client/share_acks.c: a share consumer's sessions, lock renewals and acknowledgements.
 *
 * Acknowledgements are never sent in a ShareFetch, because the fetch's wait would delay their result. A broker applies a partition's
 * acknowledgements atomically, so one expired lock fails them all with INVALID_RECORD_STATE. Each acknowledgement is then sent again
 * in a separate request, so that the others succeed.
 */
#include "base/mem.h"
#include "base/sort.h"
#include "schema/share_acknowledge.h"
#include "tools/client/share_consumer_internal.h"

#include <stdlib.h>

enum {
    VERSION_WITH_RENEW = 2,
    RENEWALS_PER_LOCK = 3,
    LOCK_MS_MIN = 300,
    RENEWAL_MS_MAX = 20 * 1000, /* renewals also keep the connection from being closed as idle */
};

/* ---- sessions and locks ---- */

struct share_session *share_consumer_session_of(struct share_consumer *c, int32_t broker)
{
    for (int32_t i = 0; i < c->session_count; i++) {
        if (c->sessions[i].broker == broker) {
            return &c->sessions[i];
        }
    }
    if (broker < 0 || c->session_count == SESSIONS_MAX) {
        return NULL;
    }
    struct share_session *s = &c->sessions[c->session_count++];
    *s = (struct share_session){.broker = broker};
    buf_init(&s->partitions, PARTITIONS_BYTES_MAX);
    return s;
}

void share_consumer_session_reset(struct share_consumer *c, struct share_session *s)
{
    s->epoch = EPOCH_OPEN;
    s->resume_us = now_us(c) + RETRY_US;
    buf_reset(&s->partitions);
    c->refresh_us = 0;
    list_for_each (&c->records, link) {
        struct share_record *r = record_of(link);
        r->broker = r->broker == s->broker ? -1 : r->broker;
    }
}

void share_consumer_session_advance(struct share_session *s)
{
    s->epoch = s->epoch == INT32_MAX ? 1 : s->epoch + 1;
}

uint64_t share_next_renewal_us(const struct share_consumer *c)
{
    int32_t wait_ms = MIN(MAX(c->lock_ms, LOCK_MS_MIN) / RENEWALS_PER_LOCK, RENEWAL_MS_MAX);

    return now_us(c) + (uint64_t)wait_ms * US_PER_MS;
}

void share_lock_granted(const struct share_consumer *c, struct share_record *r)
{
    r->was_lost = false;
    r->stored_until_us =
        c->lock_ms > SHARE_SHORT_LOCK_MS_MAX ? now_us(c) + (uint64_t)c->lock_ms * US_PER_MS : 0;
}

bool share_lock_may_be_stored(const struct share_consumer *c, const struct share_record *r)
{
    return !c->is_closing && now_us(c) < r->stored_until_us;
}

/* ---- acknowledging ---- */

void share_consumer_acknowledge(struct share_record *r, enum share_ack ack)
{
    ASSERT(r->ack == SHARE_ACK_RENEW && ack != SHARE_ACK_RENEW && ack != SHARE_ACK_GAP);
    r->ack = ack;
    r->due_us = 0;
}

bool share_record_is_locked(const struct share_record *r)
{
    return r->broker >= 0 && !r->was_lost;
}

static void settle(struct share_consumer *c, struct share_record *r, enum kafka_error error)
{
    bool is_lost = r->broker < 0 || error == KAFKA_NOT_LEADER_OR_FOLLOWER;

    if (error != KAFKA_NONE && (is_lost || error == KAFKA_REQUEST_TIMED_OUT) &&
        share_lock_may_be_stored(c, r)) {
        c->refresh_us = r->broker < 0 ? c->refresh_us : 0;
        r->broker = -1; /* follow_leaders() will find the new leader */
        r->due_us = now_us(c) + RETRY_US;
        return;
    }
    if (r->ack == SHARE_ACK_RENEW) {
        if (error == KAFKA_NONE) {
            share_lock_granted(c, r);
        }
        /* Keep the record even if the group forbids renewals: the lock may last until the record is acknowledged. */
        r->due_us = share_next_renewal_us(c);
        r->broker = error == KAFKA_NOT_LEADER_OR_FOLLOWER ? -1 : r->broker;
        return;
    }
    if (r->ack != SHARE_ACK_GAP) {
        c->options.on_acknowledged(c->options.context, &r->data, r->ack, error);
    }
    list_remove(&c->records, &r->link);
    mem_free(r);
}

static int by_position(const void *a, const void *b)
{
    const struct consumed *x = &(*(struct share_record *const *)a)->data,
                          *y = &(*(struct share_record *const *)b)->data;

    return x->partition != y->partition ? COMPARE(x->partition, y->partition)
                                        : COMPARE(x->offset, y->offset);
}

struct selection {
    struct share_record **at; /* sorted by partition and offset */
    int32_t len;
};

/* Selects the records whose acknowledgements can share a request with `first`. */
static struct selection select_with(struct share_consumer *c, const struct share_record *first,
                                    uint64_t now)
{
    struct selection s = {ARENA_ARRAY(&c->arena, struct share_record *, c->records.len), 0};

    if (s.at == NULL) {
        return s;
    }
    list_for_each (&c->records, link) {
        struct share_record *r = record_of(link);
        bool alike = r->broker == first->broker &&
                     (r->ack == SHARE_ACK_RENEW) == (first->ack == SHARE_ACK_RENEW);
        if (r == first || (alike && r->due_us <= now && !r->alone && !first->alone)) {
            s.at[s.len++] = r;
        }
    }
    qsort(s.at, (size_t)s.len, sizeof(struct share_record *), by_position);
    return s;
}

static struct share_acknowledge_request_partitions partitions_of(struct arena *arena,
                                                                 struct selection s)
{
    struct share_acknowledge_request_partitions out =
        share_acknowledge_request_partitions_new(arena, s.len);
    struct share_acknowledge_request_acknowledgement_batches batches =
        share_acknowledge_request_acknowledgement_batches_new(arena, s.len);
    int8_t *types = ARENA_ARRAY(arena, int8_t, s.len);

    out.len = 0;
    for (int32_t i = 0; i < s.len && !arena->exhausted; i++) {
        const struct share_record *r = s.at[i];
        if (i == 0 || r->data.partition != s.at[i - 1]->data.partition) {
            out.at[out.len].partition_index = r->data.partition;
            out.at[out.len++].acknowledgement_batches.at = &batches.at[i];
        }
        out.at[out.len - 1].acknowledgement_batches.len++;
        types[i] = (int8_t)r->ack;
        batches.at[i].first_offset = r->data.offset;
        batches.at[i].last_offset = r->last_offset;
        batches.at[i].acknowledge_types = (struct int8_array){&types[i], 1};
    }
    return out;
}

static enum err send_acknowledge(struct share_consumer *c, const struct share_session *session,
                                 struct selection s, struct share_acknowledge_response *rs)
{
    struct share_acknowledge_request rq;
    struct share_acknowledge_request_topic topic = {.topic_id = c->topic_id,
                                                    .partitions = partitions_of(&c->arena, s)};
    struct client_call call = {
        .broker = session->broker, .api = API_SHARE_ACKNOWLEDGE, .request = &rq, .response = rs};

    share_acknowledge_request_init(&rq);
    rq.group_id = c->options.group;
    rq.member_id = bytes_of(c->member.id);
    rq.share_session_epoch = session->epoch;
    rq.is_renew_ack = s.len > 0 && s.at[0]->ack == SHARE_ACK_RENEW;
    rq.topics = (struct share_acknowledge_request_topics){&topic, s.len > 0};
    return client_do(c->options.client, &call, &c->arena);
}

static enum kafka_error error_of(const struct share_acknowledge_response *rs, int32_t partition)
{
    for (int32_t i = 0; i < rs->responses.len; i++) {
        const struct share_acknowledge_response_partitions *partitions =
            &rs->responses.at[i].partitions;
        for (int32_t k = 0; k < partitions->len; k++) {
            if (partitions->at[k].partition_index == partition) {
                return partitions->at[k].error_code;
            }
        }
    }
    return rs->error_code != KAFKA_NONE ? rs->error_code : KAFKA_UNKNOWN_SERVER_ERROR;
}

/* Sends the acknowledgement of `first`, with all others that can share the request. */
static enum err acknowledge_with(struct share_consumer *c, struct share_record *first, uint64_t now)
{
    struct share_session *session = share_consumer_session_of(c, first->broker);
    struct share_acknowledge_response rs;

    if (session == NULL || (first->ack == SHARE_ACK_RENEW &&
                            client_version(c->options.client, first->broker,
                                           API_SHARE_ACKNOWLEDGE) < VERSION_WITH_RENEW)) {
        settle(c, first, KAFKA_SHARE_SESSION_NOT_FOUND);
        return OK;
    }
    arena_reset(&c->arena);
    struct selection s = select_with(c, first, now);
    enum err e = send_acknowledge(c, session, s, &rs);
    if (e != OK) {
        rs = (struct share_acknowledge_response){.error_code = KAFKA_NETWORK_EXCEPTION};
    }
    share_consumer_session_advance(session);
    if (rs.error_code != KAFKA_NONE) {
        share_consumer_session_reset(c, session);
    }
    c->lock_ms = rs.acquisition_lock_timeout_ms > 0 ? rs.acquisition_lock_timeout_ms : c->lock_ms;
    for (int32_t i = 0; i < s.len; i++) {
        enum kafka_error error = error_of(&rs, s.at[i]->data.partition);
        if (error == KAFKA_INVALID_RECORD_STATE && s.len > 1) {
            s.at[i]->alone = true;
        } else {
            settle(c, s.at[i], error);
        }
    }
    return e;
}

static struct share_record *first_due(const struct share_consumer *c, uint64_t now)
{
    list_for_each (&c->records, link) {
        if (record_of(link)->due_us <= now) {
            return record_of(link);
        }
    }
    return NULL;
}

/* Sends all due acknowledgements. Each iteration resolves a record or sets its `alone`, so the loop terminates. */
enum err share_acks_send_due(struct share_consumer *c)
{
    uint64_t now = now_us(c);

    for (struct share_record *r = first_due(c, now); r != NULL; r = first_due(c, now)) {
        TRY(acknowledge_with(c, r, now));
    }
    return OK;
}

void share_acks_close(struct share_consumer *c)
{
    struct share_acknowledge_response rs;

    c->is_closing = true;
    list_for_each (&c->records, link) {
        struct share_record *r = record_of(link);

        r->due_us = r->ack == SHARE_ACK_RENEW
                        ? r->due_us
                        : 0; /* records that wait for a leader get a last attempt */
    }
    for (int32_t i = 0; i <= c->session_count && share_acks_send_due(c) != OK; i++) {
        /* Ignore a failure: it resets only one session, and the other sessions still have acknowledgements to send. */
    }
    for (int32_t i = 0; i < c->session_count; i++) {
        struct share_session *s = &c->sessions[i];
        if (s->epoch != EPOCH_OPEN) {
            s->epoch = EPOCH_CLOSE;
            (void)send_acknowledge(c, s, (struct selection){0}, &rs);
        }
        buf_deinit(&s->partitions);
    }
}
