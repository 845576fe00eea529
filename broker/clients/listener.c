/* broker/clients/listener.c: accepts client connections and enforces their limits.
 *
 * WHY      One acceptor knows how many connections each core has and where they come from; a socket per core
 *          would leave the balance to the kernel's hash.
 * FLOW     accepted -> struct connection (ours) -> lent to a core -> ended -> back here, counted off
 *          and freed.
 * OWNER    Core 0.
 * FAILURE  Out of descriptors or memory: accepting pauses (broker/core/acceptor.h).
 * LIMITS   broker/clients/listener_limits.h. Reaching max.connections is logged once in FULL_LOG_US.
 */
#include "broker/clients/listener.h"

#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/clients/connection.h"
#include "broker/clients/listener_limits.h"
#include "broker/config/endpoints.h"
#include "broker/config/ip_overrides.h"
#include "broker/core/acceptor.h"
#include "broker/core/client_memory.h"
#include "broker/core/node.h"
#include "broker/peers/peers.h"
#include "broker/security/quota.h"

enum { FULL_LOG_US = 60 * 1000 * 1000, OVERRIDES_BYTES_MAX = 4 << 20 };
enum { SASL_BYTES = 4 << 10 }; /* a session, and the memory of an ordinary login */

struct listener {
    struct acceptor acceptor;
    struct listeners *all;
    struct bytes name;
    enum security_protocol protocol;
    bool for_controllers;
    size_t connections;
    struct accept_rate rate;
};

/* An address that has open connections. */
struct host {
    struct map_link link;
    char name[ENV_ADDRESS_BYTES];
    size_t count;
};

/* A connection and how it is counted. */
struct guest {
    struct connection connection;
    struct list_link link; /* listeners->guests */
    int core;
    struct host *host;
    struct listener *listener;
    bool over_limit; /* accepted only in case it is another node */
};

struct listeners {
    const struct host *largest; /* the host with the most connections; may be NULL */
    struct core *core;
    struct listener_limits limits;
    struct listener at[LISTENER_COUNT_MAX];
    int count;
    struct list guests;
    size_t over_limit; /* of the guests */
    size_t lent;       /* descriptors */
    struct map hosts;
    struct buf overrides; /* of the startup configuration, with host names resolved */
    struct accept_rate rate;
    struct timer rate_timer; /* pending while a listener waits for a rate limit */
    uint64_t hash_seed;
    size_t loads[CORE_COUNT_MAX];
    int last_core;
    size_t lacking_logged;   /* the largest lack of descriptors that was logged */
    uint64_t full_logged_us; /* 0: never */
};

static struct listener *listener_of(struct acceptor *a)
{
    return CONTAINER_OF(a, struct listener, acceptor);
}

/* ---- limits ---- */

static struct config_view settings_of(const struct listeners *ls)
{
    return config_view_of(ls->core->config, ls->core->image);
}

/* What the cluster needs beyond the descriptors that were reserved for it at startup. */
static size_t node_descriptors(const struct listeners *ls)
{
    size_t needed = peers_descriptors(ls->core);

    return needed - MIN(needed, ls->limits.node_descriptors);
}

/* Clients keep an eighth, so that an operator can reach a node whose limit is too low. */
static size_t client_descriptors(const struct listeners *ls)
{
    size_t all = ls->limits.descriptors;

    return all == SIZE_MAX ? all : all - MIN(node_descriptors(ls), all - all / 8);
}

static void warn_if_nodes_lack_descriptors(struct listeners *ls)
{
    size_t needed = node_descriptors(ls), given = ls->limits.descriptors - client_descriptors(ls);

    if (ls->limits.descriptors != SIZE_MAX && needed - given > ls->lacking_logged) {
        ls->lacking_logged = needed - given;
        log_warn("too few file descriptors for a cluster of this size: raise the limit",
                 "lacking=%zu setting=\"%s\"", needed - given, FILES_SETTING);
    }
}

/* The setting that leaves no room for another client on this listener; NULL if there is room. */
static const char *limit_reached(const struct listener *l, const struct config_view *v)
{
    const struct listeners *ls = l->all;

    if ((int64_t)ls->guests.len >= config_view_i64(v, CONFIG_MAX_CONNECTIONS)) {
        return "max.connections";
    }
    if ((int64_t)l->connections >= listener_limit(v, l->name, CONFIG_MAX_CONNECTIONS)) {
        return "max.connections of the listener";
    }
    return ls->guests.len + ls->lent >= client_descriptors(ls) ? FILES_SETTING : NULL;
}

static void log_full(struct listeners *ls, const char *setting)
{
    uint64_t now_us = ls->core->now_us;

    if (ls->full_logged_us == 0 || now_us - ls->full_logged_us >= FULL_LOG_US) {
        ls->full_logged_us = now_us;
        log_warn("connection limit reached", "connections=%zu setting=\"%s\" new_clients=\"%s\"",
                 ls->guests.len, setting,
                 ls->core->peers == NULL ? "wait until a connection closes" : "are disconnected");
    }
}

/* The broker-wide rate does not apply to a listener that is reserved for other nodes. */
static bool shares_broker_rate(const struct listener *l)
{
    const struct listeners *ls = l->all;

    return !l->for_controllers &&
           (ls->limits.count_clients == 1 ||
            !bytes_equal(l->name,
                         config_text(ls->core->config, CONFIG_INTER_BROKER_LISTENER_NAME)));
}

static uint64_t rate_wait_us(const struct listener *l, const struct config_view *v)
{
    const enum config_key key = CONFIG_MAX_CONNECTION_CREATION_RATE;
    uint64_t now_us = l->all->core->now_us;
    uint64_t own_us = accept_rate_wait_us(&l->rate, listener_limit(v, l->name, key), now_us);
    uint64_t all_us = accept_rate_wait_us(&l->all->rate, config_view_i64(v, key), now_us);

    return shares_broker_rate(l) ? MAX(own_us, all_us) : own_us;
}

static void rate_count(struct listener *l, const struct config_view *v)
{
    const enum config_key key = CONFIG_MAX_CONNECTION_CREATION_RATE;
    uint64_t now_us = l->all->core->now_us;

    accept_rate_count(&l->rate, listener_limit(v, l->name, key), now_us);
    if (shares_broker_rate(l)) {
        accept_rate_count(&l->all->rate, config_view_i64(v, key), now_us);
    }
}

static void resume(struct listeners *ls)
{
    for (int i = 0; i < ls->count; i++) {
        acceptor_resume(&ls->at[i].acceptor);
    }
}

static size_t lendable(const struct core *zero)
{
    const struct listeners *ls = zero->listeners;

    if (ls == NULL) {
        return 0;
    }
    size_t all = client_descriptors(ls);
    return MAX(ls->lent, all - MIN(all, MAX(ls->guests.len, all / 4)));
}

static void set_lent(struct core *zero, size_t count)
{
    struct listeners *ls = zero->listeners;

    if (ls != NULL && count != ls->lent) {
        ls->lent = count;
        resume(ls);
    }
}

const struct descriptor_lender listeners_lender = {lendable, set_lent};

static void rate_timer_fired(struct timer *t)
{
    resume(CONTAINER_OF(t, struct listeners, rate_timer));
}

/* False pauses the listener until resume(). */
static bool has_room(struct acceptor *a)
{
    const struct listener *l = listener_of(a);
    struct listeners *ls = l->all;
    struct config_view v = settings_of(ls);
    const char *setting = limit_reached(l, &v);
    uint64_t wait_us = rate_wait_us(l, &v);

    if (wait_us > 0) {
        if (!timer_pending(&ls->rate_timer)) {
            core_timer(ls->core, &ls->rate_timer, wait_us);
        }
        return false;
    }
    if (setting == NULL) {
        return true;
    }
    log_full(ls, setting);
    return ls->core->peers != NULL && ls->over_limit < LISTENER_NODES_MAX;
}

/* ---- guests ---- */

static bool is_host(const struct map_link *link, const void *name)
{
    return strcmp(CONTAINER_OF(link, struct host, link)->name, name) == 0;
}

static void host_leave(struct listeners *ls, struct host *h)
{
    if (h != NULL && --h->count == 0) {
        map_remove(&ls->hosts, &h->link);
        ls->largest = ls->largest == h ? NULL : ls->largest;
        mem_free(h);
    }
}

/* The host with one more connection; NULL: at its limit, or no memory. */
static struct host *host_enter(struct listeners *ls, const char *name, int64_t limit)
{
    uint64_t hash = bytes_hash(bytes_of(name), ls->hash_seed);
    struct map_link *link = map_find(&ls->hosts, hash, is_host, name);
    struct host *h = link == NULL ? NULL : CONTAINER_OF(link, struct host, link);

    if ((h == NULL ? 0 : (int64_t)h->count) >= limit) {
        return NULL;
    }
    if (h == NULL) {
        h = mem_zalloc(1, sizeof(*h));
        if (h == NULL) {
            return NULL;
        }
        memcpy(h->name, name, MIN(strlen(name), sizeof(h->name) - 1));
        map_add(&ls->hosts, hash, &h->link);
    }
    h->count++;
    return h;
}

static struct connection_cost cost_of(const struct listener *l)
{
    return (struct connection_cost){sizeof(struct guest) + sizeof(struct host) +
                                        (security_protocol_has_sasl(l->protocol) ? SASL_BYTES : 0),
                                    security_protocol_has_tls(l->protocol)};
}

/* Other state may have grown since one host filled the memory for connections. The remaining hosts must still get in. */
static bool fits_reserve(const struct listener *l, const struct host *h)
{
    const struct listeners *ls = l->all;

    return ls->largest != NULL && h != ls->largest &&
           ls->guests.len <
               (size_t)ls->largest->count +
                   MIN(connection_memory_reserve(ls->core, cost_of(l)), (size_t)ls->largest->count);
}

static bool has_memory(const struct listener *l, const struct host *h)
{
    if (fits_reserve(l, h)) {
        return true;
    }
    bool is_largest = h->count > l->connections / 2;
    struct memory_account *full = connection_memory_lacking(
        l->all->core, cost_of(l),
        is_largest && l->connections > LISTENER_NODES_MAX ? CONNECTIONS_LARGEST_HOST_PERCENT
                                                          : CONNECTIONS_ANY_PERCENT);

    if (full != NULL) {
        full->refusals++;
    }
    return full == NULL;
}

static void guest_gone(struct core *zero, struct connection *c)
{
    struct guest *g = CONTAINER_OF(c, struct guest, connection);
    struct listeners *ls = zero->listeners;

    ASSERT(ls->loads[g->core] > 0);
    ls->loads[g->core]--;
    list_remove(&ls->guests, &g->link);
    host_leave(ls, g->host);
    g->listener->connections--;
    if (!g->over_limit) {
        connection_memory_release(zero, cost_of(g->listener));
    }
    ls->over_limit -= g->over_limit;
    mem_free(g);
    resume(ls);
}

static int least_loaded(const struct listeners *ls)
{
    int cores = node_core_count(ls->core->node);
    int best = (ls->last_core + 1) % cores;

    for (int i = 0; i < cores; i++) {
        int core = (ls->last_core + 1 + i) % cores;
        if (ls->loads[core] < ls->loads[best]) {
            best = core;
        }
    }
    return best;
}

static void admit(struct acceptor *a, int socket, const struct env_address *peer,
                  const struct env_address *local)
{
    struct listener *by = listener_of(a);
    struct listeners *ls = by->all;
    struct config_view v = settings_of(ls);
    struct host *h =
        host_enter(ls, peer->host, address_limit(&v, buf_view(&ls->overrides), peer->host));
    bool over_quota = !quota_admits_connection(ls->core, peer) || (h != NULL && !has_memory(by, h));
    bool may_be_node = ls->core->peers != NULL && ls->over_limit < LISTENER_NODES_MAX &&
                       listener_accepts_nodes(ls->core->config, by->name);
    struct guest *g = h == NULL || (over_quota && !may_be_node) ? NULL : mem_zalloc(1, sizeof(*g));

    if (g == NULL) {
        host_leave(ls, h);
        env_close_socket(ls->core->env, socket);
        ls->core->stats.connections_refused++;
        return;
    }
    warn_if_nodes_lack_descriptors(ls);
    rate_count(by, &v);
    if (ls->largest == NULL || h->count > ls->largest->count) {
        ls->largest = h;
    }
    g->host = h;
    g->listener = by;
    g->over_limit = over_quota || limit_reached(by, &v) != NULL;
    /* A flood also holds the few places for nodes. If they were charged, it would take the memory that is kept for other hosts. */
    if (!g->over_limit) {
        connection_memory_charge(ls->core, cost_of(by), peer);
    }
    g->core = ls->last_core = least_loaded(ls);
    g->connection.socket.socket = socket;
    g->connection.peer = *peer;
    g->connection.local = *local;
    g->connection.listener = by->name;
    g->connection.login.protocol = by->protocol;
    g->connection.login.never_waits = g->over_limit; /* it would hold a place that nodes need */
    g->connection.to_controller = by->for_controllers;
    g->connection.only_node = g->over_limit;
    g->connection.home = ls->core->index;
    g->connection.ended = guest_gone;
    ls->loads[g->core]++;
    ls->over_limit += g->over_limit;
    by->connections++;
    list_add_last(&ls->guests, &g->link);
    connection_lend(ls->core, g->core, &g->connection);
}

/* ---- life ---- */

/* A node alone has worked without the listeners of controllers, beside others on its machine that have the same port. */
static enum err open_one(const struct listeners *ls, struct listener *l,
                         const struct env_endpoint *at)
{
    enum err e = acceptor_open(&l->acceptor, ls->core, at);

    if (e == OK || l->acceptor.open || !l->for_controllers || !ls->limits.is_alone ||
        ls->limits.count_clients == 0) {
        return e;
    }
    log_warn("cannot open a controller listener, continuing without it",
             "listener=%.*s port=%u reason=\"%s\"", BYTES_ARG(l->name), (unsigned)at->port,
             err_crumb());
    return OK;
}

/* Those at all addresses, or the others. */
static enum err open_some(struct listeners *ls, const struct listener_config *at, bool everywhere)
{
    struct env_endpoint address;

    for (int i = 0; i < ls->count; i++) {
        struct listener *l = &ls->at[i];
        if (host_is_everywhere(at[i].host) != everywhere) {
            continue;
        }
        address.port = at[i].port;
        if (bytes_to_cstr(at[i].host, address.host, sizeof(address.host)) != OK) {
            return fail(ERR_USAGE, "listeners: a host name is too long");
        }
        l->all = ls;
        l->name = at[i].name;
        l->protocol = listener_protocol(ls->core->config, l->name);
        l->for_controllers = i >= ls->limits.count_clients;
        l->acceptor.has_room = has_room;
        l->acceptor.take = admit;
        TRY(open_one(ls, l, &address));
    }
    return OK;
}

enum err listeners_open(struct core *zero, const struct listener_config *at, int count,
                        const struct listener_limits *limits)
{
    struct listeners *ls = mem_zalloc(1, sizeof(*ls));

    ASSERT(zero->index == 0 && count >= 1 && count <= LISTENER_COUNT_MAX);
    if (ls == NULL) {
        return fail(ERR_NOMEM, "out of memory for listeners");
    }
    zero->listeners = ls;
    ls->core = zero;
    ls->limits = *limits;
    ls->hash_seed = env_random(zero->env);
    ls->last_core = node_core_count(zero->node) - 1;
    ls->count = count;
    ls->rate_timer.fire = rate_timer_fired;
    buf_init(&ls->overrides, OVERRIDES_BYTES_MAX);
    TRY(ip_overrides_resolve(zero->env,
                             config_text(zero->config, CONFIG_MAX_CONNECTIONS_PER_IP_OVERRIDES),
                             &ls->overrides));
    /* Those at one address first: one at all addresses then leaves out what they have (base/env_linux_net.c). */
    TRY(open_some(ls, at, false));
    return open_some(ls, at, true);
}

uint16_t listeners_port(const struct core *zero)
{
    return zero->listeners->at[0].acceptor.port;
}

void listeners_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->listeners != NULL) {
        resume(c->listeners);
    }
}

void listeners_stop(struct core *zero)
{
    struct listeners *ls = zero->listeners;

    if (ls == NULL) {
        return;
    }
    timer_wheel_cancel(&zero->timers, &ls->rate_timer);
    for (int i = 0; i < ls->count; i++) {
        acceptor_close(&ls->at[i].acceptor);
    }
}

void listeners_free(struct core *zero)
{
    struct listeners *ls = zero->listeners;
    struct list_link *link;

    if (ls == NULL) {
        return;
    }
    listeners_stop(zero);
    while ((link = list_take_first(&ls->guests)) != NULL) {
        struct guest *g = CONTAINER_OF(link, struct guest, link);
        if (g->connection.core == NULL) {
            connection_drop_in_transit(&g->connection);
        }
        host_leave(ls, g->host);
        mem_free(g);
    }
    map_deinit(&ls->hosts);
    buf_deinit(&ls->overrides);
    mem_free(ls);
    zero->listeners = NULL;
}
