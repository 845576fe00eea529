/* tests/sim/ledger_producer_internal.h: what the files of the transactional producer share: ledger_producer.c decides what
 * it wants, ledger_ask.c puts that into a request and reads the answer, ledger_pipeline.c sends batches as Java's producer does.
 */
#pragma once

#include "tests/sim/kafka_link.h"
#include "tests/sim/ledger_clients.h"
#include "tests/sim/sim_random.h"

enum ledger_want {
    WANT_TOPIC,
    WANT_COORDINATORS, /* first that of transactions, then that of groups: their topics come to be */
    WANT_GROUPS,
    WANT_ID,
    WANT_COMMITTED, /* what the group says */
    WANT_PARTITION, /* to be part of the transaction */
    WANT_RECORDS,
    WANT_GROUP, /* to be part of the transaction */
    WANT_OFFSETS,
    WANT_END,
    WANT_NOTHING,
};

enum { LEDGER_BATCHES_MAX = 6 };

/* Which each have a broker that answers for them. */
enum ledger_place {
    PLACE_TRANSACTIONS, /* their coordinator */
    PLACE_GROUPS,
    PLACE_PARTITIONS, /* and the others of LEDGER_PARTITIONS */
    PLACE_COUNT = PLACE_PARTITIONS + LEDGER_PARTITIONS,
};

enum ledger_batch_state {
    BATCH_NEW,
    BATCH_IN_FLIGHT,
    BATCH_LOST, /* it did not reach this broker, and the producer knows that only at due_us */
    BATCH_REFUSED,
    BATCH_ACKNOWLEDGED,
};

struct ledger_batch {
    int32_t partition, count;
    /* Of a Java producer. */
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
    bool told, finishing; /* ledger_producer_finish() */
    enum ledger_task task;
    int32_t to_commit; /* before it is done */
    uint64_t wait_us;  /* nothing before */
    char name[16], group[16];
    int servers[PLACE_COUNT]; /* that are asked: 0 is 10.0.0.1 */
    uint64_t served_us;       /* when a connection last stood */

    /* of this life */
    bool new_protocol;  /* transaction version 2 (KIP-890) */
    bool java;          /* no pauses, batches in a pipeline, recovery from a timeout */
    bool stays;         /* a Java producer that begins each transaction in the same partition */
    bool has_timed_out; /* on purpose, once while the ledger is at peace */
    int32_t timeout_ms;
    int64_t producer_id;
    int16_t epoch;
    int32_t sequence[LEDGER_PARTITIONS];
    bool renews; /* WANT_ID: names the id and epoch that it has */

    /* of this transaction */
    int32_t number; /* 0: none */
    struct ledger_batch batches[LEDGER_BATCHES_MAX];
    int32_t batch_count, batch;
    uint32_t keys;  /* whose offsets it will commit */
    uint32_t added; /* partitions */
    bool commits;
    bool doubts; /* a request got no answer, and may come late */
    int32_t ends_asked;
    int32_t steps_left; /* until it dies or falls silent; 0: it does not */
    bool falls_silent;
    bool times_out; /* on purpose */
    enum kafka_error failed,
        oldest_error; /* of the batches in flight: the first fatal one; the oldest batch's */
    int32_t committed_before[LEDGER_KEYS]; /* WANT_COMMITTED: when it asked */
};

/* What a client knows of an answer. */
struct ledger_answer {
    enum kafka_error error;
    int64_t producer_id; /* InitProducerId, EndTxn */
    int16_t epoch;
    int64_t offsets[LEDGER_KEYS]; /* OffsetFetch */
};

/* Where p->want is served: one of servers[]. */
int *ledger_server(struct ledger_producer *p);
/* Asks for p->want. The link can send. */
void ledger_ask(struct ledger_producer *p);
/* Sends p->batches[index]; those from p->batch on are of the same partition. False: it is delayed, and no answer will come. */
bool ledger_ask_batch(struct ledger_producer *p, int32_t index);
struct ledger_answer ledger_answer_read(struct ledger_producer *p,
                                        const struct kafka_link_waiting *asked, struct bytes body);

/* ---- ledger_pipeline.c ---- */

/* Sends the batches that may leave now. */
void ledger_pipeline_send(struct ledger_producer *p);
/* Takes the answer for one batch. True: none is in flight any more, and *error is the answer for all of them. */
bool ledger_pipeline_answer(struct ledger_producer *p, int32_t index, enum kafka_error *error);
/* The connection broke. */
void ledger_pipeline_down(struct ledger_producer *p);
