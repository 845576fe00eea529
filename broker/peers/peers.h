/* broker/peers/peers.h: bytes between the nodes of a cluster.
 *
 * A node that has no others never calls peers_join() and pays nothing: no memory, no timer, no socket.
 *
 *     peers_join(c, &cluster);                 on every core
 *     peers_know(c, 2, &(struct env_endpoint){"10.0.0.2", 9092});
 *     ... peers_send(c, PEER_CONTROL, &(struct peer_message){.node = 2, .kind = PEER_RAFT, ...});
 *
 * CHANNELS     Each core dials the nodes it knows and sends on connections of its own: one for what is small and urgent,
 *           and one, made when it is first needed, for what is large. A channel overtakes the other.
 * PROMISED  What arrives was sent, unchanged, at most once, and in order within a channel as long as its connection
 *           lasts. Nothing else: messages are lost when the connection breaks or the channel is full. Raft sends again.
 * ALIVE     A core sends beats to every node it knows. They are answered only after every core there that may have a
 *           partition in common with this one has had a turn; so a node with a hung core is not alive for those that
 *           need that core.
 * BUILDS    While a cluster is updated node by node, two builds talk (tests/clients/upgrade_test.py). So:
 *           - A message of a kind that a node does not know is dropped, and a question ends with ERR_UNSUPPORTED: the node that
 *             says something new must get along without either.
 *           - New fields stand behind those there are. A reader leaves what follows its last field alone, and takes a field that
 *             is not there for one that says nothing new. What cannot grow, as a row of fixed size, gets a new kind.
 *           - What an older node would misunderstand is said only when all nodes know it: image_allows() in
 *             broker/image/image.h. From then on peers_require_level() keeps older nodes out.
 *           - PEER_VERSION rises with the frame alone, and the version before it is spoken as well.
 * OWNER     The core. All functions are for the core's own turn.
 */
#pragma once

#include "base/bytes.h"
#include "base/env.h"
#include "base/timer_wheel.h"
#include "base/uuid.h"

struct core;
struct core_handoff; /* broker/core/part.h */

enum peer_channel { PEER_CONTROL, PEER_BULK, PEER_CHANNELS };

/* Which module a message is for. A number keeps its meaning for ever: nodes of several versions talk to each other. */
enum peer_kind {
    PEER_RAFT = 1,
    PEER_LEADERS = 2,
    PEER_CONTROLLER = 3,
    PEER_FORMATION = 4,
    PEER_REPAIR = 5,
    PEER_SNAPSHOT = 6,
    PEER_REST = 7, /* no number twice: a taker is found by it */
    PEER_MARKER = 8,
    PEER_TRANSACTION = 9,
    PEER_PRODUCE = 10,
    PEER_FAREWELL = 11,
    PEER_DISK_FULL = 16,
    PEER_REBUILD = 17,
    PEER_REPLICA_STATE = 24,
    PEER_LEADERSHIP = 20,
    PEER_QUEUE_STATE = 30,
    PEER_CALL = 25,
    PEER_STATS = 26,
    PEER_KIND_MAX = 63
};

enum {
    PEER_NODE_COUNT_MAX = 128,              /* that a core knows */
    PEER_CONTROL_MESSAGE_BYTES_MAX = 60000, /* head and body of one message on PEER_CONTROL */
    PEER_CALL_COUNT_MAX = 1024,             /* questions of a core without an answer */
    PEER_SOCKETS = 32, /* that a core is given: two channels both ways, to and from eight nodes */

    /* For peers_know(): an address at which this node does not name its cluster. A node of any cluster answers requests there. */
    PEER_WITHOUT_CLUSTER = -1000,

    PEER_BEAT_US = 100 * 1000,
    /* So many without an answer: the node is not alive any more. Its partitions have other leaders within a second then, and
     * TCP has had time to send a lost packet twice more (after 200 and 600 ms). */
    PEER_SILENT_BEATS = 7,
    /* After so long with both nodes and the network between them in order, each is alive for the other. */
    PEER_HEAL_US = 5 * 1000 * 1000,
};

struct peer_message {
    int32_t node;        /* to; when it arrives: from */
    enum peer_kind kind; /* who takes it there */
    struct uuid
        group; /* it arrives on the core that owns this partition there; a zero uuid: core 0 */
    int32_t partition;
    struct bytes head;        /* fields, encoded by the sender */
    const struct bytes *body; /* payload that follows them, in pieces */
    int body_count;           /* when it arrives: 1, or 0 */
};

/* ---- who belongs together ---- */

/* What two nodes that meet tell each other. */
struct peer_cluster {
    struct bytes
        cluster_id; /* empty: not in a cluster yet. Such a node can only ask (peers_call) */
    struct uuid directory_id;
    uint64_t incarnation;     /* of the process: a random number, the same on all cores */
    uint32_t feature_level;   /* what this build can do ... */
    uint32_t features_in_use; /* ... and what a node must be able to do to come in */
    uint32_t quorum_term;     /* quorum_term.h; nodes with different ones refuse each other */
};

/* A node that does not fit this one, as it has introduced itself. Valid during the call. */
struct peer_refusal {
    int32_t node;
    struct bytes cluster_id;
    uint32_t quorum_term;
    const struct env_endpoint *
        dialled; /* where this core expected that node; NULL: it dialled us, or another was expected */
};
/* `refused` is called for each such greeting on this core, after peers_join(). It must not call functions of this header. */
void peers_on_refusal(struct core *c,
                      void (*refused)(struct core *c, const struct peer_refusal *r));

/* From now on this core has peers, or another cluster than before: then all connections are made anew. On every core.
 * ERR_NOMEM; ERR_USAGE: the cluster id is too long, or has characters that cannot be printed. */
enum err peers_join(struct core *c, const struct peer_cluster *cluster);

/* The cluster has reached this feature level. Nodes that do not support it are disconnected, and refused from now on. On every core. */
void peers_require_level(struct core *c, uint32_t level);

/* What was said last; false: nothing yet. The text lives until the next time. */
bool peers_cluster(const struct core *c, struct peer_cluster *out);

/* Where a node is reached (its inter-broker listener). Each core says it when metadata change, for the nodes that it has
 * something for: it will keep a connection to each. A negative number is an address of which the node is not known yet:
 * it can only be asked. ERR_NOMEM; ERR_LIMIT: PEER_NODE_COUNT_MAX; ERR_UNSUPPORTED: peers_join() was not called. */
enum err peers_know(struct core *c, int32_t node, const struct env_endpoint *at);
/* A second address of a node that is known, for everything that may hold records. The metadata log and liveness stay with the
 * first. NULL removes it. Errors as above. */
enum err peers_know_data(struct core *c, int32_t node, const struct env_endpoint *at);
/* What waits for it is lost, calls end with ERR_CLOSED. Its `changed` is not called. */
void peers_forget(struct core *c, int32_t node);
/* Has peers_know() said where it is? */
bool peers_knows(const struct core *c, int32_t node);
/* All nodes and addresses that peers_know() has named; how many. */
uint32_t peers_known(const struct core *c, int32_t out[PEER_NODE_COUNT_MAX]);
/* This node itself always is. False until the first beat is answered. */
bool peers_is_alive(const struct core *c, int32_t node);
/* The core's time at which one of its nodes last ceased to be alive; 0: none has. */
uint64_t peers_lost_us(const struct core *c);

/* ---- messages ---- */

/* Copies it into the channel's open frame, which is sent at the end of the turn. A message to this node itself is delivered
 * too, never inside this call. ERR_LIMIT: the channel is full, or the message too large for it; ERR_NOT_FOUND: the node's
 * address is not known; ERR_CLOSED: it cannot be reached now; ERR_NOMEM. In each case the message is lost. */
enum err peers_send(struct core *c, enum peer_channel channel, const struct peer_message *m);

struct peer_request;

/* What happens with messages of a kind: a row of the table in broker/node_life.c. NULL: nothing. */
struct peer_handler {
    enum peer_kind kind;
    /* The message and its bytes are there during the call only. */
    void (*take)(struct core *on, const struct peer_message *m);
    /* Somebody waits for peers_answer(on, q, ...), now or later. */
    void (*asked)(struct core *on, const struct peer_message *m, struct peer_request *q);
    /* On each core that knows the node, never inside a call of this header. */
    void (*changed)(struct core *on, int32_t node, bool alive);
};

/* ---- questions ---- */

/* Part of what waits for the answer. */
struct peer_call {
    /* Once, never inside peers_call(). OK: the answer, there during the call only. ERR_NOT_FOUND, ERR_LIMIT, ERR_NOMEM:
     * it was not asked. ERR_UNSUPPORTED: that node has no taker for it. ERR_CLOSED: the connection broke, ERR_AGAIN: no
     * answer in time; it may have been done or not. */
    void (*done)(struct core *on, struct peer_call *call, enum err e, struct bytes answer);
    /* peer_call.c's own from here on. */
    struct list_link link;
    struct timer timer;
    struct core *core;
    uint64_t id;
    int32_t node;
    bool by_data; /* on the connection for records */
    enum err failed;
};

/* Asks the core of the node that owns question->group and partition. call->done is set; the question is copied. */
void peers_call(struct core *c, struct peer_call *call, const struct peer_message *question,
                uint64_t timeout_us);
/* Its done() is not called any more. Nothing happens when it has been, or when the node is being taken apart. */
void peers_call_cancel(struct core *c, struct peer_call *call);

/* On the core that was asked, once. `q` is gone afterwards. */
void peers_answer(struct core *on, struct peer_request *q, struct bytes bytes);

/* ---- parts of a core's life: broker/node_life.c ---- */

void peers_turn(struct core *c);
bool peers_turn_end(struct core *c);
void peers_let_go(struct core *c);
void peers_free(struct core *c);
/* A client that begins as a node does. */
bool peers_adopt(struct core *c, const struct core_handoff *s);
