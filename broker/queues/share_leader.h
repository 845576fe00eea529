/* broker/queues/share_leader.h: all share groups of a partition on its leader: loading, saving, and changes of leadership.
 *
 *     IDLE -- first request --> LOADING --> ACTIVE -- not the leader any more, fenced, or out of memory --> IDLE
 *
 * Returning to IDLE discards everything that is not stored, as a failover does. Every failure is handled this way.
 * Partitions of queue topics are loaded without a request, because their limits must apply even while no consumer runs.
 *
 * One save is in flight at a time, and later changes go into the next save (group commit). A commit costs more than the requests it
 * serves, so it should serve many. After a commit, the next save therefore waits until as many requests wait for it as waited at that
 * commit, but for at most a millisecond or two. A single member is never delayed. Everything runs on the partition's core.
 */
#pragma once

#include "broker/maps/durable_map.h"
#include "broker/partition/partition_observer.h"
#include "broker/queues/limits/finished_segments.h"
#include "broker/queues/share_expiry.h"
#include "broker/queues/share_partition.h"

enum { SHARE_GROUPS_PER_PARTITION_MAX = 10000 };

enum share_leader_phase { SHARE_LEADER_IDLE, SHARE_LEADER_LOADING, SHARE_LEADER_ACTIVE };

struct share_leader {
    struct partition_observer observer;
    struct partition *partition;
    struct list_link link;      /* in share_core.leaders */
    struct list_link save_link; /* in share_core.unsaved */
    enum share_leader_phase phase;
    int32_t epoch; /* the leader epoch in which the state was loaded */
    struct durable_map *stored;
    struct map groups;   /* a struct share_partition for each group */
    struct list unmuted; /* the groups that new records wake (share_skip.h) */
    uint64_t seed;
    int64_t seen_end, seen_stable, seen_start;

    struct list parked;          /* struct share_part: fetches that wait for the load */
    struct list unsaved, saving; /* lists of struct share_partition */
    struct list await_load, await_save, await_commit; /* lists of struct share_waiter */
    bool is_saving, has_dropped;
    uint64_t mark; /* the durable map's mark for the save in flight */
    /* The time of the last commit, and the number of waiters at that moment. */
    uint64_t committed_us;
    size_t expected_waiters;
    struct timer gather_timer;
    struct timer timer;
    uint64_t loaded_us;
    struct share_fence newest_deletion; /* the newest deletion of any group on this partition */
    bool has_lost_state;    /* if set, new groups start at the log start (durable_map_discard.h) */
    uint64_t load_after_us; /* earliest time to reload after a failure */
    uint64_t waiting_since_us; /* when the pending load or commit began, or 0 if there is none */

    /* Before a leadership transfer, delivery stops and locks are drained. */
    uint64_t drain_since_us; /* 0 if not draining */
    /* The replica to transfer leadership to once drained, or 0 if there is none. */
    uint64_t transfer_to;
    struct timer drain_timer;

    struct share_expiry expiry;
    struct finished_check finished;
    uint64_t uses;     /* counts fetches and produced batches, also refused ones */
    char refusal[320]; /* the message for a producer at the depth limit */
};

/* Finds a group and calls share_partition_refresh() on it. Returns NULL if the group has no state on this partition. */
struct share_partition *share_leader_find(struct share_leader *l, struct bytes group);
bool share_leader_has(const struct share_leader *l, struct bytes group);
/* Creates state for the group, without a start offset, and replaces any old state. Returns NULL if out of memory, or if the partition
 * has too many groups. */
struct share_partition *share_leader_create(struct share_leader *l, struct bytes group,
                                            int32_t state_epoch);
/* Replaces a group's state by one that starts at the high watermark, and has the same epoch, consumer and counters. Frees `old`,
 * unless it returns NULL because memory ran out. */
struct share_partition *share_leader_purge(struct share_leader *l, struct share_partition *old);
/* Deletes a group's state. If `sp` is NULL, the deletion is still recorded as a fence. */
void share_leader_delete(struct share_leader *l, struct share_partition *sp,
                         struct share_fence deletion);

/* For share_import.c: finds a group without refreshing it, loads a stored entry into a new state, and puts that state in the place of
 * the group's old one. The caller stores the entries. Loading fails with ERR_CORRUPT or ERR_NOMEM. */
struct share_partition *share_leader_peek(const struct share_leader *l, struct bytes group);
enum err share_leader_load_entry(struct share_partition *sp, uint64_t key, struct bytes value);
void share_leader_replace(struct share_leader *l, struct share_partition *sp);

/* Requests a save that changes nothing. Its commit proves that no newer leader had opened the state before this call. */
void share_leader_prove(struct share_leader *l);

void share_leader_save_soon(struct share_leader *l, struct share_partition *sp);
/* Calls w->done() asynchronously. If the state is not loaded yet, w->done() is called once it is. Otherwise w->done() is called once
 * all changes that requested a save are committed. If the error is NOT_LEADER_OR_FOLLOWER or REQUEST_TIMED_OUT, those changes may or
 * may not be stored. */
void share_leader_await(struct share_leader *l, struct share_waiter *w);

/* Starts loading, unless the state is loaded or this replica is not the serving leader. */
void share_leader_load(struct share_leader *l);
/* Frees all groups, fails the waiters and wakes the fetches. */
void share_leader_unload(struct share_leader *l);
/* Logs a failure and unloads. The state is loaded again after a pause. */
void share_leader_reload(struct share_leader *l, const char *why);
/* At shutdown: ends all waits except those for a commit. */
void share_leader_stop(struct share_leader *l);

/* While draining, no records are delivered, because leadership is about to be transferred. */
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
