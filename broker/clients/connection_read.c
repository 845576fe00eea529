/* broker/clients/connection_read.c: from received bytes to requests.
 *
 * WHY      Clients pipeline: one receive call often gives many small frames, and serving them together
 *          is ten times cheaper than one by one. Large frames must not be copied around instead.
 * FLOW     receive into the core's scratch memory -> whole frames become requests -> what is left:
 *            a part of a frame   gets memory of the frame's size; the rest is received into that
 *            a part of the size  up to 3 bytes, kept in the connection
 *            more than may be served now (budget, requests, fairness): kept in a stash, read no further
 *          -> a connection that had to wait for memory: the size of one frame, then that frame
 *          so a silent connection holds no memory, and never more than one frame or 64 KiB of stash.
 * BUDGET   A frame is charged when its size is known, before memory for it exists. Who must wait for it
 *          stops reading, keeps what came with it as stash, and goes on when it is granted.
 * WAKE-UPS A large frame arrives in many pieces, but is of no use until it is complete. So the socket gets a receive threshold, which
 *          never exceeds the bytes that must still arrive. It expires soon, so that a slow sender does not seem idle or stalled.
 * OWNER    The connection's core.
 * FAILURE  A size that cannot be: the connection is refused. No memory: it ends.
 */
#include "broker/clients/connection.h"

#include "base/mem.h"
#include "broker/core/module.h"
#include "broker/core/node.h"
#include "broker/peers/peer_hello.h"
#include "protocol/wire.h"

enum {
    SIZE_BYTES = 4,
    PASS_CHECK_US = 50 * 1000, /* between searches for waiting connections that may pass */
    FETCH_PRESSURE_US = 2 * 1000 * 1000,
    THRESHOLD_BYTES_MIN = 32 << 10,
    THRESHOLD_BYTES_MAX = 128 << 10,
    THRESHOLD_US = 50 * 1000,
    TLS_RECORD_BYTES = 16 << 10,
    RELEASES_PER_TURN = 64,
    FRAME_BYTES_MIN = 8,             /* API key, version, correlation id */
    ADMISSION_BYTES = EXCHANGE_BYTES /* what must be free before we read at all */
};

/* ---- memory ---- */

static void grant_return(struct connection *c)
{
    budget_give(&c->core->connections->budget, c->granted);
    c->granted = 0;
}

static void granted(struct budget_waiter *w)
{
    struct connection *c = CONTAINER_OF(w, struct connection, waiter);

    c->granted = w->bytes;
    connection_resume(c);
}

static bool has_fetch_pressure(const struct connections *cs)
{
    return cs->core->now_us < cs->fetch_pressure_until_us;
}

/* While there are more fetches than fit, other established clients do not queue behind them, and may use the budget twice. */
static bool may_pass(const struct connection *c, size_t bytes)
{
    const struct connections *cs = c->core->connections;

    return has_fetch_pressure(cs) && c->has_served && !c->was_answered_early &&
           cs->budget.bytes + bytes <= 2 * cs->budget.bytes_max;
}

static void wait_for_budget(struct connection *c, size_t bytes)
{
    struct connections *cs = c->core->connections;

    grant_return(c); /* who waits holds nothing, or two could wait for each other */
    c->waiter.granted = granted;
    budget_wait(&cs->budget, &c->waiter, bytes);
    c->core->stats.budget_waits++;
    connections_watch_stalls(cs);
}

void connections_note_early_answer(struct connections *cs)
{
    uint64_t until_us = cs->core->now_us + FETCH_PRESSURE_US;

    if (until_us < cs->fetch_pressure_until_us + PASS_CHECK_US) {
        return;
    }
    cs->fetch_pressure_until_us = until_us;
    list_for_each (&cs->open, link) {
        struct connection *c = CONTAINER_OF(link, struct connection, link);

        if (list_linked(&c->waiter.link) && may_pass(c, c->waiter.bytes)) {
            budget_wait_cancel(&cs->budget, &c->waiter);
            budget_force(&cs->budget, c->waiter.bytes);
            granted(&c->waiter);
        }
    }
}

/* Charges `bytes`; false: the connection waits now. */
static bool admit(struct connection *c, size_t bytes)
{
    struct budget *b = &c->core->connections->budget;

    if (c->granted >= bytes) {
        budget_give(b, c->granted - bytes);
        c->granted = 0;
        return true;
    }
    grant_return(c);
    if (budget_take(b, bytes)) {
        return true;
    }
    if (may_pass(c, bytes)) {
        budget_force(b, bytes);
        return true;
    }
    wait_for_budget(c, bytes);
    return false;
}

static bool exchanges_exceed_budget(const struct connections *cs)
{
    return cs->exchange_bytes > cs->budget.bytes_max / (has_fetch_pressure(cs) ? 2 : 1) &&
           budget_loan(&cs->budget) == 0;
}

/* A frame is admitted by its size, but serving it may take forty times as much. So an admitted frame waits once more while the
 * requests before it exceed the budget. Those end without further input. Returns true if the connection waits. */
static bool hold(struct connection *c)
{
    struct connections *cs = c->core->connections;

    if ((c->granted > 0 || c->frame.at != NULL) && exchanges_exceed_budget(cs) && !may_pass(c, 0) &&
        !list_linked(&c->held_link)) {
        list_add_last(&cs->held, &c->held_link);
    }
    return list_linked(&c->held_link);
}

void connections_release_held(struct connections *cs)
{
    for (int i = 0; i < RELEASES_PER_TURN && !list_empty(&cs->held) && !exchanges_exceed_budget(cs);
         i++) {
        struct connection *c = CONTAINER_OF(list_take(&cs->held), struct connection, held_link);

        c->moved += CONNECTION_STALL_BYTES; /* the client did not cause this delay */
        connection_resume(c);
    }
}

static void stash_free(struct connection *c)
{
    if (c->stash.at != NULL) {
        budget_give(&c->core->connections->budget, c->stash.bytes);
        mem_free(c->stash.at);
        c->stash = (struct connection_stash){0};
    }
}

/* The caller gets its memory and its charge. */
static struct connection_frame frame_take(struct connection *c)
{
    struct connection_frame f = c->frame;

    c->core->connections->login_frame_bytes -= f.before_login ? f.size : 0;
    c->frame = (struct connection_frame){0};
    return f;
}

void connection_input_drop(struct connection *c)
{
    struct budget *b = &c->core->connections->budget;

    if (list_linked(&c->held_link)) {
        list_remove(&c->core->connections->held, &c->held_link);
    }
    timer_wheel_cancel(&c->core->timers, &c->threshold_timer);
    budget_wait_cancel(b, &c->waiter);
    grant_return(c);
    stash_free(c);
    if (c->frame.at != NULL) {
        struct connection_frame f = frame_take(c);

        budget_give(b, f.charged);
        mem_free(f.at);
    }
    c->prefix_len = 0;
}

/* ---- frames ---- */

/* `owned` is NULL or the frame's memory. */
static void serve(struct connection *c, struct bytes frame, uint8_t *owned, size_t charged)
{
    struct bytes kept;
    struct exchange *e = exchange_new(c, frame, owned, charged, &kept);

    if (e == NULL) {
        mem_free(owned);
        budget_give(&c->core->connections->budget, charged);
        connection_end(c, "out of memory for a request");
        return;
    }
    c->visit_requests++;
    list_add_last(&c->exchanges, &e->link);
    c->has_served = c->is_authenticated;
    connection_login_serve(c, e, kept);
}

static void begin_frame(struct connection *c, size_t size, struct bytes there, size_t charged)
{
    struct connections *cs = c->core->connections;
    bool has_room =
        c->is_authenticated || cs->login_frame_bytes == 0 ||
        cs->login_frame_bytes + size <= cs->budget.bytes_max / CONNECTION_LOGIN_MEMORY_PART;
    uint8_t *at = has_room ? mem_alloc(size) : NULL;

    if (at == NULL) {
        budget_give(&cs->budget, charged);
        connection_end(c, has_room
                              ? "out of memory for a frame"
                              : "connections that have not authenticated hold too much memory");
        return;
    }
    memcpy(at, there.at, there.len);
    c->frame = (struct connection_frame){at, size, there.len, charged, !c->is_authenticated};
    cs->login_frame_bytes += c->frame.before_login ? size : 0;
    c->core->stats.frames_big++;
}

/* The connection begins as that of another node does. Returns NULL if its transport has changed hands, else why not. */
static const char *give_away(struct connection *c, struct bytes received)
{
    struct caller caller;
    struct core_handoff s = {.transport = c->transport, .caller = &caller, .received = received};
    const char *why = connection_node_refusal(c, &caller);

    if (why != NULL) {
        return why;
    }
    connection_unwatch(c);
    for (int i = 0; i < c->core->node->part_count && c->has_socket; i++) {
        const struct core_module *part = &c->core->node->parts[i];
        c->has_socket = part->adopt == NULL || !part->adopt(c->core, &s);
    }
    return c->has_socket ? "negative frame size" : NULL;
}

/* NULL if a frame of this size may follow. */
static const char *size_refusal(const struct connection *c, struct bytes in)
{
    int32_t size = (int32_t)wire_load_u32(in.at);
    bool is_login = c->login.state != LOGIN_DONE;

    if (size < 0) {
        return "negative frame size";
    }
    if (size >= (c->login.bare_tokens ? 0 : FRAME_BYTES_MIN) &&
        (size_t)size <= c->core->connections->limits.frame_bytes_max &&
        (!is_login || size <= config_i64(c->core->config, CONFIG_SASL_SERVER_MAX_RECEIVE_SIZE))) {
        return NULL;
    }
    if (bytes_starts_with(in, BYTES("\x16\x03"))) {
        return "the client uses TLS, but this listener does not; check its security.protocol";
    }
    if (is_login) {
        return "the frame exceeds sasl.server.max.receive.size, or is too small";
    }
    if (size > config_i64(c->core->config, CONFIG_SOCKET_REQUEST_MAX_BYTES)) {
        return "the request exceeds socket.request.max.bytes";
    }
    return size < FRAME_BYTES_MIN ? "the frame is too small for a request"
                                  : "the request is too large for the broker's memory; send "
                                    "smaller requests, or raise the memory limit";
}

/* Takes one frame, or the beginning of one, off the front of `in`; false: nothing can be taken now. */
static bool take_frame(struct connection *c, struct bytes *in)
{
    uint32_t size = wire_load_u32(in->at);
    bool is_node = size == PEER_MAGIC && !c->has_served && c->output_bytes == 0;
    const char *why = is_node ? give_away(c, *in) : size_refusal(c, *in);

    if (!c->has_socket || (c->only_node && c->is_authenticated && !is_node)) {
        connection_end(c, NULL);
        return false;
    }
    if (why != NULL) {
        connection_refuse(c, why, NULL);
        return false;
    }
    size_t bytes = (size_t)size, charged = bytes + EXCHANGE_BYTES;
    if (!admit(c, charged)) {
        return false;
    }
    struct bytes body = bytes_slice(*in, SIZE_BYTES, bytes);
    *in = bytes_slice(*in, SIZE_BYTES + body.len, in->len);
    if (body.len < bytes) {
        begin_frame(c, bytes, body, charged);
    } else {
        serve(c, body, NULL, charged);
    }
    return true;
}

/* Makes requests of what `in` holds; returns what is left. */
static struct bytes take_frames(struct connection *c, struct bytes in)
{
    while (in.len >= SIZE_BYTES && c->visit_requests < CONNECTION_REQUESTS_PER_VISIT &&
           connection_may_read(c) && take_frame(c, &in)) {
    }
    return c->open && !c->input_ended ? in : bytes_slice(in, in.len, 0);
}

/* Keeps what take_frames() left of the scratch memory. */
static void keep_rest(struct connection *c, struct bytes rest)
{
    if (rest.len < SIZE_BYTES) {
        if (rest.len > 0) {
            memcpy(c->prefix, rest.at, rest.len);
        }
        c->prefix_len = rest.len;
        return;
    }
    uint8_t *at = mem_alloc(rest.len);
    if (at == NULL) {
        connection_end(c, "out of memory for received bytes");
        return;
    }
    memcpy(at, rest.at, rest.len);
    c->stash = (struct connection_stash){.at = at, .len = rest.len, .bytes = rest.len};
    budget_force(&c->core->connections->budget, rest.len);
    if (connection_may_read(c)) {
        connection_resume(c); /* it only had its share of this turn */
    }
}

/* ---- receiving ---- */

/* False: nothing came, or the connection has ended. */
static bool receive(struct connection *c, uint8_t *to, size_t len, size_t *got)
{
    enum err e = transport_receive(&c->transport, to, len, got);

    if (e == OK) {
        c->core->stats.receives++;
        c->core->stats.bytes_in += *got;
        c->moved += *got;
        c->active_us = c->core->now_us;
        return true;
    }
    if (e == ERR_CLOSED) {
        connection_refuse(c, NULL, NULL);
    } else if (e != ERR_AGAIN) {
        connection_end(c, NULL);
    }
    return false;
}

static void receive_frame(struct connection *c)
{
    struct connection_frame *f = &c->frame;
    size_t left = CONNECTION_BYTES_PER_VISIT, got;

    while (f->have < f->size && left > 0) {
        const size_t wanted = MIN(f->size - f->have, left);

        if (!receive(c, f->at + f->have, wanted, &got)) {
            return;
        }
        f->have += got;
        left = got < wanted ? 0 : left - got; /* after a short read, the socket is empty */
    }
    if (f->have == f->size) {
        struct connection_frame done = frame_take(c);

        serve(c, (struct bytes){done.at, done.size}, done.at, done.charged);
    }
}

/* Memory was short, and still may be: of a connection that had to wait nothing is read but the size of its next
 * frame, then that frame. With more, waiting connections could hold all that they wait for. */
static void receive_size(struct connection *c)
{
    size_t got = 0;

    if (c->prefix_len < SIZE_BYTES &&
        !receive(c, c->prefix + c->prefix_len, SIZE_BYTES - c->prefix_len, &got)) {
        grant_return(c); /* nothing came: others may need it */
        return;
    }
    c->prefix_len += got;
    struct bytes in = {c->prefix, c->prefix_len};
    if (in.len == SIZE_BYTES && take_frame(c, &in)) {
        c->prefix_len = 0;
        if (c->frame.at != NULL) {
            receive_frame(c);
        }
    }
}

static void receive_some(struct connection *c)
{
    struct connections *cs = c->core->connections;
    size_t got;

    ASSERT(c->open && c->stash.at == NULL);
    c->visit_requests = 0;
    if (c->frame.at != NULL) {
        receive_frame(c);
        return;
    }
    bool short_of_memory = c->granted == 0 && !budget_open(&cs->budget);
    bool may_be_node = c->core->peers != NULL && !c->has_served &&
                       c->prefix_len < SIZE_BYTES; /* that needs none */
    if (short_of_memory && !may_be_node && !may_pass(c, ADMISSION_BYTES)) {
        wait_for_budget(c, ADMISSION_BYTES);
        return;
    }
    if (c->granted > 0 || c->prefix_len == SIZE_BYTES || short_of_memory) {
        receive_size(c);
        return;
    }
    if (cs->scratch == NULL) {
        cs->scratch = mem_alloc(CONNECTION_SCRATCH_BYTES);
    }
    if (cs->scratch == NULL) {
        connection_end(c, "out of memory for receiving");
        return;
    }
    memcpy(cs->scratch, c->prefix, c->prefix_len);
    if (!receive(c, cs->scratch + c->prefix_len, CONNECTION_SCRATCH_BYTES - c->prefix_len, &got)) {
        return;
    }
    struct bytes in = {cs->scratch, c->prefix_len + got};
    c->prefix_len = 0;
    keep_rest(c, take_frames(c, in));
}

static void threshold_expired(struct timer *t)
{
    struct connection *c = CONTAINER_OF(t, struct connection, threshold_timer);

    c->receive_threshold = 0;
    env_set_receive_threshold(c->core->env, c->transport.socket, 0);
}

/* TLS may already have taken most of one record from the socket. If it holds more, the connection reads on without the poller. */
static void update_threshold(struct connection *c)
{
    const size_t missing = c->frame.size - c->frame.have;
    const size_t taken = c->transport.tls != NULL ? TLS_RECORD_BYTES : 0;
    const uint32_t bytes = missing < taken + THRESHOLD_BYTES_MIN
                               ? 0
                               : (uint32_t)MIN(missing - taken, (size_t)THRESHOLD_BYTES_MAX);

    if (bytes == c->receive_threshold || !c->open) {
        return;
    }
    c->receive_threshold = bytes;
    env_set_receive_threshold(c->core->env, c->transport.socket, bytes);
    timer_wheel_cancel(&c->core->timers, &c->threshold_timer);
    if (bytes > 0) {
        c->threshold_timer.fire = threshold_expired;
        core_timer(c->core, &c->threshold_timer, THRESHOLD_US);
    }
}

void connection_receive(struct connection *c)
{
    if (hold(c)) {
        return;
    }
    receive_some(c);
    update_threshold(c);
    if (transport_has_buffered(&c->transport) && connection_may_read(c)) {
        connection_resume(c);
    }
}

static void go_on_with_stash(struct connection *c)
{
    struct connection_stash *s = &c->stash;
    struct bytes rest = take_frames(c, (struct bytes){s->at + s->from, s->len - s->from});

    if (s->at == NULL) {
        return; /* refused or ended on the way */
    }
    s->from = s->len - rest.len;
    if (rest.len < SIZE_BYTES) {
        memcpy(c->prefix, rest.at, rest.len);
        c->prefix_len = rest.len;
        stash_free(c);
    }
    if ((s->at != NULL || transport_has_buffered(&c->transport)) && connection_may_read(c)) {
        connection_resume(c);
    }
}

void connection_go_on(struct connection *c)
{
    ASSERT(c->open);
    c->visit_requests = 0;
    if (hold(c)) {
        return;
    }
    if (c->stash.at != NULL) {
        go_on_with_stash(c);
    } else if (connection_may_read(c) &&
               ((c->granted > 0 && c->frame.at == NULL) || transport_has_buffered(&c->transport))) {
        connection_receive(c); /* it had to wait before it read anything, or TLS has read ahead */
    }
}
