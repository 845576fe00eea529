/* tests/bench/load_producer.h: one connection that sends the same batch again and again, with acks=all.
 *
 * In a closed loop it keeps `depth` requests in flight. In an open loop its batches are due at fixed times, and latency runs from
 * that time however late the batch is sent. Such a batch carries its due time, so that a reader can measure from it too.
 *
 * With several leaders, a batch that is refused with a retriable error is counted and not sent again. If the response names a new
 * leader, the partition moves to a producer that is connected to it.
 */
#pragma once

#include "schema/produce.h"
#include "tests/bench/load_topic.h"
#include "tests/bench/load_window.h"

enum { LOAD_PRODUCE_VERSION = 13, LOAD_STAMP_BYTES = 8 };

/* What the producers of a run have in common. */
struct load_production {
    const struct load_topic *topic;
    struct load_window *window;
    struct bytes batch;
    int depth, connections;
    struct load_producer *producers; /* one for each connection */
    uint64_t rate;                   /* batches per second of all connections; 0: closed loop */
    uint64_t start_us;               /* when the first batch is due */
    int64_t *end_offsets;            /* for each partition, after its last acknowledged batch */
};

struct load_request {
    uint64_t start_us;
    int32_t partition;
};

struct load_producer {
    struct load_production *production;
    struct load_link *link;
    struct load_share share;
    int index;
    uint64_t sent, answered;       /* numbers of batches */
    struct load_request *requests; /* the request of batch n is at index n % depth */
    int64_t *end_offsets;          /* for each partition, after this producer's last batch */
    struct buf stamped;            /* in an open loop, this producer's copy of the batch */
};

/* Initializes `out` with as many records of `record_bytes` as fit into `batch_bytes`, and at least one. Its stamp is 0.
 * `record_bytes` is at least LOAD_STAMP_BYTES. */
void load_batch_build(struct buf *out, int64_t timestamp_ms, size_t record_bytes,
                      size_t batch_bytes);
/* The due time of a batch, on the clock of env_now_us(); 0 if it was sent in a closed loop. */
uint64_t load_batch_stamp(struct bytes batch);

void load_producer_init(struct load_producer *p, struct load *l, struct load_production *production,
                        int index);
void load_producer_deinit(struct load_producer *p);
/* Sends all that is due and fits. Returns when the next batch is due, or UINT64_MAX if only a response or the socket can let it
 * send more. */
uint64_t load_producer_send(struct load_producer *p);
void load_producer_on_response(struct load_producer *p, const struct produce_response *r);
