/* broker/clients/connection.h: bytes in, frames out: the clients of one core.
 *
 * BORN     The listener (core 0) makes a struct connection and lends it to a core; when it has ended it goes
 *          home, where it is counted off and freed.
 * MOVES    It may move on to the core that owns its partitions: connection_move.c.
 * LOGIN    TLS and SASL come first where the listener has them: connection_login.c.
 * READING  A burst of small frames is read at once and served in one go; a frame that is not wholly there gets
 *          memory of its own and is received into it. Reading stops while the core's memory budget is
 *          used up, too many requests are being served, or the client does not take its replies.
 * REPLIES  In the order of the requests, whatever the order in which they are done (I17); all that is
 *          ready at the end of a turn goes out in one send.
 * OWNER    The core it was lent to, or has moved to.
 * FAILURE  A connection that breaks the protocol ends, with one log line; the others do not notice.
 */
#pragma once

#include "base/transport.h"
#include "broker/clients/budget.h"
#include "broker/clients/client_list.h"
#include "broker/clients/core_load.h"
#include "broker/clients/exchange.h"
#include "broker/core/core.h"
#include "broker/security/login.h"

/* Bounds of one connection. */
enum {
    CONNECTION_REQUESTS_MAX = 64,          /* being served at once; Kafka clients have 5 or fewer */
    CONNECTION_OUTPUT_BYTES_MAX = 1 << 20, /* replies not taken: then we do not read on ... */
    CONNECTION_OUTPUT_MEMORY_PART = 16, /* ... or when they hold this part of the core's budget */
    CONNECTION_SMALL_BYTES_MAX = 64 << 10,  /* of replies kept in one piece of memory */
    CONNECTION_REQUESTS_PER_VISIT = 32,     /* then others have their turn */
    CONNECTION_BYTES_PER_VISIT = 256 << 10, /* received into one frame */
    CONNECTION_SLICES = 64,                 /* of one send */
    CONNECTION_SENDS_PER_TURN = 4,
    CONNECTION_SCRATCH_BYTES = 64 << 10, /* one read of small frames; per core */
    CONNECTION_LOGIN_MEMORY_PART =
        4, /* of the core's budget, for incomplete frames before authentication */
};

enum {
    CONNECTION_GREETING_US =
        5 * 1000 * 1000, /* for a node to say that it is one, where only those have room */
    CONNECTION_HALF_CLOSED_US =
        5 * 1000 * 1000, /* the client ended its side, answers are under way */
    /* While somebody waits for memory, who holds some must move so much in so long. */
    CONNECTION_STALL_US = 5 * 1000 * 1000,
    CONNECTION_STALL_BYTES = 16 << 10,
    /* Before a node of a cluster ends: connections that had nothing to say for so long end so much earlier than the rest. */
    CONNECTION_IDLE_US = 500 * 1000,
    CONNECTION_PARTING_US = 100 * 1000,
};

struct connection_limits {
    size_t frame_bytes_max; /* socket.request.max.bytes, if there is memory for it */
    size_t budget_bytes;    /* of all requests of the core */
    uint64_t idle_us;       /* connections.max.idle.ms; 0: never */
};

/* connection_move.c's own. */
struct connection_move {
    int first_core;          /* that the listener chose */
    int used_core, requests; /* so many requests in a row used only partitions of this core */
    bool is_due;             /* no further frame is begun */
    int to;
    uint64_t stays_until_us;
    struct client_state state; /* of its last request that had any */
    void *carried;             /* that state, during the move */
};

struct connection {
    struct core_socket socket;
    struct env_address peer, local;
    struct bytes listener;  /* name of the one that took it; lives as long as the node */
    bool to_controller;     /* that listener is one of controllers */
    bool only_node;         /* there is room for another node of the cluster, and for no client */
    struct login login;     /* the listener sets its protocol */
    int home;               /* core that made it */
    uint64_t opened_us;     /* by the clock of the core that serves it */
    uint64_t first_use_us;  /* time of its first request after the login; 0: none yet */
    struct message message; /* lends it, and brings it home */
    /* Runs at home when the connection has ended and the socket is closed. */
    void (*ended)(struct core *home, struct connection *c);

    /* From here on: broker/connection*.c only. */
    struct core *core; /* NULL: on its way to one */
    struct connection_move move;
    struct client_identity identity;
    struct list_link link;        /* connections->open or ->ended */
    struct list_link dirty_link;  /* something to send */
    struct list_link resume_link; /* something to go on with */
    struct list_link held_link;   /* connections->held */
    uint32_t interest;            /* as last given to env_watch() */
    bool open, input_ended, blocked;
    struct transport transport;
    struct handshake *handshake; /* while TLS is negotiated */
    bool has_socket;             /* not while a handshake has it, or after module.h: adopt */
    size_t unsent_charged;       /* for encrypted bytes that wait in the transport */
    bool is_authenticated;       /* it has completed its first login, or needs none */
    bool has_served;             /* a request after that */
    bool serves_alone;           /* nothing is read until all requests are answered */
    bool serves_token;           /* the request is a bare SASL token */
    bool delays_failure;
    bool was_answered_early;  /* its last request, for lack of memory */
    struct timer pause_timer; /* pending: not read */
    uint64_t paused_until_us;
    const char *why;   /* it ended */
    uint8_t prefix[4]; /* of the next frame's size */
    size_t prefix_len;
    struct connection_frame {
        uint8_t *at; /* NULL: none under way */
        size_t size, have, charged;
        bool before_login;
    } frame;
    struct connection_stash { /* received, not looked at yet */
        uint8_t *at;
        size_t from, len, bytes;
    } stash;
    uint32_t receive_threshold;   /* as last given to env_set_receive_threshold() */
    struct timer threshold_timer; /* pending while there is a threshold */
    int visit_requests;
    struct budget_waiter waiter;
    size_t granted;            /* budget it was given and has not used */
    struct list close_watches; /* broker/core/close_watch.h */

    struct list exchanges; /* in order; the first may be running */
    int deferred_count;    /* those of them that have not started (request_order.h) */
    /* Replies in order: small ones copied together, then exchanges that are too large for that. */
    struct connection_small {
        uint8_t *at; /* NULL: none */
        size_t from, len, cap;
    } small;
    struct list output;
    size_t output_bytes, output_memory; /* of both */
    struct timer timer;                 /* silence */
    uint64_t active_us, half_closed_us;
    uint64_t moved, moved_seen; /* bytes in and out */
    uint64_t fetch_queued_us;   /* of its last completed request */
    uint64_t output_due_us;     /* `output` counts as sent quickly until then */
    bool drains_quickly;        /* its last response with records was sent quickly */
};

struct connections {
    struct core *core;
    struct connection_limits limits;
    struct budget budget;
    struct list open, ended, dirty, resume;
    struct list free_exchanges, running;
    size_t exchange_bytes; /* the part of the budget that exchanges hold */
    struct list held; /* connections whose admitted frame waits until exchange_bytes has fallen */
    uint64_t fetch_pressure_until_us; /* shortly after the last early answer */
    struct timer loan_timer;          /* other cores do not report when they free memory */
    size_t login_frame_bytes;         /* of frames with before_login */
    uint8_t *scratch;                 /* NULL until the first read */
    struct timer stall_timer;
    bool stall_is_for_budget; /* a connection waited for the budget while the timer ran */
    uint64_t log_window_us;
    int log_lines;
    uint64_t log_dropped;
    struct core_load load;
    int moves; /* away from this core, in the present window of the load */
    struct timer parting_timer;
    bool parting, stopping;
};

/* ERR_NOMEM. c->connections is set. */
enum err connections_new(struct core *c, const struct connection_limits *limits);
/* Other bounds from now on; what was taken stays taken. */
void connections_memory_set(struct core *c, size_t budget_bytes, size_t frame_bytes_max);
/* Closes every socket and frees every request, also those still being served; their `sent` is called. No core
 * runs any more, and the connections themselves stay the listener's. */
void connections_free(struct core *c);

/* Lends the connection to core `to`. Memory from mem_alloc, cleared; socket, addresses, listener, home and
 * ended are set. On core `from`. */
void connection_lend(struct core *from, int to, struct connection *c);
/* Closes a connection that was on its way to a core when the node stopped. No core runs any more. */
void connection_drop_in_transit(struct connection *c);

/* Parts of a turn. First: goes on with connections that could not be served to the end. */
void connections_go_on(struct core *c);
/* Later: sends what is ready. True: there is more to do at once. */
bool connections_send(struct core *c);

/* Where leaders have gone, clients hear before they lose their last connection: idle ones end first. True: the others may
 * follow. */
bool connections_parted(struct core *c);
/* Reads no more requests; connections end as soon as they have nothing under way. */
void connections_stop(struct core *c);
/* Are all requests answered and all replies sent? */
bool connections_quiet(const struct core *c);

/* ---- between connection*.c and dispatch.c ---- */

/* The exchange has left RUNNING. */
void connection_exchange_done(struct exchange *e);
/* Ends it now; what is not sent is dropped. `why` is a literal, NULL: an ordinary end, no log line. */
void connection_end(struct connection *c, const char *why);
/* No more requests from it; it ends when those before are answered. `rq`: which one is to blame, or NULL. */
void connection_refuse(struct connection *c, const char *why, const struct request *rq);
/* May more requests be taken from it now? */
bool connection_may_read(const struct connection *c);
/* Goes on with it at the end of this turn. */
void connection_resume(struct connection *c);
void connection_dirty(struct connection *c);
/* Tells the poller what it waits for. */
void connection_watch(struct connection *c);
/* For nothing, until the next connection_watch(). */
void connection_unwatch(struct connection *c);
/* Its first login is complete, so the time limit for that ends. */
void connection_logged_in(struct connection *c);
/* Makes it one of this core's. False: the core is stopping, so the connection has ended. */
bool connection_enter(struct core *on, struct connection *c);
/* Takes it out of its core's poller, timers and lists. */
void connection_leave(struct connection *c);
/* connection_move.c */
/* The exchange has left RUNNING. May set move.is_due. */
void connection_move_note(struct connection *c, const struct exchange *e);
/* After a flush, while move.is_due. The connection may belong to another core afterwards. */
void connection_move_if_ready(struct connection *c);
/* At the end of a turn. */
void connections_measure_load(struct core *c);
/* connection_login.c */
void connection_login_open(struct connection *c);
void connection_login_close(struct connection *c);
/* Gives the request its caller and dispatches it, or refuses it. */
void connection_login_serve(struct connection *c, struct exchange *e, struct bytes frame);
/* The exchange has left RUNNING. False: responses are held back until a pause ends. */
bool connection_login_answered(struct connection *c, struct exchange *e);
/* Stops reading for this long. */
void connection_pause(struct connection *c, uint64_t us);
/* NULL if the connection may become that of another node, else why not. `caller` is filled in. */
const char *connection_node_refusal(struct connection *c, struct caller *caller);
/* connection_read.c */
/* A fetch was answered early. For a while, other clients go first when they wait for memory. */
void connections_note_early_answer(struct connections *cs);
/* Lets held connections continue if there is memory again. */
void connections_release_held(struct connections *cs);
void connection_receive(struct connection *c);
void connection_go_on(struct connection *c);
void connection_input_drop(struct connection *c);
/* connection_stall.c */
/* Starts to watch for stalled connections if a request or a fetch waits for memory. */
void connections_watch_stalls(struct connections *cs);
/* connection_write.c */
void connection_flush(struct connection *c);
/* Replies that are first in line become output. */
void connection_advance(struct connection *c);
/* All that was to be sent is dropped. */
void connection_output_drop(struct connection *c);
