/* tests/sim/pair_stage.h: a unit test fixture: two nodes that both treat the second as the controller, and a client of the
 * first.
 *
 * Each node has its own metadata log here, so a test can see on which node a change was made.
 */
#pragma once

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/image/image_edit.h"
#include "broker/metadata/metadata.h"
#include "broker/node_life.h"
#include "broker/peers/peers.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum {
    NODES = 2,
    CORES = 2,
    FIRST = 1,
    CONTROLLER = 2,
    SECOND_US = 1000 * 1000,
    ANSWER_BYTES_MAX = 64 << 10
};

struct place {
    struct sim *sim;
    struct arena *arena;
    struct node_at {
        struct sim_node *machine;
        struct config *config;
        struct node *node;
        char host[ENV_ADDRESS_BYTES];
    } at[NODES + 1]; /* by node id */
    /* A client of the first node. */
    struct env *client;
    int socket, answers;
    int16_t asked;
    void *out; /* the struct that the response is decoded into */
};

static inline void node_up(struct place *p, int id)
{
    struct node_at *n = &p->at[id];
    struct node_options options = {.env = sim_node_env(n->machine),
                                   .config = n->config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = CORES,
                                   .memory_bytes = 1 << 30};

    CHECK_OK(node_new(&options, &n->node));
    CHECK_OK(node_start(n->node));
}

/* Lasts until the node's own metadata log publishes an image. The caller acts as the core. */
static inline void name_controller(struct core *c)
{
    const struct image *old = c->image, *now = NULL;
    struct image_edit *edit = NULL;

    CHECK_OK(image_edit_new(old, &edit));
    image_edit_cluster(edit, BYTES("c"), CONTROLLER);
    CHECK_OK(image_edit_finish(edit, image_version(old), &now));
    core_image_set(c, now);
    image_unref(old);
}

/* Call after the node's own metadata log may have held an election. */
static inline void name_controller_again(struct place *p, int id)
{
    for (int i = 0; i < CORES; i++) {
        struct core *c = node_core(p->at[id].node, i);

        (void)core_act_as(c);
        name_controller(c);
        (void)core_act_as(NULL);
    }
}

/* Makes every core of this node treat the second node as the controller, and gives it the addresses. */
static inline void meet(struct place *p, int id)
{
    const struct peer_cluster cluster = {.cluster_id = BYTES("c"),
                                         .directory_id = {{(uint8_t)id}},
                                         .incarnation =
                                             env_random(sim_node_env(p->at[id].machine))};

    for (int i = 0; i < CORES; i++) {
        struct core *c = node_core(p->at[id].node, i);
        (void)core_act_as(c);
        c->now_us = env_now_us(c->env);
        CHECK_OK(peers_join(c, &cluster));
        for (int other = 1; other <= NODES; other++) {
            struct env_endpoint at = {.port = 9092};
            (void)snprintf(at.host, sizeof(at.host), "%s", p->at[other].host);
            CHECK_OK(peers_know(c, other, &at));
        }
        name_controller(c);
        (void)core_act_as(NULL);
        env_wake(c->env, c->poller);
    }
}

static inline void place_init(struct place *p, struct arena *arena)
{
    *p = (struct place){.sim = sim_new(1, NULL)};
    log_level_set(LOG_ERROR);
    for (int id = 1; id <= NODES; id++) {
        struct node_at *n = &p->at[id];
        char text[64];
        (void)snprintf(n->host, sizeof(n->host), "10.0.0.%d", id);
        n->machine = sim_node_add(p->sim, n->host);
        CHECK_OK(config_new(&n->config));
        (void)snprintf(text, sizeof(text), "PLAINTEXT://%.40s:9092", n->host);
        CHECK_OK(config_set(n->config, BYTES("listeners"), bytes_of(text), CONFIG_FROM_SET));
        (void)snprintf(text, sizeof(text), "%d", id);
        CHECK_OK(config_set(n->config, BYTES("node.id"), bytes_of(text), CONFIG_FROM_SET));
        CHECK_OK(config_set(n->config, BYTES("cluster.id"), BYTES("c"), CONFIG_FROM_SET));
        /* The two logs could not agree on a higher level. */
        CHECK_OK(
            config_set(n->config, BYTES("weir.feature.level.max"), BYTES("0"), CONFIG_FROM_SET));
        node_up(p, id);
    }
    for (int id = 1; id <= NODES; id++) {
        meet(p, id);
    }
    const struct env_endpoint to = {.host = "10.0.0.1", .port = 9092};
    p->arena = arena;
    p->client = sim_node_env(sim_node_add(p->sim, "10.0.0.9"));
    CHECK_OK(env_connect(p->client, &to, &p->socket));
    sim_run_for(p->sim, SECOND_US);
}

static inline void place_free(struct place *p)
{
    env_close_socket(p->client, p->socket);
    for (int id = 1; id <= NODES; id++) {
        if (p->at[id].node != NULL) {
            sim_node_kill(p->at[id].machine);
            node_free(p->at[id].node);
        }
        config_free(p->at[id].config);
    }
    sim_free(p->sim);
}
