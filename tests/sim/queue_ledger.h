/* tests/sim/queue_ledger.h: the jobs of a simulated work queue, and what its clients have seen of each.
 *
 * The ledger knows only what crosses the network. Job n of a partition is the record with the value n. Clients report each delivery
 * and acknowledgement, and a report that breaks a promise ends the seed:
 *
 *   - A job is not delivered by a fetch that was sent after its accept or reject was confirmed.
 *   - A job is not delivered before it is due, nor during the back-off of a confirmed release.
 *   - Filtered, duplicate, expired and (with read_committed) uncommitted jobs are never delivered, and none more often than the delivery limit.
 *   - With QUEUE_TRANSACTION_IDS, that holds for every group and for duplicates in transactions. An aborted job hides no other job.
 *   - With key order, a job is delivered only after the earlier jobs of its key have ended.
 *   - In a world without faults, no job has two holders, and its delivery count rises by one.
 *   - A leader delivers nothing to a fetch that was sent while a later leader was serving.
 *   - A dead letter names a true cause, and its job is not delivered after it was written. No job has two.
 *   - In the end every job is accepted, in the dead-letter topic or counted as dropped, and not both accepted and dead.
 *
 * Only the epochs of leaders, the times at which they unload the group, and their counts of dropped jobs come from inside the brokers
 * (queue_stage_watch()).
 */
#pragma once

#include "tests/sim/cluster_stage.h"

enum {
    QUEUE_PARTITIONS = 2,
    QUEUE_JOBS_MAX = 160,    /* per partition */
    QUEUE_PRODUCERS_MAX = 2, /* per partition */
    QUEUE_DELIVERY_LIMIT = 4,
    QUEUE_LOCK_MS = 2000,
};

#define QUEUE_TOPIC      "jobs"
#define QUEUE_GROUP      "workers"
#define QUEUE_DEAD_TOPIC "dlq.jobs"

enum queue_feature {
    QUEUE_KEY_ORDER = 1 << 0,
    QUEUE_FILTER = 1 << 1,
    QUEUE_DELAYS = 1 << 2,
    QUEUE_PRIORITIES = 1 << 3,
    QUEUE_EXPIRY = 1 << 4,
    QUEUE_IDS = 1 << 5,
    QUEUE_TRANSACTIONS = 1 << 6, /* the second producer uses transactions, and aborts some */
    QUEUE_READ_COMMITTED = 1 << 7,
    QUEUE_DROPS = 1 << 8,            /* the group has no dead-letter topic */
    QUEUE_TRIMS = 1 << 9,            /* records are deleted whether or not they are finished */
    QUEUE_TRANSACTION_IDS = 1 << 10, /* weir.queue.dedup.transactions; needs ids and transactions */
    QUEUE_HEADERS = QUEUE_DELAYS | QUEUE_PRIORITIES | QUEUE_EXPIRY | QUEUE_IDS,
};

enum job_kind {
    JOB_GOOD,
    JOB_FLAKY,   /* released now and then */
    JOB_POISON,  /* always released */
    JOB_INVALID, /* rejected */
    JOB_FILTERED,
    JOB_DUPLICATE, /* has the id of an earlier job that is not aborted */
    JOB_EXPIRED,
};

/* The protocol's acknowledge types; JOB_ABANDON sends nothing. */
enum job_ack_type { JOB_ABANDON, JOB_ACCEPT, JOB_RELEASE, JOB_REJECT };

struct job {
    enum job_kind kind;
    int32_t key, priority, delay_ms;
    int32_t id;             /* its weir-id */
    int32_t producer;       /* all jobs of a key have the same producer */
    bool is_aborted;        /* the job's transaction will be aborted */
    bool is_uncommitted;    /* the commit of the job's transaction was not requested yet */
    int64_t offset;         /* -1: not known yet */
    uint64_t due_us;        /* set when the job is first sent; 0 until then */
    int64_t due_ms;         /* its weir-due header, if it has a delay */
    uint64_t fetch_sent_us; /* when the latest fetch that received the job was sent */
    uint64_t ended_us;      /* when an accept or reject was confirmed; 0 until then */
    uint64_t retry_us;      /* the end of the back-off of the last confirmed release */
    uint64_t released_us;   /* when that release was confirmed */
    uint64_t held_until_us; /* the holder's lock lasts at least until this time */
    int32_t delivery_count;
    int32_t holder;   /* the last worker that received the job */
    int32_t accepts;  /* accepts that were sent and not definitely rejected */
    bool rejected;    /* a reject was sent */
    bool overtaken;   /* a later job of its key was delivered although this one had not ended */
    bool is_accepted; /* an accept was confirmed before its lock could end */
    bool is_dead;     /* the job is in the dead-letter topic */
};

struct queue_ledger {
    struct sim *sim;
    uint32_t features;                 /* enum queue_feature */
    int32_t job_count, producer_count; /* per partition */
    int32_t backoff_ms, ttl_ms;        /* 0: none */
    int32_t overflow_depth;            /* the oldest jobs beyond this depth are given up; 0: none */
    bool is_calm;                      /* no process, disk or connection fails */
    bool may_be_denied;                /* workers lose Read on the topic now and then */
    bool may_be_turned_off;            /* share.version may be 0 for a while */
    bool may_repeat_letters;           /* the run began below FEATURE_LEVEL_7 */
    bool is_ending;                    /* producers send their remaining jobs without pauses */
    struct job jobs[QUEUE_PARTITIONS][QUEUE_JOBS_MAX];
    int32_t epochs[QUEUE_PARTITIONS]
                  [CLUSTER_BROKERS_MAX]; /* the last epoch in which each broker led */
    uint64_t dropped[QUEUE_PARTITIONS];  /* dropped jobs, as counted by the leaders */
    /* when a new leader epoch or a reload of the state last ended the locks; 0 if they are stored */
    uint64_t locks_ended_us[QUEUE_PARTITIONS];
    /* the deletion of the records below this offset was requested */
    int64_t trimmed[QUEUE_PARTITIONS];
};

/* Generates the random jobs. The other fields must already be set. */
void queue_ledger_fill(struct queue_ledger *l);

struct delivery {
    int32_t worker, broker, partition, count;
    int64_t job, offset;
    uint64_t fetch_sent_us; /* when the fetch was sent */
    int32_t fetch_epoch;    /* queue_ledger_epoch() at that time */
    enum job_ack_type ack_type;
    uint64_t ack_sent_us; /* when the acknowledgement was sent */
};

/* The newest epoch in which a leader has served. */
int32_t queue_ledger_epoch(const struct queue_ledger *l, int32_t partition);
/* Records the offset that a broker has reported for the job. */
void queue_ledger_stored(struct queue_ledger *l, int64_t partition, int64_t job, int64_t offset);
void queue_ledger_delivered(struct queue_ledger *l, const struct delivery *d);
void queue_ledger_ack_sent(struct queue_ledger *l, const struct delivery *d);
void queue_ledger_ack_confirmed(struct queue_ledger *l, const struct delivery *d);
/* The broker has responded that the acknowledgement had no effect. */
void queue_ledger_ack_refused(struct queue_ledger *l, const struct delivery *d);
/* The worker's connection has closed, which releases its locks. */
void queue_ledger_session_ended(struct queue_ledger *l, int32_t worker);

struct dead_letter {
    int64_t partition, offset, delivery_count;
    int64_t job; /* -1 if the dead letter has no copy of the job */
    struct bytes message;
    uint64_t written_us;
};
void queue_ledger_dead_letter(struct queue_ledger *l, const struct dead_letter *letter);

/* When the brokers say that no job is left, and all dead letters are read: checks that every job is accounted for. */
void queue_ledger_close(const struct queue_ledger *l);
