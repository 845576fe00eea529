/* broker/clients/forward_serve.c: serves requests that other nodes forward to the controller or to a partition's leader.
 *
 * WHY      Handlers do not care where a request came from. This file builds a request without a connection, and returns the
 *          response frame to the node that has the client.
 * OWNER    Core 0 for controller requests; the partition's core for produce batches.
 * FAILURE  A malformed request, or a response that does not fit in memory, is refused. The forwarding node informs its client.
 * LIMITS   Memory comes from this core's request budget. If that is used up, the forwarding node retries.
 */
#include "base/mem.h"
#include "broker/clients/connection.h"
#include "broker/clients/forward.h"
#include "broker/clients/kept_responses.h"
#include "broker/controller/controller_call.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata.h"
#include "broker/security/access.h"
#include "broker/security/audit.h"
#include "broker/security/entry.h"
#include "protocol/frame.h"
#include "schema/dispatch.h"

struct served {
    struct request rq;
    struct list_link link; /* in core->forwarded */
    struct arena arena;
    const struct dispatch_row *row;
    struct peer_request *peer_request;
    int32_t node; /* the sender */
    uint64_t id;  /* controller_head_id() */
    size_t charged;
    bool appends_version; /* append the metadata version after the response frame */
};

static void served_free(struct core *c, struct served *s)
{
    if (s->rq.sent != NULL) {
        s->rq.sent(&s->rq);
    }
    list_remove(&c->forwarded, &s->link);
    budget_give(&c->connections->budget, s->charged);
    image_unref(s->rq.image);
    arena_deinit(&s->arena);
    mem_free(s);
}

static void answer_status(struct core *c, struct peer_request *q, enum controller_status status)
{
    uint8_t byte = (uint8_t)status;

    peers_respond(c, q, (struct bytes){&byte, sizeof(byte)});
}

/* Encodes the status byte and the response frame. Returns null if out of memory. */
static struct bytes encode(struct served *s)
{
    const struct api_info *api = s->row->api;
    int16_t version = s->rq.version;
    size_t body = message_size(api->response, version, s->rq.out);
    size_t total =
        1 + frame_response_size(api, version) + body + (s->appends_version ? sizeof(int64_t) : 0);
    uint8_t *at = s->arena.exhausted ? NULL : arena_alloc(&s->arena, total);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(at, total);
    wire_put_u8(&w, CONTROLLER_ANSWERED);
    frame_write_response(&w, api, version, s->rq.correlation_id, body);
    /* These responses have no records. The forwarding node does not decode the controller's response, so errors are counted here. */
    struct message_gaps gaps = {.on_error = s->row->for_controller ? request_count_error : NULL,
                                .context = &s->rq};
    message_write_gaps(&w, api->response, version, s->rq.out, &gaps);
    if (s->appends_version) {
        wire_put_u64(&w, (uint64_t)image_version(s->rq.core->image));
    }
    ASSERT(w.at == w.end);
    return (struct bytes){at, total};
}

/* The rq->finish callback: runs when the last hold is released. */
static void served_done(struct request *rq)
{
    struct served *s = CONTAINER_OF(rq, struct served, rq);
    struct bytes answer = rq->close || rq->no_reply ? BYTES_NULL : encode(s);

    audit_request(rq, s->row);
    if (answer.at == NULL) {
        answer_status(rq->core, s->peer_request, CONTROLLER_REFUSED);
    } else {
        peers_respond(rq->core, s->peer_request, answer);
        if (s->id != 0) {
            kept_responses_add(rq->core, s->node, s->id, answer);
        }
    }
    served_free(rq->core, s);
}

static bool is_for(enum peer_kind kind, const struct dispatch_row *row)
{
    return kind == PEER_PRODUCE ? row->api->key == API_PRODUCE : row->for_controller;
}

/* Returns false if the request is malformed, may not be forwarded this way, or needs too much memory. */
static bool decode(struct served *s, struct bytes frame, enum peer_kind kind)
{
    struct frame_request f = {0};
    struct bytes kept = arena_copy(&s->arena, frame);

    if (kept.at == NULL || frame_read_request(kept, &f) != OK) {
        return false;
    }
    s->row = s->rq.core->node->options.api_find(f.key);
    if (s->row == NULL || !is_for(kind, s->row) || f.version < s->row->api->first ||
        f.version > s->row->api->last_stable) {
        return false;
    }
    s->rq.api_key = f.key;
    s->rq.version = f.version;
    s->rq.correlation_id = f.correlation_id;
    s->rq.client_id = f.client_id;
    s->rq.in = arena_alloc(&s->arena, s->row->request_bytes);
    s->rq.out = arena_alloc(&s->arena, s->row->response_bytes);
    if (s->arena.exhausted) {
        return false;
    }
    struct wire_reader r = wire_reader_of(f.body);
    message_init(s->row->api->response, s->rq.out);
    return message_read(&r, &s->arena, s->row->api->request, f.version, s->rq.in) == OK;
}

/* Reads the caller's identity from `head`. Returns false if the request must be refused. Only older builds omit the identity, and none
 * of them runs once ACLs can exist (feature level 1). Before that, a request without an identity gets the authorizer's default. */
static bool take_caller(struct served *s, struct bytes head)
{
    return controller_head_read(arena_copy(&s->arena, head), &s->rq.caller) ||
           !access_is_enabled(s->rq.core->config) || !image_allows(s->rq.image, FEATURE_LEVEL_1);
}

static struct served *served_new(struct core *c, struct peer_request *q, size_t frame_bytes)
{
    struct budget *budget = &c->connections->budget;
    size_t charged = sizeof(struct served) + frame_bytes;

    if (!budget_take(budget, charged)) {
        return NULL;
    }
    struct served *s = mem_zalloc(1, sizeof(*s));
    if (s == NULL) {
        budget_give(budget, charged);
        return NULL;
    }
    arena_init(&s->arena, budget->bytes_max);
    s->peer_request = q;
    s->charged = charged;
    s->rq = (struct request){.core = c,
                             .arena = &s->arena,
                             .image = image_ref(c->image),
                             .received_us = c->now_us,
                             .frame_bytes = frame_bytes,
                             .finish = served_done};
    list_add_last(&c->forwarded, &s->link);
    return s;
}

static void serve(struct core *c, const struct peer_message *m, struct peer_request *q)
{
    struct bytes frame = m->body_count == 0 ? BYTES("") : m->body[0];
    struct served *s = served_new(c, q, frame.len);

    if (s == NULL) {
        answer_status(c, q, CONTROLLER_ELSEWHERE);
        return;
    }
    if (!take_caller(s, m->head) || !decode(s, frame, m->kind)) {
        answer_status(c, q, CONTROLLER_REFUSED);
        served_free(c, s);
        return;
    }
    size_t held = sizeof(*s) + s->arena.bytes;
    if (held > s->charged) {
        budget_force(&c->connections->budget, held - s->charged);
        s->charged = held;
    }
    s->appends_version = m->kind == PEER_CONTROLLER && m->head.len > 0;
    s->node = m->node;
    s->id = m->kind == PEER_CONTROLLER ? controller_head_id(m->head) : 0;
    s->rq.holds = 1;
    request_enter(&s->rq, s->row);
    request_release(&s->rq);
}

/* Returns true if this node can relay an InitProducerId for a sender that cannot reach the controller. The InitProducerId handler
 * contacts the controller itself. */
static bool can_relay(const struct core *zero, const struct peer_message *m)
{
    struct frame_request f;

    return bytes_equal(m->head, CONTROLLER_RELAY_HEAD) && controller_is_reachable(zero) &&
           m->body_count == 1 && frame_read_request(m->body[0], &f) == OK &&
           f.key == API_INIT_PRODUCER_ID;
}

static bool is_in_progress(const struct core *zero, int32_t node, uint64_t id)
{
    list_for_each (&zero->forwarded, link) {
        const struct served *s = CONTAINER_OF(link, struct served, link);

        if (s->node == node && s->id == id) {
            return true;
        }
    }
    return false;
}

void forward_serve_controller(struct core *zero, const struct peer_message *m,
                              struct peer_request *q)
{
    uint64_t id = controller_head_id(m->head);
    struct bytes kept = id == 0 ? BYTES_NULL : kept_responses_find(zero, m->node, id);
    bool may_serve =
        (metadata_decides(zero) && !controller_is_elsewhere(zero)) || can_relay(zero, m);

    if (kept.at != NULL) {
        peers_respond(zero, q, kept);
    } else if (may_serve && (id == 0 || !is_in_progress(zero, m->node, id))) {
        serve(zero, m, q);
    } else {
        answer_status(zero, q, CONTROLLER_ELSEWHERE);
    }
}

void forward_serve_produce(struct core *owner, const struct peer_message *m, struct peer_request *q)
{
    serve(owner, m, q);
}

void forward_free(struct core *c)
{
    while (!list_empty(&c->forwarded)) {
        served_free(c, CONTAINER_OF(list_first(&c->forwarded), struct served, link));
    }
    kept_responses_free(c);
}
