/* broker/outbound/outbound_connection.c: the life of a connection to one broker, or to any broker.
 *
 *     CLOSED -> LOOKING_UP -> DIALING -> GREETING -> READY <-> RENEWING
 *
 * The greeting asks for the cluster id on every connection, because an address may pass to another cluster at any time.
 * Every event ends in settle(), which derives the next step, the poller's interest and the one timer from the state.
 */
#include "broker/outbound/outbound_internal.h"

#include "base/backoff.h"
#include "base/mem.h"
#include "schema/apis.h"
#include "schema/errors.h"

#include <stdio.h>

enum {
    BACKOFF_FIRST_US = 50 * US_PER_MS,
    BACKOFF_DOUBLINGS = 5,
    /* Repeated wrong passwords lock accounts and fill the other cluster's log. */
    BACKOFF_REJECTED_US = 2000 * US_PER_MS,
    IDLE_US = 300 * 1000 * US_PER_MS, /* Kafka closes an idle connection after twice this time */
    RENEW_PERCENT = 80,
    RENEW_MIN_US = 1100 * US_PER_MS, /* Kafka refuses more than one renewal per second */
    KNOWN_BROKERS_TRIED = 8,
    OWN_ARENA_BYTES = 2 << 20,
    OUTPUT_BYTES_MAX = 64 << 20,
    METADATA_VERSION_MIN = 4, /* the first version that can forbid automatic topic creation */
};

static struct core *core_of(const struct outbound_connection *conn)
{
    return conn->client->core;
}

static void set_timer(struct outbound_connection *conn, uint64_t due_us)
{
    timer_wheel_cancel(&core_of(conn)->timers, &conn->timer);
    timer_wheel_add(&core_of(conn)->timers, &conn->timer, due_us);
}

static bool is_awaiting_response(const struct outbound_connection *conn)
{
    return conn->request_count != conn->response_count;
}

/* ---- closing ---- */

static void unwatch(struct outbound_connection *conn)
{
    if (conn->interest != 0) {
        env_unwatch(core_of(conn)->env, core_of(conn)->poller, conn->socket.socket);
        conn->interest = 0;
    }
}

/* Closes the socket. The callers' calls stay in their lists. */
static void close_connection(struct outbound_connection *conn)
{
    unwatch(conn);
    if (conn->transport.env != NULL) {
        transport_close(&conn->transport);
    }
    outbound_dial_cancel(conn->dial);
    outbound_cancel(&conn->own);
    buf_deinit(&conn->output);
    buf_init(&conn->output, OUTPUT_BYTES_MAX);
    conn->transport = (struct transport){0};
    conn->dial = NULL;
    conn->frame = NULL;
    conn->output_sent = conn->head_len = 0;
    conn->request_count = conn->response_count = 0;
    conn->state = OUTBOUND_CLOSED;
}

static void move_calls(struct list *from, struct list *to)
{
    while (!list_empty(from)) {
        outbound_call_move(outbound_first_call(from), to);
    }
}

static uint64_t backoff_us(const struct outbound_connection *conn)
{
    uint64_t us =
        conn->err == ERR_USAGE
            ? BACKOFF_REJECTED_US
            : backoff(BACKOFF_FIRST_US, BACKOFF_FIRST_US << BACKOFF_DOUBLINGS, conn->failures);

    return us - env_random(core_of(conn)->env) % (us / 4);
}

/* Ends all calls with the error in conn->err. */
static void fail_calls(struct outbound_connection *conn)
{
    conn->retry_us = core_of(conn)->now_us + backoff_us(conn);
    conn->failures++;
    conn->tried = 0;
    move_calls(&conn->sent, &conn->failed);
    move_calls(&conn->waiting, &conn->failed);
    while (!list_empty(&conn->failed)) {
        outbound_call_end(outbound_first_call(&conn->failed), conn->err, conn->reason);
    }
}

/* Returns advice for the user, if a broker hangs up before its first response. */
static const char *hint(const struct outbound_connection *conn, enum err e)
{
    const struct outbound *o = conn->client;

    if (conn->state != OUTBOUND_GREETING || (e != ERR_CLOSED && e != ERR_MALFORMED)) {
        return "";
    }
    if (conn->own.api == API_METADATA) {
        return o->has_sasl ? ""
                           : "; if the listener needs a login, set security.protocol and sasl.*";
    }
    return o->has_tls ? "; if the listener needs a client certificate, set ssl.keystore.location"
                      : "; if the listener uses TLS, set security.protocol to SSL or SASL_SSL";
}

static void fail_connection(struct outbound_connection *conn, enum err e, const char *why)
{
    const struct outbound *o = conn->client;
    bool was_ready = conn->state == OUTBOUND_READY;

    if (e == ERR_IO || e == ERR_LIMIT) {
        e = e == ERR_IO ? ERR_CLOSED : ERR_MALFORMED;
    }
    if (conn->tried == 0 || conn->err == ERR_CLOSED) {
        conn->err = e;
        (void)snprintf(conn->reason, sizeof(conn->reason), "%.100s:%u: %.200s%s", conn->at.host,
                       conn->at.port, why, hint(conn, e));
    }
    close_connection(conn);
    if (was_ready && list_empty(&conn->sent) && e == ERR_CLOSED && conn->failures == 0) {
        conn->failures++; /* the broker closed an idle connection, and no call is affected */
        return;
    }
    conn->cursor++;
    if (was_ready || conn->broker != OUTBOUND_ANY_BROKER ||
        ++conn->tried >= o->bootstrap_count + MIN(o->broker_count, (uint32_t)KNOWN_BROKERS_TRIED)) {
        fail_calls(conn);
    }
}

/* ---- opening ---- */

static void settle(struct outbound_connection *conn);

static struct outbound_call *own_call(struct outbound_connection *conn, int16_t api,
                                      void (*done)(struct outbound_call *call, enum err e))
{
    arena_deinit(&conn->own_arena);
    arena_init(&conn->own_arena, OWN_ARENA_BYTES);
    conn->own = (struct outbound_call){.api = api,
                                       .channel = OUTBOUND_LOOK_UP_CHANNEL,
                                       .in = &conn->own_in,
                                       .out = &conn->own_out,
                                       .arena = &conn->own_arena,
                                       .done = done};
    if (api == API_METADATA) {
        metadata_request_init(&conn->own_in.metadata);
        conn->own_in.metadata.topics.len = 0;
        conn->own_in.metadata.allow_auto_topic_creation = false;
        conn->own.version_min = METADATA_VERSION_MIN;
    } else {
        api_versions_request_init(&conn->own_in.versions);
    }
    return &conn->own;
}

static void greet_with(struct outbound_connection *conn, struct outbound_call *call)
{
    call->connection = conn;
    call->list = &conn->waiting;
    list_add_first(&conn->waiting, &call->link);
}

/* Whether the address now belongs to another broker of the cluster. */
static bool reached_another_broker(const struct outbound_connection *conn)
{
    const struct outbound *o = conn->client;
    bool is_another = false;

    for (uint32_t i = 0; conn->broker != OUTBOUND_ANY_BROKER && i < o->broker_count; i++) {
        const struct outbound_broker *b = &o->brokers[i];

        if (b->at.port == conn->at.port && strcmp(b->at.host, conn->at.host) == 0) {
            if (b->id == conn->broker) {
                return false;
            }
            is_another = true;
        }
    }
    return is_another;
}

/* The reason of a call starts with the address, which fail_connection() adds again. */
static const char *without_address(const char *reason)
{
    const char *end = strstr(reason, ": ");

    return end == NULL ? reason : end + 2;
}

static void identified(struct outbound_call *call, enum err e)
{
    struct outbound_connection *conn = CONTAINER_OF(call, struct outbound_connection, own);

    if (e != OK) {
        fail_connection(conn, e, without_address(call->reason));
    } else if (reached_another_broker(conn)) {
        fail_connection(conn, ERR_CLOSED, "the address now belongs to another broker");
    } else {
        conn->state = OUTBOUND_READY;
        conn->tried = 0;
        arena_reset(&conn->own_arena);
    }
}

static void versions_listed(struct outbound_call *call, enum err e)
{
    struct outbound_connection *conn = CONTAINER_OF(call, struct outbound_connection, own);
    const struct api_versions_response *rs = &conn->own_out.versions;

    if (e != OK || rs->error_code != KAFKA_NONE) {
        fail_connection(conn, e != OK ? e : ERR_UNSUPPORTED,
                        e != OK ? without_address(call->reason) : "the broker refused ApiVersions");
        return;
    }
    for (int i = 0; i < OUTBOUND_API_KEYS; i++) {
        conn->versions[i] = (struct outbound_versions){0, -1};
    }
    for (int32_t i = 0; i < rs->api_keys.len; i++) {
        int16_t key = rs->api_keys.at[i].api_key;

        if (key >= 0 && key < OUTBOUND_API_KEYS) {
            conn->versions[key] = (struct outbound_versions){rs->api_keys.at[i].min_version,
                                                             rs->api_keys.at[i].max_version};
        }
    }
    greet_with(conn, own_call(conn, API_METADATA, identified));
}

static void take_transport(struct outbound_connection *conn, const struct outbound_dialed *r)
{
    uint64_t lifetime_us = (uint64_t)MIN(r->session_ms, INT32_MAX) * US_PER_MS;

    conn->transport = r->transport;
    conn->socket.socket = r->transport.socket;
    conn->progress_us = core_of(conn)->now_us;
    conn->renew_us = lifetime_us == 0 ? UINT64_MAX
                                      : conn->progress_us + MAX(lifetime_us / 100 * RENEW_PERCENT,
                                                                (uint64_t)RENEW_MIN_US);
    if (conn->state == OUTBOUND_RENEWING) {
        conn->state = OUTBOUND_READY;
        return;
    }
    conn->state = OUTBOUND_GREETING;
    conn->id = ++conn->client->last_connection_id;
    /* Every broker supports version 0 of ApiVersions. */
    conn->versions[API_API_VERSIONS] = (struct outbound_versions){0, 0};
    greet_with(conn, own_call(conn, API_API_VERSIONS, versions_listed));
}

static void dialed(void *owner, const struct outbound_dialed *r)
{
    struct outbound_connection *conn = owner;

    conn->dial = NULL;
    if (conn->client->tls == NULL && r->tls != NULL) {
        conn->client->tls = tls_context_ref(r->tls);
    }
    if (r->err == OK) {
        take_transport(conn, r);
    } else if (conn->state == OUTBOUND_RENEWING) {
        close_connection(conn); /* a new connection will show whether the login is at fault */
    } else {
        fail_connection(conn, r->err, r->reason);
    }
    settle(conn);
}

/* Dials conn->at, or logs in again if the connection is open. */
static void dial(struct outbound_connection *conn)
{
    struct outbound *o = conn->client;
    struct outbound_dial_plan plan = {.to = conn->at,
                                      .properties = buf_view(&o->properties),
                                      .tls = o->tls,
                                      .open = conn->transport.env != NULL ? &conn->transport : NULL,
                                      .done = dialed,
                                      .owner = conn};

    unwatch(conn);
    enum err e = outbound_dial_start(o->core, &plan, &conn->dial);
    if (e != OK) {
        fail_connection(conn, e, outbound_cause(e));
        return;
    }
    conn->state = plan.open != NULL ? OUTBOUND_RENEWING : OUTBOUND_DIALING;
    conn->transport = (struct transport){0};
    conn->progress_us = o->core->now_us;
}

static void looked_up(struct outbound_call *call, enum err e)
{
    struct outbound_connection *conn = CONTAINER_OF(call, struct outbound_connection, own);
    const struct env_endpoint *at = outbound_broker_address(conn->client, conn->broker);

    conn->state = OUTBOUND_CLOSED;
    if (at != NULL) { /* after an error, the last known address is the best guess */
        conn->at = *at;
        dial(conn);
    } else {
        conn->err = e == OK ? ERR_NOT_FOUND : e;
        if (e == OK) {
            (void)snprintf(conn->reason, sizeof(conn->reason), "the cluster has no live broker %d",
                           conn->broker);
        } else {
            (void)snprintf(conn->reason, sizeof(conn->reason), "%s", call->reason);
        }
        fail_calls(conn);
    }
    settle(conn);
}

static void open_connection(struct outbound_connection *conn)
{
    struct outbound *o = conn->client;
    const struct env_endpoint *at = outbound_broker_address(o, conn->broker);

    if (conn->broker == OUTBOUND_ANY_BROKER) {
        conn->cursor %= o->bootstrap_count + o->broker_count;
        at = conn->cursor < o->bootstrap_count ? &o->bootstrap[conn->cursor]
                                               : &o->brokers[conn->cursor - o->bootstrap_count].at;
    } else if (at == NULL || conn->failures > 0) {
        conn->state = OUTBOUND_LOOKING_UP;
        outbound_enqueue(o, OUTBOUND_ANY_BROKER, own_call(conn, API_METADATA, looked_up));
        return;
    }
    conn->at = *at;
    dial(conn);
}

/* ---- events ---- */

static bool must_renew(const struct outbound_connection *conn)
{
    return conn->state == OUTBOUND_READY && core_of(conn)->now_us >= conn->renew_us &&
           !list_empty(&conn->waiting) && !is_awaiting_response(conn);
}

/* Updates the events that the poller watches. WRITABLE is also requested to get another callback
 * for work that no socket event would announce. */
static enum err watch(struct outbound_connection *conn)
{
    bool has_work = conn->output.len > 0 || transport_has_unsent(&conn->transport) ||
                    transport_has_buffered(&conn->transport) || outbound_exchange_can_send(conn) ||
                    must_renew(conn);
    uint32_t interest = ENV_READABLE | (has_work ? ENV_WRITABLE : 0);

    if (interest != conn->interest) {
        TRY(env_watch(core_of(conn)->env, core_of(conn)->poller, conn->socket.socket, interest,
                      &conn->socket));
        conn->interest = interest;
    }
    return OK;
}

static uint64_t deadline_us(const struct outbound_connection *conn)
{
    const struct outbound *o = conn->client;

    if (conn->state == OUTBOUND_CLOSED) {
        return list_empty(&conn->waiting) ? o->core->now_us + IDLE_US : conn->retry_us;
    }
    if (conn->state == OUTBOUND_LOOKING_UP) {
        /* The connection that does the lookup enforces the timeouts. */
        return o->core->now_us + IDLE_US;
    }
    if (conn->state != OUTBOUND_READY) {
        return conn->progress_us + o->setup_timeout_us;
    }
    return conn->progress_us + (is_awaiting_response(conn)
                                    ? o->request_timeout_us + (uint64_t)conn->wait_ms * US_PER_MS
                                    : IDLE_US);
}

static void settle(struct outbound_connection *conn)
{
    if (conn->client != NULL && must_renew(conn)) {
        dial(conn);
    }
    enum err e = conn->client != NULL && conn->transport.env != NULL ? watch(conn) : OK;
    if (e != OK) {
        fail_connection(conn, ERR_CLOSED, outbound_cause(e));
    }
    if (conn->client != NULL) {
        set_timer(conn, deadline_us(conn));
    }
}

static void socket_ready(struct core *c, struct core_socket *s, uint32_t ready)
{
    struct outbound_connection *conn = CONTAINER_OF(s, struct outbound_connection, socket);

    ASSERT_ON_CORE(c);
    if (conn->interest == 0) {
        return;
    }
    bool can_read = (ready & ENV_READABLE) != 0 || transport_has_buffered(&conn->transport);
    enum err e = can_read ? outbound_exchange_receive(conn) : OK;
    e = e == OK ? outbound_exchange_send(conn) : e;
    if (e != OK) {
        fail_connection(conn, e, outbound_cause(e));
    }
    settle(conn);
}

static void timer_fired(struct timer *t)
{
    struct outbound_connection *conn = CONTAINER_OF(t, struct outbound_connection, timer);

    if (conn->state == OUTBOUND_CLOSED && list_empty(&conn->waiting)) {
        outbound_connection_free(conn);
        return;
    }
    if (core_of(conn)->now_us < deadline_us(conn)) {
        /* A look-up, a backoff, or a failure to poll in outbound_connection_wake(). */
    } else if (conn->state == OUTBOUND_CLOSED) {
        open_connection(conn);
    } else if (conn->state == OUTBOUND_READY && !is_awaiting_response(conn)) {
        close_connection(conn);
    } else {
        fail_connection(conn, ERR_CLOSED,
                        conn->state == OUTBOUND_READY ? "no response within request.timeout.ms"
                                                      : "connecting timed out");
    }
    settle(conn);
}

void outbound_connection_wake(struct outbound_connection *conn)
{
    if (conn->state == OUTBOUND_CLOSED) {
        set_timer(conn, conn->retry_us);
    } else if (conn->state == OUTBOUND_READY && watch(conn) != OK) {
        set_timer(conn, 0);
    }
}

void outbound_try_another_broker(struct outbound *o)
{
    list_for_each (&o->connections, link) {
        struct outbound_connection *conn = CONTAINER_OF(link, struct outbound_connection, link);

        if (conn->broker == OUTBOUND_ANY_BROKER && conn->channel == 0 &&
            conn->state == OUTBOUND_READY && list_empty(&conn->waiting) &&
            list_empty(&conn->sent)) {
            close_connection(conn);
            conn->cursor++;
            settle(conn);
        }
    }
}

struct outbound_connection *outbound_connection_new(struct outbound *o, int32_t broker,
                                                    uint8_t channel)
{
    struct outbound_connection *conn = mem_zalloc(1, sizeof(*conn));

    if (conn != NULL) {
        conn->socket.ready = socket_ready;
        conn->timer.fire = timer_fired;
        conn->client = o;
        conn->broker = broker;
        conn->channel = channel;
        arena_init(&conn->own_arena, OWN_ARENA_BYTES);
        buf_init(&conn->output, OUTPUT_BYTES_MAX);
        list_add_last(&o->connections, &conn->link);
    }
    return conn;
}

void outbound_connection_free(struct outbound_connection *conn)
{
    struct core *c = core_of(conn);

    close_connection(conn);
    move_calls(&conn->waiting, NULL);
    move_calls(&conn->sent, NULL);
    move_calls(&conn->failed, NULL);
    timer_wheel_cancel(&c->timers, &conn->timer);
    arena_deinit(&conn->own_arena);
    list_remove(&conn->client->connections, &conn->link);
    conn->client = NULL;
    outbound_free_later(c, &conn->garbage, conn);
}
