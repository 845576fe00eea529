/* broker/replica/raft_group_internal.h: what the files of a group know of each other. */
#pragma once

#include "broker/replica/raft_group.h"
#include "broker/replica/raft_group_corruption.h"
#include "broker/replica/raft_group_full_disk.h"
#include "broker/replica/raft_group_rebuild.h"
#include "broker/replica/raft_wire.h"
#include "broker/replica/replica.h"
#include "broker/replica/replica_takeover.h"
#include "storage/plog_raft.h"

enum {
    RAFT_GROUP_TICKETS =
        8, /* writes whose durability is awaited one by one; later ones share the last */
    RAFT_GROUP_OUTBOX_MAX = 64, /* messages that wait for the disk; past them the oldest is lost */
    RAFT_GROUP_CONFIGURATIONS = 4, /* in one append */
    RAFT_GROUP_APPEND_BYTES = 1 << 20,
    RAFT_GROUP_SNAPSHOT_BYTES_MAX = 64 << 20,
};

/* What the core calls `ticket` is durable when the log reaches `index` and the store has `written`. */
struct raft_group_ticket {
    uint64_t ticket, index, written;
};

/* A message that must not leave before `ticket` is durable. */
struct raft_group_letter {
    struct list_link link;
    uint64_t ticket;
    int32_t node;
    size_t len;
    uint8_t head[];
};

/* Entries read for a follower. */
struct raft_group_read {
    struct plog_read read;
    struct raft_group *group; /* NULL: gone meanwhile */
    struct list_link link;    /* in asked, or in reading */
    uint64_t to, after;
    uint32_t bytes_max; /* 0: a snapshot is wanted */
    bool open;          /* begun, and not released */
    bool is_throttled;  /* for a new replica that is slowed down */
    struct core *on;
    struct replica_throttle throttle;
    struct list_link throttled_link; /* core->raft_groups_throttled, until it may be read */
};

/* raft_group_clock.c */
struct raft_group_clock {
    uint64_t us, real_us; /* what it showed, and the core's time then */
    uint8_t slowdown;     /* 1: real time */
    uint8_t announced;    /* the leader's slowdown; 0: none */
    bool runs;
};

struct raft_group {
    struct raft_group_config config;
    struct core *core;
    struct plog *log;
    struct map_link link; /* core->groups */
    struct list_link gone_link;
    struct raft *raft; /* NULL: waits for its log */
    struct timer
        timer;      /* of the core's deadline; while there is no raft: of the next try to begin */
    uint32_t lives; /* how often it has begun in this process */
    uint64_t log_failure_us; /* a failed start is not logged again before then */
    struct raft_group_clock clock;

    struct raft_configuration
        *first;           /* of a new group; NULL: the disk knows, or a leader will tell */
    bool first_given;     /* to the log, which loses it when the write fails */
    uint64_t cut_at;      /* 0, or the log could not be cut there at once */
    uint64_t note_ticket; /* with which what a start rests on is durable */
    uint64_t vote;
    uint32_t term;
    uint64_t leader, commit, start_index;
    /* For a user that must not forget it: the newest commit index that is noted, and the one on its way. */
    uint64_t noted_commit, noting_commit, noting_ticket;
    uint64_t serve_from; /* it may answer when that much is noted */
    bool serving;
    bool tell_start; /* the log may have lost its beginning when it was alone: nobody knows yet */
    /* Of a new partition's first replica: when it asks for the lead again, and how long it waits then; 0: not any more. */
    uint64_t ask_at_ms;
    uint32_t ask_pause_ms;

    /* broker/replica/raft_group_change.c */
    struct raft_configuration *wish; /* what the members are to be; NULL: what they are */
    uint64_t hand_to;                /* the replica that is to lead instead; 0: none */
    uint64_t hand_missed;            /* one that did not take the lead when it was to */
    bool hand_to_any;
    uint64_t hand_until_ms;
    bool changing;

    /* broker/replica/replica_takeover.c */
    struct replica_orders orders;
    void *watcher_context;
    struct raft_group_stall {
        bool is_on;
        uint64_t since_us, commit;
    } stall;

    /* The step that is under way. */
    bool stepping, broken;
    struct bytes body; /* of the message received: entries, or a snapshot's producers */
    uint64_t body_prev;
    int64_t body_delta, body_append_ms;
    struct buf made_state; /* of the snapshot that is being given */
    struct list asked;     /* struct raft_group_read: what followers need */
    bool apply;            /* RAFT_IN_APPLIED is owed */
    bool note_due;         /* what was noted last may be lost: again, before the next beginning */
    bool fatal;
    bool forgot;         /* its term and vote, or a segment; the others are a majority without it */
    bool wants_new_name; /* ... and they have a leader */
    bool damaged;        /* its disk has lost some of its log: no vote before it has caught up */
    struct list reading; /* struct raft_group_read: on their way */
    struct raft_group_read *fetched; /* given with RAFT_IN_FETCHED */
    struct raft_group_read hot;      /* what the core was shown last */

    uint64_t ticket; /* newest given */
    struct raft_group_ticket tickets[RAFT_GROUP_TICKETS];
    int ticket_count;
    struct list outbox; /* struct raft_group_letter, in order */
    /* While nothing happens (group_quiesce.c). */
    bool resting;
    uint64_t rest_index, idle_from_ms; /* a leader's: the end of its log, and since when */
    uint32_t rest_said;                /* peers that rest, as raft_peer_get() counts them */
    uint64_t left_leader;              /* the leader when this replica last stopped; 0: none */
    /* Bytes that this disk has lost (group_repair.c). */
    struct raft_group_rebuild rebuild;
    struct peer_call repair_call;
    struct timer repair_timer;
    uint32_t repair_asked; /* members, in the configuration's order */
    bool repairing;        /* one is being asked */
    struct list giving;    /* struct giving: what others have lost, and is being read here */
    uint32_t choked;       /* bits of nodes to which entries were lost for lack of room */
    uint64_t heavy_ms;     /* until then appends go by the channel of large messages */
    bool awaits_copies;    /* raft_group_copied_end() was below the committed end */

    /* struct replica_confirmation: for Raft to answer; answered, to be told */
    struct list confirming, confirmed;
    uint64_t barrier; /* newest number given to one */

    struct raft_group_full_disks *full_disks; /* NULL: no disk of the group was full */
    struct raft_group_corruption *corruption; /* NULL: no member was corrupt */

    struct message notification; /* what the user is to hear */
    bool news_waits, tell_moved, tell_role, freed;
    enum err tell_err;
};

/* group.c */
void raft_group_step(struct raft_group *g, struct raft_in *in);
/* The user is to hear something with the core's next turn. */
void raft_group_tell(struct raft_group *g);
void raft_group_tell_moved(struct raft_group *g, enum err e);
void raft_group_tell_role(struct raft_group *g);
void raft_group_commit_moved(struct raft_group *g);
uint64_t raft_group_committed_index(const struct raft_group *g);
void raft_group_follow_deadline(struct raft_group *g);

/* raft_group_clock.c */
/* The replica's own time. It never runs faster than the core's. */
uint64_t raft_group_now_ms(const struct raft_group *g);
/* Adapts the clock to the core's load. Call it before the Raft core is given the time. */
void raft_group_clock_advance(struct raft_group *g);
/* A replica whose clock runs counts as awake. */
void raft_group_clock_start(struct raft_group *g);
void raft_group_clock_stop(struct raft_group *g);
/* In a leader's step: returns the slowdown for an append, and uses it from now on. */
uint8_t raft_group_clock_announce(struct raft_group *g);
/* The delay of a timer for this time of the replica. The timer may fire early. */
uint64_t raft_group_clock_wait_us(const struct raft_group *g, uint64_t due_ms);

/* raft_group_in_sync.c */
/* Has this follower had the leader's whole log within the last two seconds? */
bool raft_group_peer_keeps_up(const struct raft_group *g, const struct raft_peer_view *p);

/* group_change.c */
/* After each step: what is wished for and can go on now. */
void raft_group_change_go_on(struct raft_group *g);
void raft_group_change_ended(struct raft_group *g, enum raft_reason reason);
void raft_group_transfer_leadership_ended(struct raft_group *g, enum raft_reason reason);
/* It leads no more. */
void raft_group_change_forget(struct raft_group *g);

/* replica_takeover.c */
/* Outside a step. True: the core has begun a takeover. */
bool raft_group_orders_apply(struct raft_group *g);
/* Was the sender replaced by a forced recovery? */
bool raft_group_is_fenced_off(const struct raft_group *g, uint64_t sender);
/* True: it leads one of two replicas, and must fall silent because its disk holds up every commit. */
bool raft_group_disk_hangs(struct raft_group *g);
/* Tells the watcher if the group is stalled. */
void raft_group_stall_look(struct raft_group *g);

/* group_confirm.c */
void raft_group_confirmed(struct raft_group *g, uint64_t ticket, bool leads);
void raft_group_confirmed_tell(struct raft_group *g);

/* group_begin.c */
/* Now, if its log is ready, or later. */
void raft_group_begin(struct raft_group *g);
/* It would lead; if no other answers, again after a while. */
void raft_group_ask_to_lead(struct raft_group *g);
void raft_group_begin_later(struct raft_group *g);

/* group_take.c */
uint64_t raft_group_hash(const struct plog_key *key);
/* NULL: this core has no such group. */
struct raft_group *raft_group_of_key(struct core *on, const struct plog_key *key);

/* group_quiesce.c */
/* Something happens: the clock goes on. */
void raft_group_quiesce_end(struct raft_group *g);
/* The same outside a step: also sets the timer. */
void raft_group_quiesce_wake(struct raft_group *g);
/* After a message that changed nothing: it rests again. */
bool raft_group_quiesce_goes_on(struct raft_group *g);
/* A quiesced follower was woken by something that its leader may not have seen. */
void raft_group_quiesce_wake_leader(struct raft_group *g);
/* With each beat of a leader: may all rest? */
void raft_group_quiesce_look(struct raft_group *g);
/* Before it falls silent. */
void raft_group_quiesce_leave(struct raft_group *g);
/* The replica is stopped, and this node has connected. It may have missed raft_group_quiesce_leave(). */
void raft_group_quiesce_repeat_leave(struct raft_group *g, int32_t node);
/* The invariants of quiescing, which hold at the end of every turn. Returns the one that is violated, or NULL. */
const char *raft_group_quiesce_check(const struct raft_group *g);

/* group_repair.c */
void raft_group_repair_stop(struct raft_group *g);

/* group_throttle.c */
/* True: it is read later. */
bool raft_group_throttle_read(struct raft_group *g, struct raft_group_read *r);
/* After a read: settles the difference between the granted bytes and those really read. */
void raft_group_throttle_settle(struct raft_group *g, const struct raft_group_read *r,
                                uint32_t bytes);
/* Is that what a new replica needs next, and is it slowed down? */
bool raft_group_throttle_is_at(const struct raft_group *g, uint64_t after);
/* What was asked for, now. */
void raft_group_read_start(struct raft_group *g, struct raft_group_read *r);

/* group_log.c */
extern const struct raft_log raft_group_log_functions;
/* Shows the entries that were read; READY, GONE or NONE. */
enum raft_read raft_group_span(struct raft_group_read *r, struct raft_span *out);
void raft_group_read_begin(struct raft_group *g, struct raft_group_read *r, uint64_t after,
                           uint32_t bytes_max);
void raft_group_read_end(struct raft_group_read *r);
/* Walks the entries of a body, which begin behind `after`. */
struct raft_group_walk {
    struct bytes rest;
    int64_t delta;
    struct raft_bound at; /* behind the entry found last */
    struct batch entry;
};
enum err raft_group_walk_next(struct raft_group_walk *w);

/* group_out.c */
void raft_group_execute(struct raft_group *g, const struct raft_out *out);
/* Letters whose ticket is durable leave. */
void raft_group_outbox_open(struct raft_group *g, uint64_t ticket);
void raft_group_outbox_drop(struct raft_group *g);
/* Remembers term, vote and the commit index; gives the store's ticket. */
enum err raft_group_save_hard_state(struct raft_group *g, uint64_t *ticket);
enum err raft_group_load_hard_state(struct raft_group *g);
/* The plog_corrupt_offset() that was saved with them; negative: none. */
int64_t raft_group_saved_corrupt_offset(const struct raft_group *g);
