/* broker/image/cluster_view.h: brokers and topics as a client of this connection sees them. */
#pragma once

#include "broker/core/request.h"
#include "broker/image/leaders.h"
#include "protocol/message.h"

struct broker_view {
    int32_t id;
    struct bytes host;
    int32_t port;
    struct bytes rack;
};

/* Returns the controller id to report to clients. Every node forwards controller requests, so this node reports itself while the
 * controller is unknown (some clients never retry) or is not a broker. */
int32_t controller_view(const struct request *rq);

/* Returns false if the broker is unknown or has no address for the client's listener. */
bool broker_view(const struct request *rq, const struct image_broker *b, struct broker_view *out);

/* The state of every broker in the image, computed once for all partitions of a response. */
struct broker_states;
/* Returns NULL if the arena is exhausted. */
struct broker_states *broker_states_of(const struct request *rq);

/* A partition's leader and replicas as reported to clients. */
struct replicas_view {
    /* Like leader_of(), but broker -1 during an outage. An outage means that more than one node is unreachable, and that this core
     * reaches neither the leader nor a majority of the replicas (with or without those that a reassignment adds). There may then
     * be no controller to fence the dead leader. */
    struct leader leader;
    struct int32_array all;
    /* The leader and the members on live brokers that do not lag behind it. Empty without a leader, because the replicas that are up
     * may then lack acknowledged records. */
    struct int32_array in_sync;
    struct int32_array offline; /* on brokers that are down or lack the client's listener */
};
/* Returns the partition's leader and replica lists. The arrays are read-only, because they may point into the image. If `states` is
 * NULL, all brokers are assumed to be healthy. */
struct replicas_view replicas_view(const struct request *rq, const struct broker_states *states,
                                   const struct image_topic *topic, int32_t partition);

/* Returns the partition's error code for a Metadata response: NONE, or why the client cannot reach the leader. */
enum kafka_error leader_error(const struct request *rq, int32_t leader);

/* The distinct brokers that a response names as leaders (KIP-951), in the request's arena. Initialize with {0}. */
struct leader_hints {
    struct broker_view *at;
    int32_t count;
};
/* Returns the partition's leader, and adds that broker to `hints`. Returns {-1, -1} if the client cannot reach a leader. */
struct leader leader_hint(struct leader_hints *hints, const struct request *rq,
                          const struct image_topic *topic, int32_t partition);
