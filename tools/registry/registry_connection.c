/* tools/registry/registry_connection.c: the two transports, and when a request is repeated.
 *
 * Every request may be repeated: registering is idempotent, and callers accept "already deleted".
 * Weir's own APIs are not listed in ApiVersions. A broker that lacks one closes the connection, and gives no other sign.
 */
#include "tools/registry/registry_connection.h"

#include "base/env_linux.h"
#include "base/http_client.h"
#include "base/mem.h"
#include "schema/registry_request.h"

enum {
    DEFAULT_TIMEOUT_SECONDS = 10,
    TIMEOUT_SECONDS_MAX = 1000000,
    HTTP_RETRY_US = 200 * 1000,
    UNANSWERED_MAX =
        3, /* attempts that a live broker drops before it counts as having no registry */
};

struct registry_connection {
    struct env *env;
    const struct registry_address *address;
    int64_t timeout_ms;
    bool has_answered;

    struct client *client;
    bool owns_client;

    struct http_client *http;
    struct env_poller *poller; /* only for waiting */
    struct buf body;
    int url_index;
};

static enum err open_http(struct cli *c, struct registry_connection *conn)
{
    int64_t seconds;

    if (!cli_number(c, CLI_OPT_TIMEOUT, DEFAULT_TIMEOUT_SECONDS, &seconds)) {
        return fail(ERR_USAGE, "the timeout is invalid");
    }
    conn->timeout_ms = MIN(MAX(seconds, 1), TIMEOUT_SECONDS_MAX) * 1000;
    TRY(env_poller_new(c->env, &conn->poller));
    return http_client_open(&conn->http);
}

static enum err open_extra(struct cli *c, struct registry_connection *conn)
{
    struct client_options options;

    if (cli_client_options(c, &options) != CLI_OK) {
        return fail(ERR_USAGE, "the client settings are invalid");
    }
    options.timeout_ms = client_timeout_ms(c->client);
    options.is_stopped = NULL;
    options.refusal = NULL;
    conn->owns_client = true;
    return client_new(&options, &conn->client);
}

enum err registry_connection_open(struct cli *c, const struct registry_address *address,
                                  bool is_extra, struct registry_connection **out)
{
    struct registry_connection *conn = mem_zalloc(1, sizeof(*conn));
    enum err e = OK;

    if (conn == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    conn->env = c->env;
    conn->address = address;
    buf_init(&conn->body, REGISTRY_REPLY_BYTES_MAX);
    if (address->url_count > 0) {
        e = open_http(c, conn);
    } else if (is_extra) {
        e = open_extra(c, conn);
    } else {
        conn->client = c->client;
    }
    if (e != OK) {
        registry_connection_close(conn);
        return e;
    }
    *out = conn;
    return OK;
}

void registry_connection_close(struct registry_connection *conn)
{
    if (conn->owns_client) {
        client_free(conn->client);
    }
    if (conn->poller != NULL) {
        env_poller_free(conn->env, conn->poller);
    }
    http_client_close(conn->http);
    buf_deinit(&conn->body);
    mem_free(conn);
}

/* ---- over Kafka's protocol ---- */

static enum err ask_cluster(struct registry_connection *conn, struct arena *arena,
                            struct registry_call *call)
{
    const struct registry_request_request rq = {.method = bytes_of(call->method),
                                                .target = call->target,
                                                .body =
                                                    call->body.at == NULL ? BYTES("") : call->body};
    struct registry_request_response rs;
    struct client_call exchange = {
        .broker = CLIENT_ANY_BROKER, .api = API_REGISTRY_REQUEST, .request = &rq, .response = &rs};

    TRY(client_do(conn->client, &exchange, arena));
    if (rs.error_code != KAFKA_NONE) {
        return client_refused(conn->client, "RegistryRequest", rs.error_code, BYTES_NULL);
    }
    call->status = rs.status;
    call->text = rs.body;
    conn->has_answered = true;
    return registry_take_reply(arena, call);
}

static enum err send_to_cluster(struct registry_connection *conn, struct arena *arena,
                                struct registry_call *call)
{
    struct client_retry retry = {0};
    int unanswered = 0;

    if (call->target.len > INT16_MAX) {
        return fail(ERR_USAGE, "the subject is too long");
    }
    for (;;) {
        enum err e = ask_cluster(conn, arena, call);

        if (e != ERR_CLOSED && e != ERR_AGAIN) {
            return e;
        }
        struct bytes why = arena_format(arena, "%s", err_reason());
        bool was_dropped =
            e == ERR_CLOSED && !conn->has_answered && client_was_dropped(conn->client);

        unanswered = was_dropped ? unanswered + 1 : 0;
        if (unanswered == UNANSWERED_MAX) {
            return fail(ERR_UNSUPPORTED,
                        "this broker has none; it may be Apache Kafka or an older Weir\n"
                        "  name a registry with --registry URL");
        }
        if (!client_retry(conn->client, &retry)) {
            return fail(ERR_CLOSED, "%.*s", BYTES_ARG(why));
        }
    }
}

/* ---- over HTTP ---- */

static enum err ask_server(struct registry_connection *conn, struct arena *arena,
                           struct registry_call *call)
{
    const struct registry_address *a = conn->address;
    const struct registry_server server = {.http = conn->http,
                                           .url = a->urls[conn->url_index],
                                           .authorization = a->authorization,
                                           .ca_file = a->ca_file,
                                           .timeout_ms = (uint32_t)conn->timeout_ms,
                                           .body = &conn->body};
    enum err e = registry_ask_server(&server, arena, call);

    conn->has_answered |= call->status != 0;
    return e;
}

/* If no URL has ever answered, each is tried once: the address is probably wrong. */
static enum err send_to_server(struct registry_connection *conn, struct arena *arena,
                               struct registry_call *call)
{
    uint64_t deadline_us = env_now_us(conn->env) + (uint64_t)conn->timeout_ms * US_PER_MS;
    struct env_event event;

    for (int attempts = 1;; attempts++) {
        enum err e = ask_server(conn, arena, call);

        if (e != ERR_IO && e != ERR_AGAIN) {
            return e;
        }
        conn->url_index = (conn->url_index + 1) % conn->address->url_count;
        if (attempts < conn->address->url_count) {
            continue;
        }
        if (!conn->has_answered || env_now_us(conn->env) >= deadline_us || env_linux_stop_asked()) {
            return fail(ERR_CLOSED, "%s", err_reason());
        }
        (void)env_poll(conn->env, conn->poller, &event, 1, HTTP_RETRY_US);
    }
}

enum err registry_connection_send(struct registry_connection *conn, struct arena *arena,
                                  struct registry_call *call)
{
    enum err e = call->target.at == NULL ? ERR_NOMEM
                 : conn->http != NULL    ? send_to_server(conn, arena, call)
                                         : send_to_cluster(conn, arena, call);

    call->json = NULL;
    return arena->exhausted || e == ERR_NOMEM ? fail(ERR_NOMEM, "out of memory for a request") : e;
}
