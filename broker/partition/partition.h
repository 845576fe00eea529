/* broker/partition/partition.h: a partition on its owner core: log, high watermark, waiters.
 *
 * Handlers run on the connection's core and reach a partition only by a partition_op: a message that
 * runs on the owner and comes back (a plain call when both are one core). What is appended and how far it is
 * committed is its replica's business (broker/replica/replica.h).
 */
#pragma once

#include "base/list.h"
#include "broker/core/core.h"
#include "broker/image/image.h"
#include "broker/partition/partition_observer.h"
#include "broker/replica/replica.h"
#include "broker/replica/room_queue.h"
#include "schema/errors.h"

/* Up to here the log had so many bytes: how waiters learn what the high watermark let through. */
struct partition_mark {
    int64_t end_offset;
    uint64_t bytes;
};

enum { PARTITION_MARKS = 8 };

/* broker/partition/traffic.h */
struct traffic {
    uint64_t produced_bytes, produced_records, fetched_bytes, fetched_records;
};

/* Why a leader neither accepts nor serves records. */
enum partition_hold {
    HOLD_FOR_STORE = 1, /* the object store may have later offsets: broker/tiering/write_gate.c */
    HOLD_FOR_LOST_END = 2, /* broker/partition/lost_end.h */
};

struct partition {
    struct core *core;
    struct map_link link; /* core->partitions.by_key */
    struct plog_key key;
    struct bytes topic; /* name; owned */
    struct replica replica;
    struct plog *log;        /* the replica's: to read from, and to delete from */
    struct machine *machine; /* of an internal topic; broker/partition/machine.h; NULL: none */
    struct partition_observer *observers; /* broker/partition/partition_observer.h */
    struct topic_settings settings;
    uint32_t behind; /* a leader's: what it told of the others; broker/image/leaders.h */
    struct partition_disks {
        int64_t due_end;   /* a follower is in sync only with this much on disk */
        int64_t noted_end; /* the next due_end: the high watermark at noted_us */
        uint64_t noted_us;
    } disks; /* a leader's; broker/partition/in_sync.c */
    uint64_t opened_us;
    /* broker/partition/leader_updates.h: since when this replica knows no leader, and whether other nodes were told. */
    enum { LEADER_KNOWN, LEADER_MISSING, LEADER_MISSING_TOLD } leader_state;
    uint64_t leader_missing_us;
    uint64_t serves_since_us;  /* among replicas: when this one took over */
    int64_t append_time_ms;    /* of the newest batch that the broker stamped */
    struct list acks_waiting;  /* struct append: in the log, for the promised end to pass them */
    struct list write_waiting; /* struct append: the same for what this node has written */
    struct list
        room_waiting; /* struct append: not in the log yet, for lack of memory or of a leader; in order */
    struct list fetch_waiting;   /* struct fetch_part */
    struct list tail_watches;    /* broker/partition/tail_watch.h */
    struct list trims_waiting;   /* struct trim */
    struct list markers_waiting; /* struct marker */
    struct list remote_waits;    /* struct remote_wait: for the remote log to become known */
    int64_t known_log_start;     /* broker/partition/remote_log.h: when it was last known */
    uint32_t holds_writes;       /* a mask of enum partition_hold */
    int32_t lost_epoch;          /* HOLD_FOR_LOST_END ends with a forced recovery in a later term */
    int64_t shown_high_watermark; /* the highest that a fetch has seen */
    struct list_link retention_link, producers_link, compaction_link,
        in_sync_link; /* broker/partition/maintenance.h */
    struct timer room_timer;
    struct room_waiter room_waiter; /* for the first of room_waiting */
    /* Bytes appended since the log was opened; of these, below the high watermark. */
    uint64_t appended_bytes, visible_bytes;
    struct traffic traffic;
    uint64_t consumer_visits; /* by fetches, even empty ones, except those of cluster links */
    struct traffic_rate {
        uint64_t since_us, bytes_before; /* the start of the current window; 0 in the first */
        int64_t per_second;              /* in the previous window */
    } traffic_rate;                      /* broker/partition/traffic.h */
    int64_t followed_end;                /* the high watermark as fetches were last told */
    struct partition_mark marks[PARTITION_MARKS]; /* what lies between the two; in order */
    int mark_count;
    int32_t image_epoch, image_leader_epoch; /* of the partition, in the image that it follows */
    int lead_tries; /* broker/partition/leadership.h: left for the leader that this image names */
    bool
        reassigning; /* broker/partition/reassignment_apply.h: its members may have to change ... */
    bool reassigned; /* ... and have, the controller is to hear it */
    bool is_repaired; /* the leader must report the end of a repair (reassignment_repair.h) */
    /* Of this lead: the controller is to be asked, has been asked, has named the epoch that the image must have at least. */
    enum { EPOCH_UNKNOWN, EPOCH_WANTED, EPOCH_ASKED, EPOCH_KNOWN } epoch_state;
    int32_t image_epoch_min;
    /* The members are as wanted, and are asked whether this replica still leads. */
    enum { CONFIRM_NONE, CONFIRM_ASKED, CONFIRM_DONE } confirm_state;
    struct replica_confirmation confirmation;
    bool lead_offered; /* it leads, and is to leave: another one was asked to take over first */
    bool deleted;      /* gone from the image and the map; freed when the last op has left */
    int ops;           /* visits under way, reads not given back */
};

static inline void partition_hold(struct partition *p, enum partition_hold hold, bool is_on)
{
    p->holds_writes = is_on ? p->holds_writes | hold : p->holds_writes & ~(uint32_t)hold;
}

static inline bool partition_holds_lost_end(const struct partition *p)
{
    return (p->holds_writes & HOLD_FOR_LOST_END) != 0;
}

/* All of an owner core's partitions follow the image: new ones appear, removed ones go (their waiters are
 * answered UNKNOWN_TOPIC_OR_PARTITION), settings and epochs change. Called when a core receives an image; costs
 * what changed since the last one. Idempotent; a log there was no memory for is tried again a second later. */
void partitions_reconcile(struct core *c, const struct image *image);
/* The same with the core's own (broker/core/module.h). */
void partitions_image_changed(struct core *c, const struct image *old);
/* B. Start-up, before the loops run: opens the logs of this core's partitions. */
enum err partitions_open(struct core *c);
/* No core runs any more and every request is freed. Nobody is answered, nothing is written. */
void partitions_close(struct core *c);

/* NULL when it is not here. */
struct partition *partition_find(struct core *c, const struct uuid *topic_id, int32_t partition);

/* What consumers may see ends here. */
int64_t partition_high_watermark(const struct partition *p);
/* What consumers of committed records may see ends here: below it every transaction is decided. */
int64_t partition_last_stable(const struct partition *p);
struct transactions *partition_transactions(const struct partition *p);

/* How far a partition is with the transactions of one producer. While it stays the same none of them has ended here, and no other
 * replica has led. So what was found out elsewhere about the open transaction still holds, and what was sent before is known to be
 * late. */
struct producer_fence {
    int32_t leader_epoch;
    int64_t last_end; /* offset of its newest marker, -1: none is known */
};
struct producer_fence partition_producer_fence(const struct partition *p, int64_t producer_id);
static inline bool producer_fence_equal(struct producer_fence a, struct producer_fence b)
{
    return a.leader_epoch == b.leader_epoch && a.last_end == b.last_end;
}
/* Returns how far unclean shutdowns may have raised the leader epoch of an unreplicated log, capped well below the gap of a restore. */
int32_t partition_crash_epochs(const struct partition *p);
/* True if the producer's open transaction began before a forced recovery, a restore or the loss of the log's end. Each of them skips
 * leader epochs, and may have lost the transaction's marker. */
bool partition_may_have_lost_marker(const struct partition *p, int64_t producer_id);
/* Checks that the partition is still in the producer's transaction. Retry after NOT_LEADER_OR_FOLLOWER (a new epoch) and
 * NOT_ENOUGH_REPLICAS (a marker has arrived, or returned_disk_is_possible()).
 * INVALID_TXN_STATE: the open transaction is from before a forced recovery. */
enum kafka_error partition_check_stand(const struct partition *p, int64_t producer_id,
                                       struct producer_fence was);

/* False if the log could not be opened, or if corruption hides its end. The high watermark is then only a lower bound. */
bool partition_end_is_known(const struct partition *p);
/* Returns NOT_LEADER_OR_FOLLOWER if this replica does not lead, and FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH if the client has another
 * epoch (-1 matches any). Returns KAFKA_STORAGE_ERROR unless partition_end_is_known(). */
enum kafka_error partition_check_epoch(const struct partition *p, int32_t current_leader_epoch);
/* Like partition_check_epoch(), but accepts a hidden end, so that the records before it can be read. The caller must not report that end. */
enum kafka_error partition_check_leader(const struct partition *p, int32_t current_leader_epoch);
/* Like partition_check_leader(), but also accepts a follower. */
enum kafka_error partition_check_reader(const struct partition *p, int32_t current_leader_epoch);
/* Where `epoch` ends (KIP-101), as Kafka answers: *end_offset -1 when that is not known. Returns false if the epoch ended
 * before the local log and the remote log is unknown at present. */
bool partition_epoch_end(const struct partition *p, int32_t epoch, int32_t *found_epoch,
                         int64_t *end_offset);

/* `bytes` were appended. */
void partition_appended(struct partition *p, size_t bytes);
/* On the leader: makes all later records have at least this leader epoch, which is above the current one. The role changes, perhaps
 * inside the call, and a replicated partition holds an election. */
void partition_raise_epoch(struct partition *p, int32_t epoch);
/* Keeps the partition in memory until partition_leave(), which may free it. */
void partition_enter(struct partition *p);
void partition_leave(struct partition *p);

/* One visit to a partition. Embedded in the request's arena; the request holds itself for it. */
struct partition_op {
    struct message message;
    struct core *from;  /* connection's core */
    struct core *owner; /* while it visits */
    struct uuid topic_id;
    int32_t partition;
    int sent_to; /* index of the core that it was last submitted to; only `from` uses it */
    /* On the owner core. `p` is NULL when it is not here (any more). Must end, now or later, with
     * partition_op_finish(). */
    void (*run)(struct partition_op *op, struct partition *p);
    /* Back on `from`. */
    void (*done)(struct partition_op *op);
    struct partition *at; /* while it visits */
};

/* On `from`; topic_id, partition, run and done are set. Runs at the owner in order of submission: at once,
 * inside this call, when the owner is `from`. */
void partition_op_submit(struct core *from, struct partition_op *op);
/* On the owner. */
void partition_op_finish(struct partition_op *op);
