/* broker/peers/peers_internal.h: what a core knows of other nodes; for the files of this folder.
 *
 *     peers.c        who is known, what is sent, parts of a turn
 *     peer_dial.c    connections that this core makes: one per node and channel
 *     peer_name.c    where a host name leads
 *     peer_accept.c    connections that other nodes make: their way from the listener to a core
 *     peer_offer.c   connections that this node makes on behalf of another; peer_catch_up.c: for want of metadata
 *     peer_arrive.c  messages to the cores they are for
 *     peer_call.c    questions and answers
 *     peer_link.c    one connection; peer_output.c, peer_frame.c, peer_hello.c: its bytes
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/core/node.h"
#include "broker/peers/peer_link.h"
#include "broker/peers/peers.h"

enum {
    PEER_SCRATCH_BYTES = 64 << 10, /* one read of small frames; per core */
    PEER_CONTROL_FRAME_BYTES_MAX = 64 << 10,
    PEER_CONTROL_SHEET_BYTES = 8 << 10, /* of an ordinary frame */
    PEER_GREETING_BEATS = 10,           /* until a new connection is open */
    PEER_SECURING_BEATS = 100,          /* for TLS and SASL before that */
    PEER_BULK_SILENT_BEATS = 100,       /* a disk may be slow */
    PEER_INBOUND_SILENT_BEATS = 50,     /* for the one that was dialled */
    PEER_BULK_IDLE_BEATS = 600, /* nothing was sent: the connection for large messages is closed */
    PEER_WAIT_BEATS_MAX = 10,   /* between attempts to reach a node */
    PEER_INBOUND_COUNT_MAX = 4096, /* connections of other nodes */
    PEER_TALE_BYTES = 200,
    PEER_TALE_US = 60 * 1000 * 1000,
};

/* What the log was last told of something that happens again and again. */
struct peer_tale {
    char why[PEER_TALE_BYTES];
    uint64_t told_us;
};

/* A connection that we make, and when to make it. */
struct peer_line {
    struct peer_link link;
    struct peer_node *node;
    bool wanted;
    bool is_offered; /* the other node has opened the connection: peer_offer.c */
    int wait;        /* ticks until the next attempt */
    int failures;    /* attempts since it was last open */
    int idle;        /* ticks without a message */
    struct peer_tale tale;
};

/* peer_name.c */
struct peer_naming {
    struct core_job job;
    bool busy; /* the rest is the job's */
    struct env *env;
    char host[ENV_HOST_BYTES];
    struct env_address found;
    enum err err;
    char why[PEER_TALE_BYTES];
};

struct peer_node {
    struct list_link link; /* peers->nodes or ->gone */
    struct peers *peers;
    int32_t id;
    struct env_endpoint at;
    struct peer_line lines[PEER_CHANNELS];
    struct peer_node
        *data; /* the same node at its address for records: peers_know_data(); or NULL */
    bool is_data;
    uint16_t offer_cores;   /* of a node that this one makes offers to; else 0 */
    bool takes_catch_up;    /* by its last greeting; only on core 0 */
    int refusals;           /* failed attempts of the connection for control */
    bool alive, alive_told; /* to the takers */
    struct peer_naming naming;
    struct env_address resolved; /* the last address of its host name; "": none yet */
    struct peer_tale lookup_tale;
    struct env_address dialled; /* by the connection for control */
};

/* A connection that another node made. It is made by the core that a client would have come to; core 0 decides whether
 * it comes in; then it belongs to one core until it ends, and goes home the same way. */
struct peer_inbound {
    struct peer_link link;
    struct list_link made_link; /* home's peers->guests_made */
    struct list_link in_link;   /* core 0's peers->guests_in */
    struct list_link here_link; /* its core's peers->guests or ->guests_going */
    struct message message;     /* takes it from core to core */
    int to;
    int home;
    uint64_t id;
    int32_t node;
    uint16_t core, core_count; /* of the other node: the core that dialled */
    enum peer_channel channel;
    int64_t metadata_version; /* of its greeting */
    bool catches_up;          /* it is an offer of peer_catch_up.h, made or received */
    uint64_t incarnation;
    struct uuid directory_id;
    bool joining;        /* is in no cluster: may only ask */
    bool by_address;     /* it does not know yet which node it has reached */
    struct message beat; /* goes round the cores before a beat is answered */
    int beat_at;
    bool beating, leaving;
    uint8_t flags;            /* of its greeting */
    struct peer_offer *offer; /* that it came from, on its home core; or NULL */
    uint64_t admitted_us;     /* core->image_us when its right to be a node was last checked */
    struct caller caller;
    uint8_t principal[];
};

struct peers {
    struct core *core;
    struct peer_hello hello; /* what this node says; wanted, channel and core differ */
    char cluster_id[PEER_CLUSTER_ID_BYTES_MAX];
    void (*refused)(struct core *c, const struct peer_refusal *r);
    struct list nodes, gone;
    struct list offers;
    struct timer tick;
    uint64_t lost_us;        /* when a node last ceased to be alive; 0: never */
    size_t frame_bytes_max;  /* content, on PEER_BULK */
    size_t bulk_bytes_max;   /* that wait for one node */
    struct list dirty;       /* links with something to send */
    struct list buffered;    /* links with input that the poller will not report */
    struct peer_output self; /* messages to this node */
    struct env_pool *names;  /* NULL until a name is looked up */
    uint8_t *scratch;        /* NULL until the first read */
    size_t load_bytes, load_bytes_max;
    struct list resting; /* links that are not read before load_bytes sinks */
    struct list loads;   /* that other cores look at */
    struct list guests_made, guests_in, guests;
    struct list guests_going; /* to another core at the end of the turn */
    uint64_t guest_id;        /* core 0: the last one given */
    struct peer_tale tale;    /* of guests that were refused */
    struct list calls;        /* without an answer, in order of their ids */
    uint64_t call_id;
    struct list questions; /* for which an answer is owed here */
};

/* peers.c */
struct peer_node *peers_find(const struct peers *p, int32_t node);
/* The node, or its twin for records, that this message goes to. NULL: it is not known. */
struct peer_node *peers_route(const struct peers *p, const struct peer_message *m);
/* This node's greeting as of now. */
struct peer_hello peers_hello(const struct peers *p);
/* The timer of beats runs while there is somebody to hear them. */
void peers_wake(struct peers *p);
/* Tells peers->refused; `dialled` as in struct peer_refusal. */
void peers_tell_refusal(const struct peers *p, const struct peer_hello *theirs,
                        const struct env_endpoint *dialled);
/* Is this news? Then the caller writes a line of the log. */
bool peer_tale_news(struct peer_tale *t, uint64_t now_us, const char *why);

/* peer_dial.c */
void peer_node_init(struct peers *p, struct peer_node *n, int32_t id,
                    const struct env_endpoint *at);
/* Connects now, unless the last attempt has just failed: ERR_CLOSED. */
enum err peer_line_want(struct peer_line *line);
void peer_node_tick(struct peer_node *n);
void peer_node_end(struct peer_node *n, const char *why);
/* The node has dialled us, so it can be reached. */
void peer_node_seen(struct peer_node *n);

/* Continues on a connection that the other node has offered, in place of any that the line has. */
void peer_line_take_offer(struct peer_line *line, const struct transport *t);

/* Its name has been looked up. */
void peer_node_named(struct peer_node *n);

/* peer_name.c */
bool peer_is_name(const char *host);
/* Then peer_node_named(). ERR_NOMEM. */
enum err peer_name_look_up(struct peer_node *n);
/* B. Waits for those that are being looked up. */
void peer_names_free(struct peers *p);

/* peer_offer.c */
void peer_offers_make(const struct peer_node *n);
void peer_offers_tick(struct peers *p);
/* The node that it was made to. */
int32_t peer_offer_node(const struct peer_offer *o);
/* The incoming connection that it had become has ended. */
void peer_offer_returned(struct peer_offer *o);
void peer_offers_let_go(struct peers *p);
void peer_offers_free(struct peers *p);
/* Will that node open the connections that this one needs? */
bool peer_awaits_offer(const struct peer_node *n);

/* peer_accept.c */
/* Takes over the transport and awaits a greeting. NULL: out of memory. */
struct peer_inbound *peer_inbound_new(struct core *c, const struct transport *t,
                                      const struct caller *caller);
void peer_inbound_tick(struct peer_inbound *g);
void peer_guests_send(struct peers *p);
void peer_guests_let_go(struct peers *p);
void peer_guests_free(struct peers *p);
struct peer_inbound *peer_inbound_find(const struct peers *p, uint64_t id);

/* peer_arrive.c. Gives the items to their cores. `load`: as peer_link_user.messages. False: malformed. */
bool peer_arrive(struct core *c, const struct peer_arrival *a, struct peer_load *load);
void peer_loads_free(struct peers *p);

/* peer_call.c */

/* Where an answer goes. */
struct peer_asked {
    int home;
    uint64_t guest, call;
    const struct peer_handler *taker; /* NULL: none */
};
void peer_request_arrived(struct core *on, const struct peer_asked *asked,
                          const struct peer_message *m);
/* Answers came from that node. False: malformed. */
bool peer_answers(struct peers *p, int32_t node, struct bytes items);
/* Calls of this node end with ERR_CLOSED. */
void peer_calls_fail(const struct peer_node *n);
void peer_calls_let_go(struct peers *p);
void peer_calls_free(struct peers *p);
