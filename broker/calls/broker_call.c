/* broker/calls/broker_call.c: the calling side of a broker call. It encodes and sends the request, and decodes the response.
 *
 * TIMER    Each call has one timer, with three uses. It reports a failure from inside broker_call_start(), it delays a retry, and it
 *          times out a call to this node. peers_call() times out a call to another node.
 */
#include "broker/calls/broker_call.h"

#include "broker/calls/served_call.h"
#include "broker/core/node.h"
#include "broker/image/image.h"
#include "protocol/frame.h"
#include "schema/dispatch.h"
#include "schema/node_stats.h"

enum { RETRY_US = 100 * 1000, HEAD_FIXED_BYTES = 5 };

void broker_call_cancel(struct broker_call *call)
{
    if (call->core == NULL) {
        return;
    }
    timer_wheel_cancel(&call->core->timers, &call->timer);
    peers_call_cancel(call->core, &call->remote);
    if (call->served != NULL &&
        !call->core->node->closing) { /* at shutdown the served call may be freed already */
        served_call_abandon(call->served);
    }
    call->served = NULL;
}

static void end(struct broker_call *call, enum err e)
{
    broker_call_cancel(call);
    call->done(call, e);
}

static void timer_ends(struct timer *t)
{
    struct broker_call *call = CONTAINER_OF(t, struct broker_call, timer);

    end(call, call->err);
}

static void end_after(struct broker_call *call, uint64_t delay_us, enum err e)
{
    call->err = e;
    call->timer = (struct timer){.fire = timer_ends};
    core_timer(call->core, &call->timer, delay_us);
}

static uint64_t left_us(const struct broker_call *call)
{
    return call->until_us - MIN(call->core->now_us, call->until_us);
}

static void send_call(struct broker_call *call);

static void timer_sends(struct timer *t)
{
    send_call(CONTAINER_OF(t, struct broker_call, timer));
}

static void retry(struct broker_call *call)
{
    if (left_us(call) <= RETRY_US) {
        end_after(call, left_us(call), ERR_AGAIN);
        return;
    }
    call->timer = (struct timer){.fire = timer_sends};
    core_timer(call->core, &call->timer, RETRY_US);
}

static enum err err_of_status(unsigned status)
{
    switch (status) {
    case CALL_BUSY:
        return ERR_LIMIT;
    case CALL_UNSUPPORTED:
        return ERR_UNSUPPORTED;
    default:
        return ERR_CLOSED;
    }
}

static enum err decode_answer(struct broker_call *call, struct bytes answer)
{
    const struct api_info *api = api_find(call->api);

    if (answer.len == 0 || answer.at[0] != CALL_ANSWERED) {
        return answer.len == 0 ? ERR_CLOSED : err_of_status(answer.at[0]);
    }
    struct bytes kept = arena_copy(call->arena, bytes_slice(answer, 1, answer.len));
    if (kept.at == NULL) {
        return ERR_NOMEM;
    }
    struct wire_reader r = wire_reader_of(kept);
    if (call->of_client != NULL) {
        call->of_client->throttle_ms = wire_u32(&r);
        call->of_client->response = bytes_slice(kept, sizeof(uint32_t), kept.len);
        return kept.len >= sizeof(uint32_t) ? OK : ERR_CLOSED;
    }
    enum err e = message_read(&r, call->arena, api->response, api->last_stable, call->out);
    return e == OK || e == ERR_NOMEM ? e : ERR_CLOSED;
}

static void answered(struct broker_call *call, struct bytes answer)
{
    end(call, decode_answer(call, answer));
}

/* Ends a NodeStats call with an older node's reply to PEER_STATS. */
static void old_stats_answered(struct core *on, struct peer_call *remote, enum err e,
                               struct bytes json)
{
    struct broker_call *call = CONTAINER_OF(remote, struct broker_call, remote);

    ASSERT_ON_CORE(on);
    if (e != OK || json.len == 0) {
        end(call, e == OK ? ERR_LIMIT : e);
        return;
    }
    const struct node_stats_response out = {.json = arena_copy(call->arena, json)};
    if (call->of_client == NULL) {
        *(struct node_stats_response *)call->out = out;
    } else if (!call->arena->exhausted) {
        call->of_client->throttle_ms = 0;
        call->of_client->response =
            node_stats_response_bytes(call->arena, &out, call->of_client->version);
    }
    end(call, call->arena->exhausted ? ERR_NOMEM : OK);
}

static void remote_answered(struct core *on, struct peer_call *remote, enum err e,
                            struct bytes answer)
{
    struct broker_call *call = CONTAINER_OF(remote, struct broker_call, remote);
    bool moved = e == ERR_CLOSED || e == ERR_NOT_FOUND ||
                 (e == OK && answer.len > 0 && answer.at[0] == CALL_NOT_CONTROLLER);

    ASSERT_ON_CORE(on);
    if (call->node == BROKER_CALL_ANY && moved) {
        retry(call);
    } else if (call->api == API_NODE_STATS && e == OK && answer.len > 0 &&
               answer.at[0] == CALL_UNSUPPORTED) {
        call->remote = (struct peer_call){.done = old_stats_answered};
        peers_call(on, &call->remote,
                   &(struct peer_message){.node = call->node, .kind = PEER_STATS}, left_us(call));
    } else {
        end(call, e == OK ? decode_answer(call, answer) : e);
    }
}

static void send_remote(struct broker_call *call, int32_t node)
{
    const struct peer_message message = {.node = node,
                                         .kind = PEER_CALL,
                                         .group = call->node == BROKER_CALL_ANY ? (struct uuid){{0}}
                                                                                : call->topic_id,
                                         .partition = call->partition,
                                         .head = call->head,
                                         .body = &call->body,
                                         .body_count = 1};

    call->remote = (struct peer_call){.done = remote_answered};
    peers_call(call->core, &call->remote, &message, left_us(call));
}

/* The requests of metadata_sync.c find out whether this node's feature level is outdated. A node of level 0 refuses them as an unknown kind of message. */
static bool level_allows(const struct broker_call *call)
{
    return call->api == API_REGISTRY_SYNC ||
           (call->api == API_DESCRIBE_QUORUM && call->of_client == NULL) ||
           image_allows(call->core->image, FEATURE_LEVEL_1);
}

static void send_call(struct broker_call *call)
{
    struct core *c = call->core;
    int32_t node = call->node == BROKER_CALL_ANY ? image_controller_id(c->image) : call->node;

    if (call->node == c->node->broker_id) {
        enum call_status status = served_call_start(call, answered);

        if (status == CALL_ANSWERED) {
            end_after(call, left_us(call), ERR_AGAIN);
        } else {
            end_after(call, 0, err_of_status(status));
        }
    } else if (c->peers == NULL) {
        end_after(call, 0, ERR_NOT_FOUND);
    } else if (node != c->node->broker_id && !level_allows(call)) {
        end_after(call, 0, ERR_UNSUPPORTED);
    } else if (node < 0 && call->node == BROKER_CALL_ANY) {
        retry(call);
    } else {
        send_remote(call,
                    node); /* also reaches the controller's core 0 if this node is the controller */
    }
}

static bool encode_call(struct broker_call *call, const struct api_info *api)
{
    const struct caller *caller = call->caller == NULL ? &CALLER_NODE : call->caller;
    size_t head_bytes = HEAD_FIXED_BYTES + caller_size(caller);
    uint8_t *head = arena_alloc(call->arena, head_bytes);
    const struct client_request *client = call->of_client;

    call->body = client != NULL
                     ? client->request
                     : message_bytes(call->arena, api->request, api->last_stable, call->in);
    if (call->arena->exhausted) {
        return false;
    }
    struct wire_writer w = wire_writer_of(head, head_bytes);
    wire_put_u8(&w, (call->node == BROKER_CALL_ANY ? CALL_FOR_CONTROLLER : 0) |
                        (client != NULL ? CALL_OF_CLIENT : 0));
    wire_put_u16(&w, (uint16_t)api->key);
    wire_put_u16(&w, (uint16_t)(client != NULL ? client->version : api->last_stable));
    caller_write(&w, caller);
    call->head = (struct bytes){head, head_bytes};
    return true;
}

void broker_call_start(struct core *c, int32_t node, struct broker_call *call)
{
    const struct dispatch_row *row = c->node->options.api_find(call->api);

    ASSERT_ON_CORE(c);
    ASSERT(call->done != NULL);
    bool needs_controller =
        row != NULL && row->for_controller && c->peers != NULL && c->image != NULL;
    call->core = c;
    call->node = node == BROKER_CALL_ANY && !needs_controller ? c->node->broker_id : node;
    call->until_us = c->now_us + (call->timeout_us == 0 ? BROKER_CALL_US : call->timeout_us);
    call->served = NULL;
    call->remote = (struct peer_call){0};
    if (row == NULL) {
        end_after(call, 0, ERR_UNSUPPORTED);
    } else if (call->arena->exhausted || !encode_call(call, row->api)) {
        end_after(call, 0, ERR_NOMEM);
    } else {
        send_call(call);
    }
}
