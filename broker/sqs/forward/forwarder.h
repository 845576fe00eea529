/* broker/sqs/forward/forwarder.h: runs one subscription or move task on one partition that this node leads.
 *
 *     start the group -> prefilter -> fetch -> write to the queues -> acknowledge, with the next fetch -> ...
 *
 * A record is acknowledged only after its queue has it, so a failure repeats records and never loses one. One fetch is in progress at a
 * time, and unacknowledged records come again before later ones, so the order is kept. The owner's permissions are checked before each
 * fetch and each write. A forwarder ends by itself when its work is over or this node no longer leads.
 *
 * OWNER    The partition's core. For forwarders.c only.
 */
#pragma once

#include "base/hash_map.h"
#include "broker/calls/task.h"
#include "broker/queues/share_admin.h"
#include "broker/sqs/forward/forward_batch.h"
#include "broker/sqs/forward/forward_budget.h"
#include "broker/sqs/forward/forward_repeats.h"
#include "broker/sqs/forward/move_change.h"
#include "broker/sqs/forward/prefilter.h"

struct forwarder;

/* What the forwarders of a core share. */
struct forwarder_pool {
    struct core *core;
    struct forward_budget budget;
    struct prefilters prefilters;
    /* changed() is called when a public field of the forwarder may have changed, and ended() before the forwarder is freed. */
    void (*changed)(struct forwarder *f);
    void (*ended)(struct forwarder *f);
};

/* Private to forwarder_status.c. */
struct forward_losses {
    uint64_t dropped, expired; /* not logged yet */
    uint64_t quiet_until_us;
    /* As of the last check: the log's start, when the group's state was loaded, and its count of removed records. */
    int64_t log_start;
    uint64_t loaded_us, removed;
    int64_t group_start; /* a lower bound on the group's start offset */
    bool is_removed;     /* the subscription has left the image */
    int64_t removed_end; /* the end of the log when the subscription was removed */
};

/* What a forwarder is waiting for. */
enum forwarder_state {
    FORWARDER_READY,     /* waits for its turn in the event loop */
    FORWARDER_SLEEPING,  /* the end of a back-off, or of a pause for the rate limit */
    FORWARDER_STARTING,  /* the commit of the group's start offset */
    FORWARDER_FILTERING, /* a message that the prefilter does not skip */
    FORWARDER_FETCHING,  /* the share group, which acknowledges and acquires records */
    FORWARDER_QUEUED,    /* a share of the core's budget for writes */
    FORWARDER_HELD,      /* the end of a checkpoint, or its filter's next turn */
    FORWARDER_SEARCHING, /* a search of a queue for records that it has already */
    FORWARDER_SYNCING,   /* waits for current metadata */
    FORWARDER_WRITING,   /* the commit of the records in their queues */
    FORWARDER_COUNTING,  /* the number of messages that a move task has left */
    FORWARDER_CONFIRMING, /* a majority, which confirms that no other leader has continued the task */
    FORWARDER_REPORTING, /* the controller, which stores a move task's progress */
    FORWARDER_DELETING,  /* the deletion of a removed subscription's group */
};

/* What a forwarder keeps only for a move task. */
struct forward_move {
    struct move_progress progress;
    int64_t copied_end;           /* no task has copied a message at or above this offset */
    bool was_interrupted;         /* this task may have copied a message without removing it */
    bool has_released;            /* the locks were released once after the task ended */
    bool is_unsaved;              /* the controller lacks this progress */
    uint64_t reported_us;         /* when the last report was sent; 0: never */
    struct partition *confirming; /* kept in memory during `confirmation` */
    struct replica_confirmation confirmation;
    struct alter_move_task_response response;
    /* What the last fetch found. A message is new if it arrived after the task began. */
    enum { MOVE_FOUND_OLD, MOVE_FOUND_NOTHING, MOVE_FOUND_ONLY_NEW } found;
};

struct forwarder {
    struct forwarder_pool *pool;
    struct uuid topic_id, id;
    int32_t partition;

    char paused[FORWARD_REASON_BYTES]; /* why the forwarder is paused, or empty */
    enum forwarding_kind kind;
    bool is_started;      /* the group's start offset is committed */
    int64_t finished_end; /* every record below this offset has been forwarded or skipped */
    bool is_represented;  /* another forwarder at the same offset has the current finished_end */
    int failures;         /* consecutive failures */
    /* A subscription's queues may have unacknowledged copies of the records from acknowledged_end up to copied_end. */
    int64_t acknowledged_end, copied_end;
    uint64_t clean_count; /* how often it has found that they have none */

    /* For forwarders.c. is_behind means that Publish does not wait for this forwarder until it has caught up. */
    struct map_link link;
    struct list_link tracked;
    void *source;
    bool is_behind;

    /* Private to forwarder.c and forwarder_status.c. */
    enum forwarder_state state;
    struct prefilter prefilter;
    struct task task; /* its failure is the reason why a move task has failed */
    struct message message;
    struct forward_claim claim;
    struct forward_losses losses;
    bool needs_release;     /* the forwarder may hold locks that it will not acknowledge */
    bool found_nothing;     /* the last fetch returned no records */
    bool is_state_deleted;  /* the group of a removed subscription is gone */
    bool is_image_current;  /* the image has every queue that existed at the last fetch */
    int32_t syncing_epoch;  /* the leader epoch when a write began to wait for metadata */
    uint64_t not_before_us; /* the earliest time of the next fetch */
    uint64_t fetched_us;    /* when the last fetch ended */
    int64_t fetch_end;      /* the high watermark when the current fetch began */
    struct buf owner_text;
    struct caller owner;
    char group[SQS_GROUP_BYTES_MAX + 1];
    struct share_call call;
    struct share_part part;
    struct share_admin admin;
    struct forward_batch batch;
    struct forward_repeats repeats;
    struct forward_move move;
};

/* Starts a forwarder. Only the key, kind and group of `key` are read. A subscription that is not in the image only has its group's state
 * deleted. Returns NULL if out of memory. No hook is called inside this function. */
struct forwarder *forwarder_new(struct forwarder_pool *pool, const struct forwarding_record *key,
                                int32_t partition);
/* Ends a wait for records or a pause, so that the forwarder looks at the image and the partition again. */
void forwarder_wake(struct forwarder *f);
/* Ends a wait for records, but not a pause. */
void forwarder_poll(struct forwarder *f);

/* At teardown, when no event loop runs any more: first release all forwarders, and free them after the other modules' release. */
void forwarder_release(struct forwarder *f);
void forwarder_free(struct forwarder *f);
