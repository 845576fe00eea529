/* tests/sim/script_client.h: a client for scenarios that are written as a script: one request at a time, to a chosen broker.
 *
 *     struct script_client *c = script_client_begin(&stage);
 *     script_create(c, &(struct script_topic){.name = "t", .partitions = 1, .brokers = {0, 1, 2}, .replicas = 3});
 *     struct script_ack ack = script_produce(c, script_leader(c, "t", 0), &(struct script_batch){"t", 0, -1, 10, 1});
 *     script_client_end(c);
 *
 * Every call runs the world until the answer is there. Answers live in the scenario's arena.
 */
#pragma once

#include "broker/partition/partition.h"
#include "schema/apis.h"
#include "schema/metadata.h"
#include "tests/sim/cluster_stage.h"

struct script_client;

/* Sets the stage in a world without random faults, and waits until the cluster has formed. */
struct script_client *script_client_begin(struct cluster_stage *s);
/* Also strikes the stage. */
void script_client_end(struct script_client *c);

/* False: the connection broke, or there was no answer in time. */
bool script_call(struct script_client *c, int broker, int16_t api, const void *request,
                 void *response);

struct script_topic {
    const char *name;
    int32_t partitions;
    int32_t brokers[CLUSTER_BROKERS_MAX], replicas; /* of every partition; the first leads */
    const char *settings[4];                        /* name, value, name, value */
};
/* Returns when every partition has a leader. */
void script_create(struct script_client *c, const struct script_topic *t);
void script_set_broker_config(struct script_client *c, int broker, const char *name,
                              const char *value);
/* Starts to reassign all partitions of the topic to t->brokers. */
void script_reassign(struct script_client *c, const struct script_topic *t);

struct script_batch {
    const char *topic;
    int32_t partition;
    int16_t acks;
    size_t value_bytes; /* of each record */
    int records;
};
struct script_ack {
    enum kafka_error error; /* NETWORK_EXCEPTION: no answer */
    int64_t offset;
};
struct script_ack script_produce(struct script_client *c, int broker, const struct script_batch *b);
/* What this broker's Metadata answer says. */
struct metadata_response_partition script_describe(struct script_client *c, int broker,
                                                   const char *topic, int32_t partition);

/* These look inside the brokers. */
/* NULL: the broker is down or has no such replica. */
const struct partition *script_replica(const struct script_client *c, int broker, const char *topic,
                                       int32_t partition);
/* Waits for a replica that serves; returns its broker. */
int script_leader(struct script_client *c, const char *topic, int32_t partition);
int script_controller(const struct script_client *c);
