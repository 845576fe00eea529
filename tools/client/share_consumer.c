/* tools/client/share_consumer.c: share sessions, ShareFetch and ShareAcknowledge.
 *
 * Acknowledgements are never sent in a ShareFetch, because the fetch's wait would delay their result. A broker applies a partition's
 * acknowledgements atomically, so one expired lock fails them all with INVALID_RECORD_STATE. Each acknowledgement is then sent again
 * in a separate request, so that the others succeed.
 */
#include "tools/client/share_consumer.h"

#include "base/mem.h"
#include "schema/share_acknowledge.h"
#include "tools/client/share_member.h"
#include "tools/client/share_records.h"

#include <stdlib.h>

enum {
    SESSIONS_MAX = 64,
    EPOCH_OPEN = 0,
    EPOCH_CLOSE = -1,
    VERSION_WITH_RENEW = 2,
    ACQUIRE_RECORD_LIMIT = 1,
    FETCH_BYTES_MAX = 16 << 20,
    UNPACKED_BYTES_MAX = 1 << 30,
    PARTITIONS_BYTES_MAX = 4 << 20,
    RENEWALS_PER_LOCK = 3,
    LOCK_MS_MIN = 300,
    RETRY_US = 200 * US_PER_MS,
};

struct share_session {
    int32_t broker;
    int32_t epoch;         /* session epoch for the next request */
    struct buf partitions; /* int32_t: the partitions in the broker's copy of the session */
    uint64_t resume_us;    /* after an error, no fetch is sent before this time */
    bool leads;            /* the broker leads at least one assigned partition */
};

struct share_consumer {
    struct share_consumer_options options;
    struct share_member member;
    struct uuid topic_id;
    uint32_t assignments; /* the value of member.assignments when `leaders` was filled */
    struct buf leaders;   /* int32_t, parallel to member.partitions */
    uint64_t refresh_us;  /* when to refresh the leaders */
    struct share_session sessions[SESSIONS_MAX];
    int32_t session_count, turn;
    int32_t empty_fetches; /* consecutive fetches that returned no record */
    int32_t lock_ms;
    struct list records; /* struct share_record: held, or acknowledged and not yet sent */
    struct arena arena;  /* reset for each request */
    struct compression *compression;
    struct buf unpacked;
};

static struct share_record *record_of(struct list_link *link)
{
    return CONTAINER_OF(link, struct share_record, link);
}

static struct int32_array numbers_of(const struct buf *b)
{
    return (struct int32_array){(int32_t *)(void *)b->at, (int32_t)(b->len / sizeof(int32_t))};
}

static enum err add_number(struct buf *b, int32_t n)
{
    return buf_add(b, (struct bytes){(const uint8_t *)&n, sizeof(n)});
}

static uint64_t now_us(const struct share_consumer *c)
{
    return env_now_us(c->options.env);
}

static uint64_t next_renewal_us(const struct share_consumer *c)
{
    return now_us(c) + (uint64_t)MAX(c->lock_ms, LOCK_MS_MIN) * US_PER_MS / RENEWALS_PER_LOCK;
}

/* Turns the errors of an unreachable broker into ERR_AGAIN. */
static enum err as_retriable(enum err e)
{
    return e == ERR_CLOSED || e == ERR_NOT_FOUND ? fail(ERR_AGAIN, "%s", err_reason()) : e;
}

/* ---- sessions and leaders ---- */

static struct share_session *session_of(struct share_consumer *c, int32_t broker)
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

static void advance_session(struct share_session *s)
{
    s->epoch = s->epoch == INT32_MAX ? 1 : s->epoch + 1;
}

/* Starts a new session and marks the old one's locks as lost, since the broker releases them with the session. */
static void reset_session(struct share_consumer *c, struct share_session *s)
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

static enum err refresh_leaders(struct share_consumer *c)
{
    struct metadata_response m;

    if (c->assignments == c->member.assignments && now_us(c) < c->refresh_us) {
        return OK;
    }
    c->assignments = c->member.assignments;
    c->refresh_us = now_us(c) + RETRY_US;
    buf_reset(&c->leaders);
    for (int32_t i = 0; i < c->session_count; i++) {
        c->sessions[i].leads = false;
        if (!uuid_equal(c->topic_id, c->member.topic_id)) {
            reset_session(c, &c->sessions[i]); /* the topic was deleted and created again */
        }
    }
    c->topic_id = c->member.topic_id;
    arena_reset(&c->arena);
    TRY(client_metadata(c->options.client, &c->arena, &c->options.topic, 1, &m));
    bool complete = true;
    for (int32_t i = 0; i < c->member.partitions.len; i++) {
        int32_t leader = client_leader(&m, c->options.topic, c->member.partitions.at[i]);
        struct share_session *s = session_of(c, leader);
        TRY(add_number(&c->leaders, leader));
        complete = complete && s != NULL;
        if (s != NULL) {
            s->leads = true;
        }
    }
    c->refresh_us = complete ? UINT64_MAX : c->refresh_us;
    return OK;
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
    return r->broker >= 0;
}

static void settle(struct share_consumer *c, struct share_record *r, enum kafka_error error)
{
    if (r->ack == SHARE_ACK_RENEW) {
        /* Keep the record even if the group forbids renewals: the lock may last until the record is acknowledged. */
        r->due_us = next_renewal_us(c);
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

    return x->partition != y->partition
               ? (x->partition > y->partition) - (x->partition < y->partition)
               : (x->offset > y->offset) - (x->offset < y->offset);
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
    struct share_session *session = session_of(c, first->broker);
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
    advance_session(session);
    if (rs.error_code != KAFKA_NONE) {
        reset_session(c, session);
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
static enum err send_due(struct share_consumer *c)
{
    uint64_t now = now_us(c);

    for (struct share_record *r = first_due(c, now); r != NULL; r = first_due(c, now)) {
        TRY(acknowledge_with(c, r, now));
    }
    return OK;
}

enum err share_consumer_maintain(struct share_consumer *c)
{
    TRY(as_retriable(send_due(c)));
    TRY(as_retriable(share_member_maintain(&c->member, now_us(c))));
    return as_retriable(refresh_leaders(c));
}

/* ---- fetching ---- */

static struct bytes copy_to(uint8_t **at, struct bytes b)
{
    struct bytes copy = {b.at == NULL ? NULL : *at, b.len};

    if (b.at != NULL && b.len > 0) {
        memcpy(*at, b.at, b.len);
    }
    *at += b.len;
    return copy;
}

static struct share_record *add_record(struct share_consumer *c, const struct consumed *data)
{
    struct share_record *r =
        mem_zalloc(1, sizeof(*r) + data->key.len + data->value.len + data->headers.len);

    if (r != NULL) {
        uint8_t *at = r->bytes;
        r->data = *data;
        r->data.key = copy_to(&at, data->key);
        r->data.value = copy_to(&at, data->value);
        r->data.headers = copy_to(&at, data->headers);
        r->last_offset = data->offset;
        r->broker = c->sessions[c->turn].broker;
        list_add_last(&c->records, &r->link);
    }
    return r;
}

static enum err on_gap(void *context, int32_t partition, int64_t first, int64_t last)
{
    struct share_record *r =
        add_record(context, &(struct consumed){.partition = partition, .offset = first});

    if (r == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    r->last_offset = last;
    r->ack = SHARE_ACK_GAP;
    return OK;
}

static bool is_same(const struct consumed *a, const struct consumed *b)
{
    return a->offset == b->offset && a->partition == b->partition &&
           a->timestamp_ms == b->timestamp_ms;
}

static enum err on_record(void *context, const struct consumed *data, int16_t delivery_count)
{
    struct share_consumer *c = context;

    c->empty_fetches = 0;
    list_for_each (&c->records, link) {
        struct share_record *held = record_of(link);
        if (held->ack != SHARE_ACK_GAP && is_same(&held->data, data)) {
            held->broker = c->sessions[c->turn].broker;
            held->delivery_count = delivery_count;
            return OK;
        }
    }
    struct share_record *r = add_record(c, data);
    if (r == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    r->delivery_count = delivery_count;
    r->ack = SHARE_ACK_RENEW;
    r->due_us = next_renewal_us(c);
    return c->options.on_record(c->options.context, r);
}

static bool contains(struct int32_array numbers, int32_t n)
{
    for (int32_t i = 0; i < numbers.len; i++) {
        if (numbers.at[i] == n) {
            return true;
        }
    }
    return false;
}

/* Adds to the request every assigned partition that the broker leads, and those to remove from the session. */
static enum err name_partitions(struct share_consumer *c, struct share_session *s,
                                struct share_fetch_request *rq)
{
    struct int32_array before = numbers_of(&s->partitions), leaders = numbers_of(&c->leaders);
    struct int32_array gone = int32_array_new(&c->arena, before.len);

    rq->topics = share_fetch_request_topics_new(&c->arena, 1);
    rq->forgotten_topics_data = share_fetch_request_forgotten_topics_new(&c->arena, 1);
    struct share_fetch_request_partitions named =
        share_fetch_request_partitions_new(&c->arena, leaders.len);
    if (c->arena.exhausted) {
        return fail(ERR_NOMEM, "out of memory for a request");
    }
    for (int32_t i = 0; i < before.len; i++) {
        gone.at[i] = before.at[i];
    }
    buf_reset(&s->partitions);
    named.len = gone.len = 0;
    for (int32_t i = 0; i < leaders.len; i++) {
        if (leaders.at[i] == s->broker) {
            named.at[named.len++].partition_index = c->member.partitions.at[i];
            TRY(add_number(&s->partitions, c->member.partitions.at[i]));
        }
    }
    for (int32_t i = 0; i < before.len; i++) {
        if (!contains(numbers_of(&s->partitions), gone.at[i])) {
            gone.at[gone.len++] = gone.at[i];
        }
    }
    rq->topics.at[0].topic_id = rq->forgotten_topics_data.at[0].topic_id = c->topic_id;
    rq->topics.at[0].partitions = named;
    rq->forgotten_topics_data.at[0].partitions = gone;
    rq->forgotten_topics_data.len = gone.len > 0;
    return OK;
}

static enum err fetch_failed(struct share_consumer *c, enum kafka_error error, struct bytes message)
{
    if (client_is_denial(error) || error == KAFKA_UNSUPPORTED_VERSION ||
        error == KAFKA_INVALID_REQUEST) {
        return client_refused(c->options.client, "cannot fetch records", error, message);
    }
    c->refresh_us = 0;
    c->sessions[c->turn].resume_us = now_us(c) + RETRY_US;
    return fail(ERR_AGAIN, "broker %d cannot serve the group at the moment: %s",
                c->sessions[c->turn].broker, kafka_error_info(error)->name);
}

static enum err take_response(struct share_consumer *c, const struct share_fetch_response *rs)
{
    struct share_records_reader reader = {c->compression, &c->unpacked, on_record, on_gap, c};
    const struct share_fetch_response_partition *failed = NULL;

    c->lock_ms = rs->acquisition_lock_timeout_ms > 0 ? rs->acquisition_lock_timeout_ms : c->lock_ms;
    for (int32_t i = 0; i < rs->responses.len; i++) {
        for (int32_t k = 0; k < rs->responses.at[i].partitions.len; k++) {
            const struct share_fetch_response_partition *p = &rs->responses.at[i].partitions.at[k];
            failed = p->error_code != KAFKA_NONE ? p : failed;
            TRY(share_records_read(&reader, p));
        }
    }
    return failed == NULL ? OK : fetch_failed(c, failed->error_code, failed->error_message);
}

/* Moves c->turn to the next session that can fetch. Returns how many can. */
static int32_t next_turn(struct share_consumer *c)
{
    int32_t count = 0, from = c->turn;

    for (int32_t i = c->session_count; i > 0; i--) {
        int32_t at = (from + i) % c->session_count;
        if (c->sessions[at].leads && c->sessions[at].resume_us <= now_us(c)) {
            c->turn = at;
            count++;
        }
    }
    return c->assignments == c->member.assignments ? count : 0;
}

enum err share_consumer_fetch(struct share_consumer *c, int32_t records_max, int32_t wait_ms)
{
    struct share_fetch_request rq;
    struct share_fetch_response rs;
    int32_t leaders = next_turn(c);
    struct share_session *s = &c->sessions[c->turn];

    if (leaders == 0) {
        return ERR_NOT_FOUND;
    }
    arena_reset(&c->arena);
    share_fetch_request_init(&rq);
    rq.group_id = c->options.group;
    rq.member_id = bytes_of(c->member.id);
    rq.share_session_epoch = s->epoch;
    /* An idle leader must not hold up the busy ones. */
    rq.max_wait_ms = leaders > 1 && c->empty_fetches < leaders ? 1 : MAX(wait_ms / leaders, 1);
    rq.min_bytes = 1;
    rq.max_bytes = FETCH_BYTES_MAX;
    rq.max_records = rq.batch_size = records_max;
    rq.share_acquire_mode = ACQUIRE_RECORD_LIMIT;
    TRY(name_partitions(c, s, &rq));
    c->empty_fetches = MIN(c->empty_fetches + 1, SESSIONS_MAX);
    struct client_call call = {.broker = s->broker,
                               .api = API_SHARE_FETCH,
                               .request = &rq,
                               .response = &rs,
                               .wait_ms = rq.max_wait_ms};
    enum err e = client_do(c->options.client, &call, &c->arena);
    if (e != OK || rs.error_code != KAFKA_NONE) {
        reset_session(c, s);
        return e != OK ? as_retriable(e) : fetch_failed(c, rs.error_code, rs.error_message);
    }
    advance_session(s);
    return take_response(c, &rs);
}

/* ---- creating and freeing ---- */

enum err share_consumer_new(const struct share_consumer_options *options,
                            struct share_consumer **out)
{
    struct share_consumer *c = mem_zalloc(1, sizeof(*c));

    if (c == NULL || compression_new(&c->compression) != OK) {
        mem_free(c);
        return fail(ERR_NOMEM, "out of memory for a share consumer");
    }
    c->options = *options;
    share_member_init(&c->member, options->env, options->client, options->group, options->topic);
    list_init(&c->records);
    buf_init(&c->leaders, PARTITIONS_BYTES_MAX);
    buf_init(&c->unpacked, UNPACKED_BYTES_MAX);
    arena_init(&c->arena, 2 * CLIENT_RESPONSE_BYTES_MAX);
    *out = c;
    return OK;
}

void share_consumer_free(struct share_consumer *c)
{
    struct share_acknowledge_response rs;

    for (int32_t i = 0; i <= c->session_count && send_due(c) != OK; i++) {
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
    while (!list_empty(&c->records)) {
        mem_free(record_of(list_take(&c->records)));
    }
    share_member_deinit(&c->member);
    compression_free(c->compression);
    buf_deinit(&c->leaders);
    buf_deinit(&c->unpacked);
    arena_deinit(&c->arena);
    mem_free(c);
}
