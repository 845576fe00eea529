/* broker/clients/connection_move.c: moves a connection to the core that owns its partitions.
 *
 * WHY      A small request for a partition of another core wakes that core and then its own again, which costs more than the
 *          request. Many clients use one partition per broker, or a few that happen to share a core.
 * WHEN     After MOVE_REQUESTS small requests in a row for partitions of one other core, unless that core is busy and clearly busier
 *          than this one. So the clients of one hot partition stay spread. For the same reason a connection returns to the core that
 *          the listener chose when its current core is overloaded, and then stays there for RETURNED_US.
 * HOW      Reading stops at the end of a frame. When every response is sent, the connection's only state on its core is a timer
 *          and its fetch and share sessions, which move with it. No request is in flight during the move, so order is preserved.
 * EXCEPT   A connection stays if it is logging in, is throttled or waits for memory.
 * LIMITS   At most MOVES_PER_WINDOW connections leave a core before its load is measured again.
 * OWNER    The connection's core, and no core while the connection is in a mailbox.
 */
#include "broker/clients/connection.h"

#include "broker/core/close_watch.h"
#include "broker/core/node.h"

enum {
    MOVE_REQUESTS = 16,
    SMALL_EXCHANGE_BYTES =
        64 << 10, /* request plus response; above this the cost of a wake-up is negligible */
    MOVES_PER_WINDOW = 16,
    BUSY_PERCENT = 40,
    /* A core above this load counts as overloaded; well below 100, because even a saturated core
     * waits for the disk at times. */
    OVERLOADED_PERCENT = 65,
    SIMILAR_PERCENT = 10,
    RETURN_GAIN_PERCENT = 2 * SIMILAR_PERCENT,
    RETURNED_US = 30 * 1000 * 1000,
};

static bool is_small(const struct exchange *e)
{
    size_t bytes = e->rq.frame_bytes;

    for (int i = 0; i < e->slice_count; i++) {
        bytes += e->slices[i].len;
    }
    return bytes <= SMALL_EXCHANGE_BYTES;
}

static void count_request(struct connection_move *m, const struct exchange *e)
{
    uint64_t cores = e->rq.partition_cores;
    int core = __builtin_ctzll(cores);

    if (cores != UINT64_C(1) << core || !is_small(e)) {
        m->requests = 0;
        return;
    }
    m->requests = core == m->used_core ? MIN(m->requests + 1, (int)MOVE_REQUESTS) : 1;
    m->used_core = core;
}

static int load_of(const struct connection *c, int core)
{
    return core_load_percent(&node_core(c->core->node, core)->connections->load, c->core->now_us);
}

static bool should_return(const struct connection *c)
{
    int here = load_of(c, c->core->index);

    return here >= OVERLOADED_PERCENT &&
           load_of(c, c->move.first_core) + RETURN_GAIN_PERCENT <= here;
}

static bool should_follow(const struct connection *c)
{
    const struct connection_move *m = &c->move;

    if (m->requests < MOVE_REQUESTS || m->used_core == c->core->index ||
        c->core->now_us < m->stays_until_us) {
        return false;
    }
    int there = load_of(c, m->used_core);
    return there < BUSY_PERCENT || there <= load_of(c, c->core->index) + SIMILAR_PERCENT;
}

static bool may_move(const struct connection *c)
{
    return !c->input_ended && c->login.state == LOGIN_DONE && !timer_pending(&c->pause_timer) &&
           !list_linked(&c->waiter.link) && c->granted == 0;
}

void connection_move_note(struct connection *c, const struct exchange *e)
{
    struct connection_move *m = &c->move;
    struct connections *cs = c->core->connections;

    if (e->rq.client_state.kind != NULL) {
        m->state = e->rq.client_state;
    }
    if (e->rq.partition_cores == 0) {
        return;
    }
    count_request(m, e);
    if (m->is_due || cs->moves >= MOVES_PER_WINDOW || !may_move(c)) {
        return;
    }
    if (c->core->index != m->first_core && should_return(c)) {
        m->to = m->first_core;
        m->stays_until_us = c->core->now_us + RETURNED_US;
    } else if (should_follow(c)) {
        m->to = m->used_core;
    } else {
        return;
    }
    m->is_due = true;
    cs->moves++;
}

static void moved(struct core *on, struct message *message)
{
    struct connection *c = CONTAINER_OF(message, struct connection, message);
    struct connection_move *m = &c->move;

    if (m->carried != NULL) {
        m->state.kind->put(on, m->carried);
        m->carried = NULL;
    }
    close_watches_move(on, &c->close_watches);
    if (connection_enter(on, c)) {
        connection_logged_in(c);
        connection_watch(c);
        connection_resume(c); /* TLS may have read ahead */
    }
}

void connection_move_if_ready(struct connection *c)
{
    struct connection_move *m = &c->move;
    struct core *from = c->core;

    if (!may_move(c)) {
        m->is_due = false;
        connection_resume(c);
        return;
    }
    if (!list_empty(&c->exchanges) || c->output_bytes > 0 || c->blocked || c->frame.at != NULL ||
        c->stash.at != NULL) {
        return;
    }
    m->is_due = false;
    m->carried = m->state.kind == NULL ? NULL : m->state.kind->take(from, m->state.id);
    close_watches_move(NULL, &c->close_watches);
    connection_leave(c);
    c->core = NULL;
    c->message.run = moved;
    mailbox_send(from, m->to, &c->message);
}

void connection_drop_in_transit(struct connection *c)
{
    ASSERT(c->core == NULL);
    if (c->move.carried != NULL) {
        c->move.state.kind->put(NULL, c->move.carried);
    }
    close_watches_fire(NULL, &c->close_watches);
    transport_close(&c->transport);
    login_deinit(&c->login);
}

void connections_measure_load(struct core *c)
{
    if (core_load_add(&c->connections->load, c->now_us, env_now_us(c->env))) {
        c->connections->moves = 0;
    }
}
