/* tests/sim/peers_stage.h: a fixture for tests and scenarios: simulated nodes without storage, connected as peers.
 *
 *     struct peers_stage s = {.sim = sim, .takers = takers, .taker_count = 1};
 *     stage_add(&s, 2);  stage_add(&s, 4);        nodes 0 and 1, with 2 and 4 cores
 *     stage_meet(&s);                             gives every core all addresses, half of them as host names
 *     struct core *c = stage_enter(&s, 0, 1);     acts as core 1 of node 0
 *     ... peers_send(c, ...);
 *     stage_leave(c);                             wakes that core
 *     stage_free(&s);
 */
#pragma once

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/node_life.h"
#include "broker/peers/peers.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { STAGE_NODE_MAX = 5, STAGE_PORT = 9092 };

struct peers_stage {
    struct sim *sim;
    const struct peer_handler *takers;
    int taker_count;
    const char *cluster_id;      /* NULL: "stage" */
    uint64_t memory_bytes;       /* for nodes added from now on; 0: the minimum */
    const char *connections_max; /* for nodes added from now on; NULL: no limit */
    struct stage_node {
        struct sim_node *machine;
        struct config *config;
        struct node *node; /* NULL while the node is down */
        int cores;
        uint64_t memory_bytes;
        struct peer_cluster cluster;
    } nodes[STAGE_NODE_MAX];
    int count;
};

static inline void stage_ok(enum err e)
{
    ASSERT(e == OK);
}

static inline struct env_endpoint stage_address(int node)
{
    struct env_endpoint at = {.port = STAGE_PORT};

    (void)snprintf(at.host, sizeof(at.host), "10.0.0.%d", node + 1);
    return at;
}

/* Acts as this core until stage_leave(), and updates its clock. */
static inline struct core *stage_enter(struct peers_stage *s, int node, int core)
{
    struct core *c = node_core(s->nodes[node].node, core);

    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
    return c;
}

static inline void stage_leave(struct core *c)
{
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

/* Starts a process that is in the cluster but has no peer addresses yet. Returns false if startup fails. */
static inline bool stage_up(struct peers_stage *s, int node)
{
    struct stage_node *n = &s->nodes[node];
    struct node_options options = {.env = sim_node_env(n->machine),
                                   .config = n->config,
                                   .core_count = n->cores,
                                   .memory_bytes = n->memory_bytes};

    ASSERT(n->node == NULL);
    stage_ok(node_new(&options, &n->node));
    n->node->peer_takers = s->takers;
    n->node->peer_handler_count = s->taker_count;
    if (node_start(n->node) != OK) {
        node_free(n->node);
        n->node = NULL;
        return false;
    }
    n->cluster.incarnation = env_random(options.env);
    for (int i = 0; i < n->cores; i++) {
        struct core *c = stage_enter(s, node, i);
        stage_ok(peers_join(c, &n->cluster));
        stage_leave(c);
    }
    return true;
}

static inline void stage_know(struct peers_stage *s, int node, int other)
{
    struct env_endpoint at = stage_address(other);

    if (other % 2 == 1) {
        (void)snprintf(at.host, sizeof(at.host), "node-%d", other);
    }
    for (int i = 0; i < s->nodes[node].cores; i++) {
        struct core *c = stage_enter(s, node, i);
        stage_ok(peers_know(c, other, &at));
        stage_leave(c);
    }
}

/* Gives every core of this node the addresses of all nodes. */
static inline void stage_know_all(struct peers_stage *s, int node)
{
    for (int other = 0; other < s->count; other++) {
        stage_know(s, node, other);
    }
}

static inline void stage_meet(struct peers_stage *s)
{
    for (int i = 0; i < s->count; i++) {
        stage_know_all(s, i);
    }
}

static inline int stage_add(struct peers_stage *s, int cores)
{
    int at = s->count++;
    struct stage_node *n = &s->nodes[at];
    struct env_endpoint address = stage_address(at);
    char id[16], name[24], listeners[ENV_HOST_BYTES + 32];

    ASSERT(at < STAGE_NODE_MAX);
    (void)snprintf(id, sizeof(id), "%d", at);
    (void)snprintf(listeners, sizeof(listeners), "PLAINTEXT://%s:%d", address.host, STAGE_PORT);
    n->machine = sim_node_add(s->sim, address.host);
    (void)snprintf(name, sizeof(name), "node-%d", at);
    sim_node_name_set(n->machine, name);
    n->cores = cores;
    n->memory_bytes = s->memory_bytes;
    n->cluster = (struct peer_cluster){
        .cluster_id = bytes_of(s->cluster_id == NULL ? "stage" : s->cluster_id),
        .directory_id = uuid_random((uint64_t)at + 1, 1)};
    stage_ok(config_new(&n->config));
    stage_ok(config_set(n->config, BYTES("listeners"), bytes_of(listeners), CONFIG_FROM_SET));
    stage_ok(config_set(n->config, BYTES("node.id"), bytes_of(id), CONFIG_FROM_SET));
    if (s->connections_max != NULL) {
        stage_ok(config_set(n->config, BYTES("max.connections"), bytes_of(s->connections_max),
                            CONFIG_FROM_SET));
    }
    (void)stage_up(s, at);
    return at;
}

/* Frees the state of a process that has stopped. */
static inline void stage_down(struct peers_stage *s, int node)
{
    node_free(s->nodes[node].node);
    s->nodes[node].node = NULL;
}

static inline bool stage_alive(struct peers_stage *s, int node, int core, int other)
{
    return peers_is_alive(node_core(s->nodes[node].node, core), other);
}

static inline bool stage_core_sees_all(struct peers_stage *s, int node, int core)
{
    for (int other = 0; other < s->count; other++) {
        if (s->nodes[other].node != NULL && !stage_alive(s, node, core, other)) {
            return false;
        }
    }
    return true;
}

/* True if every core of every running node considers all running nodes alive. */
static inline bool stage_all_alive(void *context)
{
    struct peers_stage *s = context;
    bool all = true;

    for (int i = 0; i < s->count; i++) {
        for (int core = 0; s->nodes[i].node != NULL && core < s->nodes[i].cores; core++) {
            all = all && stage_core_sees_all(s, i, core);
        }
    }
    return all;
}

/* Stops all nodes cleanly and frees everything except the simulator. */
static inline void stage_free(struct peers_stage *s)
{
    for (int i = 0; i < s->count; i++) {
        if (s->nodes[i].node != NULL) {
            stage_ok(node_stop(s->nodes[i].node));
            stage_down(s, i);
        }
        config_free(s->nodes[i].config);
    }
}
