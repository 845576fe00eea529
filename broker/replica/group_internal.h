/* broker/replica/group_internal.h: what the files of a group know of each other. */
#pragma once

#include "broker/replica/group.h"
#include "broker/replica/raft_wire.h"
#include "broker/replica/replica.h"
#include "storage/plog_raft.h"

enum {
    GROUP_TICKETS =
        8, /* writes whose durability is awaited one by one; later ones share the last */
    GROUP_OUTBOX_MAX = 64,    /* messages that wait for the disk; past them the oldest is lost */
    GROUP_CONFIGURATIONS = 4, /* in one append */
    GROUP_APPEND_BYTES = 1 << 20,
    GROUP_SNAPSHOT_BYTES_MAX = 64 << 20,
};

/* What the core calls `ticket` is durable when the log reaches `index` and the store has `written`. */
struct group_ticket {
    uint64_t ticket, index, written;
};

/* A message that must not leave before `ticket` is durable. */
struct group_letter {
    struct list_link link;
    uint64_t ticket;
    int32_t node;
    size_t len;
    uint8_t head[];
};

/* Entries read for a follower. */
struct group_read {
    struct plog_read read;
    struct group *group;   /* NULL: gone meanwhile */
    struct list_link link; /* in asked, or in reading */
    uint64_t to, after;
    uint32_t bytes_max; /* 0: a snapshot is wanted */
    bool open;          /* begun, and not released */
    bool is_paced;      /* for a new replica that is slowed down */
    struct core *on;
    struct replica_pace pace;
    struct list_link paced_link; /* core->groups_paced, until it may be read */
};

struct group {
    struct group_config config;
    struct core *core;
    struct plog *log;
    struct map_link link; /* core->groups */
    struct list_link gone_link;
    struct raft *raft; /* NULL: waits for its log */
    struct timer
        timer;      /* of the core's deadline; while there is no raft: of the next try to begin */
    uint32_t lives; /* how often it has begun in this process */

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

    /* broker/replica/group_change.c */
    struct raft_configuration *wish; /* what the members are to be; NULL: what they are */
    uint64_t hand_to;                /* the replica that is to lead instead; 0: none */
    uint64_t hand_missed;            /* one that did not take the lead when it was to */
    bool hand_to_any;
    uint64_t hand_until_ms;
    bool changing;

    /* The step that is under way. */
    bool stepping, broken;
    struct bytes body; /* of the message received: entries, or a snapshot's producers */
    uint64_t body_prev;
    int64_t body_delta;
    struct buf made_state; /* of the snapshot that is being given */
    struct list asked;     /* struct group_read: what followers need */
    bool apply;            /* RAFT_IN_APPLIED is owed */
    bool note_due;         /* what was noted last may be lost: again, before the next beginning */
    bool fatal;
    bool forgot;         /* its term and vote, or a segment; the others are a majority without it */
    bool wants_new_name; /* ... and they have a leader */
    bool damaged;        /* its disk has lost some of its log: no vote before it has caught up */
    struct list reading; /* struct group_read: on their way */
    struct group_read *fetched; /* given with RAFT_IN_FETCHED */
    struct group_read hot;      /* what the core was shown last */

    uint64_t ticket; /* newest given */
    struct group_ticket tickets[GROUP_TICKETS];
    int ticket_count;
    struct list outbox; /* struct group_letter, in order */
    /* While nothing happens (group_rest.c). */
    bool resting;
    uint64_t rest_from_ms, rested_ms;  /* since when; so much in all, before that */
    uint64_t rest_index, idle_from_ms; /* a leader's: the end of its log, and since when */
    uint32_t rest_said;                /* peers that rest, as raft_peer_get() counts them */
    /* Bytes that this disk has lost (group_mend.c). */
    struct peer_call mend_call;
    struct timer mend_timer;
    uint32_t mend_asked; /* members, in the configuration's order */
    bool mending;        /* one is being asked */
    struct list giving;  /* struct giving: what others have lost, and is being read here */
    uint32_t choked;     /* bits of nodes to which entries were lost for lack of room */
    uint64_t heavy_ms;   /* until then appends go by the lane of large messages */
    int64_t paced_bytes; /* read for new replicas and not accounted for */

    /* struct replica_confirmation: for Raft to answer; answered, to be told */
    struct list confirming, confirmed;
    uint64_t barrier;        /* newest number given to one */
    uint64_t barrier_marked; /* newest of group_confirm_mark() */
    uint64_t barrier_passed; /* a majority has answered up to it; kept while a mark waits */

    struct message news; /* what the user is to hear */
    bool news_waits, tell_moved, tell_role, freed;
    enum err tell_err;
};

/* group.c */
void group_step(struct group *g, struct raft_in *in);
/* The user is to hear something with the core's next turn. */
void group_tell(struct group *g);
void group_tell_moved(struct group *g, enum err e);
void group_tell_role(struct group *g);
void group_commit_moved(struct group *g);
uint64_t group_committed_index(const struct group *g);
void group_follow_deadline(struct group *g);
/* As this replica counts: without the time that it rested. */
static inline uint64_t group_now_ms(const struct group *g)
{
    return (g->resting ? g->rest_from_ms : g->core->now_us / 1000) - g->rested_ms;
}

/* group_change.c */
/* After each step: what is wished for and can go on now. */
void group_change_go_on(struct group *g);
void group_change_ended(struct group *g, enum raft_reason reason);
void group_hand_over_ended(struct group *g, enum raft_reason reason);
/* It leads no more. */
void group_change_forget(struct group *g);

/* group_confirm.c */
void group_confirmed(struct group *g, uint64_t ticket, bool leads);
void group_confirmed_tell(struct group *g);

/* group_begin.c */
/* Now, if its log is ready, or later. */
void group_begin(struct group *g);
/* It would lead; if no other answers, again after a while. */
void group_ask_to_lead(struct group *g);
void group_begin_later(struct group *g);

/* group_take.c */
uint64_t group_hash(const struct plog_key *key);
/* NULL: this core has no such group. */
struct group *group_of_key(struct core *on, const struct plog_key *key);

/* group_rest.c */
/* Something happens: the clock goes on. */
void group_rest_end(struct group *g);
/* After a message that changed nothing: it rests again. */
bool group_rest_goes_on(struct group *g);
/* With each beat of a leader: may all rest? */
void group_rest_look(struct group *g);
/* Before it falls silent. */
void group_rest_leave(struct group *g);

/* group_mend.c */
void group_mend_stop(struct group *g);

/* group_pace.c */
/* True: it is read later. */
bool group_pace_read(struct group *g, struct group_read *r);
/* Is that what a new replica needs next, and is it slowed down? */
bool group_pace_is_at(const struct group *g, uint64_t after);
/* What was asked for, now. */
void group_read_start(struct group *g, struct group_read *r);

/* group_log.c */
extern const struct raft_log group_log_functions;
/* Shows the entries that were read; READY, GONE or NONE. */
enum raft_read group_span(struct group_read *r, struct raft_span *out);
void group_read_begin(struct group *g, struct group_read *r, uint64_t after, uint32_t bytes_max);
void group_read_end(struct group_read *r);
/* Walks the entries of a body, which begin behind `after`. */
struct group_walk {
    struct bytes rest;
    int64_t delta;
    struct raft_bound at; /* behind the entry found last */
    struct batch entry;
};
enum err group_walk_next(struct group_walk *w);

/* group_out.c */
void group_execute(struct group *g, const struct raft_out *out);
/* Letters whose ticket is durable leave. */
void group_outbox_open(struct group *g, uint64_t ticket);
void group_outbox_drop(struct group *g);
/* Remembers term, vote and the commit index; gives the store's ticket. */
enum err group_note(struct group *g, uint64_t *ticket);
enum err group_note_read(struct group *g);
