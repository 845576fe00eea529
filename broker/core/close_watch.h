/* broker/core/close_watch.h: state that outlives a request and ends with its connection, such as a share session.
 *
 * Everything here runs on the connection's core.
 */
#pragma once

#include "base/list.h"

struct core;

/* A zeroed watch is inactive. */
struct close_watch {
    /* Called when the connection has closed. The watch is already cancelled, so the callback may free it. `c` is NULL if the
     * node is freed while the connection is between two cores. */
    void (*closed)(struct core *c, struct close_watch *w);
    /* Called twice when the connection moves: with NULL on the core that it leaves, and then on its new core. The second call may
     * cancel and free this watch. */
    void (*moved)(struct core *to, struct close_watch *w);
    struct list *watches; /* the connection's list; NULL while inactive */
    struct list_link link;
};

/* Activates the watch. Pass request.close_watches as `watches`. The request must not have been abandoned. */
static inline void close_watch_add(struct list *watches, struct close_watch *w)
{
    w->watches = watches;
    list_add_last(watches, &w->link);
}

static inline void close_watch_cancel(struct close_watch *w)
{
    if (w->watches != NULL) {
        list_remove(w->watches, &w->link);
        w->watches = NULL;
    }
}

/* Runs all callbacks. The connection calls this when it closes. */
static inline void close_watches_fire(struct core *c, struct list *watches)
{
    while (!list_empty(watches)) {
        struct close_watch *w = CONTAINER_OF(list_first(watches), struct close_watch, link);

        close_watch_cancel(w);
        w->closed(c, w);
    }
}

static inline void close_watches_move(struct core *to, struct list *watches)
{
    list_for_each (watches, link) {
        struct close_watch *w = CONTAINER_OF(link, struct close_watch, link);

        w->moved(to, w);
    }
}
