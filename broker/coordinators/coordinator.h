/* broker/coordinators/coordinator.h: what every coordinator is made of: calls, records, timers, and what to do when the
 * log fails. A state machine puts it into its struct and adds what it knows (broker/coordinators/groups/).
 *
 * It knows no sockets, threads, files or clocks: what it needs of the world is struct coordinator_host.
 *
 * CALL     A request that is being served. An operation looks at call->in, changes state by records, fills call->out and
 *          ends the call, now or later. The answer leaves when every record that it may have seen is durable.
 * RECORDS  All records of one operation are one batch, appended at its end: all of it happens or nothing.
 * TIMERS   What a timer does is an operation as well.
 * ROOM     A batch for which the log has no room yet waits. Calls are refused with COORDINATOR_LOAD_IN_PROGRESS meanwhile.
 * FAILURE  If a batch cannot be appended, or what was appended is lost, memory is ahead of the log: all calls that wait
 *          are refused with NOT_COORDINATOR, and host.lost() makes a new state from the log. Running out of memory
 *          ends the same way.
 * LOADING  Until coordinator_loaded() every call is refused with COORDINATOR_LOAD_IN_PROGRESS.
 */
#pragma once

#include "base/arena.h"
#include "base/expiry_clock.h"
#include "base/list.h"
#include "base/timer_wheel.h"
#include "broker/config/config.h"
#include "broker/core/caller.h"
#include "broker/core/memory_reserve.h"
#include "broker/core/metrics.h"
#include "broker/image/image.h"
#include "protocol/batch_builder.h"
#include "protocol/message.h"
#include "protocol/record.h"
#include "schema/errors.h"

/* Bytes of records that one operation may write. An operation begins only if the log has room for
 * COORDINATOR_ROOM_BYTES; otherwise the call is refused with COORDINATOR_LOAD_IN_PROGRESS, which clients repeat. */
enum { COORDINATOR_BATCH_BYTES_MAX = 64 << 20, COORDINATOR_ROOM_BYTES = 64 << 10 };

/* Work that can be divided stops at this size and continues in another operation. Deletions that clients wait for take larger steps. */
enum { COORDINATOR_STEP_BYTES = 4 << 20, COORDINATOR_DELETE_STEP_BYTES = 32 << 20 };

/* Functions are called on the coordinator's core, inside the calls of its headers. */
struct coordinator_host {
    void *context;
    const struct config *config;
    struct core_stats *stats;
    struct memory_account *memory;     /* the accounts of the core, by kind */
    struct memory_reserve *reserve;    /* may be NULL if the accounts have no budget */
    uint64_t (*now_us)(void *context); /* monotonic */
    int64_t (*wall_ms)(void *context); /* since 1970 */
    struct expiry_time (*expiry_now)(void *context); /* for stamps and expiry */
    /* For records that carry the age counter of an earlier build: where it stopped on this node, and the node's id. */
    struct expiry_upgrade upgrade;
    int32_t node;
    /* Newest metadata; valid until the host's turn ends. */
    const struct image *(*image)(void *context);
    void (*random)(void *context, void *at, size_t bytes);
    void (*timer_add)(void *context, struct timer *t, uint64_t delay_us);
    void (*timer_cancel)(void *context,
                         struct timer *t); /* nothing happens when it is not pending */
    /* Appends one batch; *end_offset is the offset behind it. On error nothing was appended. */
    enum err (*append)(void *context, struct bytes batch, int64_t *end_offset);
    bool (*has_room)(void *context, size_t bytes);
    /* May this producer still write? Not when the log has a newer epoch of it. NULL: always. */
    bool (*producer_ok)(void *context, int64_t producer_id, int16_t producer_epoch);
    /* The state was lost (see FAILURE); called at most once, last in whatever call it happened in. */
    void (*lost)(void *context);
};

struct create_topics_request;
struct share_work; /* broker/coordinators/groups/share/share_work.h */

/* One request, in the request's arena, lent to the coordinator until answer(). */
struct coordinator_call {
    struct arena *arena;
    const void *in; /* <api>_request; lives as long as the call */
    void *out;      /* <api>_response, at its defaults */
    int32_t at;     /* which one of a request that names several (index into in), else 0 */
    int16_t version;
    struct bytes client_id;      /* "" when the request has none */
    struct bytes client_host;    /* as Kafka writes it: "/127.0.0.1" */
    const struct caller *caller; /* for caller_allowed(); NULL: unchecked */
    /* Per topic that the request names: an error that the access check found, so that the topic must be skipped. NULL: none. */
    enum kafka_error *topic_errors;
    struct share_work *share_work; /* of operations on share groups */
    /* Set by StreamsGroupHeartbeat: internal topics for the request to create, in `arena`. NULL: none. */
    struct create_topics_request *missing_topics;
    /* Set by OffsetFetch for missed_recovery.h: the oldest metadata used, and the sum of the forced terms of offsets without an epoch. */
    int64_t image_version, forced_terms;
    /* Makes `out` an answer that says nothing but this error. */
    void (*refuse)(struct coordinator_call *c, enum kafka_error error);
    void (*answer)(struct coordinator_call *c);

    bool wrote; /* the operation that ended it: the answer rests on records of its own */
    /* Set by the operation: the answer holds even if no record becomes durable and this coordinator was replaced. It is sent as soon
     * as the operation's batch is appended. */
    bool early;
    /* The coordinator's own. */
    int64_t wait_offset;
    struct list_link link;   /* in the calls under way */
    struct list_link waiter; /* in the calls that wait for the disk, when ended */
};

/* What the access check found for the request's topic at this position, or else `otherwise`. */
static inline enum kafka_error coordinator_topic_error(const struct coordinator_call *c, int32_t at,
                                                       enum kafka_error otherwise)
{
    return c->topic_errors != NULL && c->topic_errors[at] != KAFKA_NONE ? c->topic_errors[at]
                                                                        : otherwise;
}

/* What records are about: a group, a transactional id. Answers that show it wait for its last record to be durable. */
struct coordinator_subject {
    int64_t end_offset;       /* behind that record */
    struct list_link touched; /* while the running operation wrote records of it */
};

enum coordinator_state { COORDINATOR_LOADING, COORDINATOR_ACTIVE, COORDINATOR_LOST };

/* Its fields are for reading, and `scratch` for allocating. */
struct coordinator {
    struct coordinator_host host;
    const char *name; /* for log lines */
    int32_t partition;
    enum coordinator_state state;
    struct list calls;      /* struct coordinator_call: all that are not answered */
    struct list waiters;    /* of these, ended: by wait_offset */
    int64_t end_offset;     /* of what was appended */
    int64_t durable_offset; /* of what is durable */
    /* The operation that runs. */
    bool running, broken;
    const struct coordinator_call *call; /* that began it; NULL for a timer */
    bool transactional;                  /* its batch belongs to a transaction of this producer */
    int64_t producer_id;
    int16_t producer_epoch;
    struct arena scratch; /* emptied when it ends */
    struct batch_builder batch;
    struct list touched; /* struct coordinator_subject: with records in the batch */
    struct list ended;   /* struct coordinator_call, by `waiter` */
    /* Runs while the batch waits for room. `touched` and `ended` wait with it. */
    struct timer room_timer;
    int32_t room_retries;
};

/* fire() runs as an operation. Zeroed is unset. */
struct coordinator_timer {
    struct timer timer;
    struct coordinator *home;
    void (*fire)(struct coordinator *c, struct coordinator_timer *t);
};

/* ---- life: LOADING -> ACTIVE -> LOST ---- */

/* `host` is copied, the name is a literal. */
void coordinator_init(struct coordinator *c, const struct coordinator_host *host, const char *name,
                      int32_t partition);
/* What waits is refused with NOT_COORDINATOR; from now on every call is. */
void coordinator_close(struct coordinator *c);
/* After coordinator_close(). */
void coordinator_deinit(struct coordinator *c);
/* The requests are gone already (the node is being taken apart): none will be answered. */
void coordinator_forget_calls(struct coordinator *c);
/* The end of the log was reached, at this offset. */
void coordinator_loaded(struct coordinator *c, int64_t end_offset);
/* All below this offset is durable. */
void coordinator_durable(struct coordinator *c, int64_t end_offset);
/* What was appended and is not durable is gone. */
void coordinator_append_lost(struct coordinator *c);

/* ---- operations ---- */

/* Takes the call and begins an operation for it. False: it is refused and answered. */
bool coordinator_take(struct coordinator *c, struct coordinator_call *call);
/* Begins one without a call. ACTIVE only. */
void coordinator_begin(struct coordinator *c);
/* Appends its records and answers what need not wait. The state may be lost afterwards. */
void coordinator_end(struct coordinator *c);

/* Inside an operation. Adds a record; subject NULL: of none. False: there was no memory, coordinator_break() was called. */
bool coordinator_write(struct coordinator *c, struct coordinator_subject *subject,
                       const struct batch_builder_record *record);
/* Returns true if the operation has written `bytes`, has used much of its scratch memory, or has failed. */
bool coordinator_step_is_full(const struct coordinator *c, size_t bytes);
/* Inside an operation, before it adds about `bytes` of state. Returns false if the operation must refuse, for lack of memory. */
bool coordinator_admits(struct coordinator *c, enum memory_kind kind, enum memory_growth growth,
                        size_t bytes);
/* Lowers a limit on the records of one operation to what this node's memory allows. An operation holds several copies of them. */
size_t coordinator_bytes_max(const struct coordinator *c, size_t bytes);
/* Encodes a message after a 16-bit prefix: a key's kind or a value's version. BYTES_NULL if the arena is exhausted. */
struct bytes coordinator_encode(struct arena *a, const struct message_info *m, int16_t prefix,
                                int16_t version, const void *message);
/* All that the operation writes is part of a producer's transaction. False: the producer is fenced.
 * Check host.has_room() first: such a batch cannot wait for room, because the transaction's marker could overtake it. */
bool coordinator_write_for(struct coordinator *c, int64_t producer_id, int16_t producer_epoch);
/* Ends a call: its answer leaves when the subject's records (NULL: all records) and those of the running operation are
 * durable. */
void coordinator_call_end(struct coordinator *c, const struct coordinator_subject *subject,
                          struct coordinator_call *call);
/* No memory: the state is thrown away when the operation ends. */
void coordinator_break(struct coordinator *c);
static inline struct expiry_time coordinator_expiry_now(const struct coordinator *c)
{
    return c->host.expiry_now(c->host.context);
}
/* The record header that says since when the record's subject ages. Its text is in c->scratch. */
struct record_header coordinator_stamp_header(struct coordinator *c, int64_t stamp_ms);
/* The wall-clock time in that header. For a record of an earlier build, a time that leaves it at least the time it had left at
 * the upgrade. `written_ms` is the record's own timestamp. */
int64_t coordinator_record_stamp(const struct coordinator *c, struct bytes headers,
                                 int64_t written_ms);
/* The subject goes; nothing is written. */
void coordinator_forget(struct coordinator *c, struct coordinator_subject *subject);

/* Starts it anew. */
void coordinator_timer_start(struct coordinator *c, struct coordinator_timer *t, int64_t delay_ms,
                             void (*fire)(struct coordinator *c, struct coordinator_timer *t));
void coordinator_timer_stop(struct coordinator *c, struct coordinator_timer *t);
static inline bool coordinator_timer_runs(const struct coordinator_timer *t)
{
    return timer_pending(&t->timer);
}
