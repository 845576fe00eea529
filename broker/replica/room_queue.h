/* broker/replica/room_queue.h: the appends of a core that wait for room in memory or in the journal.
 *
 * Producers' batches and leaders' entries compete for the same room. They get it in the order in which they began to wait, so
 * neither starves the other.
 *
 * OWNER  One core.
 */
#pragma once

#include "base/list.h"

struct core;
struct plog;

/* Embedded in the caller's struct, zeroed at first. */
struct room_waiter {
    struct list_link link;
    const struct plog *log;
    size_t bytes;
    /* Called when the log has room for `bytes`, or has failed. The waiter has already left the queue, and may join it again. */
    void (*ready)(struct room_waiter *w);
};

/* Adds a waiter to the queue. Set its `log`, `bytes` and `ready` first. A waiter that is already in the queue keeps its place. */
void room_queue_join(struct core *c, struct room_waiter *w);
/* Removes a waiter from the queue. Does nothing if it is not waiting. */
void room_queue_leave(struct core *c, struct room_waiter *w);

/* Calls the waiters that have room now. Returns true if there was one. */
bool room_queue_turn_end(struct core *c);
