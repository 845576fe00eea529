/* broker/calls/served_call.c: serves a request that comes from this node or another node instead of from a client connection.
 *
 * WHY      A local call is copied and decoded like a remote one. The handler then owns all the memory that it uses, so the caller
 *          can cancel the call at any time.
 * OWNER    The core that serves the request. core->broker_calls lists the requests that the core is serving.
 */
#include "broker/calls/served_call.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/core/request.h"
#include "broker/metadata/metadata.h"
#include "schema/dispatch.h"
#include "schema/node_stats.h"

enum { SERVED_ARENA_BYTES = 256 << 20, OLD_STATS_HEAD_BYTES_MAX = 128 };

#define NO_FIELDS BYTES("\0") /* an empty request in a flexible version */

struct served_call {
    struct request rq;
    struct list_link link; /* in core->broker_calls */
    struct message message;
    struct arena arena;
    const struct dispatch_row *row;
    bool is_of_client, is_old_stats;
    /* The recipient of the response: another node or a call on this core. Both are NULL if the call was abandoned. */
    struct peer_request *remote;
    struct broker_call *local;
    void (*answer)(struct broker_call *call, struct bytes bytes);
};

static void served_free(struct served_call *s)
{
    if (s->rq.sent != NULL) {
        s->rq.sent(&s->rq);
    }
    list_remove(&s->rq.core->broker_calls, &s->link);
    image_unref(s->rq.image);
    arena_deinit(&s->arena);
    mem_free(s);
}

/* ---- the response ---- */

/* Copies the content of one records field: the ranges that the handler attached, or what the field points to. */
static void put_records(struct wire_writer *w, struct bytes field, const struct reply_range **range)
{
    if (*range == NULL) {
        wire_put_bytes(w, field);
        return;
    }
    for (size_t done = 0; done < field.len; *range = (*range)->next) {
        ASSERT(*range != NULL && (*range)->at.len <= field.len - done);
        wire_put_bytes(w, (*range)->at);
        done += (*range)->at.len;
    }
}

/* Writes the response. `plain` is the encoded response without its records, and `gaps` says where the records belong. */
static void put_with_records(struct wire_writer *w, struct bytes plain,
                             const struct message_gaps *gaps, const struct reply_range *range)
{
    size_t from = 0;

    for (int32_t i = 0; i < gaps->len; i++) {
        wire_put_bytes(w, bytes_slice(plain, from, gaps->at[i].position - from));
        put_records(w, gaps->at[i].records, &range);
        from = gaps->at[i].position;
    }
    wire_put_bytes(w, bytes_slice(plain, from, plain.len));
}

/* Encodes the reply to the call. Returns null if out of memory. */
static struct bytes encode_answer(struct served_call *s)
{
    const struct message_info *m = s->row->api->response;
    struct message_gaps gaps = {0};
    size_t plain_bytes = message_size_gaps(m, s->rq.version, s->rq.out, &gaps.max);
    size_t total = 1 + (s->is_of_client ? sizeof(uint32_t) : 0) + plain_bytes;
    uint8_t *plain = arena_alloc(&s->arena, plain_bytes);

    gaps.at = ARENA_ARRAY(&s->arena, struct message_gap, gaps.max);
    if (s->arena.exhausted) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(plain, plain_bytes);
    message_write_gaps(&w, m, s->rq.version, s->rq.out, &gaps);
    for (int32_t i = 0; i < gaps.len; i++) {
        total += gaps.at[i].records.len;
    }
    uint8_t *at = arena_alloc(&s->arena, total);
    if (at == NULL) {
        return BYTES_NULL;
    }
    w = wire_writer_of(at, total);
    wire_put_u8(&w, CALL_ANSWERED);
    if (s->is_of_client) {
        wire_put_u32(&w, s->rq.throttle_ms);
    }
    put_with_records(&w, (struct bytes){plain, plain_bytes}, &gaps, s->rq.ranges_first);
    ASSERT(w.at == w.end);
    return (struct bytes){at, total};
}

static void served_finished(struct request *rq)
{
    static const uint8_t refused = CALL_REFUSED;
    struct served_call *s = CONTAINER_OF(rq, struct served_call, rq);

    rq->core->node->call_checks->finish(rq, s->row, s->is_of_client);
    struct bytes answer =
        rq->close || rq->abandoned || s->arena.exhausted ? BYTES_NULL : encode_answer(s);

    answer = answer.at == NULL ? (struct bytes){&refused, sizeof(refused)} : answer;
    if (s->is_old_stats) {
        const struct node_stats_response *out = rq->out;

        peers_respond(rq->core, s->remote, answer.at[0] == CALL_ANSWERED ? out->json : BYTES(""));
    } else if (s->remote != NULL) {
        peers_respond(rq->core, s->remote, answer);
    } else if (s->local != NULL) {
        s->local->served = NULL;
        s->answer(s->local, answer);
    }
    served_free(s);
}

/* ---- the request ---- */

static enum call_status decode(struct served_call *s, struct bytes head, struct bytes body)
{
    struct request *rq = &s->rq;
    struct wire_reader h = wire_reader_of(arena_copy(&s->arena, head));
    struct wire_reader r = wire_reader_of(arena_copy(&s->arena, body));

    if (s->arena.exhausted) {
        return CALL_BUSY;
    }
    uint8_t flags = wire_u8(&h);
    s->is_of_client = (flags & CALL_OF_CLIENT) != 0;
    rq->client_id = s->is_of_client ? BROKER_CALL_CLIENT_ID : BYTES_NULL;
    rq->api_key = (int16_t)wire_u16(&h);
    rq->version = (int16_t)wire_u16(&h);
    if (!caller_read(&h, &rq->caller)) {
        return CALL_REFUSED;
    }
    if ((flags & CALL_FOR_CONTROLLER) != 0 && !metadata_decides(rq->core)) {
        return CALL_NOT_CONTROLLER;
    }
    s->row = rq->core->node->options.api_find(rq->api_key);
    if (s->row == NULL || (rq->api_key < API_OWN_FIRST && !request_may_use(rq, s->row->api)) ||
        rq->version < s->row->api->first || rq->version > s->row->api->last_stable) {
        return CALL_UNSUPPORTED;
    }
    rq->in = arena_alloc(&s->arena, s->row->request_bytes);
    rq->out = arena_alloc(&s->arena, s->row->response_bytes);
    if (s->arena.exhausted) {
        return CALL_BUSY;
    }
    message_init(s->row->api->response, rq->out);
    enum err e = message_read(&r, &s->arena, s->row->api->request, rq->version, rq->in);
    return e == OK ? CALL_ANSWERED : CALL_REFUSED;
}

static void serve(struct core *c, struct message *m)
{
    struct served_call *s = CONTAINER_OF(m, struct served_call, message);

    s->rq.image = c->image == NULL ? NULL : image_ref(c->image);
    s->rq.holds = 1;
    c->node->call_checks->enter(&s->rq, s->row, s->is_of_client);
    request_release(&s->rq);
}

static enum call_status served_new(struct core *c, struct bytes head, struct bytes body,
                                   struct served_call **out)
{
    bool has_room = c->broker_calls.len < BROKER_CALL_SERVED_MAX && !c->stopping;
    struct served_call *s = has_room ? mem_zalloc(1, sizeof(*s)) : NULL;

    if (s == NULL) {
        return CALL_BUSY;
    }
    arena_init(&s->arena, SERVED_ARENA_BYTES);
    s->rq = (struct request){.core = c,
                             .arena = &s->arena,
                             .received_us = c->now_us,
                             .frame_bytes = body.len,
                             /* Go first in the queue for fetch memory, because this call has no
                              * connection that remembers its place. */
                             .fetch_queued_us = 1,
                             .finish = served_finished};
    list_add_last(&c->broker_calls, &s->link);
    enum call_status status = decode(s, head, body);
    if (status != CALL_ANSWERED) {
        served_free(s);
        return status;
    }
    s->message.run = serve;
    core_later(c, &s->message);
    *out = s;
    return status;
}

enum call_status served_call_start(struct broker_call *call,
                                   void (*answer)(struct broker_call *call, struct bytes bytes))
{
    enum call_status status = served_new(call->core, call->head, call->body, &call->served);

    if (status == CALL_ANSWERED) {
        call->served->local = call;
        call->served->answer = answer;
    }
    if (status == CALL_ANSWERED && call->of_client != NULL) {
        call->served->rq.local = call->of_client->local;
        call->served->rq.login = call->of_client->login;
    }
    return status;
}

void served_call_abandon(struct served_call *s)
{
    s->local = NULL;
    s->rq.login = NULL;
    s->rq.abandoned = true;
}

void broker_call_serve_peer(struct core *c, const struct peer_message *m, struct peer_request *q)
{
    struct served_call *s = NULL;
    uint8_t status =
        (uint8_t)served_new(c, m->head, m->body_count == 0 ? BYTES("") : m->body[0], &s);

    if (s == NULL) {
        peers_respond(c, q, (struct bytes){&status, sizeof(status)});
    } else {
        s->remote = q;
    }
}

void broker_call_serve_old_stats(struct core *c, const struct peer_message *m,
                                 struct peer_request *q)
{
    uint8_t head[OLD_STATS_HEAD_BYTES_MAX];
    struct wire_writer w = wire_writer_of(head, sizeof(head));
    struct served_call *s = NULL;

    (void)m;
    wire_put_u8(&w, 0);
    wire_put_u16(&w, API_NODE_STATS);
    wire_put_u16(&w, 0);
    caller_write(&w, &CALLER_NODE);
    (void)served_new(c, (struct bytes){head, (size_t)(w.at - head)}, NO_FIELDS, &s);
    if (s == NULL) {
        peers_respond(c, q, BYTES(""));
    } else {
        s->remote = q;
        s->is_old_stats = true;
    }
}

void broker_calls_free(struct core *c)
{
    while (!list_empty(&c->broker_calls)) {
        served_free(CONTAINER_OF(list_first(&c->broker_calls), struct served_call, link));
    }
}
