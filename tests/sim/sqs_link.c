/* tests/sim/sqs_link.c: writes an HTTP request, and reads its response.
 *
 * It understands only what the broker sends: a status line, and a body with Content-Length.
 */
#include "tests/sim/sqs_link.h"

#include <stdlib.h>

enum { PORT = 9324, BYTES_MAX = 1 << 20, RECEIVE_BYTES = 16 << 10, DECIMAL = 10 };

#define LENGTH_HEADER "\r\nContent-Length: "
#define HEAD_END      "\r\n\r\n"

void sqs_link_init(struct sqs_link *l, struct env *e, struct env_poller *poller)
{
    *l = (struct sqs_link){.env = e, .poller = poller, .socket = -1};
    buf_init(&l->in, BYTES_MAX);
    buf_init(&l->out, BYTES_MAX);
}

void sqs_link_close(struct sqs_link *l)
{
    if (l->socket >= 0) {
        env_unwatch(l->env, l->poller, l->socket);
        env_close_socket(l->env, l->socket);
    }
    l->socket = -1;
    l->is_connected = false;
    l->status = 0;
    l->body = BYTES("");
}

void sqs_link_deinit(struct sqs_link *l)
{
    sqs_link_close(l);
    buf_deinit(&l->in);
    buf_deinit(&l->out);
}

static void watch(struct sqs_link *l)
{
    (void)env_watch(l->env, l->poller, l->socket,
                    l->out_sent < l->out.len ? ENV_WRITABLE : ENV_READABLE, l);
}

bool sqs_link_send(struct sqs_link *l, const char *host, const char *action, struct bytes body)
{
    struct env_endpoint server = {.port = PORT};
    const char *type = action == NULL ? "application/x-www-form-urlencoded"
                                      : "application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS.";

    buf_reset(&l->in);
    buf_reset(&l->out);
    l->out_sent = 0;
    ASSERT(bytes_to_cstr(bytes_of(host), server.host, sizeof(server.host)) == OK);
    ASSERT(buf_add_format(&l->out,
                          "POST / HTTP/1.1\r\nHost: %s:%d\r\nContent-Type: %s%s" LENGTH_HEADER
                          "%zu" HEAD_END "%.*s",
                          host, PORT, type, action == NULL ? "" : action, body.len,
                          BYTES_ARG(body)) == OK);
    if (l->socket < 0 && env_connect(l->env, &server, &l->socket) != OK) {
        l->socket = -1;
        sqs_link_close(l);
        return false;
    }
    watch(l);
    return true;
}

static bool parse(struct sqs_link *l)
{
    const char *text = (const char *)l->in.at, *end = strstr(text, HEAD_END);

    if (end == NULL) {
        return false;
    }
    const char *length = strstr(text, LENGTH_HEADER);
    size_t head_bytes = (size_t)(end - text) + strlen(HEAD_END);

    ASSERT(length != NULL && length < end);

    size_t body_bytes = strtoul(length + strlen(LENGTH_HEADER), NULL, DECIMAL);

    ASSERT(l->in.len <= head_bytes + body_bytes);
    l->status = (int)strtol(text + strlen("HTTP/1.1 "), NULL, DECIMAL);
    l->body = bytes_slice(buf_view(&l->in), head_bytes, body_bytes);
    return l->body.len == body_bytes;
}

static enum err transfer(struct sqs_link *l)
{
    size_t done = 0;

    if (!l->is_connected) {
        TRY(env_connect_result(l->env, l->socket));
        l->is_connected = true;
    }
    if (l->out_sent < l->out.len) {
        const struct env_slice rest = {l->out.at + l->out_sent, l->out.len - l->out_sent};

        TRY(env_send(l->env, l->socket, &rest, 1, &done));
        l->out_sent += done;
        return ERR_AGAIN;
    }
    TRY(buf_reserve(&l->in, RECEIVE_BYTES + 1));
    TRY(env_receive(l->env, l->socket, l->in.at + l->in.len, RECEIVE_BYTES, &done));
    l->in.len += done;
    l->in.at[l->in.len] = 0;
    return parse(l) ? OK : ERR_AGAIN;
}

bool sqs_link_ready(struct sqs_link *l)
{
    enum err e = transfer(l);

    if (e == ERR_AGAIN) {
        watch(l);
    } else if (e != OK) {
        sqs_link_close(l);
    }
    return e != ERR_AGAIN;
}
