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

/* Where clients send what the controller decides. Each node passes that on, so it is this one while none is known (some
 * clients do not ask a second time), or when the controller is no broker. */
int32_t controller_view(const struct request *rq);

/* False: the broker is not known, or clients that come by this listener cannot reach it. */
bool broker_view(const struct request *rq, const struct image_broker *b, struct broker_view *out);

/* The brokers of the image, looked at once for all partitions of an answer. */
struct broker_states;
/* NULL: the arena is exhausted. */
struct broker_states *broker_states_of(const struct request *rq);

/* Replicas of a partition as clients are told. */
struct replicas_view {
    struct int32_array all;
    struct int32_array in_sync; /* members on brokers that are alive, and not behind their leader */
    struct int32_array
        offline; /* on brokers that are away, or that have no listener for this client */
};
/* Arrays are only read: they may be the image's. `states` NULL: as if all were in order. */
struct replicas_view replicas_view(const struct broker_states *states, struct arena *arena,
                                   const struct image_topic *topic, int32_t partition);

/* leader_of(), but broker -1 if this core reaches neither the leader nor a majority of the replicas and more than one link is
 * down. Without a controller nothing else would withdraw a dead leader. */
struct leader leader_view(const struct core *c, const struct image *image,
                          const struct image_topic *topic, int32_t partition);

/* What a client is told of a partition beside its leader: NONE, or why it cannot reach it. */
enum kafka_error leader_error(const struct request *rq, int32_t leader);

/* Brokers that an answer names as leaders (KIP-951), each once, in the request's arena. Begins as {0}. */
struct leader_hints {
    struct broker_view *at;
    int32_t count;
};
/* The partition's leader, which is added. */
struct leader leader_hint(struct leader_hints *hints, const struct request *rq,
                          const struct image_topic *topic, int32_t partition);
