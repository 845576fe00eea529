/* broker/sqs/route/partition_watch.h: tells a core when a partition of a queue may have a message. It acquires no message.
 *
 * A watch is level-triggered: it ends at once if a message is there already. It runs as the node, and serves the receives of all users.
 * Everything runs on the router's core.
 */
#pragma once

#include "broker/sqs/route/router.h"

enum { WATCH_PARTITIONS_MAX = 256, WATCH_WAIT_MS = 20 * 1000 };

/* The numbers are sent between nodes. */
enum watch_result {
    WATCH_NOTHING, /* the wait is over, or another partition has ended the request */
    WATCH_ARRIVED, /* a message has become available */
    WATCH_BACKLOG, /* a message was available when the request came */
    WATCH_FAILED,  /* the leader is unknown, unreachable or unable to serve */
};

/* The owner zeroes it and sets the fields up to `ended`. It must not be freed while it is active, except after
 * partition_watches_free(). */
struct partition_watch {
    struct uuid topic_id;
    int32_t partition;
    /* Called once for each start, never inside partition_watch_start(). It may restart or free the watch. */
    void (*ended)(struct partition_watch *w, enum watch_result result);

    bool is_active; /* read-only: started and not ended */
    bool is_sent;   /* read-only: a leader has the request, or is about to */

    struct list_link link; /* private to partition_watch.c */
};

/* An urgent watch gets a request of its own if there is room, which reaches the leader after this core's earlier calls to that
 * partition. Other watches share requests, and may be sent some milliseconds later. */
void partition_watch_start(struct sqs_router *r, struct partition_watch *w, bool is_urgent);
/* Cancels all watches, without calling ended(). */
void partition_watches_free(struct sqs_router *r);
