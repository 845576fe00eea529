/* tests/sim/ledger_clients.h: the clients that make transactions at simulated brokers and read them (tests/sim/ledger.h).
 *
 * PRODUCER A process with a transactional id, which other processes may have as well: then the newest one fences the others. It
 *          writes a transaction after the other, with offsets of a group in some; commits, aborts, dies in the middle, or
 *          is silent until the time is up. Half of them behave like Kafka's Java producer (tests/sim/ledger_producer.c).
 * READER   A consumer of committed records, which keeps every one.
 * LATE     Requests that a producer gave up, and that arrive all the same, when it has long gone on.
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
/* It is sent once, when that time has come. */
void ledger_late_add(struct ledger_late *l, int16_t api, int16_t version, const void *request,
                     uint64_t due_us);
/* None is left, and none is on its way. */
bool ledger_late_done(const struct ledger_late *l);

/* -- producers -- */

struct ledger_producer_options {
    const char *server;
    uint16_t port;
    int server_count; /* of a cluster: tests/sim/kafka_link.h */
    struct ledger *ledger;
    struct ledger_late **late; /* for each server; their number in their address */
    int32_t id;                /* of the process */
    int32_t owner;             /* of which transactional id */
    uint32_t pause_us_max;     /* before each request */
    uint64_t seed;
    /* As if other producers had used the id up to this epoch; it may do nothing. */
    void (*use_epochs)(void *context, const char *transactional_id, int16_t epoch);
    void *context;
};

struct ledger_producer *ledger_producer_new(struct env *e,
                                            const struct ledger_producer_options *options);
void ledger_producer_free(struct ledger_producer *p);
/* Whatever it does ends at once, as by its death. The task is the last it does, until another comes. */
enum ledger_task {
    LEDGER_DIE,
    LEDGER_COMMIT, /* some more transactions, as a new process */
    LEDGER_LOOK,   /* what its group says */
};
void ledger_producer_finish(struct ledger_producer *p, enum ledger_task task);
bool ledger_producer_done(const struct ledger_producer *p);
/* What it waits for. */
const char *ledger_producer_wants(const struct ledger_producer *p);

/* -- readers -- */

struct ledger_reader_options {
    const char *server;
    uint16_t port;
    int server_count;
    struct ledger *ledger;
    int32_t partition;
    bool from_leader; /* others may know of less */
    uint64_t seed;
};

struct ledger_reader *ledger_reader_new(struct env *e, const struct ledger_reader_options *options);
void ledger_reader_free(struct ledger_reader *r);
const struct ledger_reading *ledger_reader_got(const struct ledger_reader *r);
/* It has everything up to the high watermark, and so no transaction is open. */
bool ledger_reader_at_end(const struct ledger_reader *r);
/* Where it is, the last stable offset, the high watermark. */
void ledger_reader_where(const struct ledger_reader *r, int64_t out[3]);
