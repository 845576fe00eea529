/* broker/clients/connection.c: the life of connections, and their part of a turn.
 *
 * WHY      Reading (connection_read.c), serving (dispatch.c) and writing (connection_write.c) never call each
 *          other back and forth: each leaves notes (dirty, resume, ended) that the end of the turn works off.
 *          So a connection may end at any point, and its memory is valid until the turn is over.
 * ENDING   connection_refuse(): nothing more is read; what is being served is still answered.
 *          connection_end(): now. Requests that are being served go on without their connection.
 * OWNER    The core; the struct itself is the listener's.
 * FAILURE  Logged here, at most LOG_LINES in LOG_WINDOW_US for each core.
 * LIMITS   See the header.
 */
#include "broker/clients/connection.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/clients/request_order.h"
#include "broker/core/close_watch.h"
#include "broker/core/node.h"
#include "broker/image/image.h"

enum {
    LOG_LINES = 5,
    LOG_WINDOW_US = 10 * 1000 * 1000,
    LOG_CLIENT_BYTES = 64,
    SERVE_PER_TURN = 64,
    LOAN_RETRY_US = 10 * 1000,
};

/* ---- log lines ---- */

/* What a client calls itself may be anything: what could forge a line is not shown. */
static const char *printable(struct bytes name, char out[LOG_CLIENT_BYTES + 1])
{
    size_t len = MIN(name.len, (size_t)LOG_CLIENT_BYTES);

    for (size_t i = 0; i < len; i++) {
        bool plain = name.at[i] > ' ' && name.at[i] < 0x7f && name.at[i] != '"';
        out[i] = plain ? (char)name.at[i] : '?';
    }
    out[len] = '\0';
    return out;
}

static void log_end(struct connection *c, const char *why, const struct request *rq)
{
    char client[LOG_CLIENT_BYTES + 1];
    struct connections *cs = c->core->connections;
    uint64_t now = c->core->now_us;

    if (now - cs->log_window_us >= LOG_WINDOW_US) {
        cs->log_window_us = now;
        cs->log_lines = 0;
    }
    if (cs->log_lines == LOG_LINES) {
        cs->log_dropped++;
        return;
    }
    cs->log_lines++;
    if (rq == NULL) {
        log_warn("connection closed", "peer=%s:%u why=\"%s\" unreported_before=%" PRIu64,
                 c->peer.host, (unsigned)c->peer.port, why, cs->log_dropped);
    } else {
        log_warn(
            "connection closed",
            "peer=%s:%u why=\"%s\" api_key=%d version=%d client_id=%s unreported_before=%" PRIu64,
            c->peer.host, (unsigned)c->peer.port, why, rq->api_key, rq->version,
            printable(rq->client_id, client), cs->log_dropped);
    }
    cs->log_dropped = 0;
}

/* ---- notes for the end of the turn ---- */

void connection_dirty(struct connection *c)
{
    struct connections *cs = c->core->connections;

    if (c->open && !list_linked(&c->dirty_link)) {
        list_add_last(&cs->dirty, &c->dirty_link);
    }
}

void connection_resume(struct connection *c)
{
    struct connections *cs = c->core->connections;
    bool waits = c->stash.at != NULL || c->granted > 0 || (c->interest & ENV_READABLE) == 0 ||
                 transport_has_buffered(&c->transport) || c->deferred_count > 0;

    if (c->open && waits && !list_linked(&c->resume_link)) {
        list_add_last(&cs->resume, &c->resume_link);
    }
}

bool connection_may_read(const struct connection *c)
{
    return c->open && c->has_socket && !c->input_ended && !list_linked(&c->waiter.link) &&
           !list_linked(&c->held_link) && !c->serves_alone && !timer_pending(&c->pause_timer) &&
           (!c->move.is_due || c->frame.at != NULL || c->stash.at != NULL) &&
           (c->is_authenticated || c->output_bytes == 0) &&
           c->exchanges.len < CONNECTION_REQUESTS_MAX &&
           c->output_bytes < CONNECTION_OUTPUT_BYTES_MAX &&
           c->output_memory <
               c->core->connections->budget.bytes_max / CONNECTION_OUTPUT_MEMORY_PART;
}

void connection_watch(struct connection *c)
{
    uint32_t want = (connection_may_read(c) ? (uint32_t)ENV_READABLE : 0) |
                    (c->blocked ? (uint32_t)ENV_WRITABLE : 0);

    if (!c->open || want == c->interest) {
        return;
    }
    if (want == 0) {
        env_unwatch(c->core->env, c->core->poller, c->socket.socket);
    } else if (env_watch(c->core->env, c->core->poller, c->socket.socket, want, &c->socket) != OK) {
        connection_end(c, err_crumb());
        return;
    }
    c->interest = want;
}

void connection_unwatch(struct connection *c)
{
    if (c->interest != 0) {
        env_unwatch(c->core->env, c->core->poller, c->socket.socket);
        c->interest = 0;
    }
}

/* ---- ending ---- */

void connection_leave(struct connection *c)
{
    struct connections *cs = c->core->connections;

    connection_unwatch(c);
    timer_wheel_cancel(&c->core->timers, &c->timer);
    if (list_linked(&c->dirty_link)) {
        list_remove(&cs->dirty, &c->dirty_link);
    }
    if (list_linked(&c->resume_link)) {
        list_remove(&cs->resume, &c->resume_link);
    }
    list_remove(&cs->open, &c->link);
    c->core->stats.connections_open--;
}

void connection_end(struct connection *c, const char *why)
{
    struct connections *cs = c->core->connections;

    if (!c->open) {
        return;
    }
    if (why != NULL) {
        log_end(c, why, NULL);
    }
    c->open = false;
    connection_unwatch(c);
    if (c->has_socket) {
        transport_close(&c->transport);
    }
    c->transport.tls = NULL; /* it may have a new owner */
    connection_input_drop(c);
    connection_output_drop(c);
    connection_login_close(c);
    close_watches_fire(c->core, &c->close_watches);
    connection_leave(c);
    list_add_last(&cs->ended, &c->link);
    c->core->stats.connections_closed++;
}

/* Its answers are not waited for longer than this. */
static void half_close(struct connection *c)
{
    list_for_each (&c->exchanges, link) {
        CONTAINER_OF(link, struct exchange, link)->rq.abandoned = true;
    }
    close_watches_fire(c->core, &c->close_watches);
    c->half_closed_us = c->core->now_us;
    timer_wheel_cancel(&c->core->timers, &c->timer);
    core_timer(c->core, &c->timer, CONNECTION_HALF_CLOSED_US);
}

void connection_refuse(struct connection *c, const char *why, const struct request *rq)
{
    if (!c->open || c->input_ended) {
        return;
    }
    if (why != NULL) {
        c->core->stats.requests_refused++;
        log_end(c, why, rq);
    }
    c->input_ended = true;
    connection_input_drop(c);
    half_close(c);
    connection_dirty(c); /* ends at the end of the turn if there is nothing to wait for */
    connection_watch(c);
}

/* How long it may be silent; 0: for ever. */
static uint64_t idle_us_of(const struct connection *c)
{
    return c->only_node ? (uint64_t)CONNECTION_GREETING_US : c->core->connections->limits.idle_us;
}

static void silent(struct timer *t)
{
    struct connection *c = CONTAINER_OF(t, struct connection, timer);
    uint64_t idle_us = idle_us_of(c);
    uint64_t due_us = c->active_us + idle_us;

    if (c->input_ended && c->half_closed_us > 0) {
        connection_end(c, NULL);
    } else if (!c->is_authenticated) {
        c->core->stats.connections_login_timeouts++;
        connection_end(c, c->only_node
                              ? NULL
                              : "it did not authenticate within weir.authentication.timeout.ms");
    } else if (c->core->now_us < due_us) {
        core_timer(c->core, t, due_us - c->core->now_us);
    } else if (!list_empty(&c->exchanges) || timer_pending(&c->pause_timer)) {
        core_timer(c->core, t, idle_us); /* it waits for us, not we for it */
    } else {
        c->core->stats.connections_idle_closed++;
        connection_end(c, NULL);
    }
}

void connection_logged_in(struct connection *c)
{
    c->is_authenticated = true;
    if (c->half_closed_us > 0) {
        return;
    }
    timer_wheel_cancel(&c->core->timers, &c->timer);
    if (idle_us_of(c) > 0) {
        core_timer(c->core, &c->timer, idle_us_of(c));
    }
}

static uint64_t login_us_of(const struct connection *c)
{
    return c->only_node
               ? (uint64_t)CONNECTION_GREETING_US
               : (uint64_t)config_i64(c->core->config, CONFIG_WEIR_AUTHENTICATION_TIMEOUT_MS) *
                     US_PER_MS;
}

/* ---- coming and going ---- */

static void ready(struct core *core, struct core_socket *s, uint32_t bits)
{
    struct connection *c = CONTAINER_OF(s, struct connection, socket);

    ASSERT_ON_CORE(core);
    if ((bits & ENV_WRITABLE) != 0 && c->blocked) {
        c->blocked = false;
        connection_dirty(c);
    }
    if ((bits & ENV_READABLE) == 0 || (c->interest & ENV_READABLE) == 0) {
        return;
    }
    if (!connection_may_read(c)) {
        connection_watch(c);
    } else if (c->stash.at == NULL) {
        connection_receive(c);
    }
}

bool connection_enter(struct core *on, struct connection *c)
{
    c->core = on;
    c->active_us = on->now_us;
    list_add_last(&on->connections->open, &c->link);
    on->stats.connections_open++;
    if (on->connections->stopping) {
        connection_end(c, NULL);
    }
    return c->open;
}

static void arrived(struct core *on, struct message *m)
{
    struct connection *c = CONTAINER_OF(m, struct connection, message);

    c->socket.ready = ready;
    c->open = c->has_socket = true;
    c->opened_us = on->now_us;
    c->timer.fire = silent;
    c->move.first_core = on->index;
    on->stats.connections_accepted++;
    if (!connection_enter(on, c)) {
        return;
    }
    if (c->login.protocol == SECURITY_PLAINTEXT) {
        connection_logged_in(c);
    } else {
        core_timer(on, &c->timer, login_us_of(c));
        connection_login_open(c);
    }
    connection_watch(c);
}

void connection_lend(struct core *from, int to, struct connection *c)
{
    ASSERT(c->ended != NULL && c->home == from->index);
    transport_open(from->env, c->socket.socket, &c->transport);
    c->message.run = arrived;
    mailbox_send(from, to, &c->message);
}

static void came_home(struct core *on, struct message *m)
{
    struct connection *c = CONTAINER_OF(m, struct connection, message);

    c->ended(on, c);
}

static void send_home(struct connections *cs)
{
    struct list_link *link;

    while ((link = list_take_first(&cs->ended)) != NULL) {
        struct connection *c = CONTAINER_OF(link, struct connection, link);
        c->message.run = came_home;
        mailbox_send(cs->core, c->home, &c->message);
    }
}

void connection_exchange_done(struct exchange *e)
{
    ASSERT(e->state != EXCHANGE_RUNNING);
    if (e->connection == NULL) {
        exchange_free(e);
        return;
    }
    struct connection *c = e->connection;
    connection_pause(c, MAX((uint64_t)e->rq.throttle_ms * US_PER_MS, (uint64_t)e->rq.pause_us));
    c->was_answered_early = e->rq.pause_us > 0;
    if (c->was_answered_early) {
        connections_note_early_answer(e->home);
    }
    c->fetch_queued_us = e->rq.fetch_queued_us;
    connection_move_note(c, e);
    if (c->deferred_count > 0) {
        connection_resume(c);
    }
    if (!c->serves_alone || connection_login_answered(c, e)) {
        connection_advance(c);
    }
}

/* ---- all of a core's ---- */

static void cause_turn(struct timer *t)
{
    (void)t; /* the turn that it makes is all that is needed */
}

enum err connections_new(struct core *c, const struct connection_limits *limits)
{
    struct connections *cs = mem_zalloc(1, sizeof(*cs));

    if (cs == NULL) {
        return fail(ERR_NOMEM, "out of memory for connections of core %d", c->index);
    }
    cs->core = c;
    cs->limits = *limits;
    budget_init(&cs->budget, limits->budget_bytes);
    cs->budget.account = &c->memory[MEMORY_REQUESTS];
    cs->loan_timer.fire = cause_turn;
    c->connections = cs;
    connections_memory_set(c, limits->budget_bytes, limits->frame_bytes_max);
    return OK;
}

void connections_memory_set(struct core *c, size_t budget_bytes, size_t frame_bytes_max)
{
    struct connections *cs = c->connections;

    cs->limits.budget_bytes = cs->budget.bytes_max = budget_bytes;
    cs->budget.node_bytes_max = budget_bytes * (size_t)c->node->core_count;
    fetch_memory_limit_set(c, budget_bytes);
    cs->limits.frame_bytes_max = frame_bytes_max;
}

/* Whatever is under way is forgotten: the operations that hold it are gone as well. */
static void free_running(struct connections *cs)
{
    struct list_link *link;

    while ((link = list_take_first(&cs->running)) != NULL) {
        struct exchange *e = CONTAINER_OF(link, struct exchange, running);
        ASSERT(e->connection == NULL);
        exchange_free(e);
    }
    while ((link = list_take_first(&cs->free_exchanges)) != NULL) {
        struct exchange *e = CONTAINER_OF(link, struct exchange, link);
        arena_deinit(&e->arena);
        mem_free(e);
    }
}

void connections_free(struct core *c)
{
    struct connections *cs = c->connections;

    if (cs == NULL) {
        return;
    }
    list_for_each (&cs->open, link) {
        connection_end(CONTAINER_OF(link, struct connection, link), NULL);
    }
    free_running(cs);
    timer_wheel_cancel(&c->timers, &cs->stall_timer);
    timer_wheel_cancel(&c->timers, &cs->parting_timer);
    timer_wheel_cancel(&c->timers, &cs->loan_timer);
    mem_free(cs->scratch);
    mem_free(cs);
    c->connections = NULL;
}

void connections_go_on(struct core *core)
{
    struct connections *cs = core->connections;

    (void)budget_serve(&cs->budget, SERVE_PER_TURN);
    for (size_t left = cs->resume.len; left > 0 && cs->resume.len > 0; left--) {
        struct list_link *link = list_take_first(&cs->resume);
        struct connection *c = CONTAINER_OF(link, struct connection, resume_link);
        request_order_resume(c);
        if (c->open) {
            connection_go_on(c);
        }
        connection_watch(c);
    }
}

bool connections_send(struct core *core)
{
    struct connections *cs = core->connections;

    for (size_t left = cs->dirty.len; left > 0 && cs->dirty.len > 0; left--) {
        struct list_link *link = list_take_first(&cs->dirty);
        struct connection *c = CONTAINER_OF(link, struct connection, dirty_link);
        connection_flush(c);
        if (c->open && c->move.is_due) {
            connection_move_if_ready(c);
        }
    }
    send_home(cs);
    (void)budget_serve(&cs->budget, SERVE_PER_TURN); /* what replies have given back */
    connections_release_held(cs);
    if (cs->budget.waiters.len + cs->held.len > 0 && !timer_pending(&cs->loan_timer)) {
        core_timer(core, &cs->loan_timer, LOAN_RETRY_US);
    }
    connections_watch_stalls(cs);
    connections_measure_load(core);
    return !list_empty(&cs->resume) || !list_empty(&cs->dirty);
}

/* It ends when what is under way is answered. */
static void read_no_more(struct connection *c)
{
    c->input_ended = true;
    connection_input_drop(c);
    connection_dirty(c);
    connection_watch(c);
}

/* A client that loses a connection asks on another one for metadata. librdkafka often has two to a node, and waits a second
 * when the second one ends while it asks. */
bool connections_parted(struct core *c)
{
    struct connections *cs = c->connections;
    bool some = false;

    if (cs->parting || c->peers == NULL) {
        return !timer_pending(&cs->parting_timer);
    }
    cs->parting = true;
    list_for_each (&cs->open, link) {
        struct connection *o = CONTAINER_OF(link, struct connection, link);
        if (list_empty(&o->exchanges) && o->active_us + CONNECTION_IDLE_US <= c->now_us) {
            read_no_more(o);
            some = true;
        }
    }
    if (some) {
        cs->parting_timer.fire = cause_turn;
        core_timer(c, &cs->parting_timer, CONNECTION_PARTING_US);
    }
    return !some;
}

void connections_stop(struct core *c)
{
    struct connections *cs = c->connections;

    cs->stopping = true;
    timer_wheel_cancel(&c->timers, &cs->parting_timer);
    list_for_each (&cs->open, link) {
        read_no_more(CONTAINER_OF(link, struct connection, link));
    }
}

bool connections_quiet(const struct core *c)
{
    const struct connections *cs = c->connections;

    return list_empty(&cs->running) && list_empty(&cs->open) && list_empty(&cs->ended);
}
