/* broker/controller/controller_call.c: retries a request until the controller responds.
 *
 * WHY      Forwarded client requests and the node's own (such as automatic topic creation) share this path. Neither should fail
 *          because of a brief controller election.
 * OWNER    The requesting core.
 */
#include "broker/controller/controller_call.h"

#include "broker/core/node.h"
#include "broker/image/image.h"
#include "protocol/frame.h"

bool controller_is_elsewhere(const struct core *c)
{
    return c->peers != NULL && c->image != NULL &&
           image_controller_id(c->image) != c->node->broker_id;
}

bool controller_is_reachable(const struct core *c)
{
    return controller_is_elsewhere(c) && peers_is_alive(c, image_controller_id(c->image));
}

struct bytes controller_frame(struct arena *arena, int16_t api_key, const void *request)
{
    const struct api_info *api = api_find(api_key);
    const struct frame_request head = {.api = api, .key = api_key, .version = api->last_stable};
    size_t body = message_size(api->request, api->last_stable, request);
    size_t total = frame_request_size(&head) + body;
    uint8_t *at = arena->exhausted ? NULL : arena_alloc(arena, total);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(at, total);
    frame_write_request(&w, &head, body);
    message_write(&w, api->request, api->last_stable, request);
    return (struct bytes){at + FRAME_LENGTH_BYTES, total - FRAME_LENGTH_BYTES};
}

struct bytes controller_head(struct arena *arena, const struct caller *caller)
{
    size_t total = CONTROLLER_CALLER_HEAD.len + caller_size(caller);
    uint8_t *at = arena_alloc(arena, total);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(at, total);
    wire_put_bytes(&w, CONTROLLER_CALLER_HEAD);
    caller_write(&w, caller);
    return (struct bytes){at, total};
}

struct bytes controller_head_with_id(struct arena *arena, struct env *env, struct bytes head)
{
    size_t total = head.len + sizeof(uint64_t);
    uint8_t *at = head.at == NULL ? NULL : arena_alloc(arena, total);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(at, total);
    wire_put_bytes(&w, head);
    wire_put_u64(&w, env_random(env) | 1);
    return (struct bytes){at, total};
}

uint64_t controller_head_id(struct bytes head)
{
    struct caller caller;

    if (!bytes_starts_with(head, CONTROLLER_CALLER_HEAD)) {
        return 0;
    }
    struct wire_reader r = wire_reader_of(bytes_slice(head, CONTROLLER_CALLER_HEAD.len, head.len));
    uint64_t id = caller_read(&r, &caller) ? wire_u64(&r) : 0;

    return r.err == OK ? id : 0;
}

bool controller_head_read(struct bytes head, struct caller *out)
{
    if (bytes_starts_with(head, CONTROLLER_CALLER_HEAD)) {
        struct wire_reader r =
            wire_reader_of(bytes_slice(head, CONTROLLER_CALLER_HEAD.len, head.len));

        return caller_read(&r, out);
    }
    bool is_node =
        bytes_equal(head, CONTROLLER_NODE_HEAD) || bytes_equal(head, CONTROLLER_RELAY_HEAD);
    *out = is_node ? CALLER_NODE : CALLER_UNKNOWN;
    return is_node;
}

bool controller_answer(struct arena *arena, int16_t api_key, struct bytes answer, void *response)
{
    const struct api_info *api = api_find(api_key);
    struct bytes kept = arena_copy(arena, bytes_slice(answer, FRAME_LENGTH_BYTES, answer.len));
    struct frame_response f;

    if (kept.len == 0 || frame_read_response(kept, api, api->last_stable, &f) != OK) {
        return false;
    }
    struct wire_reader r = wire_reader_of(f.body);
    return message_read(&r, arena, api->response, api->last_stable, response) == OK;
}

static void send_request(struct controller_call *call);

static void retry_request(struct timer *t)
{
    send_request(CONTAINER_OF(t, struct controller_call, timer));
}

static void end(struct controller_call *call, struct bytes answer)
{
    controller_call_cancel(call);
    call->done(call, answer);
}

static void take_answer(struct controller_call *call, struct bytes answer)
{
    struct wire_reader r = wire_reader_of(answer);
    struct bytes frame = bytes_slice(answer, 0, FRAME_LENGTH_BYTES + (size_t)wire_u32(&r));

    r = wire_reader_of(bytes_slice(answer, frame.len, answer.len));
    int64_t version = (int64_t)wire_u64(&r);
    call->version = r.err == OK ? version : 0;
    end(call, frame);
}

static void answered(struct core *on, struct peer_call *c, enum err e, struct bytes answer)
{
    struct controller_call *call = CONTAINER_OF(c, struct controller_call, call);

    if (e == OK && answer.len > 0 && answer.at[0] == CONTROLLER_ANSWERED) {
        take_answer(call, bytes_slice(answer, 1, answer.len));
    } else if (on->now_us >= call->until_us ||
               (e == OK && (answer.len == 0 || answer.at[0] == CONTROLLER_REFUSED))) {
        end(call, BYTES_NULL);
    } else {
        core_timer(on, &call->timer, CONTROLLER_RETRY_US);
    }
}

/* Returns the id of another live node, or -1 if there is none. The search starts at a random node, so that retries try all nodes. */
static int32_t pick_relay(const struct core *c)
{
    int32_t count = image_broker_count(c->image);
    int32_t first = count == 0 ? 0 : (int32_t)(env_random(c->env) % (uint64_t)count);

    for (int32_t i = 0; i < count; i++) {
        int32_t node = image_broker_at(c->image, (first + i) % count)->id;

        if (node != c->node->broker_id && peers_is_alive(c, node)) {
            return node;
        }
    }
    return -1;
}

static void send_request(struct controller_call *call)
{
    struct core *c = call->core;
    bool relays = call->may_relay && controller_is_elsewhere(c) && !controller_is_reachable(c);
    struct bytes own_head = relays ? CONTROLLER_RELAY_HEAD : CONTROLLER_NODE_HEAD;
    const struct peer_message message = {.node =
                                             relays ? pick_relay(c) : image_controller_id(c->image),
                                         .kind = PEER_CONTROLLER,
                                         .head = call->head.at != NULL ? call->head : own_head,
                                         .body = &call->frame,
                                         .body_count = 1};

    if (c->now_us >= call->until_us) {
        end(call, BYTES_NULL);
        return;
    }
    if (message.node < 0) { /* no controller or relay is known yet */
        core_timer(c, &call->timer, CONTROLLER_RETRY_US);
        return;
    }
    call->call = (struct peer_call){.done = answered};
    peers_call(c, &call->call, &message, call->until_us - c->now_us);
}

void controller_call_start(struct core *c, struct controller_call *call)
{
    ASSERT(call->done != NULL && c->peers != NULL); /* the controller may be this node */
    call->core = c;
    call->until_us = c->now_us + CONTROLLER_CALL_US;
    call->call = (struct peer_call){.done = answered};
    call->timer = (struct timer){.fire = retry_request};
    core_timer(c, &call->timer, 0);
}

void controller_call_cancel(struct controller_call *call)
{
    timer_wheel_cancel(&call->core->timers, &call->timer);
    peers_call_cancel(call->core, &call->call);
}
