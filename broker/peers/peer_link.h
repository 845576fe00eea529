/* broker/peers/peer_link.h: one connection to another node: its socket, the greeting, frames in and out.
 *
 *     CLOSED -> CONNECTING (dialled) -> SECURING (dialled, with TLS or SASL) -> GREETING -> OPEN -> CLOSED
 *
 * Knows nothing of who dialled and what messages mean: struct peer_link_user does. Received bytes are checked here:
 * a frame that is not as it was sent, not the next one, or too large ends the connection.
 */
#pragma once

#include "base/transport.h"
#include "broker/core/core.h"
#include "broker/peers/peer_hello.h"
#include "broker/peers/peer_output.h"
#include "broker/peers/peers.h"

struct peer_link;
struct peer_load;

/* Called on the link's core. It may have ended when one of them returns; its memory is there until the turn ends. */
struct peer_link_user {
    void (*connected)(struct peer_link *l); /* calls peer_link_secure() */
    void (*secured)(struct peer_link *l);   /* says hello, and peer_link_greet() */
    void (*greeted)(struct peer_link *l, const struct peer_hello *theirs);
    /* Items, not looked at yet. `load` is the memory they are in, and the receiver's now; NULL: they are there during
     * the call only. False: they are malformed. */
    bool (*messages)(struct peer_link *l, struct bytes items, struct peer_load *load);
    void (*sign)(struct peer_link *l, enum peer_frame_kind kind);
    /* `why` is there during the call only. */
    void (*ended)(struct peer_link *l, const char *why);
};

/* Messages that came. */
struct peer_arrival {
    int home; /* the core that received them */
    int32_t from;
    uint64_t guest; /* the connection that answers go to; 0: to this core's own calls */
    bool only_asks; /* all else is malformed */
    struct bytes items;
};

/* A received frame in memory of its own. */
struct peer_load {
    struct list_link link; /* peers->loads, while other cores look at it */
    size_t size, have;
    struct peer_arrival arrival; /* peer_arrive.c's, with the next two */
    int away;                    /* cores that look at it */
    struct peer_parcel *parcels;
    uint8_t at[];
};

enum peer_link_state {
    PEER_LINK_CLOSED,
    PEER_LINK_CONNECTING,
    PEER_LINK_SECURING,
    PEER_LINK_GREETING,
    PEER_LINK_OPEN,
};

struct peer_link {
    struct core_socket socket;
    struct transport transport;
    struct handshake *handshake; /* has the socket while SECURING: peer_guard.h */
    const struct peer_link_user *user;
    struct core *core;
    enum peer_link_state state;
    enum peer_channel channel;
    uint32_t interest;
    struct list_link dirty_link;    /* peers->dirty: something to send */
    struct list_link rest_link;     /* peers->resting: not read, for want of memory */
    struct list_link buffered_link; /* peers->buffered: TLS has read ahead */
    bool blocked;                   /* the socket takes no more now */
    bool heard;                     /* bytes came since peer_link_tick() */
    int silent;                     /* ticks in which it was silent */
    struct peer_output out;
    size_t frame_bytes_max; /* that the other node takes; 0: not known yet */
    uint32_t feature_level; /* that the other node supports; valid while the link is open */
    struct peer_input {
        uint32_t sequence;
        uint8_t head[PEER_FRAME_HEAD_BYTES];
        size_t head_len;
        struct peer_load *load; /* the rest of a frame comes into it; NULL: none */
    } in;
    size_t hello_len;
    uint8_t hello[PEER_HELLO_BYTES_MAX];
};

/* Connects to that address; user and channel are set. ERR_* of env. */
enum err peer_link_dial(struct core *c, struct peer_link *l, const struct env_endpoint *to);
/* The same for a connection that is there already; the caller goes on with its greeting. */
void peer_link_take(struct core *c, struct peer_link *l, const struct transport *t);
/* Runs TLS and SASL if the listener at that address has them, and then calls user->secured. `failures` counts earlier attempts. */
void peer_link_secure(struct peer_link *l, const struct env_endpoint *at, int failures);
/* The end of SECURING. Without a transport it has failed, and the socket is closed. */
void peer_link_secured(struct peer_link *l, const struct transport *transport, const char *why);
/* Receives what the poller will not report. */
void peer_link_receive_buffered(struct peer_link *l);
/* Sends its own greeting. An error has ended the link. */
enum err peer_link_say(struct peer_link *l, const struct peer_hello *h);
/* From now on this core waits for the other's greeting, of which link->hello may hold a part. */
void peer_link_greet(struct core *c, struct peer_link *l);
/* Greeted: frames from now on. The link may come from another core, see peer_link_leave(). */
void peer_link_open(struct core *c, struct peer_link *l);
/* The core lets go of it, open as it is. */
void peer_link_leave(struct peer_link *l);
/* Nothing happens when it is closed. */
void peer_link_end(struct peer_link *l, const char *why);

/* To be sent at the end of the turn, or once it is open. As peer_output_put(); ERR_LIMIT also when the other node has no
 * memory for such a message. */
enum err peer_link_put(struct peer_link *l, const struct peer_draft *d);
void peer_link_sign(struct peer_link *l, enum peer_frame_kind kind);
/* Sends what fits. */
void peer_link_flush(struct peer_link *l);

/* Counts the time since it was last heard, in ticks; returns link->silent. What we do not read is not silent. */
int peer_link_tick(struct peer_link *l);

/* ERR_NOMEM: NULL. Memory that is received into counts for peers->load_bytes. */
struct peer_load *peer_load_new(struct core *c, size_t size);
void peer_load_free(struct core *c, struct peer_load *load);
