/* broker/outbound/outbound_internal.h: what the files of the client share.
 *
 *     outbound.c             the client, and what it knows about the cluster
 *     outbound_connection.c  a connection's life: look-up, dialing, greeting, failure and backoff
 *     outbound_exchange.c    requests and responses on an open connection
 */
#pragma once

#include "broker/outbound/outbound.h"
#include "broker/outbound/outbound_dial.h"
#include "schema/api_versions.h"
#include "schema/metadata.h"

enum {
    OUTBOUND_BOOTSTRAP_MAX = 32,
    OUTBOUND_CLUSTER_ID_BYTES = 256,
    OUTBOUND_API_KEYS = 128,
    OUTBOUND_LOOK_UP_CHANNEL = OUTBOUND_CHANNELS_MAX,
    OUTBOUND_HEAD_BYTES = 8, /* a response's size and correlation id */
};

struct outbound_broker {
    int32_t id;
    struct env_endpoint at;
};

struct outbound {
    struct core *core;
    struct buf properties, client_id;
    uint64_t request_timeout_us, setup_timeout_us;
    bool has_tls, has_sasl;
    struct tls_context *tls; /* NULL until the first attempt has loaded it */
    char cluster_id[OUTBOUND_CLUSTER_ID_BYTES];
    struct env_endpoint bootstrap[OUTBOUND_BOOTSTRAP_MAX];
    uint32_t bootstrap_count;
    struct outbound_broker *brokers; /* the brokers of the latest Metadata response */
    uint32_t broker_count;
    struct list connections;
    uint64_t last_connection_id;
    struct list refused; /* calls for which no connection could be allocated */
    struct timer refused_timer;
};

enum outbound_state {
    OUTBOUND_CLOSED,
    OUTBOUND_LOOKING_UP, /* asks another connection for the broker's address */
    OUTBOUND_DIALING,
    OUTBOUND_GREETING, /* ApiVersions, then Metadata */
    OUTBOUND_READY,
    OUTBOUND_RENEWING, /* logs in again */
};

struct outbound_connection {
    struct core_socket socket;
    struct outbound *client; /* NULL once the client is freed, which any done() may do */
    struct list_link link;
    struct outbound_garbage garbage;
    int32_t broker;
    uint8_t channel;
    enum outbound_state state;
    struct timer timer;
    struct list waiting, sent, failed; /* calls, oldest first */

    struct env_endpoint at;
    struct outbound_dial *dial;
    uint32_t failures; /* failures since the last response to a caller */
    uint64_t retry_us; /* when the backoff ends */
    uint64_t renew_us; /* when the SASL session is due for renewal */
    /* For OUTBOUND_ANY_BROKER: the address to try, how many failed in this round, and the most telling of their errors. */
    uint32_t cursor, tried;
    enum err err;
    char reason[OUTBOUND_REASON_BYTES];

    /* The connection's own call. */
    struct outbound_call own;
    struct arena own_arena;
    union {
        struct api_versions_request versions;
        struct metadata_request metadata;
    } own_in;
    union {
        struct api_versions_response versions;
        struct metadata_response metadata;
    } own_out;

    /* Valid while the connection is open. */
    uint64_t id;
    struct transport transport;
    uint32_t interest; /* 0 if not polled */
    struct outbound_versions {
        int16_t first, last; /* last < first if no version is supported */
    } versions[OUTBOUND_API_KEYS];
    struct buf output;
    size_t output_sent;
    uint32_t request_count, response_count; /* they differ while responses are due */
    int32_t wait_ms;                        /* the largest wait_ms of the unanswered requests */
    uint64_t progress_us;                   /* when the timeout last began */
    size_t progress_bytes;                  /* received since progress_us */
    uint8_t head[OUTBOUND_HEAD_BYTES];
    size_t head_len, frame_len, frame_got;
    uint8_t *frame; /* in the first sent call's memory; NULL if the response is discarded */
};

static inline struct outbound_call *outbound_first_call(const struct list *calls)
{
    return list_empty(calls) ? NULL : CONTAINER_OF(list_first(calls), struct outbound_call, link);
}

/* err_cause() without the place in the source, because users read the reasons. */
static inline const char *outbound_cause(enum err e)
{
    return strcmp(err_cause(e), err_text(e)) == 0 ? err_text(e) : err_reason();
}

/* ---- outbound.c ---- */

/* Moves the call to the end of `to`, or into no list if that is NULL. */
void outbound_call_move(struct outbound_call *call, struct list *to);
void outbound_call_end(struct outbound_call *call, enum err e, const char *reason);
/* outbound_start() without the limit on channels. */
void outbound_enqueue(struct outbound *o, int32_t broker, struct outbound_call *call);
/* Returns NULL if the broker is unknown. */
const struct env_endpoint *outbound_broker_address(const struct outbound *o, int32_t broker);
/* Checks the cluster id and stores the brokers. Can fail with ERR_EXISTS, ERR_MALFORMED or
 * ERR_NOMEM. */
enum err outbound_learn(struct outbound *o, const struct metadata_response *m);

/* ---- outbound_connection.c ---- */

/* Returns NULL if out of memory. */
struct outbound_connection *outbound_connection_new(struct outbound *o, int32_t broker,
                                                    uint8_t channel);
void outbound_connection_free(struct outbound_connection *conn);
/* Call after adding a call to conn->waiting. It never calls done() itself. */
void outbound_connection_wake(struct outbound_connection *conn);

/* ---- outbound_exchange.c: after an error, the connection must be closed ---- */

/* Encodes the waiting calls that may be sent now, and writes what the socket takes. May call done(). */
enum err outbound_exchange_send(struct outbound_connection *conn);
/* Reads a bounded number of bytes, and ends the calls whose responses are complete. */
enum err outbound_exchange_receive(struct outbound_connection *conn);
/* Whether outbound_exchange_send() would take a waiting call. */
bool outbound_exchange_can_send(const struct outbound_connection *conn);
