/* tests/sim/trio_stage.h: a unit test fixture: a cluster of three nodes, or a single node, driven through broker_call requests. */
#pragma once

#include "base/log.h"
#include "broker/calls/broker_call.h"
#include "broker/config/config.h"
#include "broker/image/leaders.h"
#include "broker/metadata/metadata.h"
#include "broker/node_life.h"
#include "protocol/batch_builder.h"
#include "schema/apis.h"
#include "schema/fetch.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { TRIO_NODES = 3, TRIO_CORES = 2, SECOND_US = 1000 * 1000, TRIO_PATIENCE_US = 60 * SECOND_US };

struct trio {
    uint64_t seed;
    int count;
    int voter_count;             /* the first nodes are the voters; 0: all are */
    const char *const *settings; /* name, value, ..., NULL; may be NULL */
    int cores;                   /* 0: TRIO_CORES */
    uint64_t memory_bytes;       /* 0: 1 GiB */
    struct arena *arena;
    /* Returns the object store of a node that starts; may be NULL. */
    const struct object_backend *(*object_backend)(struct trio *t);
    struct trio
        /* a running cluster whose simulation this one shares, at 10.0.1.x; free that cluster
         * last */
        *beside;

    struct sim *sim;
    struct node_voter voters[TRIO_NODES];
    struct trio_node {
        struct sim_node *machine;
        struct config *config;
        struct node *node; /* NULL while the node is down */
    } at[TRIO_NODES];
};

static inline void trio_up(struct trio *t, int id)
{
    struct trio_node *n = &t->at[id];
    int voter_count = t->voter_count > 0 ? t->voter_count : t->count;
    struct node_options options = {.env = sim_node_env(n->machine),
                                   .config = n->config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = t->cores > 0 ? t->cores : TRIO_CORES,
                                   .memory_bytes = t->memory_bytes > 0 ? t->memory_bytes : 1 << 30,
                                   .voters = t->voters,
                                   .voter_count = t->count > 1 ? voter_count : 0,
                                   .clustered = t->count > 1};

    options.object_backend = t->object_backend == NULL ? NULL : t->object_backend(t);
    CHECK_OK(node_new(&options, &n->node));
    CHECK_OK(node_start(n->node));
}

/* A power cut. trio_up() starts the node again. */
static inline void trio_down(struct trio *t, int id)
{
    sim_node_power_off(t->at[id].machine);
    node_free(t->at[id].node);
    t->at[id].node = NULL;
    (void)sim_node_restart(t->at[id].machine);
}

static inline bool trio_has_stopped(void *node)
{
    return node_stopped(node);
}

/* A clean shutdown. */
static inline void trio_stop(struct trio *t, int id)
{
    node_stop_begin(t->at[id].node);
    CHECK(sim_run_until(t->sim, trio_has_stopped, t->at[id].node, TRIO_PATIENCE_US));
    CHECK_OK(node_stop(t->at[id].node));
    trio_down(t, id);
}

static inline void trio_set(struct config *config, const char *name, const char *value)
{
    CHECK_OK(config_set(config, bytes_of(name), bytes_of(value), CONFIG_FROM_SET));
}

static inline void trio_start(struct trio *t)
{
    t->sim = t->beside != NULL ? t->beside->sim : sim_new(t->seed, NULL);
    log_level_set(LOG_OFF);
    for (int id = 0; id < t->count; id++) {
        t->voters[id] = (struct node_voter){.node = id, .at.port = 9092};
        (void)snprintf(t->voters[id].at.host, sizeof(t->voters[id].at.host), "10.0.%d.%d",
                       t->beside != NULL, id + 1);
    }
    for (int id = 0; id < t->count; id++) {
        struct trio_node *n = &t->at[id];
        char text[64];

        n->machine = sim_node_add(t->sim, t->voters[id].at.host);
        CHECK_OK(config_new(&n->config));
        (void)snprintf(text, sizeof(text), "PLAINTEXT://%.20s:9092", t->voters[id].at.host);
        trio_set(n->config, "listeners", text);
        (void)snprintf(text, sizeof(text), "%d", id);
        trio_set(n->config, "node.id", text);
        trio_set(n->config, "cluster.id", t->beside != NULL ? "d" : "c");
        for (const char *const *s = t->settings; s != NULL && *s != NULL; s += 2) {
            trio_set(n->config, s[0], s[1]);
        }
        trio_up(t, id);
    }
    sim_run_for(t->sim, 5 * (uint64_t)SECOND_US);
}

static inline void trio_free(struct trio *t)
{
    for (int id = 0; id < t->count; id++) {
        if (t->at[id].node != NULL) {
            sim_node_kill(t->at[id].machine);
            node_free(t->at[id].node);
        }
        config_free(t->at[id].config);
    }
    if (t->beside == NULL) {
        sim_free(t->sim);
    }
}

/* Acts as this core until trio_leave(). */
static inline struct core *trio_enter(struct trio *t, int id, int core)
{
    struct core *c = node_core(t->at[id].node, core);

    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
    return c;
}

static inline void trio_leave(struct core *c)
{
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

static inline const struct image *trio_image(const struct trio *t, int id)
{
    return node_core(t->at[id].node, 0)->image;
}

struct trio_call {
    struct broker_call call;
    enum err err;
    bool ended;
};

static inline void trio_call_ended(struct broker_call *call, enum err e)
{
    struct trio_call *c = CONTAINER_OF(call, struct trio_call, call);

    CHECK(!c->ended);
    c->ended = true;
    c->err = e;
}

static inline bool trio_is_true(void *flag)
{
    return *(const bool *)flag;
}

static inline struct trio_call *trio_call_start(struct trio *t, int from, int32_t to,
                                                struct broker_call call)
{
    struct trio_call *c = ARENA_NEW(t->arena, struct trio_call);
    struct core *core = trio_enter(t, from, TRIO_CORES - 1);

    c->call = call;
    c->call.arena = t->arena;
    c->call.done = trio_call_ended;
    broker_call_start(core, to, &c->call);
    CHECK(!c->ended);
    trio_leave(core);
    return c;
}

static inline enum err trio_call(struct trio *t, int from, int32_t to, struct broker_call call)
{
    struct trio_call *c = trio_call_start(t, from, to, call);

    CHECK(sim_run_until(t->sim, trio_is_true, &c->ended, TRIO_PATIENCE_US));
    return c->err;
}

static inline struct fetch_request trio_fetch_request(struct trio *t, struct uuid topic_id,
                                                      int64_t offset)
{
    struct fetch_request in;

    fetch_request_init(&in);
    in.topics = fetch_request_topics_new(t->arena, 1);
    in.topics.at[0].topic_id = topic_id;
    in.topics.at[0].partitions = fetch_request_partitions_new(t->arena, 1);
    in.topics.at[0].partitions.at[0].fetch_offset = offset;
    in.topics.at[0].partitions.at[0].partition_max_bytes = 1 << 20;
    return in;
}

/* Fetches the values of partition 0 from its leader, through node `from`. Returns their count. */
static inline int trio_read(struct trio *t, int from, struct bytes name, struct bytes *values,
                            int room)
{
    int count = 0;

    for (int before = -1; before < count;) {
        const struct image_topic *topic = image_topic_by_name(trio_image(t, from), name);
        struct fetch_response out;
        struct batch_header h;

        CHECK(topic != NULL);
        before = count;
        struct fetch_request in = trio_fetch_request(t, topic->id, count);
        CHECK_OK(trio_call(t, from, leader_of(topic, 0).broker,
                           (struct broker_call){.api = API_FETCH, .in = &in, .out = &out}));
        CHECK_EQ(out.responses.at[0].partitions.at[0].error_code, KAFKA_NONE);
        for (struct bytes rest = out.responses.at[0].partitions.at[0].records;
             batch_header_read(rest, &h) == OK && batch_size(&h) <= rest.len;
             rest = bytes_slice(rest, batch_size(&h), rest.len)) {
            struct record_reader reader;
            struct record record;

            record_reader_init(&reader, batch_records(bytes_slice(rest, 0, batch_size(&h))),
                               h.record_count);
            while (record_next(&reader, &record) == OK) {
                CHECK(count < room);
                values[count++] = record.value;
            }
        }
    }
    return count;
}
