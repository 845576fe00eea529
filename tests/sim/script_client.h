/* tests/sim/script_client.h: a client for scenarios that are written as a script: one request at a time, to a chosen broker.
 *
 *     struct script_client *c = script_client_begin(&stage);
 *     script_create(c, &(struct script_topic){.name = "t", .partitions = 1, .brokers = {0, 1, 2}, .replicas = 3});
 *     struct script_ack ack = script_produce(c, script_leader(c, "t", 0), &(struct script_batch){"t", 0, -1, 10, 1});
 *     script_client_end(c);
 *
 * Every call runs the world until the answer is there. Answers live in the client's arena, which is the scenario's unless
 * script_client_arena_set() names another. Only the functions with "try" in their name and those that look inside are meant for
 * times with faults.
 */
#pragma once

#include "broker/partition/partition.h"
#include "schema/apis.h"
#include "schema/metadata.h"
#include "tests/sim/cluster_stage.h"

struct script_client;

enum { SCRIPT_TRY_US = 1000 * 1000 };

/* Sets up the cluster without random faults, and waits until it has formed. */
struct script_client *script_client_begin(struct cluster_stage *s);
/* Also tears down the cluster. */
void script_client_end(struct script_client *c);

/* Creates another client on a new machine with this address. If `user` is NULL, the client does not log in. */
struct script_client *script_client_new(struct cluster_stage *s, const char *host,
                                        const char *user);
void script_client_free(struct script_client *c);
void script_client_arena_set(struct script_client *c, struct arena *arena);
struct arena *script_client_arena(const struct script_client *c);
/* From now on, requests have the versions of a client that does not know transaction version 2. */
void script_client_use_old_transactions(struct script_client *c);
/* The clock of the client's machine. */
int64_t script_wall_ms(const struct script_client *c);
void script_sleep(const struct script_client *c, uint64_t us);

/* Returns false on a disconnect or a timeout. */
bool script_call(struct script_client *c, int broker, int16_t api, const void *request,
                 void *response);
/* The two halves of script_call(). Other clients can act between them. */
void script_post(struct script_client *c, int broker, int16_t api, const void *request);
bool script_await(struct script_client *c, int16_t api, void *response);

/* The client drops a connection after 8 s without a response. This adds `us` to that time. */
void script_client_set_extra_wait(struct script_client *c, uint64_t us);

/* Like script_call(), with one attempt to connect, and at most SCRIPT_TRY_US in all. `broker` -1
 * fails at once. After false, the request may still take effect. */
bool script_try(struct script_client *c, int broker, int16_t api, const void *request,
                void *response);

struct script_request {
    int16_t api, version;
    struct bytes body;
    uint64_t wait_us;
};
/* Like script_try(), with encoded messages, without headers. Returns null if there was no
 * response. */
struct bytes script_try_bytes(struct script_client *c, int broker, struct script_request request);

enum {
    SCRIPT_SETTINGS_MAX = 10,
    SCRIPT_SPREAD = -1, /* as the first broker: partition n is on the brokers from n on */
};

struct script_topic {
    const char *name;
    int32_t partitions;
    int32_t brokers[CLUSTER_BROKERS_MAX],
        replicas; /* the assignment of every partition; the first broker leads */
    const char *settings[2 * SCRIPT_SETTINGS_MAX + 1]; /* name, value, ..., NULL */
};
/* Returns when every partition has a leader. */
void script_create(struct script_client *c, const struct script_topic *t);
void script_set_broker_config(struct script_client *c, int broker, const char *name,
                              const char *value);
void script_set_topic_config(struct script_client *c, const char *topic, const char *name,
                             const char *value);
/* `settings` is name, value, ..., NULL. Returns NETWORK_EXCEPTION if there was no response. */
enum kafka_error script_try_set_group(struct script_client *c, int broker, const char *group,
                                      const char *const *settings);
/* Starts to reassign all partitions of the topic to t->brokers. */
void script_reassign(struct script_client *c, const struct script_topic *t);

struct script_batch {
    const char *topic;
    int32_t partition;
    int16_t acks;
    size_t value_bytes; /* the size of each record's value */
    int records;
};
struct script_ack {
    enum kafka_error error; /* NETWORK_EXCEPTION: no response */
    int64_t offset;
};
struct script_ack script_produce(struct script_client *c, int broker, const struct script_batch *b);
/* Returns the partition from this broker's Metadata response. */
struct metadata_response_partition script_describe(struct script_client *c, int broker,
                                                   const char *topic, int32_t partition);

/* The remaining functions inspect the brokers' memory. */
/* Returns NULL if the broker is down or has no such replica. */
const struct partition *script_replica(const struct script_client *c, int broker, const char *topic,
                                       int32_t partition);
/* Returns the broker whose replica serves in the newest epoch, or -1 if no replica serves. */
int script_serving(const struct script_client *c, const char *topic, int32_t partition);
/* Returns the topic's id from any running broker, or all zeros if none knows it. */
struct uuid script_topic_id(const struct script_client *c, const char *topic);
/* Waits for a replica that serves; returns its broker. */
int script_leader(struct script_client *c, const char *topic, int32_t partition);
int script_controller(const struct script_client *c);
