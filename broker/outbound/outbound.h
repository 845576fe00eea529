/* broker/outbound/outbound.h: a Kafka client on a core's event loop, for requests to another cluster.
 *
 *     outbound_new(core, &(struct outbound_options){.bootstrap = ..., .properties = ...}, &client);
 *     w->call = (struct outbound_call){.api = API_METADATA, .in = &w->in, .out = &w->out, .arena = &w->arena, .done = described};
 *     outbound_start(client, OUTBOUND_ANY_BROKER, &w->call);
 *
 * The client connects when a call needs it, logs in, negotiates versions, checks the cluster id and learns the brokers' addresses. It
 * renews a SASL session before it expires, and closes idle connections.
 *
 * RETRIES  A request is sent at most once. After a connection has failed, the next calls wait out a backoff before they connect, so a
 *          caller may start a failed call again at once. Kafka's error codes in a response are the caller's to handle and to back off.
 * ORDER    Calls to the same broker id and channel are pipelined on one connection, and end in the order of their start.
 * TRUST    A response is well-formed and within the call's memory, and nothing more. Its content needs validation.
 * OWNER    The core that created the client. A pending call must be cancelled, or its client freed, before its memory is freed.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/core.h"

enum {
    OUTBOUND_ANY_BROKER = -1,
    OUTBOUND_BROKERS_MAX = 1024,
    OUTBOUND_CHANNELS_MAX = 16,
    OUTBOUND_REASON_BYTES = 400,
};

struct outbound;
struct outbound_connection;

/* All text is copied. */
struct outbound_options {
    struct bytes bootstrap;  /* "host:port,host:port" */
    struct bytes properties; /* see broker/outbound/outbound_settings.h; may be empty */
    /* The expected cluster id. Calls are never sent to a broker with another id. If this is empty,
     * the id of the first cluster that responds is used. */
    struct bytes cluster_id;
    struct bytes client_id; /* used unless the properties set client.id */
};

struct outbound_call {
    int16_t api;
    /* The newest version that both sides have is used, within these bounds. A version_max of 0 means no bound. */
    int16_t version_min, version_max;
    /* Calls on different channels use different connections, so that a long poll delays no other call. Below OUTBOUND_CHANNELS_MAX. */
    uint8_t channel;
    int32_t wait_ms; /* how long the broker may hold the request; added to request.timeout.ms */

    /* The request. It must stay valid until it is encoded, which is some time after outbound_start() and before done(). */
    const void *in;
    /* May be NULL. Called just before the request is encoded, with `version` set. It may fill or replace `in`, and must not call the
     * client. Use it for fields that some versions lack: the codec asserts on those that are set and not `ignorable`. */
    void (*prepare)(struct outbound_call *call);

    void *out;           /* filled in if done() gets OK */
    struct arena *arena; /* holds what `out` points to; its ceiling limits the response */
    /* May be NULL. If set, the response's bytes replace this buffer's content instead of going to the arena, and its `max` limits
     * them. Strings and records in `out` point into it, and may be changed in place. Reusing it saves clearing and page faults. */
    struct buf *frame;

    /* Called once, never inside a function of this header. It may restart or free the call, and free the client. Unless `e` is OK,
     * `reason` says what happened, names the address and holds no secret.
     *   ERR_CLOSED       the broker is unreachable, the connection broke, or the response did not come in time
     *   ERR_NOT_FOUND    the cluster has no live broker of that id
     *   ERR_USAGE        the settings are invalid, or a certificate or the login was rejected; a person has to act
     *   ERR_EXISTS       the address belongs to another cluster than the expected one
     *   ERR_UNSUPPORTED  the broker has no fitting version of the API
     *   ERR_MALFORMED    the response is not Kafka's protocol
     *   ERR_LIMIT        the response does not fit in `frame` or `arena`; see response_bytes
     *   ERR_NOMEM */
    void (*done)(struct outbound_call *call, enum err e);

    /* Results. */
    int16_t version;
    uint64_t
        connection_id; /* changes when the client has connected again, even if no call has failed */
    size_t response_bytes; /* the size that the broker announced, or 0 */
    const char *reason;    /* valid during done() */

    /* Private from here on. */
    struct list_link link;
    struct list *list;
    struct outbound_connection *connection;
    int32_t correlation_id;
};

/* Creates a client without connecting. Returns ERR_USAGE for an invalid address or for properties
 * that outbound_settings_check() rejects. Can also fail with ERR_NOMEM. */
enum err outbound_new(struct core *c, const struct outbound_options *options,
                      struct outbound **out);
/* Cancels all calls and closes all connections. `o` may be NULL. At shutdown, call it no later than the release() hook. */
void outbound_free(struct outbound *o);

/* `broker` is a node id of the other cluster, or OUTBOUND_ANY_BROKER. A call to any broker fails only after every bootstrap address
 * and every known broker has been tried, or after it was sent. */
void outbound_start(struct outbound *o, int32_t broker, struct outbound_call *call);
/* Cancels the call, so that done() is not called. Its response is discarded. Does nothing if the call is zeroed or has ended. */
void outbound_cancel(struct outbound_call *call);
bool outbound_is_pending(const struct outbound_call *call);
/* Makes the next OUTBOUND_ANY_BROKER call on channel 0 use the next address, for a caller that
 * suspects stale responses. Does nothing while such a call is pending. Do not call it inside
 * done(). */
void outbound_try_another_broker(struct outbound *o);

/* The expected cluster id. Empty until the first call has succeeded, if the options had none. Valid as long as the client. */
struct bytes outbound_cluster_id(const struct outbound *o);

/* Checks the syntax of outbound_options.bootstrap, and returns ERR_USAGE if it is invalid. Any
 * thread may call it. */
enum err outbound_check_bootstrap(struct bytes bootstrap);

/* The free() hook for broker/node_modules.c. It comes after the hooks that free clients. */
void outbound_core_free(struct core *c);
