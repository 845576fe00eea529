/* broker/replica/replica.h: this node's replica of a log: what is appended, how far it is committed, in which epoch.
 *
 * Everything that the broker writes to a log goes through here: producers' batches, the state of coordinators, metadata.
 * Reading is the log's business (storage/plog.h, `log`).
 *
 * ALONE     On a node of its own the replica is the log: what the disk has is committed, and it always serves.
 * OTHERS    With replicas on other nodes they agree by Raft (broker/replica/raft_group.h): committed is what a majority has on
 *           disk, and one of them serves at a time.
 * MEMBERS   Change while it runs: replica_change(). A replica alone becomes one of a group when it gets others, with the log
 *           it has.
 * ENDS      replica_committed() is the high watermark: what readers may see. replica_promised() never passes it: it is on disk,
 *           on a majority if there are other replicas. replica_acknowledged() says what a producer may be told.
 * OWNER     The core it was opened on.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/replica/replica_id.h"
#include "storage/plog.h"

struct raft_group; /* broker/replica/raft_group.h */
struct raft_configuration;

struct replica_member {
    uint64_t id;      /* broker/replica/replica_id.h */
    bool voter;       /* false: it gets the log and is not counted */
    uint8_t priority; /* those with the highest campaign first */
};

struct replica_role {
    int32_t leader; /* node, -1: not known */
    int32_t epoch;  /* of that leader; never falls */
    bool serving;   /* it is this replica, and it may answer */
};

/* Which replicas keep up with a leader. */
struct replica_sync {
    int in_sync;                     /* voters, the leader included */
    uint64_t ids[REPLICA_COUNT_MAX]; /* of those; one that Raft does not know yet is behind */
    bool rests;                      /* none of this changes before the next moved() */
};

bool replica_sync_has(const struct replica_sync *s, uint64_t replica_id);

/* A request to read data for a new replica, or the settlement of such a read. */
struct replica_throttle {
    int32_t node; /* of the new replica */
    /* Request: the most it would read; the throttle lowers this to what it grants, at least 1.
     * Settlement: the bytes read minus the bytes granted. */
    int64_t bytes;
    bool is_settlement; /* a copy of the granted request; go() only releases it */
    bool is_old;        /* the data was in the log before the replica was added */
    /* When it may go on. On the replica's core, and not inside config.throttle(). */
    void (*go)(struct replica_throttle *p);
    /* The user's, until then. */
    struct message message;
    struct list_link link;
    int core;
    bool by_leader, by_follower; /* neither: by the rate for old records */
};

/* What a producer's acknowledgement requires. All zero: the defaults. */
struct replica_acks {
    bool relaxed; /* unreplicated only: acks=all does not wait for the sync */
    int copies;   /* acks=all waits for this many disks, and always for a majority */
    int64_t
        flush_messages; /* fewer than this many acknowledged records are unsynced; 0: no limit */
};

/* How long a leader acknowledges acks=1 ahead of the commit point: one election timeout. */
enum { REPLICA_LEASE_US = 450 * 1000 };

/* How far a replica may lag and still be in sync. */
struct replica_lag {
    uint64_t ms;         /* it had all of the leader's log at most this long ago */
    int64_t durable_end; /* and its disk has everything below this offset */
};

struct replica_config {
    struct plog_key key;
    struct bytes topic; /* copied */
    struct plog_settings settings;
    enum plog_role role;
    int32_t epoch; /* of a replica alone */
    bool is_new;   /* it never had data here: no I/O. Else B, start-up only */
    /* Its name, and those of a new log's replicas; the first leads first (broker/replica/replica_id.h). Only its own: it is
     * alone. Its own is not among them: it came later, and waits until a leader tells it. A log that has had others knows
     * better than both. */
    uint64_t id;
    const uint64_t *members;
    int member_count;
    int node_count;  /* that have a replica by the metadata: for a log that has lost its members */
    bool has_others; /* without members: it waits for a leader, or for replica_found() */
    bool
        remembers; /* replica_committed() never goes back with a start; broker/replica/raft_group.h */
    /* One of the ends moved; or, with an error, what was appended and is not committed is gone. Never called inside an
     * append, nor once the node is being taken apart. */
    void (*moved)(void *context, enum err e);
    /* May the log be thrown away, to begin at `log_start` as that of the leader on `node` does? False: later; the leader asks
     * again. NULL: always. */
    bool (*may_begin)(void *context, int64_t log_start, int32_t node);
    /* Another role than before; likewise. Never for a replica alone. */
    void (*role_changed)(void *context);
    /* Asked for old records, and after replica_throttle_set() for all. True: p->go() will be called. False: it may go at once. NULL: always. */
    bool (*throttle)(void *context, struct replica_throttle *p);
    void *context;
};

/* Part of what it belongs to; its fields are for reading. */
struct replica {
    struct core *core;
    struct plog *log;
    struct raft_group *group; /* NULL: alone */
    struct replica_role role;
    struct plog_key key;
    uint64_t id;
    /* It is alone, and to be one of a group as soon as its disk has all: the members then. NULL: nothing is to change. */
    struct raft_configuration *awaited;
    bool remembers;
    struct replica_acks acks; /* the user sets it at any time */
    /* A leader among others. */
    int64_t copied_end;      /* committed, and on acks.copies disks */
    int64_t probe_end;       /* of the append whose commit renews the lease; 0: none */
    uint64_t probe_us;       /* when it was appended */
    uint64_t lease_until_us; /* until then acks=1 does not wait for the commit */
    void (*moved)(void *context, enum err e);
    void (*role_changed)(void *context);
    bool (*may_begin)(void *context, int64_t log_start, int32_t node);
    bool (*throttle)(void *context, struct replica_throttle *p);
    bool throttled;
    bool
        wants_new_name; /* it has lost its term and vote, and the others have a leader: role_changed() tells */
    bool retires, hands_over, has_transferred_leadership; /* replica_retire() */
    void *context;
};

/* Does it run Raft with other replicas? False: its own log decides. */
static inline bool replica_is_replicated(const struct replica *r)
{
    return r->group != NULL;
}

/* What plog_new() and plog_open() say; r->log is NULL then. */
enum err replica_open(struct replica *r, struct core *c, const struct replica_config *config);
/* Nothing is written any more. Also after a failed replica_open(), and more than once. */
void replica_close(struct replica *r);
/* The same, and its files go. */
void replica_delete(struct replica *r);

/* The first members of a new group are known only now; the first leads first. One of them begins it, and the others hear of it
 * from that one. Nothing happens when the log names members already. ERR_NOMEM. */
enum err replica_found(struct replica *r, const uint64_t *members, int count);

/* Whole, valid batches. ERR_NOT_LEADER: it does not serve; else as plog_append(). On error nothing happened. */
enum err replica_append(struct replica *r, struct bytes batches, struct plog_appended *out);
/* The log begins at `offset` from now on, not past replica_committed(): on all replicas, and whichever leads next. ERR_NOT_LEADER;
 * else as plog_start_set() and plog_append(). */
enum err replica_start_set(struct replica *r, int64_t offset, uint64_t *mark);
/* Neither a crash nor another leader takes that back; `mark` is what replica_start_set() gave. */
bool replica_start_holds(const struct replica *r, int64_t offset, uint64_t mark);
/* After plog_retain(): the other replicas follow the leader's log. */
void replica_retained(struct replica *r);
/* An acks=1 producer waits: call moved() as soon as the kernel has what was appended so far. */
void replica_write_soon(struct replica *r);
/* False: an append of so many bytes would fail now. */
bool replica_has_room(const struct replica *r, size_t bytes);

/* Asks a majority whether this replica is still the leader; it may have been replaced without knowing. */
struct replica_confirmation {
    /* Called once, never inside replica_confirm(), and soon, because a leader without a majority steps down. Not called when
     * the node shuts down. */
    void (*done)(struct replica_confirmation *c, bool leads);
    struct list_link link; /* the replica's own from here on */
    uint64_t ticket;
    bool leads, is_answered;
};
/* Only if replica_is_replicated(). The replica must stay open until done() or replica_confirm_cancel(). */
void replica_confirm(struct replica *r, struct replica_confirmation *c);
/* done() will not be called. Does nothing if `c` is zeroed or already done. */
void replica_confirm_cancel(struct replica *r, struct replica_confirmation *c);
/* Only on a leader. */
void replica_sync(const struct replica *r, struct replica_lag lag, struct replica_sync *out);
/* Asks for these members, this replica's name among them if it is to stay. They come in one after another: each gets the log
 * first, and counts when it has caught up; those that leave go last, this one too, which then leads no more. moved() tells
 * of each step, replica_members() how far it is. Asked again for the same, it does nothing; for something else, it turns
 * around. The wish ends with the lead: the next leader has to be asked anew. ERR_NOT_LEADER; ERR_USAGE: no voter, or a
 * member twice; ERR_LIMIT: more than REPLICA_COUNT_MAX with those that leave; ERR_NOMEM. */
enum err replica_change(struct replica *r, const struct replica_member *wanted, int count);
/* As its log has them, up to REPLICA_COUNT_MAX, those that are about to leave included; how many. 0: it waits to be told.
 * *settled: no change is under way that this replica knows of. */
int replica_members(const struct replica *r, struct replica_member *out, bool *settled);
/* For a leader: may this member be given leadership? Not if it is known to be corrupt while an intact replica can lead. The
 * leader counts as such a replica, unless `leader_must_go`. */
bool replica_is_eligible(const struct replica *r, uint64_t id, bool leader_must_go);
/* Hands the lead to this member, or (0) to one that has most and is alive. Appends are refused from now on (ERR_NOT_LEADER),
 * those under way are committed first. It goes on as before when that takes longer than an election. */
void replica_transfer_leadership(struct replica *r, uint64_t to);
/* The node is about to end: call it with each turn until it is true. A leader tries to hand over until the next one serves.
 * A lead that comes back later is kept, because all nodes may be ending. False also while no leader is known: the others may
 * need this vote. */
bool replica_retire(struct replica *r);
/* Is `throttle` to be asked for all records from now on, not only for old ones? */
void replica_throttle_set(struct replica *r, bool throttled);
/* Until another one serves, or this one goes on. */
bool replica_is_handing_over(const struct replica *r);
/* The lead is on its way, here or elsewhere: an append is better kept for a moment than refused. moved() or role_changed()
 * tells when that is over. */
bool replica_lead_is_open(const struct replica *r);

int64_t replica_committed(const struct replica *r);
/* Synced, whatever `acks` says: for coordinators, transaction markers and metadata. */
int64_t replica_promised(const struct replica *r);
/* Records below this offset may be acknowledged to a producer with acks=1 or acks=-1 (all). For acks=1 it falls back to the
 * committed end when the lease runs out. moved() is called when it rises. */
int64_t replica_acknowledged(const struct replica *r, int16_t acks);
