/* broker/replica/raft_group_window.c: limits what all leaders of a core have in flight to one node.
 *
 * WHY      Raft's window is per group, so hundreds of groups can send far more than a follower can store or a connection can
 *          queue. What is dropped then must be sent again.
 * HOW      The unanswered appends of all groups are charged to one window per node. Its size is this core's share of the backlog
 *          that the node can keep (raft_group_backlog.c). While it is full, entries are treated as if they were only on disk,
 *          and their reads wait in arrival order. The entries stay in the log, so waiting costs no memory.
 * CHARGES  They are recomputed from the Raft core's counters, so a lost message needs no handling here. A replica that does not
 *          respond is not charged: it must not block the other groups, and Raft's own window limits it.
 * SMALL    A group with little in flight passes the queue and may use the last eighth of the window. Offset commits then do not
 *          wait for bulk data.
 * NOT      The metadata log is never limited.
 */
#include "base/mem.h"
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica_id.h"

enum {
    SILENT_MS = 1000, /* longer than it takes to declare a node dead */
    SMALL_PART = 8,
};

struct raft_window {
    int32_t node;
    size_t charged;      /* bytes in flight, and those granted to reads in progress */
    struct list waiting; /* list of struct raft_group_read, oldest first */
};

struct raft_windows {
    uint32_t count;
    struct raft_window at[PEER_NODE_COUNT_MAX];
};

enum err raft_windows_open(struct core *c)
{
    if (c->raft.windows == NULL) {
        c->raft.windows = mem_zalloc(1, sizeof(*c->raft.windows));
    }
    return c->raft.windows == NULL ? fail(ERR_NOMEM, "no memory for replication") : OK;
}

/* Returns the window for the replica's node. Returns NULL if the table of windows is full, and that node is then not limited. */
static struct raft_window *window_of(const struct raft_group *g, uint64_t replica_id)
{
    struct raft_windows *all = g->core->raft.windows;
    struct raft_window *unused = NULL;

    for (uint32_t i = 0; i < all->count; i++) {
        struct raft_window *w = &all->at[i];

        if (w->node == replica_node(replica_id)) {
            return w;
        }
        unused = w->charged == 0 && list_empty(&w->waiting) ? w : unused;
    }
    unused = all->count < COUNT_OF(all->at) ? &all->at[all->count++] : unused;
    if (unused != NULL) {
        unused->node = replica_node(replica_id);
    }
    return unused;
}

/* ---- counting the bytes in flight ---- */

static void charge(struct raft_charge *c, struct raft_window *w, size_t bytes)
{
    *c = (struct raft_charge){w, bytes};
    if (w != NULL) {
        w->charged += bytes;
    }
}

static void refund(struct raft_charge *c)
{
    if (c->window != NULL) {
        ASSERT(c->window->charged >= c->bytes);
        c->window->charged -= c->bytes;
    }
    *c = (struct raft_charge){0};
}

void raft_group_window_update(struct raft_group *g)
{
    struct raft_peer_view p;

    while (g->charge_count > 0) {
        refund(&g->charges[--g->charge_count]);
    }
    if (g->raft == NULL || g->leader != g->config.replica_id || g->config.persists_commit) {
        return;
    }
    for (uint32_t i = 0; g->charge_count < COUNT_OF(g->charges) && raft_peer_get(g->raft, i, &p);
         i++) {
        if (p.in_flight_bytes > 0 && raft_group_now_ms(g) - p.heard_at_ms < SILENT_MS) {
            size_t messages = MIN(p.in_flight, (uint32_t)RAFT_GROUP_WINDOW_MESSAGES);

            charge(&g->charges[g->charge_count++], window_of(g, p.replica_id),
                   p.in_flight_bytes + messages * RAFT_GROUP_APPEND_OVERHEAD_BYTES);
        }
    }
}

/* ---- admission ---- */

/* Limits the size of an append so that two appends fit into a window. A single batch may still be larger. */
static uint32_t append_bytes_max(const struct peer_capacity *c, uint32_t bytes_max)
{
    return (uint32_t)MIN((size_t)bytes_max, (c->window_bytes - c->window_bytes / SMALL_PART) / 2);
}

/* Estimates the size of an append of the entries after index `after`. The exact size is known only for the newest entries. */
static uint32_t expected_bytes(const struct raft_group *g, uint64_t after, uint32_t bytes_max)
{
    return after == g->newest_after ? g->newest_bytes : bytes_max;
}

static bool fits(const struct raft_window *w, const struct peer_capacity *c, size_t bytes)
{
    return !c->is_congested &&
           (w->charged == 0 ||
            w->charged + bytes <= c->window_bytes - c->window_bytes / SMALL_PART);
}

/* True if the entries after index `after` may be sent to this follower now. Lowers *bytes_max to the size limit of one append. */
static bool admits(const struct raft_group *g, const struct raft_peer_view *p, uint64_t after,
                   uint32_t *bytes_max)
{
    const struct raft_window *w = window_of(g, p->replica_id);
    struct peer_capacity c;

    if (w == NULL || !peers_capacity(g->core, replica_node(p->replica_id), &c)) {
        return true;
    }
    *bytes_max = append_bytes_max(&c, *bytes_max);
    uint32_t bytes = expected_bytes(g, after, *bytes_max);

    if (p->in_flight_bytes + bytes < RAFT_GROUP_BULK_BYTES && !c.is_congested &&
        w->charged + bytes <= c.window_bytes) {
        return true;
    }
    return list_empty(&w->waiting) && fits(w, &c, bytes);
}

bool raft_group_window_admits(const struct raft_group *g, uint64_t after, uint32_t *bytes_max)
{
    struct raft_peer_view p;

    for (uint32_t i = 0; !g->config.persists_commit && raft_peer_get(g->raft, i, &p); i++) {
        if (p.state == RAFT_REPLICATE && p.sent == after && !admits(g, &p, after, bytes_max)) {
            return false;
        }
    }
    return true;
}

/* ---- reads ---- */

static void start(struct raft_group *g, struct raft_group_read *r, struct raft_window *w)
{
    charge(&r->charge, w, expected_bytes(g, r->after, r->bytes_max));
    raft_group_read_start(g, r);
}

/* Queues a read until the window has room. If an older read for the same follower is waiting, the new read takes its place: after a
 * rejected append, the Raft core requests a new read and no longer waits for the old one. */
static void wait_in(struct raft_window *w, struct raft_group *g, struct raft_group_read *r)
{
    list_for_each (&g->reading, link) {
        struct raft_group_read *old = CONTAINER_OF(link, struct raft_group_read, link);

        /* A throttled read never replaces another: it may itself be the outdated one, and it must settle its grant with the throttle. */
        if (old->to == r->to && list_linked(&old->window_link) && !r->is_throttled) {
            old->after = r->after;
            mem_free(r);
            return;
        }
    }
    r->group = g;
    r->charge.window = w;
    list_add_last(&g->reading, &r->link);
    list_add_last(&w->waiting, &r->window_link);
}

void raft_group_window_read(struct raft_group *g, struct raft_group_read *r)
{
    struct raft_window *w = g->config.persists_commit ? NULL : window_of(g, r->to);
    struct raft_peer_view p;

    for (uint32_t i = 0; w != NULL && raft_peer_get(g->raft, i, &p); i++) {
        if (p.replica_id == r->to && !admits(g, &p, r->after, &r->bytes_max)) {
            wait_in(w, g, r);
            return;
        }
    }
    start(g, r, w);
}

bool raft_group_window_release(struct raft_group_read *r)
{
    bool was_waiting = list_linked(&r->window_link);

    if (was_waiting) {
        list_remove(&r->charge.window->waiting, &r->window_link);
    }
    refund(&r->charge);
    return was_waiting;
}

/* Returns false if the oldest read must wait longer, or if there is none. */
static bool start_oldest(struct core *on, struct raft_window *w)
{
    struct list_link *link = list_first(&w->waiting);
    struct peer_capacity c;

    if (link == NULL) {
        return false;
    }
    struct raft_group_read *r = CONTAINER_OF(link, struct raft_group_read, window_link);
    struct raft_group *g = r->group;

    if (peers_capacity(on, w->node, &c) &&
        !fits(w, &c, expected_bytes(g, r->after, r->bytes_max))) {
        return false;
    }
    list_remove(&w->waiting, link);
    list_remove(&g->reading, &r->link);
    start(g, r, w);
    return true;
}

bool raft_windows_turn_end(struct core *c)
{
    bool has_started = false;

    for (uint32_t i = 0; c->raft.windows != NULL && i < c->raft.windows->count; i++) {
        struct raft_window *w = &c->raft.windows->at[i];

        for (size_t left = w->waiting.len; left > 0 && start_oldest(c, w); left--) {
            has_started = true;
        }
    }
    return has_started;
}
