/* broker/peers/peer_call.c: remote calls between nodes: requests and their responses.
 *
 * DESIGN   A response returns on the connection that carried the request. So a node that is in no cluster yet, and whose address is
 *          unknown, can request to join. And when a connection breaks, all its pending calls fail at once.
 * FLOW     peers_call() -> bulk channel -> the target core, which keeps a struct peer_request -> peers_respond() -> the core that has
 *          the connection -> peer_responses_arrived() on the caller's node -> done()
 * OWNER    A peer_call belongs to the calling core. A peer_request belongs to the target core, which lends it to the connection's core.
 * ERRORS   Errors are passed to done(). A response that cannot be sent is dropped, and the call times out.
 */
#include "base/mem.h"
#include "broker/peers/peers_internal.h"

struct peer_request {
    struct list_link link; /* in peers->requests */
    struct message message;
    int core;
    struct peer_request_origin asked;
    int32_t from;
    enum peer_status status;
    uint8_t kind;
    struct bytes response;
    uint8_t *memory; /* the allocation that holds the response */
};

/* ---- the caller's side ---- */

static void finish(struct peers *p, struct peer_call *call, enum err e, struct bytes response)
{
    peers_call_cancel(p->core, call);
    call->done(p->core, call, e, response);
}

static void time_is_up(struct timer *t)
{
    struct peer_call *call = CONTAINER_OF(t, struct peer_call, timer);

    finish(call->core->peers, call, call->failed == OK ? ERR_AGAIN : call->failed, BYTES_NULL);
}

/* Fails the call from a timer, so that done() never runs inside another function of this module. */
static void fail_soon(struct core *c, struct peer_call *call, enum err e)
{
    timer_wheel_cancel(&c->timers, &call->timer);
    call->failed = e;
    core_timer(c, &call->timer, 0);
}

static enum err send_request(struct peers *p, struct peer_call *call, const struct peer_message *m)
{
    struct peer_draft d = {.item = {.kind = (uint8_t)m->kind,
                                    .form = PEER_FORM_REQUEST,
                                    .group = m->group,
                                    .partition = m->partition,
                                    .call = call->id,
                                    .head = m->head},
                           .body = m->body,
                           .body_count = m->body_count};

    if (p->calls.len > PEER_CALL_COUNT_MAX || peer_draft_bytes(&d) > p->frame_bytes_max) {
        return ERR_LIMIT;
    }
    if (m->node == p->core->node->broker_id) {
        return peer_output_put(&p->self, &d);
    }
    struct peer_node *n = peers_route(p, m);
    if (n == NULL) {
        return ERR_NOT_FOUND;
    }
    call->by_data = n->is_data;
    TRY(peer_line_want(&n->lines[PEER_BULK]));
    return peer_link_put(&n->lines[PEER_BULK].link, &d);
}

void peers_call(struct core *c, struct peer_call *call, const struct peer_message *request,
                uint64_t timeout_us)
{
    struct peers *p = c->peers;

    ASSERT_ON_CORE(c);
    ASSERT(call->done != NULL && p != NULL);
    call->core = c;
    call->node = request->node;
    call->id = ++p->call_id;
    call->failed = OK;
    call->by_data = false;
    call->timer = (struct timer){.fire = time_is_up};
    call->link = (struct list_link){0};
    list_add_last(&p->calls, &call->link);
    enum err e = send_request(p, call, request);
    if (e == OK) {
        core_timer(c, &call->timer, timeout_us);
    } else {
        fail_soon(c, call, e);
    }
}

void peers_call_cancel(struct core *c, struct peer_call *call)
{
    if (c->peers != NULL && list_linked(&call->link)) {
        timer_wheel_cancel(&c->timers, &call->timer);
        list_remove(&c->peers->calls, &call->link);
    }
}

void peer_calls_fail(const struct peer_node *n)
{
    struct peers *p = n->peers;

    list_for_each (&p->calls, link) {
        struct peer_call *call = CONTAINER_OF(link, struct peer_call, link);
        if (call->node == n->id && call->by_data == n->is_data && call->failed == OK) {
            fail_soon(p->core, call, ERR_CLOSED);
        }
    }
}

static enum err err_of(uint8_t status)
{
    switch (status) {
    case PEER_STATUS_OK:
        return OK;
    case PEER_STATUS_LIMIT:
        return ERR_LIMIT;
    default:
        return ERR_UNSUPPORTED;
    }
}

static void response_arrived(struct peers *p, int32_t node, const struct peer_item *item)
{
    list_for_each (&p->calls, link) {
        struct peer_call *call = CONTAINER_OF(link, struct peer_call, link);
        if (call->id == item->call && call->node == node && call->failed == OK) {
            finish(p, call, err_of(item->status), item->head);
            return;
        }
    }
}

bool peer_responses_arrived(struct peers *p, int32_t node, struct bytes items)
{
    struct peer_item item;

    while (items.len > 0) {
        if (peer_item_read(&items, &item) != OK || item.form != PEER_FORM_RESPONSE) {
            return false;
        }
        response_arrived(p, node, &item);
    }
    return true;
}

/* ---- the responder's side ---- */

static void request_free(struct core *on, struct message *m)
{
    struct peer_request *q = CONTAINER_OF(m, struct peer_request, message);

    list_remove(&on->peers->requests, &q->link);
    mem_free(q->memory);
    mem_free(q);
}

/* Sends the response. Runs on the core that has the connection or, for a call to this node itself, on the calling core. */
static void send_response(struct core *home, struct message *m)
{
    struct peer_request *q = CONTAINER_OF(m, struct peer_request, message);
    struct peers *p = home->peers;
    struct peer_inbound *g =
        q->asked.inbound_id == 0 ? NULL : peer_inbound_find(p, q->asked.inbound_id);
    struct peer_draft d = {.item = {.kind = q->kind,
                                    .form = PEER_FORM_RESPONSE,
                                    .status = (uint8_t)q->status,
                                    .call = q->asked.call,
                                    .head = q->response}};

    if (q->asked.inbound_id == 0) {
        response_arrived(p, q->from, &d.item);
    } else if (g != NULL && peer_link_put(&g->link, &d) == ERR_LIMIT) {
        d.item.status =
            PEER_STATUS_LIMIT; /* send only the error, which is small enough to bypass the limit */
        d.item.head = BYTES_NULL;
        d.forced = true;
        (void)peer_link_put(&g->link, &d);
    }
    m->run = request_free;
    mailbox_send(home, q->core, m);
}

static void response(struct core *on, struct peer_request *q, enum peer_status status)
{
    q->status = status;
    q->message.run = send_response;
    mailbox_send(on, q->asked.home, &q->message);
}

void peer_request_arrived(struct core *on, const struct peer_request_origin *asked,
                          const struct peer_message *m)
{
    struct peer_request *q = on->peers == NULL ? NULL : mem_zalloc(1, sizeof(*q));

    if (q == NULL) {
        return;
    }
    q->core = on->index;
    q->asked = *asked;
    q->from = m->node;
    q->kind = (uint8_t)m->kind;
    list_add_last(&on->peers->requests, &q->link);
    if (asked->handler == NULL || asked->handler->asked == NULL) {
        response(on, q, PEER_STATUS_UNSUPPORTED);
    } else {
        asked->handler->asked(on, m, q);
    }
}

void peers_respond(struct core *on, struct peer_request *q, struct bytes bytes)
{
    ASSERT_ON_CORE(on);
    ASSERT(q->core == on->index && q->memory == NULL);
    if (bytes.len > on->peers->frame_bytes_max - PEER_ITEM_HEAD_BYTES) {
        response(on, q, PEER_STATUS_LIMIT);
        return;
    }
    q->memory = mem_alloc(bytes.len + 1);
    if (q->memory == NULL) {
        response(on, q, PEER_STATUS_LIMIT);
        return;
    }
    if (bytes.len > 0) {
        memcpy(q->memory, bytes.at, bytes.len);
    }
    q->response = (struct bytes){q->memory, bytes.len};
    response(on, q, PEER_STATUS_OK);
}

/* ---- shutdown ---- */

void peer_calls_close(struct peers *p)
{
    list_for_each (&p->calls, link) {
        peers_call_cancel(p->core, CONTAINER_OF(link, struct peer_call, link));
    }
}

void peer_calls_free(struct peers *p)
{
    struct list_link *link;

    while ((link = list_take_first(&p->requests)) != NULL) {
        struct peer_request *q = CONTAINER_OF(link, struct peer_request, link);
        mem_free(q->memory);
        mem_free(q);
    }
}
