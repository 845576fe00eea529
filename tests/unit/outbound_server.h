/* tests/unit/outbound_server.h: a scripted Kafka broker in the simulator, and calls to it through broker/outbound/outbound.h.
 *
 * It answers ApiVersions and Metadata by itself, and passes other requests to `serve`. Also used by tests/fuzz/outbound_fuzz.c.
 */
#pragma once

#include "base/mem.h"
#include "broker/outbound/outbound.h"
#include "protocol/frame.h"
#include "schema/api_versions.h"
#include "schema/apis.h"
#include "schema/metadata.h"
#include "tests/sim/env_sim.h"

enum { SERVER_PORT = 9092, SERVER_ID = 7, SERVER_PEERS = 32, SERVER_BYTES_MAX = 16 << 20 };

struct server_peer {
    int socket; /* -1: unused */
    struct buf in, out;
    size_t sent;
};

struct server {
    const char *host, *cluster_id;
    int16_t version_max;   /* above 0: the newest version of every API, apart from the greeting */
    bool scripts_greeting; /* `serve` gets ApiVersions and Metadata too */
    /* Adds a response to peer->out, or does not. Returns false to close the connection. */
    bool (*serve)(struct server *s, struct server_peer *peer, const struct frame_request *rq);
    void *context;
    int accepted, served; /* connections, and calls of `serve` */

    struct arena arena;
    struct sim_node *machine;
    struct env *env;
    struct env_poller *poller;
    struct env_thread *thread;
    int listener;
    struct server_peer peers[SERVER_PEERS];
};

static inline void server_respond_bytes(struct server_peer *p, const struct frame_request *rq,
                                        struct bytes body)
{
    size_t len = frame_response_size(rq->api, rq->version);

    ASSERT(buf_reserve(&p->out, len) == OK);
    struct wire_writer w = wire_writer_of(p->out.at + p->out.len, len);
    frame_write_response(&w, rq->api, rq->version, rq->correlation_id, body.len);
    p->out.len += len;
    ASSERT(buf_add(&p->out, body) == OK);
}

static inline void server_respond(struct server *s, struct server_peer *p,
                                  const struct frame_request *rq, const void *response)
{
    server_respond_bytes(p, rq, message_bytes(&s->arena, rq->api->response, rq->version, response));
}

static inline void server_greet(struct server *s, struct server_peer *p,
                                const struct frame_request *rq)
{
    struct api_versions_response versions;
    struct metadata_response m;

    if (rq->key == API_METADATA) {
        metadata_response_init(&m);
        m.cluster_id = bytes_of(s->cluster_id);
        m.brokers = metadata_response_brokers_new(&s->arena, 1);
        m.brokers.at[0].node_id = SERVER_ID;
        m.brokers.at[0].host = bytes_of(s->host);
        m.brokers.at[0].port = SERVER_PORT;
        server_respond(s, p, rq, &m);
        return;
    }
    api_versions_response_init(&versions);
    versions.api_keys = api_versions_response_api_keys_new(&s->arena, API_COUNT);
    for (int i = 0; i < API_COUNT; i++) {
        bool is_limited = s->version_max > 0 && apis[i].key != API_METADATA;

        versions.api_keys.at[i].api_key = apis[i].key;
        versions.api_keys.at[i].max_version =
            is_limited ? MIN(s->version_max, apis[i].last_stable) : apis[i].last_stable;
    }
    server_respond(s, p, rq, &versions);
}

static inline bool server_take_requests(struct server *s, struct server_peer *p)
{
    while (p->in.len >= FRAME_LENGTH_BYTES &&
           p->in.len - FRAME_LENGTH_BYTES >= wire_load_u32(p->in.at)) {
        struct bytes frame = {p->in.at + FRAME_LENGTH_BYTES, wire_load_u32(p->in.at)};
        struct frame_request rq = {0};

        ASSERT(frame_read_request(frame, &rq) == OK && rq.api != NULL);
        arena_reset(&s->arena);
        if (!s->scripts_greeting && (rq.key == API_METADATA || rq.key == API_API_VERSIONS)) {
            server_greet(s, p, &rq);
        } else {
            s->served++;
            if (!s->serve(s, p, &rq)) {
                return false;
            }
        }
        p->in.len -= FRAME_LENGTH_BYTES + frame.len;
        memmove(p->in.at, frame.at + frame.len, p->in.len);
    }
    return true;
}

static inline bool server_transfer(struct server *s, struct server_peer *p)
{
    uint8_t chunk[4096];
    size_t len = 0;
    enum err e = env_receive(s->env, p->socket, chunk, sizeof(chunk), &len);

    if (e == OK) {
        ASSERT(buf_add(&p->in, (struct bytes){chunk, len}) == OK);
    }
    if ((e != OK && e != ERR_AGAIN) || !server_take_requests(s, p)) {
        return false;
    }
    if (p->sent < p->out.len) {
        struct env_slice rest = {p->out.at + p->sent, p->out.len - p->sent};

        p->sent += env_send(s->env, p->socket, &rest, 1, &len) == OK ? len : 0;
    }
    uint32_t interest = ENV_READABLE | (p->sent < p->out.len ? ENV_WRITABLE : 0);
    return env_watch(s->env, s->poller, p->socket, interest, p) == OK;
}

static inline bool server_step(void *context)
{
    struct server *s = context;
    struct env_event events[SERVER_PEERS + 1];
    struct env_address peer, local;

    (void)env_poll(s->env, s->poller, events, SERVER_PEERS + 1, -1);
    for (int i = 0; i < SERVER_PEERS; i++) {
        struct server_peer *p = &s->peers[i];

        if (p->socket < 0 && env_accept(s->env, s->listener, &p->socket, &peer, &local) == OK) {
            s->accepted++;
            p->in.len = p->out.len = p->sent = 0;
            ASSERT(env_watch(s->env, s->poller, p->socket, ENV_READABLE, p) == OK);
        }
        if (p->socket >= 0 && !server_transfer(s, p)) {
            env_unwatch(s->env, s->poller, p->socket);
            env_close_socket(s->env, p->socket);
            p->socket = -1;
        }
    }
    return true;
}

/* The caller must set the fields before `arena` first. */
static inline void server_start(struct server *s, struct sim *sim)
{
    struct env_endpoint at = {.port = SERVER_PORT};
    uint16_t port;

    arena_init(&s->arena, SERVER_BYTES_MAX);
    s->machine = sim_node_add(sim, s->host);
    s->env = sim_node_env(s->machine);
    for (int i = 0; i < SERVER_PEERS; i++) {
        s->peers[i].socket = -1;
        buf_init(&s->peers[i].in, SERVER_BYTES_MAX);
        buf_init(&s->peers[i].out, SERVER_BYTES_MAX);
    }
    ASSERT(env_poller_new(s->env, &s->poller) == OK);
    ASSERT(env_listen(s->env, &at, &s->listener, &port) == OK);
    ASSERT(env_watch(s->env, s->poller, s->listener, ENV_READABLE, s) == OK);
    ASSERT(env_thread_start(s->env, "server", server_step, s, &s->thread) == OK);
}

static inline void server_free(struct server *s)
{
    if (sim_node_up(s->machine)) {
        sim_node_kill(s->machine);
    }
    env_thread_join(s->env, s->thread);
    env_poller_free(s->env, s->poller);
    for (int i = 0; i < SERVER_PEERS; i++) {
        buf_deinit(&s->peers[i].in);
        buf_deinit(&s->peers[i].out);
    }
    arena_deinit(&s->arena);
}

/* ---- a core that runs nothing but outbound clients ---- */

struct bare_core {
    struct core core;
    struct sim_node *machine;
    struct env_thread *thread;
    uint64_t fails_in; /* if above 0, the nth allocation of the core's loop fails */
};

static inline bool bare_core_step(void *context)
{
    struct bare_core *b = context;
    struct core *c = &b->core;
    struct env_event events[CORE_EVENTS_PER_TURN];
    const struct core *before = core_act_as(c);
    uint64_t next = timer_wheel_next_us(&c->timers), now = env_now_us(c->env);
    int count = env_poll(c->env, c->poller, events, CORE_EVENTS_PER_TURN,
                         next == UINT64_MAX ? -1 : (int64_t)(MAX(next, now) - now));

    c->now_us = now;
    (void)mem_fail_nth(b->fails_in);
    for (int i = 0; i < count; i++) {
        err_event_begin();
        if (events[i].kind == ENV_EVENT_SOCKET) {
            ((struct core_socket *)events[i].tag)->ready(c, events[i].tag, events[i].ready);
        } else {
            ((struct core_job *)events[i].tag)->done(c, events[i].tag);
        }
    }
    if (timer_wheel_run(&c->timers, now, CORE_TIMERS_PER_TURN) + count > 0) {
        env_wake(c->env, c->poller); /* the timeout was computed before they ran */
    }
    b->fails_in = mem_fail_nth(0);
    (void)core_act_as(before);
    return true;
}

static inline void bare_core_start(struct bare_core *b, struct sim *sim, const char *host)
{
    struct core *c = &b->core;

    b->machine = sim_node_add(sim, host);
    c->env = sim_node_env(b->machine);
    c->now_us = env_now_us(c->env);
    timer_wheel_init(&c->timers, c->now_us);
    ASSERT(env_poller_new(c->env, &c->poller) == OK);
    ASSERT(env_thread_start(c->env, "core", bare_core_step, b, &b->thread) == OK);
}

/* Call it before using the core from outside its loop. */
static inline struct core *bare_core_enter(struct bare_core *b)
{
    (void)core_act_as(&b->core);
    b->core.now_us = env_now_us(b->core.env);
    env_wake(b->core.env, b->core.poller);
    return &b->core;
}

static inline void bare_core_free(struct bare_core *b)
{
    sim_node_kill(b->machine);
    env_thread_join(b->core.env, b->thread);
    outbound_core_free(&b->core);
    ASSERT(b->core.timers.len == 0);
    env_poller_free(b->core.env, b->core.poller);
    (void)core_act_as(NULL);
}
