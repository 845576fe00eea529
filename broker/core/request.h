/* broker/core/request.h: one request while it is being served, as its handler sees it.
 *
 * Belongs to the core of its connection; so do all functions here. It outlives the connection: operations
 * that are under way when the client goes come back to it as if nothing had happened, and what would be
 * answered is dropped.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/caller.h"
#include "broker/core/core.h"
#include "protocol/message.h"
#include "schema/errors.h"

/* Bytes of a reply that are not copied into it: a fetch's records. They replace, in order, the `records`
 * fields of the response whose length they add up to. */
struct reply_range {
    struct bytes at;
    struct reply_range *next;
};

/* What a core keeps for a client between requests, such as a fetch session. It follows the connection to another core. */
struct client_state {
    const struct client_state_kind {
        /* Removes the state from the core. NULL: there is none with this id. */
        void *(*take)(struct core *from, int32_t id);
        /* Adds it to the core. Frees it if there is no room, or if `to` is NULL. */
        void (*put)(struct core *to, void *state);
    } * kind; /* NULL: none */
    int32_t id;
};

/* How often a request that waits for records calls request_may_wait() again. */
enum { REQUEST_WAIT_CHECK_US = 1000 * 1000 };

struct login;
struct uuid;

struct request {
    struct core *core;
    struct arena *arena;
    const struct image
        *image; /* the world as this request sees it; held by it. NULL: no metadata */
    int16_t api_key, version;
    int32_t correlation_id;
    struct bytes client_id; /* null: none */
    /* "NAME VERSION" from the connection's ApiVersions request, or empty. Valid only until the handler returns. */
    struct bytes client_software;
    struct caller caller;
    struct login *login;      /* of its connection, for the SASL handlers; may be NULL */
    struct env_address local; /* where it reached us */
    bool to_controller;       /* its listener is one of controllers: KIP-919 */
    uint64_t received_us;
    size_t frame_bytes;
    /* fetch_claim.since_us, which the connection carries from one request to the next. */
    uint64_t fetch_queued_us;
    /* The connection's last records left quickly, and no earlier response is outstanding: fetch_claim.is_express. */
    bool drains_quickly;
    /* The connection's (broker/core/close_watch.h), unless the request is abandoned. NULL: it has no connection. */
    struct list *close_watches;
    struct client_state client_state; /* set by the handler */
    uint64_t partition_cores; /* request_uses_partition()'s: one bit per core, two at most */
    uint32_t throttle_ms;     /* set by quotas: its connection is not read for this long */
    uint32_t pause_us; /* the same after request_end_wait_early(), but not reported to the client */
    uint64_t cpu_us;   /* counted for the request quota */
    void *in, *out;    /* typed by the API */
    /* Called once the reply was handed to the socket or the connection died: release what the reply
     * pointed to (chunks). May be NULL. Also called for a request that is still under way when the node is
     * taken apart (node->closing): then it takes the request's timers away as well. */
    void (*sent)(struct request *rq);
    void *handler_state; /* the handler's own */
    struct reply_range *ranges_first, *ranges_last;

    /* The functions below keep these; finish() is called when the last hold is gone. */
    int holds;
    bool no_reply, close, abandoned;
    bool
        is_audited; /* its audit record is stored with its change: broker/security/audit_change.h */
    const char *close_why;
    void (*finish)(struct request *rq);
    /* Implements request_charge() and request_may_wait(). NULL: the request has no connection, and its sender limits the memory. */
    bool (*charge)(struct request *rq, bool wants_to_wait);
};

/* Is this API for clients that come by the same listener? */
bool request_may_use(const struct request *rq, const struct api_info *api);
void request_hold(struct request *rq);
void request_release(struct request *rq);
/* Produce with acks=0: nothing is answered. */
void request_no_reply(struct request *rq);
/* Close the connection instead of answering (Kafka's answer to acks=0 errors and to nonsense); earlier
 * requests are answered before. `why` is a literal, for the log line. */
void request_close(struct request *rq, const char *why);
/* Adds bytes to the next records field of the reply; they must live until rq->sent. The field itself
 * holds their sum as length and any non-NULL address. Without any attached range, records are sent from where
 * the fields point. */
void request_attach(struct request *rq, struct bytes at);
/* Notes a partition that the request reads or writes. A connection whose requests all use one core moves to that core. */
void request_uses_partition(struct request *rq, const struct uuid *topic_id, int32_t partition);
/* Counts what the handler has allocated in the arena. A handler calls this if it holds much more than the request's size. */
void request_charge(struct request *rq);
/* Moves all memory of the request to MEMORY_WAITING_FETCHES, where it does not keep other requests from being read. Returns false if
 * memory is short; the request must then be answered now. */
bool request_may_wait(struct request *rq);
/* The request is answered `left_us` before the end of its wait. Delays the connection's next request, which a client sends at once. */
void request_end_wait_early(struct request *rq, uint64_t left_us);
/* Has the client gone? Long waits may stop early. */
bool request_abandoned(const struct request *rq);
/* Counts an error code of its response. Made for message_gaps.on_error, with the request as context. */
void request_count_error(void *request, int16_t code);
/* The Kafka error a client is told when one of our own calls failed. */
enum kafka_error kafka_error_of(enum err e);
/* Calls fn(timer) on the request's core after the delay, unless cancelled (t->fire = fn before). */
void request_timer(struct request *rq, struct timer *t, uint64_t delay_us);
