/* broker/replica/replica.h: this node's replica of a log: appends, the high watermark, leadership and membership.
 *
 * The broker writes every log through this interface: producers' batches, coordinator state and metadata. Reads go directly to
 * the field `log` (storage/plog.h).
 *
 * UNREPLICATED  The only replica of a log is always the leader, and its own disk decides what is committed.
 * REPLICATED    Several replicas use Raft (broker/replica/raft_group.h). A record is committed when a majority has it on disk.
 * MEMBERS       replica_change() changes them online. An unreplicated log becomes a Raft group when it gets other replicas, and
 *               keeps its records.
 * OFFSETS       replica_committed() is the high watermark: what consumers may read. replica_promised() never exceeds it, and is
 *               fsynced, on a majority if replicated. replica_acknowledged() is what may be acknowledged to a producer.
 * OWNER         The core it was opened on.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/replica/replica_id.h"
#include "storage/plog.h"

struct raft_group; /* broker/replica/raft_group.h */
struct raft_configuration;
struct replica_truncation_hooks; /* broker/replica/replica_truncation.h */

struct replica_member {
    uint64_t id;      /* broker/replica/replica_id.h */
    bool voter;       /* false for a learner, which copies the log but is not part of the quorum */
    uint8_t priority; /* replicas with the highest priority campaign first */
};

struct replica_role {
    int32_t leader; /* node id, or -1 if unknown */
    int32_t epoch;  /* leader epoch; never decreases */
    bool serving;   /* this replica is the leader and may serve requests */
};

/* The in-sync replicas, as the leader sees them. */
struct replica_sync {
    int in_sync; /* number of in-sync voters, including the leader */
    /* Ids of the in-sync voters; a replica that Raft does not know yet is out of sync. */
    uint64_t ids[REPLICA_COUNT_MAX];
    bool is_quiesced; /* the set cannot change before the next moved() */
};

bool replica_sync_has(const struct replica_sync *s, uint64_t replica_id);

/* Either a request to the throttle to read data for a new replica, or a settlement, which reports how much such a read really used. */
struct replica_throttle {
    int32_t node; /* node id of the new replica */
    /* In a request, the most bytes that the replica would read. The throttle lowers this to what it grants, which is at least 1.
     * In a settlement, the bytes read minus the bytes granted. */
    int64_t bytes;
    bool is_settlement; /* a copy of the granted request; go() only releases it */
    bool is_old;        /* the data was in the log before the replica was added */
    /* Called when the read may start. On the replica's core, and never inside config.throttle(). */
    void (*go)(struct replica_throttle *p);
    /* The throttle may use the following fields until it calls go(). */
    struct message message;
    struct list_link link;
    int core;
    /* Whether Kafka's leader and follower throttles apply; if neither does, weir.fill.rate applies. */
    bool by_leader, by_follower;
};

/* What must hold before a batch is acknowledged to a producer. A zeroed struct gives the defaults. */
struct replica_acks {
    bool relaxed; /* unreplicated only: acks=all does not wait for the sync */
    int copies;   /* acks=all waits for this many disks, and always for a majority */
    /* The number of acknowledged but unsynced records stays below this; 0 means no limit. */
    int64_t flush_messages;
};

/* The leader's lease: how long after a committed append it may acknowledge acks=1 without waiting for a commit. One election timeout. */
enum { REPLICA_LEASE_US = 450 * 1000 };

/* How far a replica may lag and still be in sync. */
struct replica_lag {
    uint64_t ms; /* the replica must have had the leader's whole log at most this long ago */
    int64_t durable_end; /* the replica's disk must have all records below this offset */
};

struct replica_config {
    struct plog_key key;
    struct bytes topic; /* the topic name, which is copied */
    struct plog_settings settings;
    enum plog_role role;
    int32_t epoch; /* leader epoch of an unreplicated log */
    /* A new log's leader epochs are above this one. All initial members must be given the same value. */
    int32_t epoch_floor;
    /* The log has no files here yet, so opening needs no I/O. Opening any other log blocks, and is only for startup. */
    bool is_new;
    /* This replica's id (replica_id.h), and the initial members of a new log. The first member is the first leader. If `id` is the only
     * member, the log is unreplicated. If `id` is not among the members, this replica was added later and waits for a leader. A
     * membership that is stored in the log takes precedence over `members`. */
    uint64_t id;
    const uint64_t *members;
    int member_count;
    int node_count; /* number of replicas according to the metadata; used if the log has lost its membership */
    /* With no `members`: the log is replicated, and waits for a leader or for replica_found(). */
    bool has_others;
    /* With `has_others`: a reassignment adds all the others. An intact log that they have not joined yet opens unreplicated. */
    bool is_sole_original;

    bool
        persists_commit; /* replica_committed() never goes back after a restart (see raft_group.h) */
    /* Called when the committed, durable or acknowledged offset moved. With an error, uncommitted appends were lost. Never called
     * inside an append, or during shutdown. */
    void (*moved)(void *context, enum err e);
    /* Returns true if the log may be discarded and restarted at `log_start`, from a snapshot of the leader on `node`. If it returns
     * false, the leader retries later. If the callback is NULL, this is always allowed. */
    bool (*may_begin)(void *context, int64_t log_start, int32_t node);
    /* Called when `role` has changed, under the same rules as moved(). Never for an unreplicated log. */
    void (*role_changed)(void *context);
    /* Called before old records are read for a new replica, or before any records after replica_throttle_set(). Returns true if the
     * read must wait for p->go(), and false if it may start at once. If the callback is NULL, nothing is throttled. */
    bool (*throttle)(void *context, struct replica_throttle *p);
    /* NULL if the log is never truncated. */
    const struct replica_truncation_hooks *truncation_hooks;
    void *context;
};

/* Embedded in its owner, which may read the fields. */
struct replica {
    struct core *core;
    struct plog *log;
    struct raft_group *group; /* NULL if the log is unreplicated */
    struct replica_role role;
    struct plog_key key;
    uint64_t id;
    /* The members that an unreplicated log gets once all its appends are durable. NULL: no change is pending. */
    struct raft_configuration *awaited;
    bool persists_commit;
    struct replica_acks acks; /* the owner may set it at any time */
    /* Only on the leader of a replicated log. */
    int64_t copied_end; /* records below this offset are committed and on acks.copies disks */
    /* End offset of the append whose commit renews the lease, or 0 if there is none. */
    int64_t probe_end;
    uint64_t probe_us;       /* when the append that ends at probe_end was made */
    uint64_t lease_until_us; /* until this time, acks=1 does not wait for the commit */
    void (*moved)(void *context, enum err e);
    void (*role_changed)(void *context);
    bool (*may_begin)(void *context, int64_t log_start, int32_t node);
    bool (*throttle)(void *context, struct replica_throttle *p);
    const struct replica_truncation_hooks *truncation_hooks;
    struct replica_truncation *truncation; /* NULL unless a truncation is in progress */
    bool throttled;
    /* The replica lost its term and vote, and the others have a leader; reported through role_changed(). */
    bool wants_new_id;

    bool retires, hands_over, has_transferred_leadership; /* state of replica_retire() */
    void *context;
};

/* True if the log is replicated with Raft. Otherwise the local disk alone decides what is committed. */
static inline bool replica_is_replicated(const struct replica *r)
{
    return r->group != NULL;
}

/* The key of the replica's log in storage. Uses only config->key and config->id. */
struct plog_key replica_log_key(const struct replica_config *config);
/* Opens the replica and its log. Returns the errors of plog_new() and plog_open(). r->log is NULL after an error. */
enum err replica_open(struct replica *r, struct core *c, const struct replica_config *config);
/* Stops the replica and closes its log. Allowed after a failed replica_open(), and more than once. */
void replica_close(struct replica *r);
/* Like replica_close(), and also deletes the log's files. */
void replica_delete(struct replica *r);

/* Sets the initial members of a new group that was opened without them. The first member is the first leader. It is enough to call
 * this on one replica, which sends the members to the others. Does nothing if the log already has members. Can fail with ERR_NOMEM. */
enum err replica_found(struct replica *r, const uint64_t *members, int count);

/* Appends complete, validated batches. Returns ERR_NOT_LEADER or an error of plog_append(). On error nothing was appended. */
enum err replica_append(struct replica *r, struct bytes batches, struct plog_appended *out);
/* For mirrors (storage/plog_mirror.h): like replica_append(), but with plog_append_at() and plog_append_mirror(). */
enum err replica_append_at(struct replica *r, struct bytes batches);
enum err replica_append_mirror(struct replica *r, const struct mirror_entry *entry);
/* True if the entries up to this Raft index are committed and fsynced. */
bool replica_has_committed(const struct replica *r, uint64_t index);
/* Moves the log start to `offset` on all replicas. The offset must not exceed replica_committed(). Returns ERR_NOT_LEADER, or an error
 * of plog_start_set() or plog_append(). */
enum err replica_start_set(struct replica *r, int64_t offset, uint64_t *mark);
/* True once the new log start `offset` will survive a crash and a failover. `mark` comes from replica_start_set() or
 * replica_start_confirm(). */
bool replica_start_holds(const struct replica *r, int64_t offset, uint64_t mark);
/* Like replica_start_set(), for an offset that the local log start has reached already. That start may not be durable or committed yet. */
enum err replica_start_confirm(struct replica *r, int64_t offset, uint64_t *mark);
/* Call after plog_retain(). A leader replicates its new log start to the followers. */
void replica_retained(struct replica *r);
/* For acks=1: requests a moved() call as soon as the appends so far are written to the kernel, before the fsync. */
void replica_write_soon(struct replica *r);
/* Returns false if an append of this many bytes would fail now. */
bool replica_has_room(const struct replica *r, size_t bytes);

/* A check with a majority that this replica is still the leader. It may have been replaced without knowing. */
struct replica_confirmation {
    /* Called once, never inside replica_confirm(), and soon, because a leader without a majority steps down. Not called when
     * the node shuts down. */
    void (*done)(struct replica_confirmation *c, bool leads);
    struct list_link link; /* this field and the following ones are private */
    uint64_t ticket;
    bool leads, has_result;
};
/* Starts the check. Call it only if replica_is_replicated(). The replica must stay open until done() or replica_confirm_cancel(). */
void replica_confirm(struct replica *r, struct replica_confirmation *c);
/* Cancels the check, so that done() is not called. Does nothing if `c` is zeroed or the check has finished. */
void replica_confirm_cancel(struct replica *r, struct replica_confirmation *c);
/* Fills `out` with the replicas that are in sync according to `lag`. Call it only on a leader. */
void replica_sync(const struct replica *r, struct replica_lag lag, struct replica_sync *out);
/* Starts changing the membership to `wanted`. Include this replica if it is to stay. New members copy the log first, and become voters
 * when they have caught up. Old members are removed last, and a leader that is removed steps down. moved() is called after each step,
 * and replica_members() shows the progress.
 *
 * A second call with the same members is ignored, and a call with different members replaces the change in progress. A leader that
 * loses leadership forgets the change, so call this again on the next leader.
 *
 * Returns ERR_USAGE if `wanted` has no voter or a duplicate, and ERR_LIMIT if there would be more than REPLICA_COUNT_MAX members,
 * counting those being removed. Can also fail with ERR_NOT_LEADER or ERR_NOMEM.
 *
 * An unreplicated log whose disk refuses all writes returns the error of plog_state(). The caller must retry by itself, because no
 * moved() follows the disk's recovery. If the disk fails after this call, the change is forgotten before the next moved(). */
enum err replica_change(struct replica *r, const struct replica_member *wanted, int count);
/* Fills `out` with the members recorded in the log, including those being removed. `out` needs room for REPLICA_COUNT_MAX. Returns
 * their number, or 0 if no leader has sent them yet. Sets *settled to true if this replica knows of no change in progress. */
int replica_members(const struct replica *r, struct replica_member *out, bool *settled);
/* True if replica_members() lists this replica id as a voter. */
bool replica_has_voter(const struct replica *r, uint64_t id);
/* Call on a leader. Returns true if member `id` may be given leadership. A member that is known to be corrupt is not eligible while an
 * intact replica can lead. The current leader counts as such a replica, unless `leader_must_go` is set. */
bool replica_is_eligible(const struct replica *r, uint64_t id, bool leader_must_go);
/* Transfers leadership to member `to`, or to the live voter with the longest log if `to` is 0. New appends get ERR_NOT_LEADER, and
 * pending ones are committed first. If that takes longer than an election, this replica stays the leader. */
void replica_transfer_leadership(struct replica *r, uint64_t to);
/* Gives up leadership for a controlled shutdown. Call it in every event loop iteration until it returns true. A leader transfers
 * leadership and waits until the next leader serves. If leadership comes back, the replica keeps it, because all nodes may be shutting
 * down. The function also returns false while no leader is known, because the others may need this replica's vote. */
bool replica_retire(struct replica *r);
/* While `throttled` is set, config.throttle() is called for all records that are read for a new replica, not only for old ones. */
void replica_throttle_set(struct replica *r, bool throttled);
/* True from the start of a leadership transfer until another replica serves or the transfer fails. */
bool replica_is_handing_over(const struct replica *r);
/* True during an election or transfer, when an append should wait briefly instead of being refused. moved() or role_changed() is
 * called when that ends. */
bool replica_leadership_is_pending(const struct replica *r);

int64_t replica_committed(const struct replica *r);
/* Records below this offset are committed and fsynced, whatever `acks` is. For coordinators, transaction markers and metadata. */
int64_t replica_promised(const struct replica *r);
/* Returns the offset below which records may be acknowledged to a producer with this `acks` value: 1, or -1 for all. For acks=1 the
 * result falls back to the committed offset when the leader's lease (REPLICA_LEASE_US) runs out. moved() is called when it rises. */
int64_t replica_acknowledged(const struct replica *r, int16_t acks);
