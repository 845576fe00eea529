/* broker/coordinators/share/share_session.h: share sessions: the partitions that a member reads from this broker.
 *
 * A session is identified by group and member. It lives on the core of the connection that opened it. When that connection closes,
 * the session ends and the member's locks are released. Its memory is charged to MEMORY_SESSIONS. All functions run on the
 * session's core.
 *
 * A session moves to another core with its connection. During the move, a request on another connection does not find it.
 */
#pragma once

#include "broker/core/close_watch.h"
#include "broker/queues/share_call.h"

enum { SHARE_SESSION_OPEN = 0, SHARE_SESSION_CLOSE = -1 }; /* special session epochs */

struct share_partition_id {
    struct uuid topic_id;
    int32_t partition;
};

/* Compares two partition ids for qsort() and bsearch(). It also works on structs whose first field is a share_partition_id. */
int share_partition_compare(const void *a, const void *b);

struct share_session {
    int32_t epoch;                         /* the epoch expected in the next request */
    struct share_partition_id *partitions; /* sorted */
    int32_t count;
    uint32_t serial; /* higher for sessions that the node opens later; wraps around */

    /* Private to share_session.c. */
    struct core *core; /* NULL while the session moves between cores */
    uint64_t opened_us;
    struct bytes group, member;
    int32_t lock_ms;      /* 0 if not known yet */
    int64_t lock_version; /* version of the image that lock_ms was read from */
    struct map_link link;
    struct list_link closing_link;
    bool is_superseded; /* it is closing, and the member has opened a later session */
    /* A session that is between cores cannot be told of its successor. So it assumes one if any session was being opened meanwhile. */
    bool may_be_superseded;
    uint32_t departure_serial; /* the node's latest serial number when the move began */
    struct list fetches;       /* list of struct share_session_fetch */
    struct close_watch watch;
    struct timer timer;
    struct share_call release;
};

/* Links a session to a running call that may acquire records. A zeroed struct belongs to no session. */
struct share_session_fetch {
    struct share_call *call;
    struct share_session *session;
    struct list_link link;
};

/* Returns NULL if the session is not on this core. */
struct share_session *share_session_find(struct core *c, struct bytes group, struct bytes member);
/* Opens a session with no partitions, at epoch 1. The member must not have a session on this core yet. Returns NULL if out of
 * memory. */
struct share_session *share_session_open(struct core *c, struct bytes group, struct bytes member,
                                         struct list *close_watches);
/* Frees the session without releasing the member's locks. Its fetches stop waiting. */
void share_session_drop(struct share_session *s);
/* Tells the member's closing sessions on this core that it has opened the session `serial`. Call it on every core before that session
 * acquires records. node.share_sessions_opening must count the caller from before share_session_open() until the last core. */
void share_sessions_supersede(struct core *c, struct bytes group, struct bytes member,
                              uint32_t serial);
/* Replaces `partitions` with an array of `count`, which the caller fills. If out of memory, changes nothing and returns false. */
bool share_session_resize(struct share_session *s, int32_t count);
/* Returns the duration of the group's locks, which every response includes. */
int32_t share_session_lock_ms(struct share_session *s, const struct image *image);
/* Returns the number of open sessions on this core. */
size_t share_session_count(const struct core *c);

/* Registers a running fetch with the session. If the connection closes, the fetch stops waiting. The member's locks are then released
 * only after the fetch has called share_session_leave(). */
void share_session_enter(struct share_session *s, struct share_session_fetch *fetch,
                         struct share_call *call);
/* Unregisters a fetch. Does nothing if it belongs to no session. */
void share_session_leave(struct share_session_fetch *fetch);

/* ---- for broker/node_modules.c ---- */

/* At shutdown: makes all fetches stop waiting. */
void share_sessions_stop(struct core *c);
/* Frees the core's sessions. Call after its connections were freed. */
void share_sessions_free(struct core *c);
