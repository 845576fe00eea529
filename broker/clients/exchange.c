/* broker/clients/exchange.c: where the memory of a request comes from, and when it goes back.
 *
 * WHY      A small request must not call the allocator: exchanges are kept for reuse with their arena's first
 *          block, frames up to FRAME_IN_ARENA_MAX lie in the arena, replies up to
 *          EXCHANGE_SMALL_REPLY_BYTES in the exchange.
 * OWNER    The core of the connection. An exchange belongs to its connection; once that has ended, to
 *          connections->running.
 * FAILURE  No memory: NULL, and the caller ends the connection.
 * LIMITS   FREE_EXCHANGES_MAX are kept. A request may decode to DECODE_FACTOR times its bytes, but not to
 *          more than the core's whole budget.
 */
#include "broker/clients/exchange.h"

#include "base/limits.h"
#include "base/mem.h"
#include "broker/clients/connection.h"
#include "broker/core/client_memory.h"
#include "broker/core/memory_overfull.h"
#include "broker/core/node.h"
#include "broker/image/image.h"

enum { FREE_EXCHANGES_MAX = 64, FRAME_IN_ARENA_MAX = 1024 };

static struct exchange *take_free(struct connections *cs)
{
    struct list_link *link = list_take_first(&cs->free_exchanges);

    if (link == NULL) {
        return mem_zalloc(1, sizeof(struct exchange));
    }
    struct exchange *e = CONTAINER_OF(link, struct exchange, link);
    struct arena arena = e->arena;
    memset(e, 0, offsetof(struct exchange, small));
    e->arena = arena;
    return e;
}

static void give_back(struct connections *cs, struct exchange *e)
{
    if (cs->free_exchanges.len >= FREE_EXCHANGES_MAX) {
        arena_deinit(&e->arena);
        mem_free(e);
        return;
    }
    arena_reset(&e->arena);
    list_add_first(&cs->free_exchanges, &e->link);
}

/* Puts the frame where it may stay; BYTES_NULL without memory. */
static struct bytes keep_frame(struct exchange *e, struct bytes frame, uint8_t *owned)
{
    if (owned == NULL && frame.len <= FRAME_IN_ARENA_MAX) {
        return arena_copy(&e->arena, frame);
    }
    if (owned == NULL) {
        owned = mem_alloc(frame.len);
        if (owned == NULL) {
            return BYTES_NULL;
        }
        memcpy(owned, frame.at, frame.len);
        frame.at = owned;
    }
    e->frame = owned;
    return frame;
}

static size_t held_bytes(const struct exchange *e)
{
    return sizeof(*e) + e->arena.bytes + (e->frame == NULL ? 0 : e->rq.frame_bytes) +
           e->reply_bytes;
}

/* Replaces the exchange's charge, wherever it is, with `bytes` of the core's budget. */
static void recharge(struct exchange *e, size_t bytes)
{
    struct connections *cs = e->home;

    if (e->is_waiting) {
        memory_release(&cs->core->memory[MEMORY_WAITING_FETCHES], e->charged);
    } else {
        budget_give(&cs->budget, e->charged);
        cs->exchange_bytes -= e->charged;
    }
    budget_force(&cs->budget, bytes);
    cs->exchange_bytes += bytes;
    e->charged = bytes;
    e->is_waiting = false;
}

/* The later requests of a connection keep their part of the budget until the waiting one is answered. */
static bool blocks_other_clients(const struct exchange *e)
{
    return !list_empty(&e->home->budget.waiters) && e->connection != NULL &&
           list_last(&e->connection->exchanges) != &e->link;
}

static bool charge_request(struct request *rq, bool wants_to_wait)
{
    struct exchange *e = CONTAINER_OF(rq, struct exchange, rq);

    if (e->is_waiting) {
        return !waiting_memory_is_short(rq->core, e->charged) && !blocks_other_clients(e);
    }
    if (!wants_to_wait ||
        !waiting_memory_take(rq->core, held_bytes(e),
                             rq->client_id.len > 0 ? rq->client_id
                                                   : bytes_of(rq->caller.peer.host))) {
        exchange_charge_arena(e);
        return false;
    }
    recharge(e, 0);
    e->charged = held_bytes(e);
    e->is_waiting = true;
    return true;
}

static size_t request_bytes_max(const struct connections *cs)
{
    const size_t bytes = budget_request_bytes_max(&cs->budget);

    return bytes < OVERFULL_REQUEST_BYTES && memory_is_overfull(&cs->core->node->memory)
               ? OVERFULL_REQUEST_BYTES
               : bytes;
}

struct exchange *exchange_new(struct connection *on, struct bytes frame, uint8_t *owned,
                              size_t charged, struct bytes *kept)
{
    struct connections *cs = on->core->connections;
    struct exchange *e = take_free(cs);

    if (e == NULL) {
        return NULL;
    }
    size_t decoded_max = MIN(frame.len * DECODE_FACTOR, request_bytes_max(cs)) + ARENA_SLACK_BYTES;
    if (e->arena.blocks == NULL) {
        arena_init(&e->arena, 0);
    }
    e->arena.bytes_max = decoded_max + FRAME_IN_ARENA_MAX;
    *kept = keep_frame(e, frame, owned);
    if (kept->at == NULL) {
        give_back(cs, e);
        return NULL;
    }
    e->home = cs;
    e->connection = on;
    e->charged = charged;
    cs->exchange_bytes += charged;
    e->rq = (struct request){.core = on->core,
                             .arena = &e->arena,
                             .image = on->core->image == NULL ? NULL : image_ref(on->core->image),
                             .caller = {.listener = on->listener, .peer = on->peer},
                             .local = on->local,
                             .to_controller = on->to_controller,
                             .received_us = on->core->now_us,
                             .fetch_queued_us = on->fetch_queued_us,
                             .drains_quickly = on->drains_quickly && list_empty(&on->exchanges) &&
                                               list_empty(&on->output),
                             .close_watches = &on->close_watches,
                             .charge = charge_request,
                             .frame_bytes = frame.len};
    list_add_last(&cs->running, &e->running);
    return e;
}

static void free_request_part(struct exchange *e)
{
    mem_free(e->frame);
    e->frame = NULL;
    image_unref(e->rq.image);
    e->rq.image = NULL;
}

void exchange_free(struct exchange *e)
{
    struct connections *cs = e->home;

    ASSERT(e->state != EXCHANGE_RUNNING || e->connection == NULL);
    if (e->rq.sent != NULL) {
        e->rq.sent(&e->rq);
    }
    free_request_part(e);
    if (e->reply != e->small) {
        mem_free(e->reply);
    }
    recharge(e, 0);
    give_back(cs, e);
}

void exchange_charge_arena(struct exchange *e)
{
    if (held_bytes(e) > e->charged) {
        recharge(e, held_bytes(e));
    }
}

void exchange_allow_answer(struct exchange *e)
{
    e->arena.bytes_max = MAX(e->arena.bytes_max, request_bytes_max(e->home));
}

void exchange_trim(struct exchange *e)
{
    if (e->rq.sent == NULL && e->slices == &e->one_slice) {
        free_request_part(e);
        arena_reset(&e->arena);
    }
    recharge(e, held_bytes(e));
}

uint8_t *exchange_reply_alloc(struct exchange *e, size_t bytes)
{
    ASSERT(e->reply == NULL);
    e->reply = bytes <= EXCHANGE_SMALL_REPLY_BYTES ? e->small : mem_alloc(bytes);
    e->reply_bytes = e->reply == e->small ? 0 : bytes;
    return e->reply;
}
