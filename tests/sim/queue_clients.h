/* tests/sim/queue_clients.h: the producers and workers of a simulated work queue. Both report to a ledger.
 *
 * Each client serves one partition and looks for its leader by trying the brokers in turn.
 */
#pragma once

#include "base/uuid.h"
#include "tests/sim/queue_ledger.h"

struct queue_client_options {
    struct queue_ledger *ledger;
    struct uuid topic_id;
    int32_t id, partition;
    int server_count;
    uint32_t pause_us_max; /* the longest pause between two batches, or for processing one fetch */
    uint32_t idle_ppm;     /* how often a worker waits for a few seconds before it fetches */
    uint64_t seed;
};

struct queue_producer;
struct queue_worker;

/* Creates a producer that sends its jobs in order, idempotently or in transactions, until each is
 * acknowledged. `id` / QUEUE_PARTITIONS says which of the partition's producers it is. */
struct queue_producer *queue_producer_new(struct env *e, const struct queue_client_options *o);
void queue_producer_free(struct queue_producer *p);
/* True once the producer has a producer id. Faults must wait for that, because a late
 * InitProducerId would fence it. */
bool queue_producer_is_ready(const struct queue_producer *p);
bool queue_producer_is_done(const struct queue_producer *p);

/* A share consumer. It accepts, releases and rejects jobs by their kind. Now and then it lets a lock expire or closes its
 * connection. */
struct queue_worker *queue_worker_new(struct env *e, const struct queue_client_options *o);
void queue_worker_free(struct queue_worker *w);
