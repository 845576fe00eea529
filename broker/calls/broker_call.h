/* broker/calls/broker_call.h: lets the broker send a request to itself or to another node. The API may be Kafka's or Weir's own.
 *
 * The ordinary handler serves the request on behalf of `caller`, so ACLs and the audit trail apply as they do to a client. The request
 * and the response use the API's newest stable version. To write records, see broker/calls/broker_produce.h.
 *
 *     w->call = (struct broker_call){.api = API_LIST_OFFSETS, .in = &in, .out = &w->out, .arena = &w->arena, .done = listed};
 *     broker_call_start(core, leader, &w->call);
 *
 * ORDER    Calls from one core to one node, with the same topic_id and partition, reach their handlers in order.
 * OWNER    The calling core. A pending call must be cancelled before its memory is freed, even at shutdown.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/caller.h"
#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum {
    /* A special node id. It sends requests of controller APIs to the controller, and all other requests to this node. If there is no
     * controller or the controller changes, the request is resent until the timeout. A change may therefore be applied twice. */
    BROKER_CALL_ANY = -2,
    BROKER_CALL_US = 30 * 1000 * 1000,
    BROKER_CALL_SERVED_MAX = 4096, /* most calls that one core serves at a time */
};

struct dispatch_row;
struct login;
struct request;
struct served_call;

/* A request on behalf of an HTTP API client. Quotas apply. The caller does the encoding and decoding, to keep that work off the cores. */
struct client_request {
    int16_t version;
    struct bytes request;     /* without a header; it lives until the call ends */
    struct env_address local; /* the local address that the client connected to */
    struct login *login;      /* for the SASL APIs, on this node; may be NULL */
    /* The following fields are set if done() is called with OK. */
    struct bytes response; /* without a header, in the call's arena */
    uint32_t throttle_ms;
};

/* The client id that requests of HTTP API clients have in quotas and in the audit trail. */
#define BROKER_CALL_CLIENT_ID BYTES("weir-http")

struct broker_call {
    const struct caller *caller; /* NULL means CALLER_NODE; read only during broker_call_start() */
    int16_t api;
    const void *in;                   /* read only during broker_call_start() */
    void *out;                        /* filled in if done() gets OK */
    struct client_request *of_client; /* if set, used instead of `in` and `out` */
    struct arena *arena;              /* holds the encoded request and what `out` points to */
    uint64_t timeout_us;              /* 0 means BROKER_CALL_US */
    /* Optional: on another node, the core that owns this partition serves the call, instead of core 0. */
    struct uuid topic_id;
    int32_t partition;
    /* Called once, never inside broker_call_start(). It may free or restart the call. The values of `e` mean:
     * - OK: the handler has responded. Kafka's error codes are in `out`.
     * - The request was not served: ERR_NOT_FOUND (no such node), or ERR_UNSUPPORTED (the node lacks the API, or the cluster is below
     *   feature level 1).
     * - The request may have been served: ERR_AGAIN (timeout), ERR_CLOSED (the connection broke, or the handler refused the request),
     *   ERR_NOMEM, or ERR_LIMIT (too many calls, or the other node's response was too large or its connection was full). */
    void (*done)(struct broker_call *call, enum err e);

    /* Private from here on. */
    struct core *core;
    int32_t node;
    struct bytes head, body;
    struct served_call *served;
    struct peer_call remote;
    struct timer timer;
    uint64_t until_us;
    enum err err;
};

void broker_call_start(struct core *c, int32_t node, struct broker_call *call);
/* Cancels the call, so that done() is not called. The request may still take effect. Does nothing if the call is zeroed or has
 * ended. */
void broker_call_cancel(struct broker_call *call);

/* ---- for broker/node_modules.c ---- */

/* Hooks that apply access checks, quotas and auditing to a call on the node that serves it. Quotas apply only to calls that are made
 * on behalf of a client. */
struct call_checks {
    /* Runs the handler if the caller has access. */
    void (*enter)(struct request *rq, const struct dispatch_row *row, bool is_of_client);
    /* Called when the handler has finished, before the response is encoded. */
    void (*finish)(struct request *rq, const struct dispatch_row *row, bool is_of_client);
};

void broker_call_serve_peer(struct core *c, const struct peer_message *m, struct peer_request *q);
/* Serves PEER_STATS, which older nodes send in place of NodeStats. */
void broker_call_serve_old_stats(struct core *c, const struct peer_message *m,
                                 struct peer_request *q);
void broker_calls_free(struct core *c);
