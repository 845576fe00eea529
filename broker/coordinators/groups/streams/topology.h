/* broker/coordinators/groups/streams/topology.h: the topology of a Kafka Streams application (KIP-1071).
 *
 * A topology is a set of subtopologies. Each reads source topics and repartition topics, writes repartition topics, and stores its
 * state in changelog topics. Repartition and changelog topics are the internal topics, which the broker creates. A task is one
 * partition number of one subtopology. layout.h computes the number of tasks from the cluster's topics.
 *
 *     request -> streams_topology_from_request -> record value -> streams_topology_new -> struct streams_topology
 *
 * These functions do no I/O and may be called on any core.
 */
#pragma once

#include "base/arena.h"
#include "schema/streams_group_heartbeat.h"
#include "schema/streams_group_records.h"

enum {
    STREAMS_SUBTOPOLOGIES_MAX = 10000,
    STREAMS_SUBTOPOLOGY_ID_BYTES_MAX = 64, /* short, because every assignment repeats the id */
    STREAMS_TOPOLOGY_BYTES_MAX = 4 << 20,  /* limit on the size of the topology's record */
};

struct streams_task {
    int32_t subtopology; /* index into streams_topology.value.subtopologies */
    int32_t partition;
};

enum streams_topic_role {
    STREAMS_TOPIC_SOURCE = 1,
    STREAMS_TOPIC_REPARTITION = 2,
    STREAMS_TOPIC_CHANGELOG = 4,
};

/* Immutable. It owns everything that it points to. */
struct streams_topology {
    /* The topology as a record value, with the subtopologies sorted by id. */
    struct streams_group_topology_value value;
    /* The names of all source, repartition source and changelog topics, sorted, without duplicates. */
    struct string_array topics;
    const uint8_t *topic_roles; /* enum streams_topic_role bits, for each of `topics` */
    struct arena arena;
    size_t *memory;
};

/* Validates the topology of a joining member and converts it to a record value, sorted by id. `out` points into `a` and `in`.
 * On failure, returns the error for the response and sets *message: INVALID_REQUEST for a source pattern or an exceeded limit,
 * STREAMS_INVALID_TOPOLOGY for a topology that no set of topics can satisfy, UNKNOWN_SERVER_ERROR without memory. */
enum kafka_error
streams_topology_from_request(struct arena *a,
                              const struct streams_group_heartbeat_request_topology *in,
                              struct streams_group_topology_value *out, struct bytes *message);

/* Returns true if the member's topology is `t`, with the same epoch. That is the usual case, and much cheaper than validation. */
bool streams_topology_matches(struct arena *a, const struct streams_topology *t,
                              const struct streams_group_heartbeat_request_topology *in);

/* Copies a record value, which may come from the log and need not be valid. *memory includes the
 * copy's size until it is freed. Can fail with ERR_NOMEM. */
enum err streams_topology_new(size_t *memory, const struct streams_group_topology_value *value,
                              struct streams_topology **out);
/* Frees the topology. `t` may be NULL. */
void streams_topology_free(struct streams_topology *t);

/* Compares the subtopologies, not the epochs. Those of `other` must be sorted. */
bool streams_topology_equal(const struct streams_topology *t,
                            const struct streams_group_topology_value *other);

/* The index of the subtopology with this id, or -1. */
int32_t streams_topology_find(const struct streams_topology *t, struct bytes subtopology_id);
/* The index of the name in t->topics, or -1. */
int32_t streams_topology_topic(const struct streams_topology *t, struct bytes topic);
