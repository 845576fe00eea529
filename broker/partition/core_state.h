/* broker/partition/core_state.h: the state that this folder keeps in each core, as c->partitions.
 *
 * struct core embeds it, so this header may include nothing above broker/core. Each pointer to a module's state is NULL until needed.
 */
#pragma once

#include "base/hash_map.h"
#include "base/list.h"
#include "base/timer_wheel.h"
#include "broker/core/chore.h"

/* Private to maintenance.c. */
struct maintenance {
    struct maintenance_round {
        struct list partitions; /* in the order of their next visit */
        size_t left;            /* visits until the round ends */
        struct core_chore chore;
    } retention, producers, compaction, in_sync;
};

struct core_partitions {
    struct map by_key;            /* the core's partitions, by topic id and number */
    const struct image *followed; /* the image that the partitions reflect */
    bool is_incomplete;           /* some partitions of that image could not be created */
    struct timer retry_timer;     /* for creating the missing partitions */

    struct maintenance maintenance;
    struct leader_updates *leader_updates; /* leader_updates.h */
    struct reassigning *reassigning;       /* see reassignment_apply.c */
    struct takeover_watch *takeover_watch; /* takeover_watch.h */
    struct throttle_state *throttle_state; /* throttle.c; only on core 0 */
    struct copy_space *copy_space;         /* copy_space.h */
    struct remote_cache *remote_cache;     /* remote_cache.h */
    struct fetch_sessions *fetch_sessions; /* fetch_session.h */
    struct list tail_watches;              /* tail_watch.h: all that this core has allocated */
    struct map tail_watches_by_key;        /* those that fetches may join */
    struct list machines;                  /* machine.h */
    struct map departed_traffic;           /* traffic.c */

    struct list markers_asked;  /* transaction markers that other nodes have requested */
    struct list fetches_out;    /* reads of this core's logs that a fetch still holds */
    uint32_t produce_forwarded; /* clients' batches that wait for another node's response */

    /* The timers of leadership.c. */
    struct timer leadership_timer, named_leadership_timer, fenced_leadership_timer;
};
