/* tests/sim/kafka_link.c: connecting, framing and patience of a simulated client.
 *
 * HOW      A broken connection is made anew after PAUSE_US; a connection on which something is asked and
 *          nothing came for PATIENCE_US is broken by the client itself.
 */
#include "tests/sim/kafka_link.h"

#include "protocol/frame.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum {
    PATIENCE_US = 8000000,
    PAUSE_US = 200000,
    EVENT_COUNT = 4,
    LINK_BYTES_MAX = 64 << 20,
    RECEIVE_BYTES = 16 << 10,
};

#define USER_PATH "/kafka-user"

void kafka_link_user_set(struct sim_node *machine, const char *user)
{
    sim_disk_put(sim_node_disk(machine), USER_PATH, bytes_of(user));
}

void kafka_link_init(struct kafka_link *l, struct env *e, const char *host, uint16_t port)
{
    *l = (struct kafka_link){.env = e, .socket = -1, .server.port = port};
    (void)snprintf(l->server.host, sizeof(l->server.host), "%s", host);
    buf_init(&l->user, LINK_BYTES_MAX);
    buf_init(&l->in, LINK_BYTES_MAX);
    buf_init(&l->out, LINK_BYTES_MAX);
    ASSERT(env_poller_new(e, &l->poller) == OK);
}

static void close_socket(struct kafka_link *l)
{
    if (l->socket >= 0) {
        env_unwatch(l->env, l->poller, l->socket);
        env_close_socket(l->env, l->socket);
        l->socket = -1;
    }
    sasl_client_free(l->login);
    l->login = NULL;
}

void kafka_link_deinit(struct kafka_link *l)
{
    close_socket(l);
    env_poller_free(l->env, l->poller);
    buf_deinit(&l->user);
    buf_deinit(&l->in);
    buf_deinit(&l->out);
}

int kafka_link_broker(const struct kafka_link *l)
{
    int at = 0;

    return sscanf(l->server.host, "10.0.0.%d", &at) == 1 ? at - 1 : -1;
}

static void next_server(struct kafka_link *l)
{
    int at = kafka_link_broker(l) + 1;

    if (l->server_count > 1 && at > 0) {
        (void)snprintf(l->server.host, sizeof(l->server.host), "10.0.0.%d",
                       at % l->server_count + 1);
    }
}

void kafka_link_drop(struct kafka_link *l)
{
    bool was_up = l->connected;

    next_server(l);
    close_socket(l);
    l->drops++;
    l->connected = false;
    l->waiting_count = 0;
    l->out_sent = 0;
    buf_reset(&l->in);
    buf_reset(&l->out);
    l->next_us = env_now_us(l->env) + PAUSE_US;
    if (was_up) {
        l->down(l->context);
    }
}

void kafka_link_go(struct kafka_link *l, const char *host)
{
    if (strcmp(l->server.host, host) != 0) {
        kafka_link_drop(l);
        (void)snprintf(l->server.host, sizeof(l->server.host), "%s", host);
        l->next_us = 0;
    }
}

static bool is_established(const struct kafka_link *l)
{
    return l->connected || l->login != NULL;
}

static void watch(struct kafka_link *l)
{
    uint32_t interest = !is_established(l) ? ENV_WRITABLE : ENV_READABLE;

    if (is_established(l) && l->out_sent < l->out.len) {
        interest |= ENV_WRITABLE;
    }
    (void)env_watch(l->env, l->poller, l->socket, interest, l);
}

static void connect_start(struct kafka_link *l)
{
    if (env_now_us(l->env) >= l->next_us && env_connect(l->env, &l->server, &l->socket) == OK) {
        l->progress_us = env_now_us(l->env);
        watch(l);
    }
}

bool kafka_link_can_send(const struct kafka_link *l)
{
    return l->connected && l->waiting_count < KAFKA_LINK_PIPELINE_MAX;
}

/* Room for a request of this size, behind its header. */
static struct wire_writer begin(struct kafka_link *l, int16_t api, int16_t version, size_t body)
{
    struct frame_request rq = {.api = api_find(api),
                               .key = api,
                               .version = version,
                               .correlation_id = l->correlation_id++,
                               .client_id = BYTES("sim")};
    size_t bytes = frame_request_size(&rq) + body;

    ASSERT(kafka_link_can_send(l));
    ASSERT(buf_reserve(&l->out, bytes) == OK);
    struct wire_writer w = wire_writer_of(l->out.at + l->out.len, bytes);
    frame_write_request(&w, &rq, body);
    l->out.len += bytes;
    return w;
}

static void begun(struct kafka_link *l, int16_t api, int16_t version, uint64_t tag)
{
    if (l->waiting_count == 0) {
        l->progress_us = env_now_us(l->env);
    }
    l->waiting[l->waiting_count++] = (struct kafka_link_waiting){api, version, tag};
    watch(l);
}

void kafka_link_send(struct kafka_link *l, int16_t api, int16_t version, const void *request,
                     uint64_t tag)
{
    const struct message_info *m = api_find(api)->request;
    struct wire_writer w = begin(l, api, version, message_size(m, version, request));

    message_write(&w, m, version, request);
    begun(l, api, version, tag);
}

void kafka_link_send_bytes(struct kafka_link *l, int16_t api, int16_t version, struct bytes request,
                           uint64_t tag)
{
    struct wire_writer w = begin(l, api, version, request.len);

    wire_put_bytes(&w, request);
    begun(l, api, version, tag);
}

static enum err flush(struct kafka_link *l)
{
    while (l->out_sent < l->out.len) {
        struct env_slice slice = {l->out.at + l->out_sent, l->out.len - l->out_sent};
        size_t sent = 0;
        TRY(env_send(l->env, l->socket, &slice, 1, &sent));
        l->out_sent += sent;
    }
    l->out_sent = 0;
    buf_reset(&l->out);
    return OK;
}

/* Hands out the whole frames at the start of `in`. */
static enum err take_frames(struct kafka_link *l)
{
    size_t at = 0;

    while (l->connected && l->in.len - at >= FRAME_LENGTH_BYTES) {
        size_t len = wire_load_u32(l->in.at + at);
        if (l->in.len - at - FRAME_LENGTH_BYTES < len) {
            break;
        }
        ASSERT(l->waiting_count > 0); /* nothing comes unasked */
        struct kafka_link_waiting asked = l->waiting[0];
        struct frame_response rs;
        TRY(frame_read_response((struct bytes){l->in.at + at + FRAME_LENGTH_BYTES, len},
                                api_find(asked.api), asked.version, &rs));
        ASSERT(rs.correlation_id == l->correlation_id - l->waiting_count); /* and in order */
        l->waiting_count--;
        memmove(l->waiting, l->waiting + 1, (size_t)l->waiting_count * sizeof(l->waiting[0]));
        l->progress_us = env_now_us(l->env);
        at += FRAME_LENGTH_BYTES + len;
        l->answer(l->context, &asked, rs.body);
    }
    if (l->connected) {
        memmove(l->in.at, l->in.at + at, l->in.len - at);
        l->in.len -= at;
    }
    return OK;
}

static void come_up(struct kafka_link *l)
{
    l->connected = true;
    l->up(l->context);
}

static enum err login_step(struct kafka_link *l, struct bytes response)
{
    struct bytes request;

    TRY(sasl_client_step(l->login, response, &request));
    buf_reset(&l->in);
    if (request.at != NULL) {
        return buf_add(&l->out, request);
    }
    sasl_client_free(l->login);
    l->login = NULL;
    come_up(l);
    return OK;
}

static enum err login_begin(struct kafka_link *l)
{
    buf_reset(&l->user);
    if (sim_disk_peek(sim_node_disk(sim_node_of(l->env)), USER_PATH, &l->user) != OK) {
        come_up(l);
        return OK;
    }
    l->credentials = (struct sasl_credentials){.mechanism = SASL_PLAIN,
                                               .username = buf_view(&l->user),
                                               .password = BYTES(KAFKA_LINK_PASSWORD)};
    TRY(sasl_client_new(l->env, &l->credentials, bytes_of(l->server.host), &l->login));
    return login_step(l, BYTES_NULL);
}

static enum err take_login_frame(struct kafka_link *l)
{
    bool is_whole = l->in.len >= FRAME_LENGTH_BYTES &&
                    l->in.len - FRAME_LENGTH_BYTES >= wire_load_u32(l->in.at);

    return is_whole ? login_step(l, bytes_slice(buf_view(&l->in), FRAME_LENGTH_BYTES, l->in.len))
                    : OK;
}

static enum err receive(struct kafka_link *l)
{
    size_t got = 0;

    ASSERT(buf_reserve(&l->in, RECEIVE_BYTES) == OK);
    TRY(env_receive(l->env, l->socket, l->in.at + l->in.len, RECEIVE_BYTES, &got));
    l->in.len += got;
    return l->login != NULL ? take_login_frame(l) : take_frames(l);
}

static void ready(struct kafka_link *l, uint32_t bits)
{
    enum err e = OK;

    if (!is_established(l)) {
        e = env_connect_result(l->env, l->socket);
        e = e == OK ? login_begin(l) : e;
    } else if ((bits & ENV_READABLE) != 0) {
        e = receive(l);
    }
    if (is_established(l) && (e == OK || e == ERR_AGAIN)) {
        e = flush(l);
    }
    if (e != OK && e != ERR_AGAIN) {
        kafka_link_drop(l);
    } else if (l->socket >= 0) {
        watch(l);
    }
}

void kafka_link_poll(struct kafka_link *l, int64_t timeout_us)
{
    struct env_event events[EVENT_COUNT];

    if (l->socket < 0) {
        connect_start(l);
    }
    int count = env_poll(l->env, l->poller, events, EVENT_COUNT, timeout_us);
    for (int i = 0; i < count && l->socket >= 0; i++) {
        ready(l, events[i].ready);
    }
    bool asked = !l->connected || l->waiting_count > 0;
    if (l->socket >= 0 && asked &&
        env_now_us(l->env) > l->progress_us + PATIENCE_US + l->extra_wait_us) {
        kafka_link_drop(l);
    }
}
