/* tests/sim/queue_ledger.h: the jobs of a simulated work queue, and what its clients have seen of each.
 *
 * The ledger knows only what crosses the network. Job n of a partition is the record at offset n. Clients report each delivery
 * and acknowledgement, and a report that breaks a promise ends the seed:
 *
 *   - A job is not delivered by a fetch that was sent after its accept or reject was confirmed.
 *   - A job is not delivered before it is due, nor during the back-off of a confirmed release.
 *   - Filtered, duplicate and expired jobs are never delivered, and none more often than the delivery limit.
 *   - With key order, a job is delivered only after the earlier jobs of its key have ended.
 *   - In a world without faults, no job has two holders, and its delivery count rises by one.
 *   - In the end every job is accepted or in the dead-letter topic, and not both.
 */
#pragma once

#include "tests/sim/scenario.h"

enum {
    QUEUE_PARTITIONS = 2,
    QUEUE_JOBS = 60, /* of each partition */
    QUEUE_DELIVERY_LIMIT = 4,
    QUEUE_LOCK_MS = 2000,
    QUEUE_BACKOFF_MS = 300,
};

#define QUEUE_TOPIC      "jobs"
#define QUEUE_GROUP      "workers"
#define QUEUE_DEAD_TOPIC "dlq.jobs"

enum queue_feature {
    QUEUE_BACKOFF = 1 << 0,
    QUEUE_KEY_ORDER = 1 << 1,
    QUEUE_FILTER = 1 << 2,
    QUEUE_HEADERS = 1 << 3, /* delay, priority, expiry and ids */
    QUEUE_FEATURE_SETS = 1 << 4,
};

enum job_kind {
    JOB_GOOD,
    JOB_FLAKY,   /* released now and then */
    JOB_POISON,  /* always released */
    JOB_INVALID, /* rejected */
    JOB_FILTERED,
    JOB_DUPLICATE, /* has the id of job 0 */
    JOB_EXPIRED,
};

/* The protocol's numbers; JOB_ABANDON sends nothing. */
enum job_verdict { JOB_ABANDON, JOB_ACCEPT, JOB_RELEASE, JOB_REJECT };

struct job {
    enum job_kind kind;
    int32_t key, priority, delay_ms;
    uint64_t due_us;        /* set when it is first sent */
    uint64_t ended_us;      /* an accept or reject was confirmed then; 0: none was */
    uint64_t retry_us;      /* the end of the back-off of the last confirmed release */
    uint64_t released_us;   /* when that release was confirmed */
    uint64_t held_until_us; /* the lock of its holder lasts at least until then */
    int32_t delivery_count;
    int32_t holder;   /* the worker that got it last */
    int32_t accepts;  /* that were sent and not clearly refused */
    bool rejected;    /* a reject was sent */
    bool overtaken;   /* a later job of its key was delivered although this one had not ended */
    bool is_accepted; /* an accept was confirmed before its lock could expire */
    bool is_dead;     /* it is in the dead-letter topic */
};

struct queue_ledger {
    struct sim *sim;
    uint32_t features; /* enum queue_feature */
    bool is_calm;      /* no process, disk or connection fails */
    struct job jobs[QUEUE_PARTITIONS][QUEUE_JOBS];
};

/* Draws the jobs. The other fields are set. */
void queue_ledger_fill(struct queue_ledger *l);

struct delivery {
    int32_t worker, partition, count;
    int64_t offset;
    uint64_t asked_us; /* when the fetch was sent */
    enum job_verdict verdict;
    uint64_t verdict_us; /* when the verdict was sent */
};

void queue_ledger_delivered(struct queue_ledger *l, const struct delivery *d);
void queue_ledger_verdict_sent(struct queue_ledger *l, const struct delivery *d);
void queue_ledger_verdict_confirmed(struct queue_ledger *l, const struct delivery *d);
/* The broker has said that the verdict had no effect. */
void queue_ledger_verdict_refused(struct queue_ledger *l, const struct delivery *d);
/* The worker's connection has closed, which releases its locks. */
void queue_ledger_session_ended(struct queue_ledger *l, int32_t worker);
void queue_ledger_dead_letter(struct queue_ledger *l, int64_t partition, int64_t offset);

/* NULL: every job has ended. */
const struct job *queue_ledger_unfinished(const struct queue_ledger *l);
/* Checks what can be known only after every job has ended. */
void queue_ledger_close(const struct queue_ledger *l);
