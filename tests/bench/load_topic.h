/* tests/bench/load_topic.h: the leaders of a topic's partitions, and which connection serves which partitions. */
#pragma once

#include "base/uuid.h"
#include "schema/metadata.h"
#include "tests/bench/load_link.h"

enum { LOAD_BROKERS_MAX = 16, LOAD_METADATA_VERSION = 12 };

struct load_topic {
    struct bytes name;
    struct uuid id;
    int partition_count, broker_count;
    struct env_endpoint brokers[LOAD_BROKERS_MAX]; /* only those that lead a partition */
    int *leaders;                                  /* for each partition, an index of `brokers` */
};

/* The partitions of one connection. They have the same leader. */
struct load_share {
    const struct env_endpoint *broker;
    int32_t *partitions; /* has room for the whole topic; free it with mem_free() */
    int count;
};

/* Requests Metadata from the first of the comma-separated addresses until every partition has a leader. */
void load_topic_init(struct load_topic *t, const char *bootstrap, const char *name);
void load_topic_deinit(struct load_topic *t);

/* The share of connection `index` out of `connections`, which must be at least broker_count. Connections are spread evenly over
 * the brokers. A partition is in several shares only if its leader has more connections than partitions. */
struct load_share load_topic_share(const struct load_topic *t, int index, int connections);

/* Does nothing if `from` does not have the partition. */
void load_share_move(struct load_share *from, struct load_share *to, int32_t partition);

/* The address of a node. Returns false if the response does not list it. */
bool load_broker_address(const struct metadata_response *r, int32_t node_id,
                         struct env_endpoint *out);

static inline bool load_same_address(const struct env_endpoint *a, const struct env_endpoint *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}
