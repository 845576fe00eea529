/* broker/peers/peers.h: messaging between the nodes of a cluster.
 *
 * A single-node broker never calls peers_join(), and then this module uses no memory, timers or sockets.
 *
 *     peers_join(c, &cluster);                 on every core
 *     peers_know(c, 2, &(struct env_endpoint){"10.0.0.2", 9092});
 *     ... peers_send(c, PEER_CONTROL, &(struct peer_message){.node = 2, .kind = PEER_RAFT, ...});
 *
 * CHANNELS  Each core has its own two connections to each node it knows. The control channel carries small, urgent messages. The bulk
 *           channel is opened on demand and carries large ones. There is no ordering between the channels.
 * DELIVERY  Messages arrive unchanged and at most once, and in order within a channel for as long as its connection lasts. They are
 *           lost when the connection breaks or the channel is full; Raft resends them.
 * LIVENESS  Core 0 sends heartbeats to every node it knows. Other cores send them on the connections that they are using, and on all
 *           connections to a node that core 0 has doubts about. A node withholds its echoes on a connection that has carried messages
 *           for a core that now hangs. So the node appears dead to the cores that depend on that core.
 * UPGRADES  During a rolling upgrade two versions talk to each other (tests/clients/upgrade_test.py). The rules:
 *           - A message of an unknown kind is dropped, and a request fails with ERR_UNSUPPORTED. The sender must cope with that.
 *           - New fields go at the end. A reader ignores trailing bytes, and gives a missing field the value that means the old
 *             behavior. A format that cannot grow, such as a fixed-size row, needs a new kind.
 *           - Anything that an older node would misread is sent only once all nodes support it: image_allows() in
 *             broker/image/image.h. From then on peers_require_level() keeps older nodes out.
 *           - What concerns only one connection is agreed in the hello, as PEER_RICH_BEATS is.
 *           - PEER_VERSION changes only with the frame format, and the previous version must stay supported.
 * CORES     All state is per core. Call every function on the core that is passed to it.
 */
#pragma once

#include "base/bytes.h"
#include "base/env.h"
#include "base/timer_wheel.h"
#include "base/uuid.h"

struct core;
struct core_handoff; /* broker/core/module.h */

enum peer_channel { PEER_CONTROL, PEER_BULK, PEER_CHANNELS };

/* The module that a message is for. Never reuse a number: nodes of different versions talk to each other. */
enum peer_kind {
    PEER_RAFT = 1,
    PEER_LEADERS = 2,
    PEER_CONTROLLER = 3,
    PEER_FORMATION = 4,
    PEER_REPAIR = 5,
    PEER_SNAPSHOT = 6,
    PEER_REST = 7, /* numbers must be unique, because they select the handler */
    PEER_MARKER = 8,
    PEER_TRANSACTION = 9,
    PEER_PRODUCE = 10,
    PEER_FAREWELL = 11,
    PEER_DISK_FULL = 16,
    PEER_REBUILD = 17,
    PEER_REPLICA_STATE = 24,
    PEER_LEADERSHIP = 20,
    PEER_DURABLE_MAP = 30,
    PEER_CALL = 25,
    PEER_STATS = 26,
    PEER_HISTORY = 32,
    PEER_BAND_INDEX = 42,
    PEER_KIND_MAX = 63
};

enum {
    PEER_NODE_COUNT_MAX = 128, /* maximum number of nodes that one core can know */
    /* Size limit for head plus body of a message on PEER_CONTROL. */
    PEER_CONTROL_MESSAGE_BYTES_MAX = 60000,

    PEER_CALL_COUNT_MAX = 1024, /* pending calls per core */
    PEER_SOCKETS = 32, /* descriptors that each core reserves at startup; see peers_descriptors() */

    /* A placeholder node id for peers_know(). This node leaves its cluster id out of the hello that it sends to that address, so a node
     * of any cluster responds. */
    PEER_WITHOUT_CLUSTER = -1000,

    PEER_BEAT_US = 100 * 1000,
    /* A node that misses this many heartbeats is considered dead. That allows failover within a second, and gives TCP time to
     * retransmit a lost packet twice (after 200 and 600 ms). */
    PEER_SILENT_BEATS = 7,
    /* Once two nodes and the network between them are healthy again, each considers the other alive within this time. */
    PEER_HEAL_US = 5 * 1000 * 1000,
};

struct peer_message {
    int32_t node;        /* the destination; on receipt, the sender */
    enum peer_kind kind; /* selects the handler on the receiving node */
    /* Topic id. The core that owns the partition receives the message; core 0 receives it if the id is zero. */
    struct uuid group;

    int32_t partition;
    struct bytes head;        /* fields, encoded by the sender */
    const struct bytes *body; /* slices of the payload that follows `head` */
    int body_count;           /* on receipt, 0 or 1 */
    /* For peers_send(): the chunk that holds the last slice, which may then be sent without a copy. NULL if there is none. */
    struct chunk *chunk;
};

/* ---- cluster membership ---- */

/* What this node's metadata says about its cluster (broker/image/cluster_identity.h) and about one node. Zero means unknown. */
struct peer_origin {
    struct uuid identity;
    bool is_after_rebuild;
    struct uuid directory; /* the directory id that the node has registered */
};

/* This node's identity, which it sends in every hello. */
struct peer_cluster {
    struct bytes
        cluster_id; /* empty if the node has not joined a cluster; it can then only use peers_call() */
    struct uuid directory_id;
    uint64_t incarnation;     /* random per process; the same on all cores */
    uint32_t feature_level;   /* the highest feature level that this node supports */
    uint32_t features_in_use; /* the feature level that other nodes must support to connect */
    uint32_t quorum_term;     /* nodes with different values refuse each other; see quorum_term.h */
    struct peer_origin (*origin)(const struct core *c, int32_t node); /* may be NULL */
};

/* The identity that an incompatible node sent in its hello. Valid only during the callback. */
struct peer_refusal {
    int32_t node;
    bool
        knows_later_state; /* the other node has seen a later state of this directory; the following fields are not set */
    struct bytes cluster_id;
    uint32_t quorum_term;
    const struct env_endpoint *
        dialled; /* the address dialed; NULL for an inbound connection, or if another node was expected there */
};
/* Sets the callback that is told about incompatible hellos on this core. Call after peers_join(). The callback must not call any
 * function of this header. */
void peers_on_refusal(struct core *c,
                      void (*refused)(struct core *c, const struct peer_refusal *r));

/* Enables messaging, or changes this node's identity, which reopens all connections. Call on every core. Returns ERR_USAGE if the
 * cluster id is too long or not printable, or ERR_NOMEM. */
enum err peers_join(struct core *c, const struct peer_cluster *cluster);

/* Call on every core when the cluster has reached this feature level. Nodes that do not support the level are disconnected, and are
 * refused from now on. */
void peers_require_level(struct core *c, uint32_t level);

/* Returns the current identity, or false before peers_join(). The cluster id is valid until the next peers_join(). */
bool peers_cluster(const struct core *c, struct peer_cluster *out);

/* Sets a node's address (its inter-broker listener), and keeps a connection to it. When the metadata changes, each core calls this for
 * the nodes that it needs. A negative id stands for an address whose node id is unknown, which only peers_call() can use.
 * Returns ERR_LIMIT if the core already knows PEER_NODE_COUNT_MAX nodes, ERR_UNSUPPORTED before peers_join(), or ERR_NOMEM. */
enum err peers_know(struct core *c, int32_t node, const struct env_endpoint *at);
/* Sets a known node's second address, used for all messages that may contain records. The metadata log and liveness use the first.
 * NULL removes it. Errors are as for peers_know(). */
enum err peers_know_data(struct core *c, int32_t node, const struct env_endpoint *at);
/* Removes a node. Its queued messages are dropped and its calls fail with ERR_CLOSED. The `changed` callbacks are not called. */
void peers_forget(struct core *c, int32_t node);
/* True if the node's address was set with peers_know(). */
bool peers_knows(const struct core *c, int32_t node);
/* The address that was set for a known node. Valid until the next call of peers_know() or peers_forget(). */
const struct env_endpoint *peers_address(const struct core *c, int32_t node);
/* Fills `out` with all ids that were passed to peers_know(), and returns their number. */
uint32_t peers_known(const struct core *c, int32_t out[PEER_NODE_COUNT_MAX]);
/* True if the node is alive. Another node counts as alive from its first heartbeat echo on. This node itself is always alive. */
bool peers_is_alive(const struct core *c, int32_t node);
/* The last time (core->now_us) at which this core saw a node die, or 0. */
uint64_t peers_lost_us(const struct core *c);

/* How many descriptors all cores need for the nodes that core 0 knows, and for one more that may join. */
size_t peers_descriptors(const struct core *zero);

/* ---- messages ---- */

/* Copies the message into the channel's queue, which is sent at the end of the event loop
 * iteration. A message to this node itself is delivered asynchronously. On error the message is
 * dropped. Returns ERR_LIMIT if the channel is full or the message too large, ERR_NOT_FOUND if the
 * node's address is unknown, ERR_CLOSED if the node is unreachable, or ERR_NOMEM. */
enum err peers_send(struct core *c, enum peer_channel channel, const struct peer_message *m);

/* How much a core may send to a node. */
struct peer_capacity {
    size_t window_bytes; /* records that may be in flight */
    bool is_congested;   /* a send queue is long: records must wait, or they delay heartbeats */
};
/* Fills `out` with how much this core may send to the node. Returns false if the node is not alive. */
bool peers_capacity(const struct core *c, int32_t node, struct peer_capacity *out);
/* Call in each event loop iteration while records are in flight to the node. The window then grows as far as the node has memory for.
 * `has_more` is true if further records wait for room in the window. Returns true if it has queued a request for more. */
bool peers_window_used(struct core *c, int32_t node, size_t in_flight_bytes, bool has_more);

struct peer_request;

/* The handler for one kind of message: a row of the table in broker/node_modules.c. Each callback may be NULL. */
struct peer_handler {
    enum peer_kind kind;
    /* Receives a one-way message, which is valid only during the call. */
    void (*take)(struct core *on, const struct peer_message *m);
    /* Receives a request. The handler must call peers_respond(on, q, ...), now or later. */
    void (*asked)(struct core *on, const struct peer_message *m, struct peer_request *q);
    /* A node's liveness has changed. Called on each core that knows the node, never from inside a function of this header. */
    void (*changed)(struct core *on, int32_t node, bool alive);
};

/* ---- requests and responses ---- */

/* A pending call, embedded in the caller's struct. */
struct peer_call {
    /* Called once, never inside peers_call(). `e` is one of:
     *   OK                        `response` is valid, but only during the callback
     *   ERR_NOT_FOUND, ERR_NOMEM  the request was not sent
     *   ERR_LIMIT                 the request was not sent, or the other node could not send the response
     *   ERR_UNSUPPORTED           the other node has no handler for this kind of request
     *   ERR_CLOSED, ERR_AGAIN     the connection was lost or the call timed out; the request may or may not have been executed */
    void (*done)(struct core *on, struct peer_call *call, enum err e, struct bytes response);
    /* Private to peer_call.c. */
    struct list_link link;
    struct timer timer;
    struct core *core;
    uint64_t id;
    int32_t node;
    bool by_data; /* sent to the address from peers_know_data() */
    enum err failed;
};

/* Copies the request and sends it to the core that owns its partition on the target node. The caller has set call->done. */
void peers_call(struct core *c, struct peer_call *call, const struct peer_message *request,
                uint64_t timeout_us);
/* Cancels a call, so that done() is not called. Does nothing if the call has completed or the node is shutting down. */
void peers_call_cancel(struct core *c, struct peer_call *call);

/* Sends the response and frees `q`. Call once, on the core that received the request. */
void peers_respond(struct core *on, struct peer_request *q, struct bytes bytes);

/* ---- core lifecycle hooks, for broker/node_modules.c ---- */

void peers_turn(struct core *c);
bool peers_turn_end(struct core *c);
void peers_close(struct core *c);
void peers_free(struct core *c);
/* Takes over a client connection if it starts with PEER_MAGIC. Returns false if it was not taken. */
bool peers_adopt(struct core *c, const struct core_handoff *s);
