/* tests/sim/ledger_clients.h: the simulated clients that write and read transactions (tests/sim/ledger.h).
 *
 * PRODUCER A process with a transactional id. If several share an id, the newest fences the others. It runs one transaction after
 *          another, some with offset commits. It may commit, abort, crash midway, or stall until the transaction times out.
 *          Half of them behave like Kafka's Java producer (tests/sim/ledger_producer.c).
 * READER   A read_committed consumer that remembers every record.
 * LATE     Delivers requests that a producer has given up on, long after it has moved on.
 */
#pragma once

#include "base/env.h"
#include "schema/errors.h"
#include "tests/sim/ledger.h"

struct ledger_late;
struct ledger_producer;
struct ledger_reader;

/* -- late requests, for one broker -- */

struct ledger_late *ledger_late_new(struct env *e, const char *server, uint16_t port);
void ledger_late_free(struct ledger_late *l);
/* Queues a request to be sent once, at `due_us`. */
void ledger_late_add(struct ledger_late *l, int16_t api, int16_t version, const void *request,
                     uint64_t due_us);
/* True if no request is queued or in flight. */
bool ledger_late_done(const struct ledger_late *l);

/* -- producers -- */

struct ledger_producer_options {
    const char *server;
    uint16_t port;
    int server_count; /* brokers in the cluster; see tests/sim/kafka_link.h */
    struct ledger *ledger;
    struct ledger_late **late; /* one per broker, in the order of their addresses */
    int32_t id;                /* identifies the process */
    int32_t owner;             /* selects the transactional id */
    uint32_t pause_us_max;     /* longest pause before each request */
    uint64_t seed;
    /* Advances the id's epoch as if other producers had used it. It may do nothing. */
    void (*use_epochs)(void *context, const char *transactional_id, int16_t epoch);
    void *context;
};

struct ledger_producer *ledger_producer_new(struct env *e,
                                            const struct ledger_producer_options *options);
void ledger_producer_free(struct ledger_producer *p);
/* Tasks for ledger_producer_finish(). The producer abandons its work as in a crash, runs the task, and then idles. */
enum ledger_task {
    LEDGER_DIE,
    LEDGER_COMMIT,        /* run a few more transactions as a new process */
    LEDGER_FETCH_OFFSETS, /* fetch and check its group's offsets */
};
void ledger_producer_finish(struct ledger_producer *p, enum ledger_task task);
bool ledger_producer_done(const struct ledger_producer *p);
/* Describes what the producer is waiting for. */
const char *ledger_producer_wants(const struct ledger_producer *p);

/* -- readers -- */

struct ledger_reader_options {
    const char *server;
    uint16_t port;
    int server_count;
    struct ledger *ledger;
    int32_t partition;
    bool from_leader; /* fetch only from the leader, as followers may lag */
    uint64_t seed;
};

struct ledger_reader *ledger_reader_new(struct env *e, const struct ledger_reader_options *options);
void ledger_reader_free(struct ledger_reader *r);
const struct ledger_reading *ledger_reader_got(const struct ledger_reader *r);
/* True if the reader has read up to the high watermark, which means that no transaction is open. */
bool ledger_reader_at_end(const struct ledger_reader *r);
/* Gets the reader's position, the last stable offset and the high watermark. */
void ledger_reader_where(const struct ledger_reader *r, int64_t out[3]);
