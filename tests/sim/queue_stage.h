/* tests/sim/queue_stage.h: a work queue on a simulated cluster: its topics, its group, its clients and its ledger.
 *
 *     queue_stage_set(q); queue_stage_start(q, NULL);     without faults
 *     ... faults ...
 *     while (queue_stage_pending(q) != NULL) { run the world }
 *     queue_stage_check(q); queue_stage_end(q);
 */
#pragma once

#include "tests/sim/queue_clients.h"
#include "tests/sim/script_client.h"

/* What the brokers must be started with: name, value, ... */
#define QUEUE_BROKER_SETTINGS                          \
    "group.share.min.record.lock.duration.ms", "1000", \
        "share.coordinator.state.topic.num.partitions", "2"

enum { QUEUE_WORKERS = 2 * QUEUE_PARTITIONS };

/* The caller zeroes this struct, and sets the fields before `ledger` and the ledger's options. */
struct queue_stage {
    struct cluster_stage *cluster;
    struct script_client *admin, *owner; /* the owner changes the group's settings */
    int32_t replicas,
        dead_replicas; /* the dead-letter topic's replicas start at broker 0; 0: same as `replicas` */
    bool is_queue_topic;   /* weir.queue */
    bool stores_locks;     /* weir.share.lock.ms */
    bool is_fair;          /* weir.share.fairness, if the feature level allows it */
    bool deletes_finished; /* weir.queue.delete.finished, with small segments */
    bool limits_bytes;     /* the limit is the most bytes that depth_max jobs can have */
    int32_t depth_max;     /* 0: no limit */
    int32_t history;       /* records in each partition before the group's start */
    uint32_t pause_us_max; /* the producers' longest pause */
    uint32_t idle_ppm;     /* see queue_client_options */
    struct queue_ledger ledger;

    struct uuid topic_id;
    struct queue_producer *producers[QUEUE_PARTITIONS * QUEUE_PRODUCERS_MAX];
    struct queue_worker *workers[QUEUE_WORKERS];
    int64_t dead_end; /* dead letters were read up to this offset */
    uint64_t dropped[QUEUE_PARTITIONS][CLUSTER_BROKERS_MAX]; /* each broker's last observed count */
    bool is_loaded[QUEUE_PARTITIONS][CLUSTER_BROKERS_MAX];   /* at the last queue_stage_watch() */
};

void queue_stage_set(struct queue_stage *q);
/* Starts the clients. If `user` is NULL, they do not log in. */
void queue_stage_start(struct queue_stage *q, const char *user);
/* Call after every event, so that the ledger learns the leaders' epochs and their counts of dropped
 * jobs. */
void queue_stage_watch(struct queue_stage *q);
/* Returns NULL if all jobs are produced and the group reports none left. Otherwise returns what is
 * missing, allocated in the admin's arena. */
const char *queue_stage_pending(struct queue_stage *q);
/* When nothing is pending: reads the dead letters, and checks that every job is accounted for. */
void queue_stage_check(struct queue_stage *q);
void queue_stage_end(struct queue_stage *q);
