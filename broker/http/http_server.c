/* broker/http/http_server.c: accepts HTTP connections, counts them, and gives each to a core.
 *
 * FLOW     The accepting core allocates a connection and lends it to the serving core, which returns it when it is closed. So the
 *          counts need no synchronization.
 * LIMIT    The accepting core cannot see whether another core has an idle connection. So it accepts one connection over the limit,
 *          and gives it to the core with the most connections, which then closes one.
 */
#include "broker/http/http_server.h"

#include "base/mem.h"
#include "broker/core/acceptor.h"
#include "broker/core/client_memory.h"
#include "broker/core/node.h"
#include "broker/http/http_connection.h"
#include "broker/security/quota.h"

enum {
    IDLE_ARENA_BYTES = 2 << 10, /* what the arena of a connection keeps between requests */
    /* A server may have this many connections even if other listeners have filled the memory. */
    GUARANTEED_CONNECTIONS = 16,
};

struct server_pool {
    struct http_pool pool;
    struct http_server *server;
};

struct accepted {
    struct http_connection connection;
    struct message message;
    struct list_link link; /* in http_server.accepted */
    struct http_server *server;
    int pool_index;
    bool is_over_limit;
};

struct http_server {
    struct core *core;
    struct http_server_options options;
    struct acceptor acceptor;
    struct list accepted;
    size_t loads[CORE_COUNT_MAX]; /* connections of each pool */
    int last_pool, pool_count;
    struct server_pool pools[]; /* one for each core, or only one for the accepting core */
};

size_t http_server_connections_max(const struct http_server *s)
{
    const struct http_server_options *o = &s->options;

    return o->connections_max +
           (o->lender == NULL ? 0 : MIN(o->lender->available(s->core), o->borrowed_max));
}

/* Tells the lender how many descriptors are borrowed. Call it when the number of connections
 * changes. A connection over the limit does not count as borrowed. */
static void update_loan(struct http_server *s)
{
    const struct http_server_options *o = &s->options;
    size_t count = MIN(s->accepted.len, http_server_connections_max(s));

    if (o->lender != NULL) {
        o->lender->set_borrowed(s->core, count - MIN(count, o->connections_max));
    }
}

static struct connection_cost cost_of(const struct http_server *s)
{
    return (struct connection_cost){sizeof(struct accepted) + IDLE_ARENA_BYTES,
                                    s->options.tls_listener.at != NULL};
}

/* The servers on one core, for metrics and the console, have few connections. An operator needs them most when memory is full. */
static struct memory_account *lacking_memory(const struct http_server *s, int percent)
{
    return s->options.on_all_cores && s->accepted.len >= GUARANTEED_CONNECTIONS
               ? connection_memory_lacking(s->core, cost_of(s), percent)
               : NULL;
}

static void accepted_free(struct accepted *a)
{
    struct http_server *s = a->server;

    s->loads[a->pool_index]--;
    list_remove(&s->accepted, &a->link);
    mem_free(a);
    connection_memory_release(s->core, cost_of(s));
    update_loan(s);
    acceptor_resume(&s->acceptor);
}

static void returned(struct core *on, struct message *m)
{
    (void)on;
    accepted_free(CONTAINER_OF(m, struct accepted, message));
}

/* During the node's teardown, no core reads messages, and http_server_close() frees the
 * connection. */
static void connection_ended(struct http_pool *pool, struct http_connection *c)
{
    struct accepted *a = CONTAINER_OF(c, struct accepted, connection);

    if (pool->core == a->server->core) {
        accepted_free(a);
    } else if (!pool->core->node->closing) {
        a->message.run = returned;
        mailbox_send(pool->core, a->server->core->index, &a->message);
    }
}

static void became_idle(struct http_pool *pool)
{
    acceptor_resume(&CONTAINER_OF(pool, struct server_pool, pool)->server->acceptor);
}

static void arrived(struct core *on, struct message *m)
{
    struct accepted *a = CONTAINER_OF(m, struct accepted, message);

    (void)on;
    http_connection_open(&a->server->pools[a->pool_index].pool, &a->connection, a->is_over_limit);
}

static bool has_room(struct acceptor *acceptor)
{
    const struct http_server *s = CONTAINER_OF(acceptor, struct http_server, acceptor);
    size_t max = http_server_connections_max(s);

    return s->accepted.len < max ||
           (s->accepted.len == max &&
            (s->options.on_all_cores || !list_empty(&s->pools[0].pool.idle)));
}

/* Pools with the same number of connections are chosen in rotation. */
static int choose_pool(const struct http_server *s, bool wants_fullest)
{
    int best = (s->last_pool + 1) % s->pool_count;

    for (int i = 2; i <= s->pool_count; i++) {
        int at = (s->last_pool + i) % s->pool_count;

        if (wants_fullest ? s->loads[at] > s->loads[best] : s->loads[at] < s->loads[best]) {
            best = at;
        }
    }
    return best;
}

static void take(struct acceptor *acceptor, int socket, const struct env_address *peer,
                 const struct env_address *local)
{
    struct http_server *s = CONTAINER_OF(acceptor, struct http_server, acceptor);
    bool is_admitted = !s->options.has_quota || quota_admits_connection(s->core, peer);
    struct memory_account *full = lacking_memory(s, CONNECTIONS_HTTP_PERCENT);
    struct memory_account *tight = lacking_memory(s, CONNECTIONS_HTTP_KEPT_PERCENT);
    struct accepted *a = is_admitted && full == NULL ? mem_zalloc(1, sizeof(*a)) : NULL;

    if (full != NULL) {
        full->refusals++;
    } else if (tight != NULL) {
        tight->evictions++;
    }

    if (a == NULL) {
        env_close_socket(s->core->env, socket);
        return;
    }
    a->connection.socket.socket = socket;
    a->connection.request.peer = *peer;
    a->connection.request.local = *local;
    a->server = s;
    connection_memory_charge(s->core, cost_of(s), peer);
    a->is_over_limit = tight != NULL || s->accepted.len >= http_server_connections_max(s);
    a->pool_index = s->last_pool = choose_pool(s, a->is_over_limit);
    a->message.run = arrived;
    s->loads[a->pool_index]++;
    list_add_last(&s->accepted, &a->link);
    update_loan(s);
    const struct core *to = s->pools[a->pool_index].pool.core;
    if (to == s->core) {
        arrived(s->core, &a->message);
    } else {
        mailbox_send(s->core, to->index, &a->message);
    }
}

enum err http_server_open(struct core *c, const struct http_server_options *options,
                          struct http_server **out)
{
    int count = options->on_all_cores ? node_core_count(c->node) : 1;
    struct http_server *s = *out = mem_zalloc(1, sizeof(*s) + (size_t)count * sizeof(s->pools[0]));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for an HTTP listener");
    }
    s->core = c;
    s->options = *options;
    s->pool_count = count;
    for (int i = 0; i < count; i++) {
        struct http_pool *pool = &s->pools[i].pool;

        s->pools[i].server = s;
        pool->core = options->on_all_cores ? node_core(c->node, i) : c;
        pool->options = &s->options;
        pool->ended = connection_ended;
        pool->became_idle = options->on_all_cores ? NULL : became_idle;
    }
    s->acceptor.has_room = has_room;
    s->acceptor.take = take;
    return acceptor_open(&s->acceptor, c, &options->address);
}

uint16_t http_server_port(const struct http_server *s)
{
    return s->acceptor.port;
}

void http_server_stop_accepting(struct http_server *s)
{
    acceptor_close(&s->acceptor);
}

void http_server_stop(struct http_server *s, struct core *c)
{
    ASSERT(s->options.on_all_cores);
    http_pool_close(&s->pools[c->index].pool);
}

void http_server_close(struct http_server *s)
{
    if (s == NULL) {
        return;
    }
    acceptor_close(&s->acceptor);
    if (!s->options.on_all_cores) {
        http_pool_close(&s->pools[0].pool);
    }
    list_for_each (&s->accepted, link) {
        struct accepted *a = CONTAINER_OF(link, struct accepted, link);

        if (a->connection.pool == NULL) { /* the connection never reached its core */
            env_close_socket(s->core->env, a->connection.socket.socket);
        }
        accepted_free(a);
    }
    mem_free(s);
}
