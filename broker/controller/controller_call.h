/* broker/controller/controller_call.h: requests that only the controller can decide.
 *
 * A node that is not the controller sends them there as the client's own frame, and gets the frame of the answer. When the
 * controller changes or cannot be reached, they are sent again until CONTROLLER_CALL_US have passed: then a change may have
 * been made whose answer was lost, as with any client that asks again. A node alone never comes here.
 *
 * The controller serves them as a client's: broker/clients/forward_serve.c.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/caller.h"
#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum {
    CONTROLLER_CALL_US = 20 * 1000 * 1000, /* clients wait 30 s */
    CONTROLLER_RETRY_US = 100 * 1000,
};

/* The first byte of what the controller answers; the frame follows. If the question has a head, the i64 version of the
 * controller's metadata follows the frame; older builds neither ask for it nor send it. */
enum controller_status {
    CONTROLLER_ANSWERED = 0,
    CONTROLLER_ELSEWHERE = 1, /* or too much to do: ask again */
    CONTROLLER_REFUSED = 2,   /* it could not be served */
};

/* The head of a question says who the caller is. Older builds send "v" or nothing, and ignore what follows it. */
#define CONTROLLER_NODE_HEAD   BYTES("vn") /* the sending node itself */
#define CONTROLLER_CALLER_HEAD BYTES("vc") /* followed by caller_write() */
/* The node itself, and the receiver is to pass the question on to the controller. Older builds answer CONTROLLER_ELSEWHERE. */
#define CONTROLLER_RELAY_HEAD BYTES("r")

/* Part of what waits for the answer. */
struct controller_call {
    struct bytes frame; /* without its size; there until done() */
    struct bytes head;  /* controller_head() for a client's request; null for the node's own */
    /* Once, never inside controller_call_start(). `answer`: the frame with its size, there during the call only. Null: there
     * is none, and asking again is of no use. */
    void (*done)(struct controller_call *call, struct bytes answer);
    bool
        may_relay; /* InitProducerId only: while the controller is unreachable, ask through another node */
    int64_t version; /* for done(): an image of this version has what was changed; 0: not known */
    /* controller_call.c's own from here on. */
    struct core *core;
    struct peer_call call;
    struct timer timer;
    uint64_t until_us;
};

/* The frame of a request, in the newest version. Null: the arena is exhausted. */
struct bytes controller_frame(struct arena *arena, int16_t api_key, const void *request);
/* The head of a request that is forwarded for this caller. Null: the arena is exhausted. */
struct bytes controller_head(struct arena *arena, const struct caller *caller);
/* The caller that a head names; its texts point into the head. False: it names none, and `out` is CALLER_UNKNOWN. */
bool controller_head_read(struct bytes head, struct caller *out);
/* What done() was given for such a frame; false: there is no answer. Texts are copied. */
bool controller_answer(struct arena *arena, int16_t api_key, struct bytes answer, void *response);

/* As this core's image has it. False: this node is the controller, or it is in no cluster. */
bool controller_is_elsewhere(const struct core *c);

/* Another node is the controller, and this core reaches it. */
bool controller_is_reachable(const struct core *c);

void controller_call_start(struct core *c, struct controller_call *call);
/* Its done() is not called any more. Also when the node is taken apart. */
void controller_call_cancel(struct controller_call *call);
