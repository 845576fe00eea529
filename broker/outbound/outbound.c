/* broker/outbound/outbound.c: the client: its connections, and the id and the brokers of the cluster.
 *
 * Every Metadata response that passes through the client updates the brokers, whichever caller requested it.
 */
#include "broker/outbound/outbound_internal.h"

#include "base/crypto.h"
#include "base/mem.h"
#include "protocol/address.h"
#include "protocol/frame.h"

enum {
    CLIENT_ID_BYTES_MAX = 1024,
    REFUSED_DELAY_US = 100 * US_PER_MS,
    /* Broker ids come from the other cluster, which may invent new ones without end. */
    CONNECTIONS_MAX = 4 * OUTBOUND_BROKERS_MAX,
};

/* ---- the cluster ---- */

static bool is_printable(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] <= ' ' || text.at[i] > '~') {
            return false;
        }
    }
    return text.len > 0;
}

static enum err check_cluster_id(struct outbound *o, struct bytes id)
{
    if (!is_printable(id) || id.len >= sizeof(o->cluster_id)) {
        return fail(ERR_MALFORMED, "the broker reports no valid cluster id");
    }
    if (o->cluster_id[0] == 0) {
        return bytes_to_cstr(id, o->cluster_id, sizeof(o->cluster_id));
    }
    return bytes_equal(id, bytes_of(o->cluster_id))
               ? OK
               : fail(ERR_EXISTS, "the broker belongs to cluster %.*s, not to cluster %s",
                      BYTES_ARG(id), o->cluster_id);
}

enum err outbound_learn(struct outbound *o, const struct metadata_response *m)
{
    uint32_t count = 0;

    TRY(check_cluster_id(o, m->cluster_id));
    if (m->brokers.len > OUTBOUND_BROKERS_MAX) {
        return fail(ERR_MALFORMED, "the cluster reports %d brokers; at most %d are supported",
                    m->brokers.len, OUTBOUND_BROKERS_MAX);
    }
    if (m->brokers.len <= 0) { /* a broker that is starting knows no brokers yet */
        return OK;
    }
    struct outbound_broker *brokers = mem_zalloc((size_t)m->brokers.len, sizeof(*brokers));
    if (brokers == NULL) {
        return fail(ERR_NOMEM, "out of memory for the list of brokers");
    }
    for (int32_t i = 0; i < m->brokers.len; i++) {
        struct outbound_broker *b = &brokers[count];
        struct bytes host = m->brokers.at[i].host;
        int32_t port = m->brokers.at[i].port;

        b->id = m->brokers.at[i].node_id;
        b->at.port = (uint16_t)port;
        count += b->id >= 0 && port > 0 && port <= UINT16_MAX && is_printable(host) &&
                 bytes_to_cstr(host, b->at.host, sizeof(b->at.host)) == OK;
    }
    mem_free(o->brokers);
    o->brokers = brokers;
    o->broker_count = count;
    return OK;
}

const struct env_endpoint *outbound_broker_address(const struct outbound *o, int32_t broker)
{
    for (uint32_t i = 0; i < o->broker_count; i++) {
        if (o->brokers[i].id == broker) {
            return &o->brokers[i].at;
        }
    }
    return NULL;
}

struct bytes outbound_cluster_id(const struct outbound *o)
{
    return bytes_of(o->cluster_id);
}

/* ---- calls ---- */

void outbound_call_move(struct outbound_call *call, struct list *to)
{
    if (call->list != NULL) {
        list_remove(call->list, &call->link);
    }
    call->list = to;
    if (to != NULL) {
        list_add_last(to, &call->link);
    }
}

void outbound_call_end(struct outbound_call *call, enum err e, const char *reason)
{
    outbound_call_move(call, NULL);
    call->reason = reason;
    call->done(call, e);
}

/* Ends one call each time, because done() may free the client. */
static void end_refused(struct timer *t)
{
    struct outbound *o = CONTAINER_OF(t, struct outbound, refused_timer);

    if (o->refused.len > 1) {
        core_timer(o->core, t, 0);
    }
    if (!list_empty(&o->refused)) {
        outbound_call_end(outbound_first_call(&o->refused), ERR_NOMEM,
                          "out of memory for a connection");
    }
}

static struct outbound_connection *connection_for(struct outbound *o, int32_t broker,
                                                  uint8_t channel)
{
    list_for_each (&o->connections, link) {
        struct outbound_connection *conn = CONTAINER_OF(link, struct outbound_connection, link);

        if (conn->broker == broker && conn->channel == channel) {
            return conn;
        }
    }
    return o->connections.len < CONNECTIONS_MAX ? outbound_connection_new(o, broker, channel)
                                                : NULL;
}

void outbound_enqueue(struct outbound *o, int32_t broker, struct outbound_call *call)
{
    struct outbound_connection *conn = connection_for(o, broker, call->channel);

    call->connection = conn;
    call->response_bytes = 0;
    outbound_call_move(call, conn == NULL ? &o->refused : &conn->waiting);
    if (conn != NULL) {
        outbound_connection_wake(conn);
    } else if (!timer_pending(&o->refused_timer)) {
        core_timer(o->core, &o->refused_timer, REFUSED_DELAY_US);
    }
}

void outbound_start(struct outbound *o, int32_t broker, struct outbound_call *call)
{
    ASSERT(!outbound_is_pending(call) && call->channel < OUTBOUND_CHANNELS_MAX);
    ASSERT(api_find(call->api) != NULL && call->wait_ms >= 0);
    outbound_enqueue(o, broker, call);
}

void outbound_cancel(struct outbound_call *call)
{
    struct outbound_connection *conn = outbound_is_pending(call) ? call->connection : NULL;

    if (conn != NULL && call == outbound_first_call(&conn->sent)) {
        conn->frame = NULL;
    }
    outbound_call_move(call, NULL);
}

bool outbound_is_pending(const struct outbound_call *call)
{
    return call->list != NULL;
}

/* ---- the client ---- */

static enum err parse_bootstrap(struct bytes text, struct env_endpoint *out, uint32_t *count)
{
    enum err e = client_check_bootstrap(text);

    if (e != OK) {
        return fail(ERR_USAGE, "invalid list of addresses: %s", outbound_cause(e));
    }
    for (*count = 0; text.len > 0; ++*count) {
        if (*count == OUTBOUND_BOOTSTRAP_MAX) {
            return fail(ERR_USAGE, "give at most %d addresses", OUTBOUND_BOOTSTRAP_MAX);
        }
        TRY(client_parse_address(bytes_trim(bytes_take_until(&text, ',')), &out[*count]));
    }
    return OK;
}

enum err outbound_check_bootstrap(struct bytes bootstrap)
{
    struct env_endpoint unused[OUTBOUND_BOOTSTRAP_MAX];
    uint32_t count;

    return parse_bootstrap(bootstrap, unused, &count);
}

static enum err configure(struct outbound *o, const struct outbound_options *options,
                          const struct outbound_security *s)
{
    struct bytes id = s->client_id.len > 0 ? s->client_id : options->client_id;

    o->has_tls = s->has_tls;
    o->has_sasl = s->has_sasl;
    o->request_timeout_us = (uint64_t)s->request_timeout_ms * US_PER_MS;
    o->setup_timeout_us = (uint64_t)s->setup_timeout_ms * US_PER_MS;
    TRY(parse_bootstrap(options->bootstrap, o->bootstrap, &o->bootstrap_count));
    if (options->cluster_id.len > 0 && check_cluster_id(o, options->cluster_id) != OK) {
        return fail(ERR_USAGE, "the expected cluster id is invalid");
    }
    TRY(buf_add(&o->properties, options->properties));
    return buf_add(&o->client_id,
                   id.len == 0 ? BYTES("weir") : bytes_slice(id, 0, CLIENT_ID_BYTES_MAX));
}

enum err outbound_new(struct core *c, const struct outbound_options *options, struct outbound **out)
{
    struct outbound_security security;

    TRY(outbound_core_open(c));
    struct outbound *o = mem_zalloc(1, sizeof(*o));
    if (o == NULL) {
        return fail(ERR_NOMEM, "out of memory for a client");
    }
    o->core = c;
    o->refused_timer.fire = end_refused;
    buf_init(&o->properties, options->properties.len + 1);
    buf_init(&o->client_id, CLIENT_ID_BYTES_MAX);
    enum err e = outbound_security_read(&security, options->properties);
    e = e == OK ? configure(o, options, &security) : e;
    outbound_security_deinit(&security);
    if (e != OK) {
        outbound_free(o);
        return e;
    }
    *out = o;
    return OK;
}

void outbound_free(struct outbound *o)
{
    if (o == NULL) {
        return;
    }
    list_for_each (&o->connections, link) {
        outbound_connection_free(CONTAINER_OF(link, struct outbound_connection, link));
    }
    while (!list_empty(&o->refused)) {
        outbound_cancel(outbound_first_call(&o->refused));
    }
    timer_wheel_cancel(&o->core->timers, &o->refused_timer);
    tls_context_unref(o->tls);
    crypto_wipe(o->properties.at, o->properties.len);
    buf_deinit(&o->properties);
    buf_deinit(&o->client_id);
    mem_free(o->brokers);
    mem_free(o);
}
