/* broker/peers/peer_link.h: one connection to another node: its socket, the hello exchange, and frame I/O.
 *
 *     CLOSED -> CONNECTING (outbound) -> SECURING (outbound, with TLS or SASL) -> GREETING -> OPEN -> CLOSED
 *
 * A link does not know which side dialed or what messages mean; its peer_link_user does. It validates received frames, and closes the
 * connection on one that is corrupt, out of sequence or too large.
 */
#pragma once

#include "base/transport.h"
#include "broker/core/core.h"
#include "broker/peers/peer_hello.h"
#include "broker/peers/peer_output.h"
#include "broker/peers/peers.h"

struct peer_link;
struct peer_load;

/* Callbacks, run on the link's core. A callback may close the link, but its memory stays valid until the event loop iteration ends. */
struct peer_link_user {
    void (*connected)(
        struct peer_link *l); /* the socket is connected; must call peer_link_secure() */
    void (*secured)(struct peer_link *
                        l); /* TLS and SASL are done; sends the hello and calls peer_link_greet() */
    void (*greeted)(struct peer_link *l, const struct peer_hello *theirs);
    /* Receives a frame's unvalidated items, and takes ownership of `load`, the buffer that holds them. If `load` is NULL, they are valid
     * only during the call. Returns false if they are malformed. */
    bool (*messages)(struct peer_link *l, struct bytes items, struct peer_load *load);
    void (*heartbeat)(struct peer_link *l, enum peer_frame_kind kind);
    /* The link has closed. `why` is valid only during the call. */
    void (*ended)(struct peer_link *l, const char *why);
};

/* The messages of a received frame, and their origin. */
struct peer_arrival {
    int home; /* the core that received them */
    int32_t from;
    uint64_t
        inbound_id; /* id of the inbound connection for responses; 0 if this node is the sender */
    bool only_requests; /* the sender may send only requests; anything else is malformed */
    struct bytes items;
};

/* A heap buffer that holds one received frame. */
struct peer_load {
    struct list_link link; /* in peers->loads while other cores read it */
    size_t size, have;
    struct peer_arrival arrival; /* this and the next two fields belong to peer_arrive.c */
    int away;                    /* number of other cores that are reading it */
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
    struct handshake *handshake; /* owns the socket while SECURING; see peer_guard.h */
    const struct peer_link_user *user;
    struct core *core;
    enum peer_link_state state;
    enum peer_channel channel;
    uint32_t interest;
    struct list_link dirty_link;    /* in peers->dirty if there is output to send */
    struct list_link paused_link;   /* in peers->paused if reading is paused for lack of memory */
    struct list_link buffered_link; /* in peers->buffered if TLS has read ahead */
    bool blocked;                   /* the socket's send buffer is full */
    bool has_input;                 /* data has arrived since the last peer_link_tick() */
    int silent;                     /* consecutive ticks without input */
    struct peer_output out;
    size_t frame_bytes_max; /* the largest frame that the other node accepts; 0 until known */
    /* Highest feature level that the other node supports; valid while the link is open. */
    uint32_t feature_level;
    struct uuid identity; /* the identity of the other node's cluster, from its hello */

    struct peer_input {
        uint32_t sequence;
        uint8_t head[PEER_FRAME_HEAD_BYTES];
        size_t head_len;
        struct peer_load *load; /* the partly received frame, or NULL */
    } in;
    size_t hello_len;
    uint8_t hello[PEER_HELLO_BYTES_MAX];
};

/* Starts connecting. The caller has set `user` and `channel`. Returns the errors of env_connect(). */
enum err peer_link_dial(struct core *c, struct peer_link *l, const struct env_endpoint *to);
/* Like peer_link_dial(), for a connection that is already established. The caller then sends its hello. */
void peer_link_take(struct core *c, struct peer_link *l, const struct transport *t);
/* Runs TLS and SASL if the listener at that address has them, and then calls user->secured. `failures` counts earlier attempts. */
void peer_link_secure(struct peer_link *l, const struct env_endpoint *at, int failures);
/* Ends the SECURING state. A NULL transport means that the handshake failed and closed the socket. */
void peer_link_secured(struct peer_link *l, const struct transport *transport, const char *why);
/* Processes input that TLS has buffered, which the poller will not report. */
void peer_link_receive_buffered(struct peer_link *l);
/* Sends this node's hello. On error the link is closed. */
enum err peer_link_send_hello(struct peer_link *l, const struct peer_hello *h);
/* Starts waiting on this core for the other node's hello. l->hello may already hold part of it. */
void peer_link_greet(struct core *c, struct peer_link *l);
/* Opens the link for frames after the hello exchange. The link may come from another core; see peer_link_leave(). */
void peer_link_open(struct core *c, struct peer_link *l);
/* Detaches the link from its core without closing it. */
void peer_link_leave(struct peer_link *l);
/* Closes the link and calls user->ended. Does nothing if it is closed already. */
void peer_link_end(struct peer_link *l, const char *why);

/* Queues a message, to be sent at the end of the event loop iteration or once the link is open. Returns the errors of
 * peer_output_put(), or ERR_LIMIT if the message is larger than the other node accepts. */
enum err peer_link_put(struct peer_link *l, const struct peer_draft *d);
void peer_link_heartbeat(struct peer_link *l, enum peer_frame_kind kind);
/* Sends as much queued output as the socket accepts. */
void peer_link_flush(struct peer_link *l);

/* Updates and returns l->silent. A link whose reading is paused is not considered silent. */
int peer_link_tick(struct peer_link *l);

/* Allocates a frame buffer and charges it to peers->load_bytes. Returns NULL if out of memory. */
struct peer_load *peer_load_new(struct core *c, size_t size);
void peer_load_free(struct core *c, struct peer_load *load);
