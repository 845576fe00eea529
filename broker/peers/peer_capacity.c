/* broker/peers/peer_capacity.c: the window: how many bytes of records a core may have in flight to another node.
 *
 * BASE     A sender always has an equal share of a part of the receiver's memory, which it computes from the hello. In a large cluster
 *          that is BASE_BYTES_MIN. A node without PEER_RICH_BEATS has and allows only this window.
 * REQUEST  A sender wants twice what it has in flight, and at least BUSY_BYTES while records wait. Each heartbeat requests what the base
 *          lacks for that. The request falls only after HOLD_US, and only to the highest demand of that time, so a sender with bursts
 *          keeps its window.
 * GRANT    The receiving node has one pool. Each echo grants at most half of what the other senders leave of it. So one busy sender can
 *          get half of the pool, and n busy senders approach 1/(n + 1) each. When a grant falls, the bytes that are still in flight
 *          are not granted to others.
 * LIMITS   Windows only avoid resending. The receiver enforces its memory itself: peer_link.c, broker/replica/raft_group_backlog.c.
 */
#include "broker/peers/peers_internal.h"

#include <stdatomic.h>

enum {
    BASE_PART = 4, /* all base windows together are 1/4 of the receiver's largest frame */
    /* The base windows total at least this much for each core of the receiver. */
    BASE_CORE_BYTES_MIN = 2 << 20,
    BASE_BYTES_MIN = 128 << 10,
    BUSY_BYTES = 6 << 20, /* more than one partition can have in flight */
    WINDOW_BYTES_MAX = 32 << 20,
    HOLD_US = 5 * 1000 * 1000,
    POOL_PART = 8, /* the pool is at most 1/8 of the node's memory */
    /* A heartbeat waits behind at most this many queued bytes, plus the socket buffer. */
    CONTROL_QUEUE_BYTES = 128 << 10,
};

static size_t less(size_t a, size_t b)
{
    return a - MIN(a, b);
}

/* ---- the sender ---- */

static size_t base_bytes(const struct peer_node *n)
{
    size_t own_cores = n->peers->hello.core_count, senders = 0;
    size_t per_core = n->lines[PEER_CONTROL].link.frame_bytes_max / n->core_count / BASE_PART;

    list_for_each (&n->peers->nodes, link) {
        const struct peer_node *other = CONTAINER_OF(link, struct peer_node, link);

        senders += other->id >= 0 && !other->is_data;
    }
    senders = MAX(senders, (size_t)1) * (n->core_count == own_cores ? 1 : own_cores);
    return MAX(MAX(per_core, (size_t)BASE_CORE_BYTES_MIN) / senders, (size_t)BASE_BYTES_MIN);
}

static bool is_congested(const struct peer_node *n)
{
    const struct peer_line *lines = n->data != NULL ? n->data->lines : n->lines;
    const struct peer_output *bulk = &lines[PEER_BULK].link.out;

    return lines[PEER_CONTROL].link.out.bytes >= CONTROL_QUEUE_BYTES ||
           bulk->bytes >= bulk->bytes_max || (bulk->bytes > 0 && memory_room(bulk->memory) == 0);
}

static struct peer_node *find_alive(const struct core *c, int32_t node)
{
    struct peer_node *n = c->peers == NULL ? NULL : peers_find(c->peers, node);

    return n != NULL && n->alive ? n : NULL;
}

bool peers_capacity(const struct core *c, int32_t node, struct peer_capacity *out)
{
    const struct peer_node *n = find_alive(c, node);

    if (n == NULL) {
        return false;
    }
    out->window_bytes = base_bytes(n) + n->extra.granted_bytes;
    out->is_congested = is_congested(n);
    return true;
}

bool peers_window_used(struct core *c, int32_t node, size_t in_flight_bytes, bool has_more)
{
    struct peer_node *n = find_alive(c, node);

    if (n == NULL || !n->lines[PEER_CONTROL].link.has_rich_beats) {
        return false;
    }
    struct peer_extra *x = &n->extra;
    size_t base = base_bytes(n), used = MIN(in_flight_bytes, (size_t)WINDOW_BYTES_MAX);
    size_t wanted = MAX(MIN(2 * used, (size_t)WINDOW_BYTES_MAX), has_more ? (size_t)BUSY_BYTES : 0);

    x->used_bytes = MAX(x->used_bytes, (uint32_t)less(used, base));
    x->demand_bytes = MAX(x->demand_bytes, (uint32_t)less(wanted, base));
    if (x->demand_bytes <= 2 * x->wanted_bytes) {
        return false;
    }
    peer_line_beat(&n->lines[PEER_CONTROL]);
    return true;
}

void peer_extra_request(struct peer_node *n, struct peer_beat *b)
{
    struct peer_extra *x = &n->extra;
    uint64_t now_us = n->peers->core->now_us;

    if (x->demand_bytes > 0) {
        x->next_bytes = MAX(x->next_bytes, x->demand_bytes);
        x->next_until_us = now_us + HOLD_US;
    }
    if (x->demand_bytes >= x->wanted_bytes || now_us >= x->wanted_until_us) {
        x->wanted_bytes = x->next_bytes;
        x->wanted_until_us = x->next_until_us;
        x->next_bytes = 0;
    }
    b->extra_bytes = x->wanted_bytes;
    b->used_bytes = x->used_bytes;
    x->demand_bytes = x->used_bytes = 0;
}

/* ---- the receiver ---- */

/* Half of the memory for replication is left for base windows and send queues. */
static size_t pool_bytes(const struct node *n)
{
    return MIN(memory_budget_limit(&n->memory, MEMORY_REPLICATION) / 2,
               n->memory.total_bytes / POOL_PART);
}

void peer_extra_grant(struct peer_inbound *g, const struct peer_beat *request)
{
    struct node *n = g->link.core->node;

    if (request->extra_bytes == 0 && g->held_bytes == 0) {
        return;
    }
    size_t pool = pool_bytes(n), all = n->peer_granted_bytes, granted, held;

    do { /* repeats only if another core has changed a grant meanwhile */
        ASSERT(all >= g->held_bytes);
        granted = MIN((size_t)request->extra_bytes, less(pool, all - g->held_bytes) / 2);
        held = MAX(granted, MIN((size_t)request->used_bytes, g->held_bytes));
    } while (
        !atomic_compare_exchange_strong(&n->peer_granted_bytes, &all, all - g->held_bytes + held));
    g->held_bytes = held;
    g->echo.extra_bytes = (uint32_t)granted;
    peers_wake(g->link.core->peers); /* a silent sender must not keep its grant */
}
