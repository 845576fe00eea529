/* tools/client/client_connection.c: connects to brokers, negotiates versions, and sends one request at a time.
 *
 * Any error closes the connection, and the next request opens it again. Inside a broker, a relay replaces the sockets.
 */
#include "tools/client/client_internal.h"

#include "protocol/frame.h"
#include "schema/api_versions.h"
#include "schema/sasl_handshake.h"

enum { MECHANISMS_TOLD_MAX = 8, API_VERSIONS_WITH_IDENTITY = 5 };

uint64_t client_deadline_us(const struct client *c, int32_t wait_ms)
{
    return env_now_us(c->env) + (uint64_t)(c->options.timeout_ms + wait_ms) * US_PER_MS;
}

void client_note_refusal(const struct client *c, enum kafka_error error)
{
    if (c->options.refusal != NULL) {
        *c->options.refusal = error;
    }
}

/* Closes the connection if `e` is an error. */
static enum err close_on_error(struct client *c, struct client_connection *conn, enum err e)
{
    if (e != OK) {
        channel_close(&conn->channel);
        conn->is_relayed = false;
    }
    if (e == ERR_UNSUPPORTED && conn->channel.denied) {
        client_note_refusal(c, KAFKA_SASL_AUTHENTICATION_FAILED);
    }
    return e;
}

static enum err exchange_by_relay(struct client *c, const struct api_info *api,
                                  const struct client_call *call, struct arena *arena)
{
    struct client_relay *relay = c->options.relay;
    struct bytes request = message_bytes(arena, api->request, call->version, call->request);
    struct bytes response = BYTES_NULL;

    if (request.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a request");
    }
    TRY(relay->call(relay, call, request, c->options.timeout_ms + call->wait_ms, &response));
    struct bytes kept = arena_copy(arena, response);
    if (kept.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a response of %zu bytes", response.len);
    }
    struct wire_reader r = wire_reader_of(kept);
    return message_read(&r, arena, api->response, call->version, call->response);
}

/* Sends a request over an open connection, and reads the response. */
static enum err exchange(struct client *c, struct client_connection *conn,
                         const struct api_info *api, struct client_call *call, struct arena *arena)
{
    if (client_is_relayed(c)) {
        return exchange_by_relay(c, api, call, arena);
    }
    uint64_t deadline_us = client_deadline_us(c, call->wait_ms);
    struct frame_request rq = {.api = api,
                               .key = api->key,
                               .version = call->version,
                               .correlation_id = ++c->correlation_id,
                               .client_id = c->options.client_id};
    size_t body = message_size(api->request, call->version, call->request);
    size_t bytes = frame_request_size(&rq) + body;
    uint8_t *at = arena_alloc(arena, bytes);

    if (at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a request of %zu bytes", bytes);
    }
    struct wire_writer w = wire_writer_of(at, bytes);
    frame_write_request(&w, &rq, body);
    message_write(&w, api->request, call->version, call->request);
    TRY(channel_send(&conn->channel, (struct bytes){at, bytes}, deadline_us));
    if (call->no_response) {
        return OK;
    }
    TRY(channel_receive(&conn->channel, deadline_us));
    struct bytes frame = arena_copy(arena, buf_view(&c->setup.frame));
    struct frame_response rs;
    if (frame.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a response of %zu bytes", c->setup.frame.len);
    }
    TRY(frame_read_response(frame, api, call->version, &rs));
    if (rs.correlation_id != rq.correlation_id) {
        return fail(ERR_MALFORMED, "%s:%u sent a response with the wrong correlation id",
                    conn->channel.address.host, conn->channel.address.port);
    }
    struct wire_reader r = wire_reader_of(rs.body);
    return message_read(&r, arena, api->response, call->version, call->response);
}

struct client_levels client_levels_of(const struct api_versions_response *rs)
{
    const struct bytes name = BYTES("weir.feature.level");
    struct client_levels levels = {.supported = -1};

    for (int32_t i = 0; i < rs->supported_features.len; i++) {
        if (bytes_equal(rs->supported_features.at[i].name, name)) {
            levels.supported = rs->supported_features.at[i].max_version;
        }
    }
    for (int32_t i = 0; i < rs->finalized_features.len; i++) {
        if (bytes_equal(rs->finalized_features.at[i].name, name)) {
            levels.finalized = rs->finalized_features.at[i].max_version_level;
        }
    }
    return levels;
}

static void note_versions(struct client_connection *conn, const struct api_versions_response *rs)
{
    for (int i = 0; i < API_KEYS_MAX; i++) {
        conn->versions[i] = (struct version_range){0, -1};
    }
    for (int32_t i = 0; i < rs->api_keys.len; i++) {
        int16_t key = rs->api_keys.at[i].api_key;
        if (key >= 0 && key < API_KEYS_MAX) {
            conn->versions[key] = (struct version_range){rs->api_keys.at[i].min_version,
                                                         rs->api_keys.at[i].max_version};
        }
    }
}

/* A node that has not joined its cluster reports no level, so earlier answers still count. */
static void note_levels(struct client *c, struct client_connection *conn,
                        const struct api_versions_response *rs)
{
    const struct client_levels levels = client_levels_of(rs);

    conn->level_max = MAX(conn->level_max, levels.supported);
    c->cluster_level = MAX(c->cluster_level, levels.finalized);
}

/* Sends ApiVersions, and falls back to version 0 for an old broker. */
static enum err ask_versions(struct client *c, struct client_connection *conn)
{
    const struct api_info *api = api_find(API_API_VERSIONS);
    struct arena arena;
    struct api_versions_request rq;
    struct api_versions_response rs;
    struct client_call call = {.broker = conn->broker,
                               .api = API_API_VERSIONS,
                               .request = &rq,
                               .response = &rs,
                               .version = 3};

    arena_init(&arena, CLIENT_RESPONSE_BYTES_MAX);
    api_versions_request_init(&rq);
    rq.client_software_name = BYTES("weir");
    rq.client_software_version = BYTES("1");
    if (c->fork_id[0] != 0 && conn->broker != CLIENT_ANY_BROKER && !client_is_relayed(c)) {
        call.version = API_VERSIONS_WITH_IDENTITY;
        rq.cluster_id = bytes_of(c->fork_id);
        rq.node_id = conn->broker;
    }
    enum err e = exchange(c, conn, api, &call, &arena);
    if (e == OK && rs.error_code == KAFKA_REBOOTSTRAP_REQUIRED) {
        e = fail(ERR_UNSUPPORTED,
                 "%s:%u is not broker %d of %s: correct advertised.listeners in that fork",
                 conn->channel.address.host, conn->channel.address.port, conn->broker, c->fork_id);
    }
    if (e == ERR_MALFORMED || (e == OK && rs.error_code == KAFKA_UNSUPPORTED_VERSION)) {
        call.version = 0;
        api_versions_request_init(&rq);
        e = exchange(c, conn, api, &call, &arena);
    }
    if (e == OK && rs.error_code != KAFKA_NONE) {
        e = fail(ERR_UNSUPPORTED, "%s:%u refused the ApiVersions request",
                 conn->channel.address.host, conn->channel.address.port);
    }
    if (e == OK) {
        note_versions(conn, &rs);
        note_levels(c, conn, &rs);
    }
    arena_deinit(&arena);
    return e;
}

/* Opens the connection and loads the API versions, without logging in. */
static enum err greet(struct client *c, struct client_connection *conn)
{
    TRY(channel_open(&conn->channel, client_deadline_us(c, 0)));
    enum err e = ask_versions(c, conn);
    if (e == ERR_CLOSED && conn->channel.peer_closed && !conn->has_served) {
        return fail(
            e, "%s\n  %s", err_reason(),
            c->setup.security.tls == NULL
                ? "if the listener uses TLS, set security.protocol to SSL or SASL_SSL ('weir "
                  "profile set NAME --tls')"
                : "if the listener requires a client certificate, set ssl.keystore.location");
    }
    return e;
}

enum err client_connect(struct client *c, struct client_connection *conn)
{
    if (client_is_relayed(c)) {
        TRY(conn->is_relayed ? OK : ask_versions(c, conn));
        conn->is_relayed = true;
        return OK;
    }
    enum err e = conn->channel.is_open ? OK : greet(c, conn);

    return close_on_error(c, conn,
                          e == OK ? channel_log_in(&conn->channel, client_deadline_us(c, 0)) : e);
}

/* Checks whether the broker closed the connection because it requires a SASL login. Such a listener gives no
 * error, but lists its mechanisms when asked for an unknown one. Returns ERR_CLOSED if no login is required. */
static enum err explain_closing(struct client *c, struct client_connection *conn,
                                struct arena *arena)
{
    struct bytes reason = arena_format(arena, "%s", err_reason()), offered = BYTES("");
    struct sasl_handshake_request rq = {.mechanism = BYTES("")};
    struct sasl_handshake_response rs;
    struct client_call call = {.request = &rq, .response = &rs, .version = 1};
    bool needs_login = greet(c, conn) == OK && conn->versions[API_SASL_HANDSHAKE].last >= 1 &&
                       exchange(c, conn, api_find(API_SASL_HANDSHAKE), &call, arena) == OK &&
                       rs.error_code == KAFKA_UNSUPPORTED_SASL_MECHANISM && rs.mechanisms.len > 0;

    channel_close(&conn->channel);
    if (!needs_login) {
        return fail(ERR_CLOSED, "%.*s", BYTES_ARG(reason));
    }
    for (int32_t i = 0; i < MIN(rs.mechanisms.len, MECHANISMS_TOLD_MAX); i++) {
        offered = arena_format(arena, "%.*s%s%.*s", BYTES_ARG(offered), i == 0 ? "" : ", ",
                               BYTES_ARG(rs.mechanisms.at[i]));
    }
    client_note_refusal(c, KAFKA_SASL_AUTHENTICATION_FAILED);
    return fail(ERR_UNSUPPORTED,
                "the listener requires a login with %.*s\n  use --command-config FILE, or 'weir "
                "profile create NAME -b HOST:PORT --user USER'",
                BYTES_ARG(offered));
}

static struct client_connection *connection_of(struct client *c, int32_t broker)
{
    for (int i = 0; i < c->connection_count; i++) {
        if (c->connections[i].broker == broker) {
            return &c->connections[i];
        }
    }
    return NULL;
}

/* Connects to the broker that answered last, or else to the next reachable one. */
static enum err connect_any(struct client *c, struct client_connection **out)
{
    enum err e = fail(ERR_CLOSED, "no broker address is known");

    for (int i = 0; i < c->connection_count; i++) {
        *out = &c->connections[c->any];
        e = client_connect(c, *out);
        if (e == OK) {
            return OK;
        }
        c->any = (c->any + 1) % c->connection_count;
    }
    return e;
}

static enum err connect_broker(struct client *c, int32_t broker, struct client_connection **out)
{
    if (broker == CLIENT_ANY_BROKER && !client_is_relayed(c)) {
        return connect_any(c, out);
    }
    *out = connection_of(c, broker);
    return *out == NULL ? fail(ERR_NOT_FOUND, "broker %d is not in the cluster's metadata", broker)
                        : client_connect(c, *out);
}

static enum err choose_version(const struct client_connection *conn, const struct api_info *api,
                               int16_t version_max, int16_t *out)
{
    struct version_range theirs = api->key < API_OWN_FIRST
                                      ? conn->versions[api->key]
                                      : (struct version_range){api->first, api->last_stable};
    int16_t last = MIN(theirs.last, api->last_stable);

    if (version_max > 0) {
        last = MIN(last, version_max);
    }
    if (api->key == API_METADATA && conn->versions[API_DESCRIBE_QUORUM].last >= 0 &&
        (last < theirs.first || last < api->first)) {
        return fail(ERR_UNSUPPORTED,
                    "%s:%u is a controller listener, which does not serve clients: give the "
                    "address of a broker",
                    conn->channel.address.host, conn->channel.address.port);
    }
    if (last < theirs.first || last < api->first) {
        return fail(ERR_UNSUPPORTED, "%s:%u supports no version of %s that this program can use",
                    conn->channel.address.host, conn->channel.address.port, api->name);
    }
    *out = last;
    return OK;
}

enum err client_send_once(struct client *c, struct client_call *call, struct arena *arena)
{
    const struct api_info *api = api_find(call->api);
    struct client_connection *conn;

    ASSERT(api != NULL);
    c->last_api = call->api;
    c->was_dropped = false;
    client_note_refusal(c, KAFKA_NONE);
    TRY(connect_broker(c, call->broker, &conn));
    TRY(choose_version(conn, api, call->version_max, &call->version));
    enum err e = close_on_error(c, conn, exchange(c, conn, api, call, arena));
    c->was_dropped = e == ERR_CLOSED && conn->channel.peer_closed;
    c->dropped_level = MAX(conn->level_max, c->cluster_level);
    conn->has_served = conn->has_served || (e == OK && api->key != API_API_VERSIONS);
    if (e == ERR_CLOSED && conn->channel.peer_closed && !conn->has_served &&
        c->setup.security.sasl == NULL) {
        e = explain_closing(c, conn, arena);
    }
    if (e != OK && conn == &c->connections[c->any]) {
        c->any = (c->any + 1) % c->connection_count; /* this broker may be hung */
    }
    return e;
}

bool client_was_dropped(const struct client *c)
{
    return c->was_dropped;
}

bool client_was_dropped_below(const struct client *c, int level)
{
    return c->was_dropped && c->dropped_level < level;
}

int16_t client_last_api(const struct client *c)
{
    return c->last_api;
}

enum err client_negotiate(struct client *c, int32_t broker, int16_t api, int16_t *out)
{
    struct client_connection *conn;

    *out = -1;
    TRY(connect_broker(c, broker, &conn));
    return choose_version(conn, api_find(api), 0, out);
}

int16_t client_version(struct client *c, int32_t broker, int16_t api)
{
    int16_t version;

    (void)client_negotiate(c, broker, api, &version);
    return version;
}

void client_note_broker(struct client *c, const struct metadata_response_broker *b)
{
    struct env_endpoint address = {.port = (uint16_t)b->port};
    struct client_connection *conn = connection_of(c, b->node_id);

    if (bytes_to_cstr(b->host, address.host, sizeof(address.host)) != OK) {
        return;
    }
    for (int i = 0; conn == NULL && i < c->connection_count; i++) {
        struct client_connection *other = &c->connections[i];
        if (other->broker == CLIENT_ANY_BROKER && !client_is_relayed(c) &&
            other->channel.address.port == address.port &&
            strcmp(other->channel.address.host, address.host) == 0) {
            conn = other;
        }
    }
    if (conn == NULL && c->connection_count < CLIENT_BROKERS_MAX) {
        conn = &c->connections[c->connection_count++];
        *conn = (struct client_connection){.channel.setup = &c->setup};
    }
    if (conn == NULL) {
        return;
    }
    if (conn->channel.address.port != address.port ||
        strcmp(conn->channel.address.host, address.host) != 0) {
        channel_close(&conn->channel);
    }
    conn->broker = b->node_id;
    conn->channel.address = address;
}
