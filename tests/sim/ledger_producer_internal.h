/* tests/sim/ledger_producer_internal.h: state shared by the files of the transactional producer. ledger_producer.c picks the next
 * step, ledger_request.c sends it and decodes the response, and ledger_pipeline.c pipelines batches as Java's producer does.
 */
#pragma once

#include "tests/sim/kafka_link.h"
#include "tests/sim/ledger_clients.h"
#include "tests/sim/sim_random.h"

enum ledger_want {
    WANT_TOPIC,
    WANT_COORDINATORS, /* find the transaction coordinator, then the group's; creates their topics */
    WANT_GROUPS,
    WANT_ID,
    WANT_COMMITTED, /* fetch the group's offsets */
    WANT_PARTITION, /* add the partition to the transaction */
    WANT_RECORDS,
    WANT_GROUP, /* add the group to the transaction */
    WANT_OFFSETS,
    WANT_END,
    WANT_NOTHING,
};

enum { LEDGER_BATCHES_MAX = 6 };

/* The destinations of requests. Each is served by one broker. */
enum ledger_place {
    PLACE_TRANSACTIONS, /* the transaction coordinator */
    PLACE_GROUPS,
    PLACE_PARTITIONS, /* the first of LEDGER_PARTITIONS leaders */
    PLACE_COUNT = PLACE_PARTITIONS + LEDGER_PARTITIONS,
};

enum ledger_batch_state {
    BATCH_NEW,
    BATCH_IN_FLIGHT,
    BATCH_LOST, /* never reached this broker; the producer finds out at due_us */
    BATCH_REFUSED,
    BATCH_ACKNOWLEDGED,
};

struct ledger_batch {
    int32_t partition, count;
    /* Only for a Java-like producer. */
    enum ledger_batch_state state;
    uint64_t backoff_us, due_us;
};

struct ledger_producer {
    struct kafka_link link;
    struct env_thread *thread;
    struct ledger_producer_options options;
    struct sim_random random;
    struct arena arena;
    enum ledger_want want;
    bool asked, stopping;
    bool told, finishing; /* set through ledger_producer_finish() */
    enum ledger_task task;
    int32_t to_commit; /* transactions left to commit */
    uint64_t wait_us;  /* send nothing before this time */
    char name[16], group[16];
    int servers[PLACE_COUNT]; /* the broker for each place; 0 is 10.0.0.1 */
    uint64_t served_us;       /* when the producer was last connected */

    /* State of the current process. */
    bool new_protocol; /* transaction version 2 (KIP-890) */
    bool java;         /* no pauses, batches in a pipeline, recovery from a timeout */
    bool stays;        /* a Java producer that begins each transaction in the same partition */
    /* the producer has let a transaction time out on purpose, which it does once without faults */
    bool has_timed_out;
    int32_t timeout_ms;
    int64_t producer_id;
    int16_t epoch;
    int32_t sequence[LEDGER_PARTITIONS];
    bool renews; /* WANT_ID sends the current id and epoch (KIP-360) */

    /* State of the current transaction. */
    int32_t number; /* 0: none */
    struct ledger_batch batches[LEDGER_BATCHES_MAX];
    int32_t batch_count, batch;
    uint32_t keys;  /* bitmap of the keys whose offsets it will commit */
    uint32_t added; /* bitmap of the added partitions */
    bool commits;
    bool doubts; /* a request got no response, and may arrive late */
    int32_t ends_requested;
    int32_t steps_left; /* steps until the producer crashes or stalls; 0 for never */
    bool falls_silent;
    bool times_out; /* lets the transaction time out on purpose */
    enum kafka_error failed,
        oldest_error; /* errors of in-flight batches: the first fatal one, and the oldest batch's */
    int32_t committed_before[LEDGER_KEYS]; /* ledger_committed() when OffsetFetch was sent */
};

/* The decoded fields of a response. */
struct ledger_response {
    enum kafka_error error;
    int64_t producer_id; /* InitProducerId, EndTxn */
    int16_t epoch;
    int64_t offsets[LEDGER_KEYS]; /* OffsetFetch */
};

/* Returns the entry of servers[] that serves p->want. */
int *ledger_server(struct ledger_producer *p);
/* Sends the request for p->want. The link must be ready to send. */
void ledger_request(struct ledger_producer *p);
/* Sends p->batches[index]; batches from p->batch on share a partition. Returns false if it is held back and will get no response. */
bool ledger_send_batch(struct ledger_producer *p, int32_t index);
struct ledger_response ledger_response_read(struct ledger_producer *p,
                                            const struct kafka_link_waiting *asked,
                                            struct bytes body);

/* ---- ledger_pipeline.c ---- */

/* Sends the batches that are ready. */
void ledger_pipeline_send(struct ledger_producer *p);
/* Handles the response for one batch. Returns true when none is left in flight; *error is then the result for all of them. */
bool ledger_pipeline_on_response(struct ledger_producer *p, int32_t index, enum kafka_error *error);
/* Call when the connection has broken. */
void ledger_pipeline_down(struct ledger_producer *p);
