/* broker/coordinators/share/share_session.h: share sessions: the partitions that a member reads from this broker.
 *
 * A session is named by group and member. It lives on the core of the connection that opened it, and ends with that connection:
 * the member's locks are released then. Its memory counts as that of groups. All functions run on the session's core.
 */
#pragma once

#include "broker/core/close_watch.h"
#include "broker/queues/share_call.h"

enum { SHARE_SESSION_OPEN = 0, SHARE_SESSION_CLOSE = -1 }; /* epochs */

struct share_partition_id {
    struct uuid topic_id;
    int32_t partition;
};

/* For qsort() and bsearch(), also on structs that start with an id. */
int share_partition_compare(const void *a, const void *b);

struct share_session {
    int32_t epoch;                         /* that the next request must have */
    struct share_partition_id *partitions; /* sorted */
    int32_t count;

    /* Private to share_session.c. */
    struct core *core;
    struct bytes group, member;
    int32_t lock_ms;      /* 0: not known yet */
    int64_t lock_version; /* of the image that lock_ms is from */
    struct map_link link;
    struct list_link closing_link;
    struct list fetches; /* struct share_session_fetch */
    struct close_watch watch;
    struct timer timer;
    struct share_call release;
};

/* A call that may acquire records for a session. Zeroed, it belongs to none. */
struct share_session_fetch {
    struct share_call *call;
    struct share_session *session;
    struct list_link link;
};

/* NULL: it is not on this core. */
struct share_session *share_session_find(struct core *c, struct bytes group, struct bytes member);
/* A session without partitions at epoch 1. There is no other of this name on the core. NULL: no memory. */
struct share_session *share_session_open(struct core *c, struct bytes group, struct bytes member,
                                         struct list *close_watches);
/* Frees the session and keeps the member's locks. Its fetches stop waiting. */
void share_session_drop(struct share_session *s);
/* Replaces `partitions` by an array of `count`, which the caller fills. False: no memory, and nothing has changed. */
bool share_session_resize(struct share_session *s, int32_t count);
/* The group's share.record.lock.duration.ms, which every response states. */
int32_t share_session_lock_ms(struct share_session *s, const struct image *image);
/* Open sessions on this core. */
size_t share_session_count(const struct core *c);

/* If the connection closes, the call stops waiting, and the locks are released only after it has left. */
void share_session_enter(struct share_session *s, struct share_session_fetch *fetch,
                         struct share_call *call);
/* Does nothing if the fetch belongs to no session. */
void share_session_leave(struct share_session_fetch *fetch);

/* ---- for broker/node_life.c ---- */

/* Fetches stop waiting. */
void share_sessions_stop(struct core *c);
/* After the connections were freed. */
void share_sessions_free(struct core *c);
