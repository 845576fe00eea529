/* tests/sim/many_nodes_scenario.c: three controllers that know only each other's addresses, and many brokers that join them.
 *
 * PROMISE  Only one cluster forms, whatever happens to the controllers meanwhile. All nodes replicate its metadata, only the
 *          controllers are voters, and only brokers host partitions. A node beyond the cluster's size limit is rejected and
 *          displaces no other. A broker may restart at another address, with or without its disk.
 */
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/config/voters.h"
#include "broker/controller/auto_create.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_members.h"
#include "broker/node_life.h"
#include "broker/peers/peers.h"
#include "schema/create_topics.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/scenario.h"

#include <stdio.h>

enum {
    CONTROLLERS = 3,
    NODES = 20,
    FEW_NODES = 6,
    CREATE_VERSION = 7,
    ASKED = 4, /* the broker that the client uses; it has one core */
    ROOM = 5,  /* a node limit that leaves one node out */
    PORT = 9092,
    TROUBLE_US = 6 * 1000 * 1000,
    GAP_US_MAX = 800 * 1000,
    LAST_US_MAX = 1000 * 1000,
    CALM_US = 120 * 1000 * 1000,
};

#define TOPIC BYTES("wide")

struct place {
    struct sim_node *machine;
    struct config *config;
    struct node *node;                      /* NULL while the node is down */
    struct env_endpoint seeds[CONTROLLERS]; /* the other controllers */
    int seed_count;
    const char *data_dir;
};

struct world {
    struct scenario_run *run;
    struct uuid cluster;
    int count, inside; /* all nodes, and those within the limit */
    struct place places[NODES];
};

static void set(struct config *c, const char *key, const char *value)
{
    SCENARIO_CHECK(config_set(c, bytes_of(key), bytes_of(value), CONFIG_FROM_SET) == OK,
                   "%s=%s: %s", key, value, err_crumb());
}

static bool controls(int place)
{
    return place < CONTROLLERS;
}

static void place_add(struct world *w, int at)
{
    struct place *p = &w->places[at];
    char host[32], id[16], listeners[64];

    (void)snprintf(host, sizeof(host), "10.0.0.%d", at + 1);
    (void)snprintf(id, sizeof(id), "%d", at);
    (void)snprintf(listeners, sizeof(listeners), "PLAINTEXT://%s:%d", host, PORT);
    p->data_dir = "/data";
    p->machine = sim_node_add(w->run->sim, host);
    SCENARIO_CHECK(config_new(&p->config) == OK, "config");
    set(p->config, "listeners", listeners);
    set(p->config, "node.id", id);
    set(p->config, "process.roles", controls(at) ? "controller" : "broker");
    set(p->config, "cluster.id", "simulated");
    for (int i = 0; i < CONTROLLERS; i++) {
        if (i != at) {
            struct env_endpoint *seed = &p->seeds[p->seed_count++];
            seed->port = PORT;
            (void)snprintf(seed->host, sizeof(seed->host), "10.0.0.%d", i + 1);
        }
    }
}

static void start(struct world *w, int at)
{
    struct place *p = &w->places[at];
    struct node_options options = {
        .env = sim_node_env(p->machine),
        .config = p->config,
        .data_dir = bytes_of(p->data_dir),
        .core_count = 1 + at % 2,
        .memory_bytes = 64 << 20,
        .seeds = p->seeds,
        .seed_count = p->seed_count,
        .seeds_begin = controls(at) ? &w->cluster : NULL,
        .clustered = true,
        .node_count_max = w->inside,
    };

    SCENARIO_CHECK(node_new(&options, &p->node) == OK, "node_new: %s", err_crumb());
    enum err e = node_start(p->node);
    SCENARIO_CHECK(e == OK || sim_node_crashed(p->machine), "node %d does not start: %s", at,
                   err_crumb());
    if (e != OK) {
        sim_node_fall(p->machine);
    }
}

static int place_of(const struct world *w, const struct sim_node *machine)
{
    int i = 0;

    while (w->places[i].machine != machine) {
        i++;
        ASSERT(i < w->count);
    }
    return i;
}

static void down(void *context, struct sim_node *machine)
{
    struct world *w = context;
    struct place *p = &w->places[place_of(w, machine)];

    node_free(p->node);
    p->node = NULL;
}

static void up(void *context, struct sim_node *machine)
{
    start(context, place_of(context, machine));
}

/* ---- final checks ---- */

/* Does this node know all others, and that the controllers vote? */
static bool knows_all(const struct world *w, const struct core *zero)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&zero->metadata->replica, members, &settled), voters = 0;

    for (int i = 0; i < count; i++) {
        SCENARIO_CHECK(!members[i].voter || controls(replica_node(members[i].id)), "node %d votes",
                       replica_node(members[i].id));
        voters += members[i].voter;
    }
    return settled && count == w->inside && voters == CONTROLLERS &&
           image_broker_count(zero->image) == w->inside &&
           image_host_count(zero->image) == w->inside - CONTROLLERS;
}

static bool is_whole(void *context)
{
    const struct world *w = context;
    int inside = 0;

    for (int i = 0; i < w->count; i++) {
        inside += knows_all(w, node_core(w->places[i].node, 0));
    }
    return inside == w->inside;
}

static const struct image_topic *topic_at(const struct world *w, int place)
{
    return image_topic_by_name(node_core(w->places[place].node, 0)->image, TOPIC);
}

static bool all_know_the_topic(void *context)
{
    const struct world *w = context;

    for (int i = 0; i < w->count; i++) {
        if (topic_at(w, i) == NULL) {
            return false;
        }
    }
    return true;
}

static void make_a_topic(struct world *w)
{
    struct core *c = node_core(w->places[w->count - 1].node, 0);

    /* A request can fail while the controller changes, so a client repeats it. */
    for (int i = 0; !all_know_the_topic(w); i++) {
        SCENARIO_CHECK(i < CALM_US / TROUBLE_US, "not all nodes know the topic");
        (void)core_act_as(c);
        c->now_us = env_now_us(c->env);
        topic_auto_create(c, TOPIC);
        (void)core_act_as(NULL);
        env_wake(c->env, c->poller);
        (void)sim_run_until(w->run->sim, all_know_the_topic, w, TROUBLE_US);
    }
    const struct image_topic *topic = topic_at(w, 0);
    for (int32_t i = 0; i < topic->partition_count; i++) {
        for (int32_t j = 0; j < topic->partitions[i].replica_count; j++) {
            SCENARIO_CHECK(!controls(topic->partitions[i].replicas[j]), "a controller has data");
        }
    }
}

static struct world *world_new(struct scenario_run *run, int count, int inside)
{
    struct world *w = mem_zalloc(1, sizeof(*w));

    w->run = run;
    w->cluster = uuid_random(1, run->seed);
    w->count = count;
    w->inside = inside;
    for (int i = 0; i < count; i++) {
        place_add(w, i);
        set(w->places[i].config, "num.partitions", "40");
        set(w->places[i].config, "default.replication.factor", "3");
        start(w, i);
    }
    return w;
}

static void strike(struct world *w)
{
    for (int i = 0; i < w->count; i++) {
        sim_node_kill(w->places[i].machine);
        down(w, w->places[i].machine);
        config_free(w->places[i].config);
    }
    mem_free(w);
}

SCENARIO(many_nodes_follow_three_controllers, SIM_FEW_SEEDS)
{
    struct world *w = world_new(run, NODES, NODES);
    struct sim_node *controllers[CONTROLLERS];

    for (int i = 0; i < CONTROLLERS; i++) {
        controllers[i] = w->places[i].machine;
    }
    struct nemesis *m = nemesis_new(run->sim, &(struct nemesis_config){.kinds = NEMESIS_ALL,
                                                                       .gap_us_max = GAP_US_MAX,
                                                                       .last_us_max = LAST_US_MAX,
                                                                       .victims = controllers,
                                                                       .victim_count = CONTROLLERS,
                                                                       .down_max = CONTROLLERS,
                                                                       .down = down,
                                                                       .up = up,
                                                                       .context = w});
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    SCENARIO_CHECK(sim_run_until(run->sim, is_whole, w, CALM_US),
                   "not all nodes are in the cluster");
    make_a_topic(w);
    nemesis_free(m);
    strike(w);
}

SCENARIO(a_node_too_many_is_turned_away, SIM_FEW_SEEDS)
{
    struct world *w = world_new(run, ROOM + 1, ROOM);
    uint64_t members[REPLICA_COUNT_MAX];
    int outside = 0;

    SCENARIO_CHECK(sim_run_until(run->sim, is_whole, w, CALM_US),
                   "not all that fit are in the cluster");
    sim_run_for(run->sim, TROUBLE_US);
    SCENARIO_CHECK(is_whole(w), "a node took the place of another one");
    for (int i = 0; i < w->count; i++) {
        outside += metadata_members(node_core(w->places[i].node, 0), members) == 0;
    }
    SCENARIO_CHECK(outside == 1, "%d nodes have no metadata", outside);
    strike(w);
}

/* ---- addresses that change ---- */

static void end_process(struct world *w, int at)
{
    sim_node_kill(w->places[at].machine);
    down(w, w->places[at].machine);
    (void)sim_node_restart(w->places[at].machine);
}

static int controller_of(const struct world *w)
{
    return image_controller_id(node_core(w->places[CONTROLLERS].node, 0)->image);
}

static struct world *whole_world(struct scenario_run *run)
{
    struct world *w = world_new(run, FEW_NODES, FEW_NODES);

    SCENARIO_CHECK(sim_run_until(run->sim, is_whole, w, CALM_US), "there is no cluster");
    return w;
}

static bool last_is_registered(void *context)
{
    const struct world *w = context;

    return registration_is_active(node_core(w->places[w->count - 1].node, 0));
}

SCENARIO(a_broker_comes_back_at_another_address, SIM_FEW_SEEDS)
{
    struct world *w = whole_world(run);
    int last = w->count - 1, controller = controller_of(w);

    end_process(w, last);
    if (run->seed % 2 == 0) {
        w->places[last].data_dir = "/empty";
    } else { /* its metadata names a former controller */
        end_process(w, controller);
        sim_run_for(run->sim, TROUBLE_US);
        start(w, controller);
    }
    set(w->places[last].config, "listeners", "PLAINTEXT://10.0.0.6:9999");
    start(w, last);
    SCENARIO_CHECK(sim_run_until(run->sim, last_is_registered, w, CALM_US), "it is not taken in");
    make_a_topic(w);
    strike(w);
}

static bool twin_is_reached(void *context)
{
    const struct world *w = context;

    return peers_is_alive(node_core(w->places[controller_of(w)].node, 0), w->count - 1);
}

SCENARIO(a_broker_is_found_again_when_its_twin_has_gone, SIM_FEW_SEEDS)
{
    struct world *w = whole_world(run);
    int last = w->count - 1, twin = w->count;

    for (int i = 0; i < last; i++) {
        sim_net_cut_both(w->places[i].machine, w->places[last].machine);
    }
    sim_run_for(run->sim, TROUBLE_US);
    place_add(w, twin);
    set(w->places[twin].config, "node.id", "5");
    start(w, twin);
    SCENARIO_CHECK(sim_run_until(run->sim, twin_is_reached, w, CALM_US), "the twin is not reached");
    sim_node_kill(w->places[twin].machine);
    node_free(w->places[twin].node);
    config_free(w->places[twin].config);
    sim_net_heal_all(run->sim);
    sim_run_for(run->sim, CALM_US / 4);
    make_a_topic(w);
    strike(w);
}

/* ---- a change that another node decides ---- */

struct creator {
    struct kafka_link link;
    struct world *world;
    bool answered;
};

static void creator_up(void *context)
{
    struct creator *c = context;
    struct create_topics_request rq;

    create_topics_request_init(&rq);
    rq.topics = create_topics_request_topics_new(c->world->run->arena, 1);
    rq.topics.at[0].name = TOPIC;
    rq.topics.at[0].num_partitions = 1;
    rq.topics.at[0].replication_factor = 1;
    rq.timeout_ms = 0;
    kafka_link_send(&c->link, API_CREATE_TOPICS, CREATE_VERSION, &rq, 0);
}

static void creator_down(void *context)
{
    (void)context; /* the link connects again */
}

static void creator_answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct creator *c = context;

    (void)asked;
    (void)body;
    c->answered = true;
    SCENARIO_CHECK(topic_at(c->world, ASKED) != NULL, "the node does not know what it has made");
}

static bool creator_step(void *context)
{
    struct creator *c = context;

    kafka_link_poll(&c->link, GAP_US_MAX);
    return !c->answered;
}

SCENARIO(a_node_knows_the_topic_that_was_made_through_it, SIM_FEW_SEEDS)
{
    struct creator c = {.world = whole_world(run)};
    struct env *env = sim_node_env(sim_node_add(run->sim, "10.0.1.1"));
    struct env_thread *thread;

    sim_run_for(run->sim, TROUBLE_US);
    sim_disk_fault_add(
        sim_node_disk(c.world->places[ASKED].machine),
        &(struct sim_disk_fault){
            .op = SIM_DISK_SYNC, .path_part = "/journal/", .nth = 1, .slow_us = GAP_US_MAX});
    kafka_link_init(&c.link, env, "10.0.0.5", PORT);
    c.link.up = creator_up;
    c.link.down = creator_down;
    c.link.answer = creator_answer;
    c.link.context = &c;
    SCENARIO_CHECK(env_thread_start(env, "creator", creator_step, &c, &thread) == OK, "a client");
    env_thread_join(env, thread);
    kafka_link_deinit(&c.link);
    strike(c.world);
}
