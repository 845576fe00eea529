/* broker/queues/share_leader.h: all share groups of a partition on its leader: loading, saving, and changes of leadership.
 *
 *     IDLE -- first request --> LOADING --> ACTIVE -- not the leader any more, fenced, or out of memory --> IDLE
 *
 * Going back to IDLE forgets everything that is not stored, as a change of leader does. That is the only way in which a failure is
 * handled. Partitions of queue topics are loaded without a request, because their limits must hold while no consumer runs.
 *
 * One save is in flight at a time. Whatever changes meanwhile goes into the next one, so a busy partition saves once per commit
 * and not once per acknowledgement. A commit costs more than the requests that it serves, so for a millisecond or two after one, the
 * next waits until as many members wait for it as were busy. A single member never waits. Everything runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition_observer.h"
#include "broker/queues/queue_state.h"
#include "broker/queues/share_partition.h"

enum { SHARE_GROUPS_PER_PARTITION_MAX = 10000 };

enum share_leader_phase { SHARE_LEADER_IDLE, SHARE_LEADER_LOADING, SHARE_LEADER_ACTIVE };

struct share_leader {
    struct partition_observer observer;
    struct partition *partition;
    struct list_link link;      /* share_core.leaders */
    struct list_link save_link; /* share_core.unsaved */
    enum share_leader_phase phase;
    int32_t epoch; /* in which it was loaded */
    struct queue_state *stored;
    struct map groups; /* struct share_partition */
    uint64_t seed;
    int64_t seen_end, seen_stable, seen_start;

    struct list parked;          /* struct share_part: fetches that wait for the load */
    struct list unsaved, saving; /* struct share_partition */
    struct list await_load, await_save, await_commit; /* struct share_waiter */
    bool is_saving, has_dropped;
    uint64_t mark; /* of the save in flight */
    /* The last commit, and the waiters that there were at that moment. */
    uint64_t committed_us;
    size_t expected_waiters;
    struct timer gather_timer;
    struct timer timer;
    uint64_t loaded_us;
    struct share_fence newest_deletion; /* of any group */
    bool has_lost_state;       /* state_discard.h: a group without state starts at the log start */
    uint64_t load_after_us;    /* after a failure */
    uint64_t waiting_since_us; /* for the load or the commit; 0: it waits for neither */

    /* Before a planned change of leader. */
    uint64_t drain_since_us; /* 0: not draining */
    uint64_t transfer_to;    /* replica; 0: the transfer is not started from here */
    struct timer drain_timer;

    char refusal[320]; /* the message for a producer at the depth limit */
};

/* NULL: the group has no state here. A group that is found is refreshed. */
struct share_partition *share_leader_find(struct share_leader *l, struct bytes group);
/* New state without a start offset, which replaces the group's old state. NULL: out of memory, or too many groups. */
struct share_partition *share_leader_create(struct share_leader *l, struct bytes group,
                                            int32_t state_epoch);
/* `sp` may be NULL: the deletion is remembered all the same. */
void share_leader_delete(struct share_leader *l, struct share_partition *sp,
                         struct share_fence deletion);

void share_leader_save_soon(struct share_leader *l, struct share_partition *sp);
/* w->done() is called in a later step of the core: once the state is loaded or, if it is, once all changes that asked for a save
 * are committed. NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT: they may or may not be stored. */
void share_leader_await(struct share_leader *l, struct share_waiter *w);

/* Starts loading, unless the state is loaded or this replica does not serve. */
void share_leader_load(struct share_leader *l);
/* Frees all groups, fails the waiters and wakes the fetches. */
void share_leader_unload(struct share_leader *l);
/* The same after a failure, which is logged. The state is loaded again after a pause. */
void share_leader_reload(struct share_leader *l, const char *why);
/* The node stops: ends all waits except those for a commit. */
void share_leader_stop(struct share_leader *l);

/* No records are handed out, because leadership is about to move. */
static inline bool share_leader_is_draining(const struct share_leader *l)
{
    return l->drain_since_us != 0;
}

static inline struct share_partition *share_leader_group_at(struct map_link *link)
{
    return link == NULL ? NULL : CONTAINER_OF(link, struct share_partition, link);
}

/* No group may be added or removed inside the loop. */
#define share_for_each_group(l_, sp_)                                                   \
    for (struct share_partition *sp_ = share_leader_group_at(map_first(&(l_)->groups)); \
         (sp_) != NULL; (sp_) = share_leader_group_at(map_next(&(l_)->groups, &(sp_)->link)))
