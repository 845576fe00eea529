/* broker/replica/raft_group_internal.h: the state of a Raft group, and the functions that the raft_group_*.c files share. */
#pragma once

#include "broker/replica/raft_group.h"
#include "broker/replica/raft_group_corruption.h"
#include "broker/replica/raft_group_full_disk.h"
#include "broker/replica/raft_group_rebuild.h"
#include "broker/replica/raft_group_restore.h"
#include "broker/replica/raft_wire.h"
#include "broker/replica/replica.h"
#include "broker/replica/replica_assignment.h"
#include "broker/replica/replica_id.h"
#include "broker/replica/replica_takeover.h"
#include "broker/replica/room_queue.h"
#include "storage/plog_raft.h"

enum {
    RAFT_GROUP_TICKETS =
        8, /* writes whose durability is tracked separately; further writes share the last slot */
    RAFT_GROUP_OUTBOX_MAX =
        64, /* messages that wait for an fsync; beyond this the oldest is dropped */
    RAFT_GROUP_CONFIGURATIONS = 4, /* most internal entries in one append message */
    RAFT_GROUP_APPEND_BYTES = 1 << 20,
    RAFT_GROUP_WINDOW_MESSAGES = 64,        /* most small appends in flight to one follower */
    RAFT_GROUP_BYTES_PER_MESSAGE = 8 << 10, /* raft_options.window_bytes_per_message */
    RAFT_GROUP_BULK_BYTES = 32 << 10,       /* an append of this size uses the bulk channel */
    RAFT_GROUP_APPEND_OVERHEAD_BYTES = 256, /* memory of a waiting append besides its entries */
    RAFT_GROUP_SNAPSHOT_BYTES_MAX = 64 << 20,
};

/* Maps a ticket of the Raft core to storage. `ticket` is durable once the log is durable up to `index` and the store's ticket `written`
 * is durable. */
struct raft_group_ticket {
    uint64_t ticket, index, written;
};

/* A message that must not be sent before `ticket` is durable. */
struct raft_group_held_message {
    struct list_link link;
    uint64_t ticket;
    int32_t node;
    uint32_t term;
    uint64_t
        acknowledged; /* the index that an acknowledgement reports as durable; 0 for other messages */
    size_t len;
    uint8_t head[];
};

/* Bytes that count against the window of a node (raft_group_window.c). */
struct raft_charge {
    struct raft_window *window; /* NULL if nothing is charged */
    size_t bytes;
};

/* Entries read for a follower. */
struct raft_group_read {
    struct plog_read read;
    struct raft_group *group; /* NULL if the group has stopped since the read began */
    struct list_link link;    /* in group->pending_reads or group->reading */
    uint64_t to, after;
    uint32_t bytes_max; /* 0 means that the follower needs a snapshot instead of entries */
    bool open;          /* `read` is initialized and not released yet */
    bool is_throttled;  /* the read is for a new replica and subject to the throttle */
    struct core *on;
    struct replica_throttle throttle;
    struct list_link throttled_link; /* in core->raft.throttled while it waits for the throttle */
    /* In the queue of charge.window while the read waits for room there. */
    struct list_link window_link;

    struct raft_charge charge;
};

/* The clock that a replica's Raft core sees (raft_group_clock.c). */
struct raft_group_clock {
    uint64_t us, real_us; /* the replica's clock and the real clock at the last update */
    uint8_t slowdown;     /* factor by which the clock runs slower; 1 is real time */
    uint8_t announced;    /* the slowdown that the leader announced; 0 if none */
    bool runs;
};

/* What a replica must still do for a truncation before Raft starts. These values are stored on disk. */
enum truncation_duty {
    TRUNCATION_DONE = 0,
    TRUNCATION_FOLLOW = 1, /* truncate its log */
    TRUNCATION_EMPTY = 2,  /* discard its log, because it has missed an earlier truncation too */
    TRUNCATION_LEAD = 3,   /* truncate its log, and append the first entries */
};

struct raft_group {
    struct raft_group_config config;
    struct core *core;
    struct plog *log;
    struct map_link link; /* in core->raft.groups */
    struct list_link gone_link;
    struct raft *raft; /* NULL while Raft is stopped and waits for the log to be ready */
    struct timer
        timer; /* fires at the Raft deadline; while `raft` is NULL, at the next attempt to start */
    uint32_t lives;          /* how often Raft was started in this process */
    uint64_t log_failure_us; /* no further startup failure is logged before this time */
    struct raft_group_clock clock;

    /* Initial members of a new group; NULL if they come from the log or from a leader. */
    struct raft_configuration *first;

    /* `first` has been appended to the log, though a failed write may still lose it. */
    bool first_given;

    /* Index of a truncation that needs a disk read first, or 0 if there is none. */
    uint64_t cut_at;
    uint64_t note_ticket; /* store ticket that must be durable before Raft starts */
    uint64_t vote;
    uint32_t term;
    uint64_t leader, commit, start_index;
    /* With config.persists_commit: the commit index that is durably saved, and the one being saved with its store ticket. */
    uint64_t noted_commit, noting_commit, noting_ticket;
    uint64_t serve_from; /* the leader may serve once noted_commit has reached this index */
    bool serving;
    bool
        must_replicate_start; /* a new leader must replicate its log start, which may have moved while the log was unreplicated */
    /* For the first replica of a new partition: when it campaigns again, and the backoff after that. Both are 0 once it stops retrying. */
    uint64_t campaign_at_ms;
    uint32_t campaign_pause_ms;

    /* Membership changes and leadership transfers (raft_group_change.c). */
    /* The membership to change to, or NULL if no change is requested. */
    struct raft_configuration *target_members;
    /* The first read barrier round that began after the membership change was requested. */
    uint64_t target_round;
    /* NULL unless new replicas may vote before target_members is reached. */
    struct raft_group_promotion *promotion;
    uint64_t transfer_to;     /* target of the leadership transfer, or 0 if there is none */
    uint64_t transfer_missed; /* the last target that failed to take over */
    bool transfer_to_any;
    uint64_t transfer_until_ms;
    bool changing;

    /* The last truncation and the work left for it (replica_truncation.c). Both are saved with the
     * term and vote. */
    struct raft_truncation truncation;
    uint8_t truncation_duty; /* enum truncation_duty */

    /* The controller's takeover orders (replica_takeover.c). */
    struct replica_orders orders;
    struct replica_assignment assignment;
    void *watcher_context;
    struct raft_group_stall {
        bool is_on;
        uint64_t since_us, commit;
    } stall;
    struct raft_group_restore restore;

    /* `stepping` is set during a Raft step. `broken` is set if one of the step's actions failed, and Raft then stops after the step. */
    bool stepping, broken;
    struct bytes body; /* body of the received message: entries, or a snapshot's producer state */
    uint64_t body_prev;
    int64_t body_delta, body_append_ms;
    struct buf made_state; /* producer state of the snapshot that is being sent */
    struct list
        pending_reads; /* struct raft_group_read: requested by the Raft core, started after the step */
    bool apply;        /* RAFT_IN_APPLIED must still be given to the Raft core */
    bool
        note_due; /* the last saved term and vote may be lost: save them again before Raft restarts */
    bool fatal;
    /* The replica lost its term and vote, or a segment, and the others are a majority without it. */
    bool forgot;

    bool wants_new_id; /* `forgot` is set, and the others have a leader */
    bool
        damaged; /* the disk lost part of the log: the replica must not vote until it has caught up */
    bool is_adopted;                 /* see ADOPTED in raft_group_begin.c */
    struct list reading;             /* struct raft_group_read: in flight, or waiting to start */
    struct raft_group_read *fetched; /* the completed read, during a RAFT_IN_FETCHED step */
    struct raft_group_read hot;      /* the entries that the Raft core last read synchronously */

    uint64_t ticket; /* last ticket given to the Raft core */
    struct raft_group_ticket tickets[RAFT_GROUP_TICKETS];
    int ticket_count;
    struct list outbox; /* list of struct raft_group_held_message, oldest first */
    /* Quiescing (raft_group_quiesce.c). */
    bool is_quiesced;
    /* On a leader: its last log index, and the time since which that index has not changed. */
    uint64_t idle_index, idle_from_ms;

    uint32_t quiesced_peers; /* a bit for each peer that has quiesced, in raft_peer_get() order */
    uint64_t left_leader;    /* the leader when this replica last stopped, or 0 if there is none */
    /* Repair of corrupt data (raft_group_repair.c). */
    struct raft_group_rebuild rebuild;
    struct peer_call repair_call;
    struct timer repair_timer;
    uint32_t repair_tried; /* members tried in this round, in the configuration's order */
    bool repairing;        /* repair_call is in flight */
    struct list
        repair_reads; /* struct repair_read: reads for the repair requests of other replicas */
    uint32_t
        choked; /* a bit for each node to which an append was dropped because the send queue was full */
    /* A bit for each peer whose appends use the bulk channel, in raft_peer_get() order. */
    uint64_t bulk_peers;
    /* Flow control: as a leader (raft_group_window.c), and as a follower (raft_group_backlog.c). */
    struct raft_charge charges[PARTITION_REPLICA_COUNT_MAX];
    uint32_t charge_count;
    /* Size of the last append to the log, or 0 if it was an internal entry. */
    uint32_t newest_bytes;
    uint64_t newest_after; /* the log index just before the last append */
    struct list backlog;
    struct room_waiter room_waiter;
    bool awaits_copies; /* raft_group_copied_end() was below the committed end */

    /* Lists of struct replica_confirmation. Those in `confirming` wait for Raft's result, and those in `confirmed` for their callback. */
    struct list confirming, confirmed;
    uint64_t barrier; /* ticket of the latest confirmation */

    /* NULL until a disk of the group is full for the first time. */
    struct raft_group_full_disks *full_disks;

    /* NULL until a member is corrupt for the first time. */
    struct raft_group_corruption *corruption;

    struct message notification; /* runs the owner's deferred callbacks */
    bool notification_queued, notify_moved, notify_role, freed;
    enum err notify_err;
    struct {
        uint32_t term;
        uint64_t since_us;
    } offline; /* the newest leader that this replica has heard (raft_group_offline.h) */
};

/* raft_group.c */
void raft_group_step(struct raft_group *g, struct raft_in *in);
/* Schedules the owner's callbacks for a later turn of the event loop. */
void raft_group_notify(struct raft_group *g);
void raft_group_notify_moved(struct raft_group *g, enum err e);
void raft_group_notify_role(struct raft_group *g);
void raft_group_commit_moved(struct raft_group *g);
uint64_t raft_group_committed_index(const struct raft_group *g);
void raft_group_follow_deadline(struct raft_group *g);

/* raft_group_clock.c */
/* Returns the time on the replica's own clock, which never runs faster than the core's clock. */
uint64_t raft_group_now_ms(const struct raft_group *g);
/* Adapts the clock to the core's load. Call it before the Raft core is given the time. */
void raft_group_clock_advance(struct raft_group *g);
/* Start and stop the replica's clock. Both also update the count in core->raft.awake_count. */
void raft_group_clock_start(struct raft_group *g);
void raft_group_clock_stop(struct raft_group *g);
/* Call during a leader's step. Returns the clock slowdown to announce in an append. The leader uses that slowdown from now on. */
uint8_t raft_group_clock_announce(struct raft_group *g);
/* The real delay until the replica's clock reaches due_ms. A timer with this delay may fire early. */
uint64_t raft_group_clock_wait_us(const struct raft_group *g, uint64_t due_ms);

/* raft_group_in_sync.c */
/* True if this follower has had the leader's whole log within the last two seconds. */
bool raft_group_peer_keeps_up(const struct raft_group *g, const struct raft_peer_view *p);

/* raft_group_change.c */
/* Call after each step: continues a pending leadership transfer or membership change. */
void raft_group_change_continue(struct raft_group *g);
void raft_group_change_ended(struct raft_group *g, enum raft_reason reason);
void raft_group_transfer_leadership_ended(struct raft_group *g, enum raft_reason reason);
/* Abandons a pending transfer or membership change when leadership is lost. */
void raft_group_change_forget(struct raft_group *g);

/* raft_group_promotion.c */
/* Call on a leader that has g->promotion, while its configuration is committed and not joint. `is_changing` is raft_view.changing.
 * Returns true if it ran a Raft step. */
bool raft_group_promotion_continue(struct raft_group *g, bool is_changing);
/* Call when the target membership is reached, replaced or abandoned. */
void raft_group_promotion_forget(struct raft_group *g);

/* replica_takeover.c */
/* Passes the controller's takeover order to the Raft core. Call it outside a step. Returns true if a takeover has begun. */
bool raft_group_orders_apply(struct raft_group *g);
/* True if a forced recovery has replaced the replica `sender`, whose messages must then be dropped. */
bool raft_group_is_fenced_off(const struct raft_group *g, uint64_t sender);
/* Returns true if this leader must step down because its disk writes do not finish. This applies only to a group of two replicas and
 * to the metadata log. */
bool raft_group_disk_hangs(struct raft_group *g);
/* Calls the watcher's stalled() if the group is stalled. */
void raft_group_stall_look(struct raft_group *g);

/* replica_truncation.c */
/* Returns true if the sender and this replica have the same last truncation. If the sender's is newer, stops Raft in order to truncate
 * the log. */
bool raft_group_truncation_matches(struct raft_group *g, uint64_t sender,
                                   const struct raft_truncation *theirs);
/* Does the next step of g->truncation_duty. Raft must be stopped, and all writes durable. */
enum err raft_group_truncation_continue(struct raft_group *g);

/* raft_group_confirm.c */
void raft_group_confirmed(struct raft_group *g, uint64_t ticket, bool leads);
void raft_group_confirmed_deliver(struct raft_group *g);

/* raft_group_begin.c */
/* Starts the Raft core if the log is ready, and otherwise retries later. */
void raft_group_begin(struct raft_group *g);
/* Starts an election, and schedules a retry in case no other replica responds. */
void raft_group_campaign(struct raft_group *g);
void raft_group_begin_later(struct raft_group *g);

/* raft_group_take.c */
uint64_t raft_group_hash(const struct plog_key *key);
/* Returns the group with this key, or NULL if this core has none. */
struct raft_group *raft_group_of_key(struct core *on, const struct plog_key *key);
/* Processes an append from the backlog. */
void raft_group_take_waiting(struct raft_group *g, struct raft_message *message,
                             const struct raft_wire_note *note, struct bytes entries);

/* raft_group_backlog.c */
/* Returns true if the append was copied to the backlog, to be processed when the log has room. Returns false if the caller must process
 * it now. In that case the function may have turned the append into a heartbeat. */
bool raft_group_backlog_takes(struct raft_group *g, struct raft_message *m,
                              const struct raft_wire_note *note, struct bytes *entries);
void raft_group_backlog_drop(struct raft_group *g);

/* raft_group_window.c */
/* Allocates core->raft.windows if it is NULL. Can fail with ERR_NOMEM. */
enum err raft_windows_open(struct core *c);
/* Starts the waiting reads that now fit into their node's window. Returns true if there is something new to send. */
bool raft_windows_turn_end(struct core *c);
/* Charges the bytes that the group has in flight to the windows of its followers' nodes. Call whenever they may have changed. */
void raft_group_window_update(struct raft_group *g);
/* True if the entries after index `after` may be sent now to every follower that needs them. May lower *bytes_max. */
bool raft_group_window_admits(const struct raft_group *g, uint64_t after, uint32_t *bytes_max);
/* Starts a read for a follower, now or when its node's window has room. */
void raft_group_window_read(struct raft_group *g, struct raft_group_read *r);
/* Call when a read for a follower ends or is dropped. Returns true if the read was still waiting to start. */
bool raft_group_window_release(struct raft_group_read *r);

/* raft_group_quiesce.c */
/* Wakes a quiesced replica and restarts its clock. */
void raft_group_quiesce_end(struct raft_group *g);
/* Like raft_group_quiesce_end(), but for use outside a Raft step. It also sets the group's timer. */
void raft_group_quiesce_wake(struct raft_group *g);
/* Call after an event that changed nothing. Quiesces the replica again if that is still allowed, and then returns true. */
bool raft_group_quiesce_again(struct raft_group *g);
/* Call when a quiesced follower was woken by an event that its leader may not have seen. */
void raft_group_quiesce_wake_leader(struct raft_group *g);
/* Call with each heartbeat of a leader. If the group is idle, requests the followers to quiesce. */
void raft_group_quiesce_look(struct raft_group *g);
/* Call before Raft stops: wakes the peers that depend on this replica. */
void raft_group_quiesce_leave(struct raft_group *g);
/* Call when `node` connects while this replica is stopped. Repeats the message of raft_group_quiesce_leave(), which that node may
 * have missed. */
void raft_group_quiesce_repeat_leave(struct raft_group *g, int32_t node);
/* Checks the invariants of quiescing, which hold at the end of every event loop iteration. Returns the text of a violated invariant,
 * or NULL. */
const char *raft_group_quiesce_check(const struct raft_group *g);

/* raft_group_repair.c */
void raft_group_repair_stop(struct raft_group *g);

/* raft_group_throttle.c */
/* Returns true if the read is throttled. It then starts when the throttle releases it. */
bool raft_group_throttle_read(struct raft_group *g, struct raft_group_read *r);
/* Call after a throttled read. Tells the throttle the difference between the bytes it granted and the bytes actually read. */
void raft_group_throttle_settle(struct raft_group *g, const struct raft_group_read *r,
                                uint32_t bytes);
/* True if a throttled new replica needs the entries after index `after` next. */
bool raft_group_throttle_is_at(const struct raft_group *g, uint64_t after);
/* Starts a read for a follower at once. */
void raft_group_read_start(struct raft_group *g, struct raft_group_read *r);

/* raft_group_log.c */
extern const struct raft_log raft_group_log_functions;
/* Describes the entries of a finished read for the Raft core. Returns RAFT_READ_READY, RAFT_READ_GONE or RAFT_READ_NONE. */
enum raft_read raft_group_span(struct raft_group_read *r, struct raft_span *out);
void raft_group_read_begin(struct raft_group *g, struct raft_group_read *r, uint64_t after,
                           uint32_t bytes_max);
void raft_group_read_end(struct raft_group_read *r);
/* True if this log has the entry that precedes the append. Otherwise Raft rejects the append and writes nothing. */
bool raft_group_follows_log(const struct raft_group *g, const struct raft_message_append *a);
/* Iterates over a run of entries and computes the Raft index and term of each. */
struct raft_group_walk {
    struct bytes rest;
    int64_t delta;
    struct raft_bound at; /* index and term at the end of `entry` */
    struct batch entry;
};
enum err raft_group_walk_next(struct raft_group_walk *w);

/* raft_group_out.c */
void raft_group_execute(struct raft_group *g, const struct raft_out *out);
/* Sends the held messages whose ticket is durable. */
void raft_group_outbox_open(struct raft_group *g, uint64_t ticket);
void raft_group_outbox_drop(struct raft_group *g);
/* Saves the term, vote and commit index in the log's note. They are durable once the store ticket returned in *ticket is durable. */
enum err raft_group_save_hard_state(struct raft_group *g, uint64_t *ticket);
enum err raft_group_load_hard_state(struct raft_group *g);
/* Returns directories.adoption, or 0 if that does not apply to this group. */
uint32_t raft_group_adoption(const struct raft_group *g);
/* Stops the Raft core for good, and requests a new replica id. The other replicas must have a leader. */
void raft_group_request_replacement(struct raft_group *g);
/* Returns the plog_corrupt_offset() that was saved with the term and vote, or a negative number if there is none. */
int64_t raft_group_saved_corrupt_offset(const struct raft_group *g);
