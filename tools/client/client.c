/* tools/client/client.c: connections, versions, request and response.
 *
 * WHY      The command line must not need a client library that speaks for itself: what people see is what
 *          the protocol said. It is also the smallest honest user of protocol/.
 * FORMAT   protocol/frame.h.
 * OWNER    One thread. A connection is broken by any error on it and made anew when it is next needed.
 * FAILURE  Time is bounded by options.timeout_ms per call; only connecting, Metadata and NOT_CONTROLLER are retried here.
 * LIMITS   CLIENT_BROKERS_MAX connections, CLIENT_RESPONSE_BYTES_MAX bytes of response.
 */
#include "tools/client/client.h"

#include "base/mem.h"
#include "protocol/address.h"
#include "protocol/frame.h"
#include "schema/api_versions.h"
#include "schema/sasl_handshake.h"
#include "tools/client/change_attempts.h"

enum {
    CLIENT_BROKERS_MAX = 64,
    MECHANISMS_TOLD_MAX = 8,
    CLIENT_EVENTS = 8,
    API_KEYS_MAX = 128,
    BOOTSTRAP_MAX = 16,
    METADATA_WITH_CREATION_FLAG = 4,
    API_VERSIONS_WITH_IDENTITY = 5,
    FORK_ID_BYTES_MAX = 32,
    RETRY_FIRST_MS = 20,
    RETRY_DOUBLINGS = 5,
    SETTLE_LOOKS_MAX = 9,  /* 3 s */
    HURRIED_LOOKS_MAX = 3, /* 140 ms */
};

struct version_range {
    int16_t first, last; /* last < first: not there */
};

struct client_connection {
    int32_t broker; /* CLIENT_ANY_BROKER: a bootstrap address */
    struct channel channel;
    bool is_relayed; /* the relay has brought its versions; the channel stays closed */
    bool has_served; /* it has answered more than ApiVersions, at any time */
    struct version_range versions[API_KEYS_MAX];
};

struct client {
    struct client_options options;
    struct env *env;
    struct channel_setup setup;
    struct client_connection connections[CLIENT_BROKERS_MAX];
    int connection_count;
    int any; /* the connection for what any broker answers */
    struct client_retry settling;
    int32_t correlation_id;
    int16_t last_api;
    bool was_dropped;
    bool creates; /* client_create_topics() */
    bool may_have_changed;
    /* The cluster id, if `weir cluster fork` made it; otherwise empty. Such a copy may still advertise the original's addresses, so
     * each broker must confirm the id. */
    char fork_id[FORK_ID_BYTES_MAX];
};

/* ---- connections ---- */

static uint64_t deadline_of(const struct client *c, int32_t wait_ms)
{
    return env_now_us(c->env) + (uint64_t)(c->options.timeout_ms + wait_ms) * US_PER_MS;
}

static void note_refusal(const struct client *c, enum kafka_error error)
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
        note_refusal(c, KAFKA_SASL_AUTHENTICATION_FAILED);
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

/* One request and its response over a connection that stands. */
static enum err exchange(struct client *c, struct client_connection *conn,
                         const struct api_info *api, struct client_call *call, struct arena *arena)
{
    if (client_is_relayed(c)) {
        return exchange_by_relay(c, api, call, arena);
    }
    uint64_t deadline_us = deadline_of(c, call->wait_ms);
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

/* Asks what the broker speaks: our newest version first, version 0 when it does not know that. */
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
    }
    arena_deinit(&arena);
    return e;
}

/* Everything before the login. */
static enum err greet(struct client *c, struct client_connection *conn)
{
    TRY(channel_open(&conn->channel, deadline_of(c, 0)));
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

/* Connects unless it is connected, and logs in when that is due. */
static enum err connect_to(struct client *c, struct client_connection *conn)
{
    if (client_is_relayed(c)) {
        TRY(conn->is_relayed ? OK : ask_versions(c, conn));
        conn->is_relayed = true;
        return OK;
    }
    enum err e = conn->channel.is_open ? OK : greet(c, conn);

    return close_on_error(c, conn, e == OK ? channel_log_in(&conn->channel, deadline_of(c, 0)) : e);
}

/* A listener with SASL closes the connection at the first request without a login, and says nothing. But it lists its mechanisms
 * when it is asked for an unknown one. Returns ERR_CLOSED if that is not the reason. */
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
    note_refusal(c, KAFKA_SASL_AUTHENTICATION_FAILED);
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

/* Any broker: the one that answered last, or the next that can be reached. */
static enum err connect_any(struct client *c, struct client_connection **out)
{
    enum err e = fail(ERR_CLOSED, "no broker address is known");

    for (int i = 0; i < c->connection_count; i++) {
        *out = &c->connections[c->any];
        e = connect_to(c, *out);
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
                        : connect_to(c, *out);
}

struct env_poller *client_poller(struct client *c)
{
    return c->setup.poller;
}

int64_t client_timeout_ms(const struct client *c)
{
    return c->options.timeout_ms;
}

bool client_is_relayed(const struct client *c)
{
    return c->options.relay != NULL;
}

static bool is_stopped(const struct client *c)
{
    return (c->setup.is_stopped != NULL && c->setup.is_stopped()) ||
           (client_is_relayed(c) && c->options.relay->is_over);
}

void client_ignore_stop(struct client *c)
{
    c->setup.is_stopped = NULL;
}

bool client_retry(struct client *c, struct client_retry *r)
{
    struct env_event events[CLIENT_EVENTS];
    uint64_t now = env_now_us(c->env);

    if (r->count == 0) {
        r->deadline_us = now + (uint64_t)c->options.timeout_ms * US_PER_MS;
    }
    uint64_t until = now + ((uint64_t)RETRY_FIRST_MS * US_PER_MS << MIN(r->count, RETRY_DOUBLINGS));
    r->count++;
    while (now < until) {
        if (now >= r->deadline_us || is_stopped(c)) {
            return false;
        }
        (void)env_poll(c->env, c->setup.poller, events, CLIENT_EVENTS, (int64_t)(until - now));
        now = env_now_us(c->env);
    }
    return true;
}

bool client_wait(struct client *c, int64_t ms)
{
    struct env_event events[CLIENT_EVENTS];
    uint64_t now = env_now_us(c->env), until = now + (uint64_t)ms * US_PER_MS;

    for (; now < until; now = env_now_us(c->env)) {
        if (is_stopped(c)) {
            return false;
        }
        (void)env_poll(c->env, c->setup.poller, events, CLIENT_EVENTS, (int64_t)(until - now));
    }
    return true;
}

bool client_settle(struct client *c)
{
    bool is_hurried = client_is_relayed(c) && c->options.relay->is_hurried;

    return c->settling.count < (is_hurried ? HURRIED_LOOKS_MAX : SETTLE_LOOKS_MAX) &&
           client_retry(c, &c->settling);
}

void client_settled(struct client *c)
{
    c->settling = (struct client_retry){0};
}

/* ---- calls ---- */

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

static enum err send_once(struct client *c, struct client_call *call, struct arena *arena)
{
    const struct api_info *api = api_find(call->api);
    struct client_connection *conn;

    ASSERT(api != NULL);
    c->last_api = call->api;
    c->was_dropped = false;
    note_refusal(c, KAFKA_NONE);
    TRY(connect_broker(c, call->broker, &conn));
    TRY(choose_version(conn, api, call->version_max, &call->version));
    enum err e = close_on_error(c, conn, exchange(c, conn, api, call, arena));
    c->was_dropped = e == ERR_CLOSED && conn->channel.peer_closed;
    conn->has_served = conn->has_served || (e == OK && api->key != API_API_VERSIONS);
    if (e == ERR_CLOSED && conn->channel.peer_closed && !conn->has_served &&
        c->setup.security.sasl == NULL) {
        e = explain_closing(c, conn, arena);
    }
    if (e != OK && conn == &c->connections[c->any]) {
        c->any = (c->any + 1) % c->connection_count; /* this one may hang */
    }
    return e;
}

bool client_was_dropped(const struct client *c)
{
    return c->was_dropped;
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

/* A broker told by metadata gets a connection of its own; a bootstrap connection to the same address is it. */
static void note_broker(struct client *c, const struct metadata_response_broker *b)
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

static enum err request_metadata(struct client *c, struct arena *arena, const struct bytes *names,
                                 int32_t name_count, struct metadata_response *out)
{
    struct metadata_request rq;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_METADATA, .request = &rq, .response = out};
    int16_t version;

    TRY(client_negotiate(c, CLIENT_ANY_BROKER, API_METADATA, &version));
    metadata_request_init(&rq);
    /* Older versions cannot forbid it. */
    rq.allow_auto_topic_creation = c->creates || version < METADATA_WITH_CREATION_FLAG;
    rq.topics.len = -1;
    if (names != NULL) {
        rq.topics = metadata_request_topics_new(arena, name_count);
        for (int32_t i = 0; i < rq.topics.len; i++) {
            rq.topics.at[i].name = names[i];
        }
    }
    c->may_have_changed = false;
    return send_once(c, &call, arena);
}

enum err client_metadata(struct client *c, struct arena *arena, const struct bytes *names,
                         int32_t name_count, struct metadata_response *out)
{
    uint64_t deadline_us = deadline_of(c, 0);

    note_refusal(c, KAFKA_NONE);
    enum err e = request_metadata(c, arena, names, name_count, out);
    /* A node that cannot reach most others closes an older connection at this request, but answers on a new one. */
    if (e == ERR_CLOSED && !client_is_relayed(c) && !is_stopped(c) &&
        env_now_us(c->env) < deadline_us) {
        e = request_metadata(c, arena, names, name_count, out);
    }
    TRY(e);
    if (bytes_starts_with(out->cluster_id, BYTES("fork-"))) {
        (void)bytes_to_cstr(out->cluster_id, c->fork_id, sizeof(c->fork_id));
    }
    for (int32_t i = 0; i < out->brokers.len; i++) {
        note_broker(c, &out->brokers.at[i]);
    }
    return OK;
}

/* Leaves *out zero if the topics cannot be loaded. */
static void load_topics(struct client *c, struct arena *arena, struct string_array names,
                        struct metadata_response *out)
{
    int16_t api = c->last_api;

    if (names.len > 0 && client_metadata(c, arena, names.at, names.len, out) != OK) {
        *out = (struct metadata_response){0};
    }
    c->last_api = api;
}

static enum err send_change(struct client *c, struct client_call *call, struct arena *arena)
{
    struct change_attempts a = {.arena = arena,
                                .api = api_find(call->api),
                                .request = call->request,
                                .response = call->response};
    struct client_retry retry = {.deadline_us = deadline_of(c, call->wait_ms), .count = 1};
    bool is_change = !call->changes_nothing && !change_is_validate_only(&a);
    enum err e;

    load_topics(c, arena, change_topics_before(&a), &a.then);
    do {
        call->version = -1; /* set again just before the request is sent */
        call->was_repeated = a.open != NULL;
        a.wall_ms = env_wall_ms(c->env);
        e = send_once(c, call, arena);
        if (e != OK) {
            c->may_have_changed =
                is_change && (a.open != NULL || (call->version >= 0 && e != ERR_UNSUPPORTED));
            return e;
        }
        e = change_note_response(&a);
    } while (e == ERR_AGAIN && client_retry(c, &retry));
    if (e == ERR_AGAIN) {
        e = fail(ERR_CLOSED, "no controller accepted the request in time");
    } else if (e == OK && call->was_repeated && is_change) {
        load_topics(c, arena, change_topics_after(&a), &a.now);
        e = change_conclude(&a);
    }
    c->may_have_changed = is_change && e != OK;
    return e;
}

enum err client_do(struct client *c, struct client_call *call, struct arena *arena)
{
    c->may_have_changed = false;
    return change_is_for_controller(call->api) ? send_change(c, call, arena)
                                               : send_once(c, call, arena);
}

bool client_may_have_changed(const struct client *c)
{
    return c->may_have_changed;
}

void client_create_topics(struct client *c, bool yes)
{
    c->creates = yes;
}

int32_t client_leader(const struct metadata_response *m, struct bytes topic, int32_t partition)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];
        for (int32_t j = 0; bytes_equal(t->name, topic) && j < t->partitions.len; j++) {
            if (t->partitions.at[j].partition_index == partition) {
                return t->partitions.at[j].leader_id;
            }
        }
    }
    return CLIENT_ANY_BROKER;
}

struct bytes client_error_text(struct arena *arena, struct bytes what, enum kafka_error error,
                               struct bytes message)
{
    const struct kafka_error_info *info = kafka_error_info(error);
    struct bytes text = message.len > 0 ? message : bytes_of(info->text);

    return arena_format(arena, "%.*s: %s (%d): %.*s", BYTES_ARG(what), info->name, (int)error,
                        BYTES_ARG(text));
}

bool client_is_denial(enum kafka_error error)
{
    return error == KAFKA_TOPIC_AUTHORIZATION_FAILED || error == KAFKA_GROUP_AUTHORIZATION_FAILED ||
           error == KAFKA_CLUSTER_AUTHORIZATION_FAILED ||
           error == KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED ||
           error == KAFKA_DELEGATION_TOKEN_AUTHORIZATION_FAILED ||
           error == KAFKA_SASL_AUTHENTICATION_FAILED;
}

enum err client_refused(struct client *c, const char *what, enum kafka_error error,
                        struct bytes message)
{
    note_refusal(c, error);
    return fail(ERR_UNSUPPORTED, "%s: %s%s%.*s", what, kafka_error_info(error)->name,
                message.len > 0 ? ": " : "", BYTES_ARG(message.len > 0 ? message : BYTES("")));
}

/* ---- life ---- */

static enum err try_bootstrap(struct client *c)
{
    struct bytes rest = c->options.bootstrap;
    enum err e = fail(ERR_USAGE, "no bootstrap address is given");

    while (rest.len > 0) {
        ptrdiff_t comma = bytes_find(rest, ',');
        size_t len = comma < 0 ? rest.len : (size_t)comma;
        struct client_connection *conn = &c->connections[0];
        *conn = (struct client_connection){.broker = CLIENT_ANY_BROKER, .channel.setup = &c->setup};
        e = client_parse_address(bytes_trim(bytes_slice(rest, 0, len)), &conn->channel.address);
        if (e == OK) {
            e = connect_to(c, conn);
        }
        if (e == OK) {
            c->connection_count = 1;
            return OK;
        }
        rest = bytes_slice(rest, len + 1, rest.len);
    }
    return e;
}

/* A broker that was started a moment before this program is not late. */
static enum err connect_patiently(struct client *c)
{
    struct env_event events[CLIENT_EVENTS];
    uint64_t until = env_now_us(c->env) + (uint64_t)c->options.patience_ms * US_PER_MS;
    enum err e = try_bootstrap(c);

    while (e == ERR_CLOSED && env_now_us(c->env) < until &&
           (c->setup.is_stopped == NULL || !c->setup.is_stopped())) {
        (void)env_poll(c->env, c->setup.poller, events, CLIENT_EVENTS, RETRY_FIRST_MS * US_PER_MS);
        e = try_bootstrap(c);
    }
    return e;
}

enum err client_new(const struct client_options *options, struct client **out)
{
    struct client *c = mem_zalloc(1, sizeof(*c));

    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for a client");
    }
    c->options = *options;
    c->env = options->env;
    c->setup = (struct channel_setup){
        .env = c->env, .security = options->security, .is_stopped = options->is_stopped};
    buf_init(&c->setup.frame, CLIENT_RESPONSE_BYTES_MAX);
    enum err e = env_poller_new(c->env, &c->setup.poller);
    if (e == OK) {
        e = connect_patiently(c);
    }
    if (e != OK) {
        client_free(c);
        return e;
    }
    *out = c;
    return OK;
}

void client_free(struct client *c)
{
    if (c == NULL) {
        return;
    }
    for (int i = 0; i < c->connection_count; i++) {
        channel_close(&c->connections[i].channel);
    }
    if (c->setup.poller != NULL) {
        env_poller_free(c->env, c->setup.poller);
    }
    buf_deinit(&c->setup.frame);
    mem_free(c);
}
