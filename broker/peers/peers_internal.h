/* broker/peers/peers_internal.h: a core's state about other nodes, shared by the files of this folder.
 *
 *     peers.c        known nodes, sending, event loop hooks
 *     peer_dial.c    outbound connections: one per node and channel
 *     peer_monitor.c core 0 watches the other nodes and this node's cores, so that idle cores can sleep
 *     peer_capacity.c  the windows for records
 *     peer_name.c    host name lookups
 *     peer_accept.c  inbound connections, from the listener to their core
 *     peer_offer.c   connections that this node opens on behalf of another; peer_catch_up.c: to get missing metadata
 *     peer_identity.c  refusal of copies and of other installations
 *     peer_arrive.c  delivery of received messages to their cores
 *     peer_call.c    requests and responses
 *     peer_link.c    one connection; peer_output.c, peer_frame.c, peer_hello.c: its output queue and wire format
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/core/node.h"
#include "broker/peers/peer_identity.h"
#include "broker/peers/peer_link.h"
#include "broker/peers/peers.h"

enum {
    PEER_SCRATCH_BYTES = 64 << 10, /* each core's receive buffer for small frames */
    PEER_CONTROL_FRAME_BYTES_MAX = 64 << 10,
    PEER_CONTROL_FRAME_CAPACITY = 8 << 10, /* default capacity of an outgoing control frame */
    PEER_GREETING_BEATS =
        10, /* timeout for connecting and the hello exchange, in heartbeat intervals */
    PEER_SECURING_BEATS = 100, /* timeout for the TLS and SASL handshake */
    PEER_BULK_SILENT_BEATS =
        100, /* silence timeout on the bulk channel; long because a disk may be slow */
    PEER_INBOUND_SILENT_BEATS = 50, /* silence timeout of inbound connections */
    PEER_BULK_IDLE_US =
        60 * 1000 * 1000, /* a bulk connection without messages is closed after this time */
    PEER_PROBE_US = 10 * 1000 * 1000, /* heartbeat interval of an idle connection */
    PEER_DOUBT_BEATS = 2,             /* silence after which core 0 no longer vouches for a node */
    PEER_WAIT_BEATS_MAX = 10,         /* the longest reconnect backoff */
    /* The largest cluster's inbound connections. A node that joins gets them before it knows the cluster's size. */
    PEER_INBOUND_COUNT_MAX = PEER_NODE_COUNT_MAX * CORE_COUNT_MAX * PEER_CHANNELS,
    PEER_REASON_BYTES = 200,
    PEER_LOG_REPEAT_US = 60 * 1000 * 1000,
};

/* Rate-limits a recurring log message: the last reason logged, and when. */
struct peer_log_limit {
    char why[PEER_REASON_BYTES];
    uint64_t logged_us;
};

/* An outbound connection and its reconnect state. */
struct peer_line {
    struct peer_link link;
    struct peer_node *node;
    bool wanted;
    bool is_offered;      /* the other node has opened the connection: peer_offer.c */
    bool began_vouched;   /* the node was known to be alive when the last attempt began */
    int wait;             /* ticks until the next attempt */
    int failures;         /* failed attempts since the connection was last open */
    uint64_t used_us;     /* when the last message was queued */
    uint64_t incarnation; /* random id of the process at the other end */
    uint32_t beat, echo;  /* the numbers of the last heartbeat sent and the last echo received */
    bool needs_beat;      /* the next tick sends a heartbeat, usually because messages were sent */
    struct peer_log_limit log_limit;
};

/* A host name lookup; see peer_name.c. */
struct peer_naming {
    struct core_job job;
    bool busy; /* while set, the fields below belong to the helper thread */
    struct env *env;
    char host[ENV_HOST_BYTES];
    struct env_address found;
    enum err err;
    char why[PEER_REASON_BYTES];
};

/* A second process that was refused for a node; see peer_identity.c. */
struct peer_rival {
    uint64_t incarnation;
    uint64_t echoes; /* heartbeat echoes from the first process since the refusal */
    bool is_new;
};

/* This core's addition to its base window at one node; see peer_capacity.c. */
struct peer_extra {
    uint32_t granted_bytes, wanted_bytes;
    uint64_t wanted_until_us;
    uint32_t next_bytes; /* the highest demand since `wanted_bytes` was set, which replaces it */
    uint64_t next_until_us;
    uint32_t demand_bytes, used_bytes; /* the highest values since the last heartbeat */
};

/* The processes of other nodes that core 0 vouches for; see peer_monitor.c. */
struct peer_vouched {
    size_t count;
    uint64_t incarnations[PEER_NODE_COUNT_MAX];
    int32_t nodes[PEER_NODE_COUNT_MAX];
};

struct peer_node {
    struct list_link link; /* in peers->nodes or peers->gone */
    struct peers *peers;
    int32_t id;
    struct env_endpoint at;
    struct peer_line lines[PEER_CHANNELS];
    struct peer_node *data; /* the same node at its address from peers_know_data(), or NULL */
    bool is_data;
    uint64_t incarnation; /* random id of the process that was last reached */
    struct uuid directory_id;
    struct peer_rival rival;
    uint16_t core_count;  /* from the node's last hello */
    uint16_t offer_cores; /* the node's core count if this node makes offers to it, otherwise 0 */
    bool takes_catch_up;  /* the node's last hello allowed catch-up offers; only on core 0 */
    int refusals;         /* failed attempts to open the control connection */
    bool alive, alive_reported; /* current liveness, and the value last reported to the handlers */
    bool has_stuck_core;        /* as reported in the node's last heartbeat echo */
    struct peer_extra extra;
    struct peer_naming naming;
    /* The last address found for the node's host name; empty before the first lookup. */
    struct env_address resolved;
    struct peer_log_limit lookup_log_limit;
    struct env_address dialled; /* the address that the control connection dialed */
};

/* An inbound connection from another node. It is allocated on the core that accepted the socket, its home core. Core 0 validates the
 * hello, and then one core owns the connection until it closes. It returns to its home core the same way, to be freed. */
struct peer_inbound {
    struct peer_link link;
    struct list_link made_link; /* in the home core's peers->inbound_allocated */
    struct list_link in_link;   /* in core 0's peers->inbound_admitted */
    struct list_link here_link; /* in the owning core's peers->inbound or peers->inbound_moving */
    struct message message;     /* carries the connection from core to core */
    int to;
    int home;
    uint64_t id;
    int32_t node;
    uint16_t core; /* the dialing core's index */
    enum peer_channel channel;
    int64_t metadata_version; /* from the hello */
    bool catches_up;          /* a catch-up offer (peer_catch_up.h), made or received */
    uint64_t incarnation;
    struct uuid directory_id;
    bool joining;        /* the other node is in no cluster yet, and may send only requests */
    bool by_address;     /* the other node dialed an address without knowing this node's id */
    struct message beat; /* carries a heartbeat through the cores before it is echoed */
    uint64_t beat_cores; /* a bit for each core that `beat` must still visit */
    uint64_t
        used_cores; /* a bit for each core whose partitions got messages from this connection */
    struct peer_beat echo; /* the content of the next echo */
    uint64_t heard_us;     /* the last tick that saw input */
    size_t held_bytes;     /* this connection's part of node->peer_granted_bytes */
    bool has_echoed;
    bool beating, leaving;
    bool lacks_identities; /* see peer_identity_is_lacking() */
    uint8_t flags;         /* from the hello */
    /* The offer that the connection came from, owned by the home core; or NULL. */
    struct peer_offer *offer;
    uint64_t admitted_us; /* core->image_us at the last authorization check */
    struct caller caller;
    uint8_t principal[];
};

struct peers {
    struct core *core;
    struct peer_hello hello; /* template for this node's hello; wanted, channel and core vary */
    char cluster_id[PEER_CLUSTER_ID_BYTES_MAX];
    void (*refused)(struct core *c, const struct peer_refusal *r);
    struct peer_origin (*origin)(const struct core *c, int32_t node);
    struct history_sightings sightings;
    bool has_news; /* `sightings` has changed since peers_take_news() */
    struct list nodes, gone;
    struct list offers;
    struct timer tick;
    bool is_ticking;   /* `tick` is due within PEER_BEAT_US; otherwise at probe_us, or never */
    uint64_t probe_us; /* when the idle connections send their next heartbeats */
    uint64_t image_us; /* core->image_us at the last tick */
    struct peer_vouched vouched;
    struct peer_ping *pings; /* core 0: one for each core; NULL until needed */
    int ping_turn;           /* core 0: selects the sleeping cores that a tick pings */
    /* A core of this node has not answered its ping; used only on core 0. */
    bool has_stuck_core;
    size_t inbound_count_max;
    uint64_t lost_us;        /* when a node last died, or 0 if never */
    size_t frame_bytes_max;  /* the largest frame content on PEER_BULK */
    size_t bulk_bytes_max;   /* limit of one node's bulk output queue */
    struct list dirty;       /* links with something to send */
    struct list buffered;    /* links with input that the poller will not report */
    struct peer_output self; /* messages to this node */
    struct env_lane *names;  /* NULL until a name is looked up */
    uint8_t *scratch;        /* NULL until the first read */
    size_t load_bytes, load_bytes_max;
    size_t arriving_bytes; /* the part of load_bytes that is for incomplete bulk frames */
    struct list paused;    /* links that are not read until load_bytes drops */
    struct list loads;     /* received frames that other cores are reading */
    struct list inbound_allocated, inbound_admitted, inbound;
    struct list
        inbound_moving; /* inbound connections to pass to another core at the end of this iteration */
    uint64_t last_inbound_id;        /* core 0: the last id assigned to an inbound connection */
    struct peer_log_limit log_limit; /* rate-limits the logging of closed inbound connections */
    struct list calls;               /* pending calls, in id order */
    uint64_t call_id;
    struct list requests; /* received requests whose response has not been sent yet */
};

static inline struct memory_account *peers_memory(struct core *c)
{
    return &c->memory[MEMORY_REPLICATION];
}

/* peers.c */
struct peer_node *peers_find(const struct peers *p, int32_t node);
/* Returns the message's destination: the node, or its `data` entry for messages with records.
 * Returns NULL if the node is unknown. */
struct peer_node *peers_route(const struct peers *p, const struct peer_message *m);
/* Returns this node's current hello. */
struct peer_hello peers_hello(const struct peers *p);
/* Makes the core tick within PEER_BEAT_US. It keeps ticking while any of the *_tick() functions below returns true. */
void peers_wake(struct peers *p);
/* Calls peers->refused. `dialled` is as in struct peer_refusal. */
void peers_report_refusal(const struct peers *p, const struct peer_hello *theirs,
                          const struct env_endpoint *dialled);
/* True if the caller should log `why`: it differs from the last reason, or PEER_LOG_REPEAT_US have passed. */
bool peer_log_limit_allows(struct peer_log_limit *t, uint64_t now_us, const char *why);

/* peer_monitor.c */
/* Call on core 0 in each tick, after the connections have been handled. */
void peer_monitor_tick(struct peers *p);
/* Call when core 0 may have stopped vouching for a node. Does nothing on other cores. */
void peer_monitor_review(struct peers *p);
/* True if core 0 vouches for this process, or for any process of this node. */
bool peer_is_vouched(const struct peers *p, uint64_t incarnation);
bool peer_node_is_vouched(const struct peers *p, int32_t node);

/* peer_capacity.c */
/* Fills in the request of a heartbeat on the control channel. */
void peer_extra_request(struct peer_node *n, struct peer_beat *b);
/* Decides a heartbeat's request for a larger window, and puts the grant into g->echo. A zeroed
 * request returns all that the connection holds. */
void peer_extra_grant(struct peer_inbound *g, const struct peer_beat *request);

/* peer_dial.c */
void peer_node_init(struct peers *p, struct peer_node *n, int32_t id,
                    const struct env_endpoint *at);
/* Connects now if necessary. Returns ERR_CLOSED during the reconnect backoff. */
enum err peer_line_want(struct peer_line *line);
/* Sends a heartbeat now. The connection must be open. */
void peer_line_beat(struct peer_line *line);
/* True if echoes take so long that only a steady stream of them keeps the connection from timing out. */
bool peer_line_lags(const struct peer_line *line);
bool peer_node_tick(struct peer_node *n, bool is_probe);
void peer_node_end(struct peer_node *n, const char *why);
/* Cancels the reconnect backoff for `n`. Call it when that node has connected to this node, which shows that it is up. */
void peer_node_seen(struct peer_node *n);

/* Makes a connection that the other node has offered the line's connection, and closes the one that the line had. */
void peer_line_take_offer(struct peer_line *line, const struct transport *t);

/* Called when the lookup of the node's host name has finished. */
void peer_node_named(struct peer_node *n);

/* peer_name.c */
bool peer_is_name(const char *host);
/* Starts a lookup of the node's host name, which ends with a call to peer_node_named(). Can fail with ERR_NOMEM. */
enum err peer_name_look_up(struct peer_node *n);
/* Blocks until the running lookups have finished. */
void peer_names_free(struct peers *p);

/* peer_offer.c */
void peer_offers_make(const struct peer_node *n);
bool peer_offers_tick(struct peers *p);
/* The node id that the offer was made to. */
int32_t peer_offer_node(const struct peer_offer *o);
/* Called when the inbound connection that resulted from this offer has closed. */
void peer_offer_returned(struct peer_offer *o);
void peer_offers_close(struct peers *p);
void peer_offers_free(struct peers *p);
/* True if node `n` will offer the connections that this node needs, so that this node need not dial it. */
bool peer_awaits_offer(const struct peer_node *n);

/* peer_accept.c */
/* Takes over the transport and waits for the hello. Returns NULL if out of memory. */
struct peer_inbound *peer_inbound_new(struct core *c, const struct transport *t,
                                      const struct caller *caller);
bool peer_inbound_tick(struct peer_inbound *g);
void peer_inbound_send_moving(struct peers *p);
void peer_inbound_close_all(struct peers *p);
void peer_inbound_free_all(struct peers *p);
struct peer_inbound *peer_inbound_find(const struct peers *p, uint64_t id);

/* peer_arrive.c. Delivers the items to their cores. `load` is as in peer_link_user.messages. Sets a bit in *used_cores for each
 * core that gets a message for a partition. Returns false if the items are malformed. */
bool peer_arrive(struct core *c, const struct peer_arrival *a, struct peer_load *load,
                 uint64_t *used_cores);
void peer_loads_free(struct peers *p);

/* peer_call.c */

/* The origin of a received request, to which the response is sent. */
struct peer_request_origin {
    int home;
    uint64_t inbound_id, call;
    const struct peer_handler *handler; /* NULL if this kind has no handler */
};
void peer_request_arrived(struct core *on, const struct peer_request_origin *asked,
                          const struct peer_message *m);
/* Completes the calls whose responses are in `items`. Returns false if they are malformed. */
bool peer_responses_arrived(struct peers *p, int32_t node, struct bytes items);
/* Fails all pending calls to this node with ERR_CLOSED. */
void peer_calls_fail(const struct peer_node *n);
void peer_calls_close(struct peers *p);
void peer_calls_free(struct peers *p);
