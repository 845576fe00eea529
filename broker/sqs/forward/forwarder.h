/* broker/sqs/forward/forwarder.h: runs one subscription or move task on one partition that this node leads.
 *
 *     start the group -> fetch -> write to the queues -> acknowledge, with the next fetch -> ...
 *
 * A record is acknowledged only after its queue has it, so a failure repeats records and never loses one. One fetch is in progress at a
 * time, and unacknowledged records come again before later ones, so the order is kept. The owner's permissions are checked before each
 * fetch and each write. A forwarder ends by itself when its work is over or this node no longer leads.
 *
 * OWNER    The partition's core. For forwarders.c only.
 */
#pragma once

#include "base/hash_map.h"
#include "broker/calls/metadata_sync.h"
#include "broker/queues/share_admin.h"
#include "broker/sqs/forward/forward_batch.h"
#include "broker/sqs/forward/forward_budget.h"
#include "broker/sqs/forward/forward_repeats.h"
#include "broker/sqs/forward/move_report.h"

struct forwarder;

/* What the forwarders of a core share. */
struct forwarder_pool {
    struct core *core;
    struct forward_budget budget;
    /* Called when a public field of the forwarder may have changed, and before it is freed. */
    void (*changed)(struct forwarder *f);
    void (*ended)(struct forwarder *f);
};

/* Private to forwarder_status.c. */
struct forward_losses {
    uint64_t dropped, expired; /* not logged yet */
    uint64_t quiet_until_us;
    /* At the last look: the log's start, when the group's state was loaded, and its count of removed records. */
    int64_t log_start;
    uint64_t loaded_us, removed;
    int64_t group_start; /* a lower bound on the group's start offset */
    bool is_removed;     /* the subscription has left the image */
    int64_t removed_end; /* the end of the log at that time */
};

struct forwarder {
    struct forwarder_pool *pool;
    struct uuid topic_id, id;
    int32_t partition;
    enum forwarding_kind kind;

    bool is_started;      /* the group's start offset is committed */
    int64_t finished_end; /* every record below this offset has been forwarded or skipped */
    int failures;         /* in a row */
    char paused[FORWARD_REASON_BYTES]; /* why it is paused, or empty */

    /* For forwarders.c. The forwarder clears is_behind when it has caught up. */
    struct map_link link;
    void *host;
    bool is_behind;

    /* Private to forwarder.c and forwarder_status.c. */
    void (*next)(struct forwarder *f); /* runs when the current operation or pause has ended */
    struct message message;
    struct timer timer;
    struct forward_claim claim;
    struct forward_losses losses;
    bool is_scheduled, is_calling, needs_release, found_nothing, is_state_deleted;
    bool is_image_current; /* it has every queue that existed when the records were fetched */
    uint64_t not_before_us, fetched_us;
    int64_t fetch_end; /* the high watermark when the current fetch began */
    struct buf owner_text;
    struct caller owner;
    char group[SQS_GROUP_BYTES_MAX + 1];
    struct share_call call;
    struct share_part part;
    struct share_admin admin;
    struct metadata_sync sync;
    enum err sync_result;
    struct forward_batch batch;
    struct forward_repeats repeats;
    struct move_report move;
    enum {
        MOVE_GOES_ON,
        MOVE_FOUND_NOTHING,
        MOVE_FOUND_ONLY_NEWER
    } move_phase; /* after the last fetch */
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
