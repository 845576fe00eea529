/* broker/cluster/seeds.c: a temporary node without data that requests a node id.
 *
 * WHY      The node id is part of everything that a node writes. So it is obtained before the data directory exists, by a core that
 *          has only peer connections and is freed afterwards.
 * OWNER    The calling thread, which runs the core's event loop itself.
 */
#include "broker/cluster/seeds.h"

#include "base/log.h"
#include "broker/cluster/bootstrap_config.h"
#include "broker/cluster/formation_wire.h"
#include "broker/cluster/identity.h"
#include "broker/config/config.h"
#include "broker/core/module.h"
#include "broker/image/features.h"
#include "broker/node_life.h"
#include "broker/peers/peers.h"
#include "broker/security/handshake.h"
#include "broker/security/node_tls.h"
#include "broker/security/peer_login.h"

#include <stdio.h>

enum {
    REQUEST_TIMEOUT_US = 5 * 1000 * 1000,
    AGAIN_US = 200 * 1000,
    MEMORY_BYTES = 64 << 20,
    CONTROLLER = -100, /* placeholder node id for the controller's address; seeds use -1, -2, ... */
};

struct id_request {
    struct core *core;
    struct peer_call call;
    struct timer timer;
    struct uuid directory; /* identifies this node, so that a retry gets the same id */
    int32_t wanted;
    int seed_count, request_count; /* the request count selects the next target, round robin */
    bool has_controller; /* the controller's address is known, and joins the round robin */
    bool done;
    bool full; /* the cluster takes no more nodes */
    int32_t node;
    char cluster_id[CLUSTER_ID_BYTES_MAX + 1];
};

static const struct core_module parts[] = {
    {.turn = peers_turn, .turn_end = peers_turn_end, .release = peers_close, .free = peers_free},
    {.free = handshakes_free},
    {.free = node_tls_free},
    {.free = peer_login_free},
};

static void retry_request(struct id_request *a);

/* Records the controller's address from the response of another node. */
static void go_to_controller(struct id_request *a, const struct formation_message *m)
{
    struct env_endpoint at = {.port = m->addresses[0].port};

    if (m->address_count > 0 &&
        bytes_to_cstr(m->addresses[0].host, at.host, sizeof(at.host)) == OK) {
        a->has_controller = peers_know(a->core, CONTROLLER, &at) == OK;
    }
}

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes from)
{
    struct id_request *a = CONTAINER_OF(call, struct id_request, call);
    struct formation_message m;

    (void)on;
    if (e == OK && formation_read(from, &m) == OK) {
        if (m.kind == FORMATION_NODE_ID &&
            bytes_to_cstr(m.cluster_id, a->cluster_id, sizeof(a->cluster_id)) == OK) {
            a->node = m.node;
            a->done = true;
            return;
        }
        a->full = a->done = m.kind == FORMATION_FULL;
        if (a->done) {
            return;
        }
        go_to_controller(a, &m);
    }
    retry_request(a);
}

static void send_request(struct timer *t)
{
    struct id_request *a = CONTAINER_OF(t, struct id_request, timer);
    const struct formation_message m = {
        .kind = FORMATION_REQUEST_NODE_ID, .node = a->wanted, .directory = a->directory};
    uint8_t memory[FORMATION_BYTES_MAX];
    int count = a->seed_count + a->has_controller, at = a->request_count++ % count;

    a->call = (struct peer_call){.done = answered};
    peers_call(a->core, &a->call,
               &(struct peer_message){.node = at == a->seed_count ? CONTROLLER : -1 - at,
                                      .kind = PEER_FORMATION,
                                      .head = {memory, formation_write(&m, memory)}},
               REQUEST_TIMEOUT_US);
}

static void retry_request(struct id_request *a)
{
    a->timer.fire = send_request;
    core_timer(a->core, &a->timer, AGAIN_US);
}

static enum err begin(struct id_request *a, const struct env_endpoint *seeds)
{
    struct env *env = a->core->env;
    const struct peer_cluster none = {.cluster_id = BYTES(""),
                                      .directory_id = a->directory,
                                      .incarnation = env_random(env),
                                      .feature_level =
                                          (uint32_t)feature_level_supported(a->core->config)};

    TRY(node_tls_open(a->core));
    TRY(peer_login_open(a->core));
    TRY(peers_join(a->core, &none));
    for (int i = 0; i < a->seed_count; i++) {
        TRY(peers_know(a->core, -1 - i, &seeds[i]));
    }
    retry_request(a);
    return OK;
}

static enum err ask_seeds(struct node *n, struct id_request *a, const struct env_endpoint *seeds,
                          const struct seeds_stop *stop)
{
    struct core *c = n->cores[0];

    n->parts = parts;
    n->part_count = COUNT_OF(parts);
    n->peer_handler_count = 0;
    a->core = c;
    TRY(core_init(c, n->cores, 1));
    TRY(stop->on_stop(c->env, c->poller));
    (void)core_act_as(c);
    enum err e = begin(a, seeds);
    (void)core_act_as(NULL);
    while (e == OK && !a->done) {
        (void)core_turn(c);
        e = stop->is_stopped()
                ? fail(ERR_CLOSED, "the node was stopped before a seed node responded")
                : OK;
    }
    return e;
}

static enum err request_node_id(struct env *env, struct config *config,
                                const struct env_endpoint *seeds, const struct seeds_stop *stop,
                                struct id_request *a)
{
    struct node_options options = {.env = env,
                                   .config = config,
                                   .core_count = 1,
                                   .memory_bytes = MEMORY_BYTES,
                                   .seeds = seeds,
                                   .seed_count = a->seed_count};
    struct node *n = NULL;

    a->directory = uuid_draw(env);
    a->wanted =
        config_is_set(config, CONFIG_NODE_ID) ? (int32_t)config_i64(config, CONFIG_NODE_ID) : -1;
    TRY(node_new(&options, &n));
    enum err e = ask_seeds(n, a, seeds, stop);
    node_free(n);
    if (e == OK && a->full) {
        return fail(ERR_USAGE,
                    "the cluster has the maximum of %d nodes: unregister unused ones with 'weir "
                    "cluster remove'",
                    NODE_COUNT_MAX);
    }
    if (e == OK && a->node < 0) {
        return fail(ERR_USAGE,
                    "node.id=%d belongs to a node of the cluster that is running: set another id, "
                    "or leave it out",
                    a->wanted);
    }
    return e;
}

static enum err set_identity(struct config *config, int32_t node, const char *cluster_id)
{
    char id[16];

    (void)snprintf(id, sizeof(id), "%d", node);
    TRY(config_set(config, BYTES("node.id"), bytes_of(id), CONFIG_FROM_SET));
    TRY(config_set(config, BYTES("broker.id"), bytes_of(id), CONFIG_FROM_DEFAULT));
    return config_set(config, BYTES("cluster.id"), bytes_of(cluster_id), CONFIG_FROM_SET);
}

enum err seeds_settle(struct env *env, struct config *config, struct bytes data_dir,
                      const struct bootstrap_config *bootstrap_config,
                      const struct seeds_stop *stop)
{
    struct id_request a = {.node = -1, .seed_count = bootstrap_config->seed_count};
    struct identity id;
    char dir[ENV_PATH_BYTES];

    TRY(bytes_to_cstr(data_dir, dir, sizeof(dir)));
    enum err e = identity_read(env, dir, &id);
    if (e == OK && id.starts > 0 && !config_is_set(config, CONFIG_NODE_ID)) {
        return set_identity(config, id.node_id, id.cluster_id);
    }
    if (a.seed_count == 0 || (e == OK && id.starts > 0)) {
        return OK;
    }
    if (e == OK && !bootstrap_config->begins) {
        return fail(ERR_USAGE,
                    "this data directory belongs to a single-node cluster and cannot join the "
                    "cluster at %s:%u: use an empty directory",
                    bootstrap_config->seeds[0].host, (unsigned)bootstrap_config->seeds[0].port);
    }
    TRY(e == ERR_NOT_FOUND ? OK : e);
    if (bootstrap_config->begins) {
        return OK; /* the node already has its id; see broker/cluster/formation.h */
    }
    TRY(request_node_id(env, config, bootstrap_config->seeds, stop, &a));
    log_info("joining a cluster", "node=%d cluster_id=%s", a.node, a.cluster_id);
    return set_identity(config, a.node, a.cluster_id);
}
