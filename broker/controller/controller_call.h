/* broker/controller/controller_call.h: sends a Kafka request to the controller, with retries.
 *
 * The request and its response travel as ordinary Kafka frames. If the controller changes or is unreachable, the request is resent
 * until CONTROLLER_CALL_US has passed. A controller executes a request with an id only once, however often it arrives. Without an id,
 * or if the controller has changed or restarted, a resent request may find its own change applied, as with any client retry.
 * A single node never uses this.
 *
 * The controller serves such a request like a client's: broker/clients/forward_serve.c.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/caller.h"
#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum {
    CONTROLLER_CALL_US = 20 * 1000 * 1000, /* below the 30 s timeout of clients */
    CONTROLLER_RETRY_US = 100 * 1000,
};

/* The controller's reply starts with one of these values as a byte, followed by the Kafka response frame. If the request had a head
 * (see below), the reply ends with the i64 version of the controller's metadata. Older builds neither request nor send the version. */
enum controller_status {
    CONTROLLER_ANSWERED = 0,
    CONTROLLER_ELSEWHERE =
        1, /* not the controller, overloaded, or still serving the request: retry */
    CONTROLLER_REFUSED = 2, /* the request cannot be served: do not retry */
};

/* A head is sent along with the request frame and identifies the caller. Older builds send "v" or no head, and ignore any bytes after
 * the "v". */
#define CONTROLLER_NODE_HEAD BYTES("vn") /* the caller is the sending node itself */
#define CONTROLLER_CALLER_HEAD \
    BYTES("vc") /* followed by caller_write(), and optionally a u64 request id */
/* With this head, the caller is the sending node itself, and the receiver should relay the request to the controller. Older builds do
 * not relay, and return CONTROLLER_ELSEWHERE. */
#define CONTROLLER_RELAY_HEAD BYTES("r")

/* One request to the controller. Embed it in the object that waits for the response. */
struct controller_call {
    struct bytes frame; /* the request without its size field; must stay valid until done() */
    struct bytes head;  /* from controller_head(), or null if the request is the node's own */
    /* Called once, never from inside controller_call_start(). `answer` is the response frame with its size, valid only during the
     * call. It is null if the request was refused or timed out. */
    void (*done)(struct controller_call *call, struct bytes answer);
    bool
        may_relay; /* InitProducerId only: relay through another node while the controller is unreachable */
    int64_t
        version; /* the metadata version that includes the change, or 0 if unknown; set before done() */
    /* The remaining fields are private to controller_call.c. */
    struct core *core;
    struct peer_call call;
    struct timer timer;
    uint64_t until_us;
};

/* Encodes a request frame in the newest version. Returns null if the arena is exhausted. */
struct bytes controller_frame(struct arena *arena, int16_t api_key, const void *request);
/* Returns the head for a request that is forwarded on behalf of `caller`, or null if the arena is exhausted. */
struct bytes controller_head(struct arena *arena, const struct caller *caller);
/* Returns a copy of a controller_head() with a random request id, or null if the arena is exhausted. Older builds ignore the id. */
struct bytes controller_head_with_id(struct arena *arena, struct env *env, struct bytes head);
/* Returns the request id in a head, or 0 if it has none. */
uint64_t controller_head_id(struct bytes head);
/* Decodes the caller from a head. The strings in *out point into the head. If the head names no caller, sets *out to CALLER_UNKNOWN
 * and returns false. */
bool controller_head_read(struct bytes head, struct caller *out);
/* Decodes the response to a controller_frame() request, copying its strings. Returns false if it is missing or malformed. */
bool controller_answer(struct arena *arena, int16_t api_key, struct bytes answer, void *response);

/* Is this a cluster node that, according to this core's image, is not the controller? */
bool controller_is_elsewhere(const struct core *c);

/* Returns true if another node is the controller and this core can reach that node. */
bool controller_is_reachable(const struct core *c);

void controller_call_start(struct core *c, struct controller_call *call);
/* Cancels the call, so that done() is not called. Also safe during teardown. */
void controller_call_cancel(struct controller_call *call);
