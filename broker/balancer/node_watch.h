/* broker/balancer/node_watch.h: follows the metadata to learn which brokers have joined, and how long others have been down.
 *
 * Every node keeps a watch, so a new controller does not start counting again. The times are monotonic and not stored: a jump of the
 * wall clock, or a cluster that was switched off or restored, makes no node look lost. A plain value without I/O.
 */
#pragma once

#include "broker/image/image.h"
#include "broker/replica/replica_id.h"

struct watched_node {
    int32_t id;
    int64_t epoch;   /* of its registration; -1: it has none */
    bool is_down;    /* fenced, or unregistered although it has replicas */
    bool has_joined; /* it came up without replicas, and no intent has given it its share yet */
    /* When it went down. Maintenance and an outage restart the count when they end. */
    uint64_t down_since_us;
    bool is_excused; /* in maintenance, during an outage, or not back since `weir raft recover` */
};

struct node_watch {
    struct watched_node nodes[REPLICA_COUNT_MAX]; /* the brokers, by id */
    int32_t count;
    /* Brokers with replicas that are down, apart from those in maintenance or being drained. */
    int32_t down_count;
    /* At least two brokers, and at least a third of them, are down. The cause is then more likely the network or the power than the
     * brokers, and copying their data would overload the rest. */
    bool is_outage;
    uint64_t joined_us; /* when the latest broker joined */
};

/* Call with each new image; `w` starts zeroed. Returns true if a broker has appeared, disappeared, gone down or come up. */
bool node_watch_update(struct node_watch *w, const struct image *image, uint64_t now_us);
/* Returns the index in w->nodes, or -1. */
int32_t node_watch_find(const struct node_watch *w, int32_t id);
