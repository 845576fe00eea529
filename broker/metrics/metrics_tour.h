/* broker/metrics/metrics_tour.h: what a page of metrics is made of, gathered from core to core.
 *
 * ROUNDS   After the node's summary, the first round asks every core for its groups and their committed offsets. The second asks
 *          for its partitions and the lag in them. In this order, no committed offset is newer than the end offset.
 * OWNER    Core 0 makes, keeps and frees it; while it is under way whatever core it visits writes in it.
 */
#pragma once

#include "base/arena.h"
#include "broker/coordinators/groups/groups.h"
#include "broker/metrics/lag_time.h"
#include "broker/metrics/metrics_clients.h"
#include "broker/metrics/metrics_text.h"
#include "broker/metrics/node_summary.h"
#include "broker/queues/share_metrics.h"
#include "broker/registry/validation/rejections.h"

/* Memory for names, positions and ends; what does not fit is counted as left out. */
enum { METRICS_TOUR_BYTES_MAX = 32 << 20 };

struct metrics_position {
    int64_t offset;
    int32_t partition;
    bool of_other; /* committed for an earlier topic of that name */
};

/* A topic that a group has positions in. */
struct metrics_topic {
    struct metrics_topic *next;
    struct bytes name;
    int32_t image_at; /* in the image; -1: not there any more */
    int64_t lag_ms;   /* the highest of its partitions, or LAG_TIME_UNKNOWN */
    size_t count;
    struct metrics_position *at;
};

struct metrics_group {
    struct metrics_group *next;
    struct metrics_topic *topics;
    struct bytes id;
    size_t member_count;
    int32_t generation;
    struct group_streams_numbers streams;
};

/* One share group on one partition that this node leads. Its names live as long as the tour. */
struct metrics_share {
    struct metrics_share *next;
    struct share_metrics numbers;
};

/* First and next offset of a partition; each is -1 if it is not known. */
struct metrics_range {
    int64_t start, end;
};

/* Of the replicas of one topic on this node. */
struct metrics_usage {
    struct traffic traffic;
    struct rejection_counts invalid; /* also on a node without replicas */
    uint64_t size_bytes;
    /* Of the tiered partitions that this node leads; see struct tiering_status. */
    struct metrics_remote {
        int64_t led, loading, failing;
        int64_t bytes, objects, missing_offsets, lag_bytes, lag_ms, delete_lag_offsets;
    } remote;
    bool is_here;
};

struct metrics_replicas {
    /* On this node. */
    size_t here, led;
    /* Of those led: with a replica that is not in sync; with fewer than min.insync.replicas; about to move. */
    size_t behind, refusing, moving;
    size_t late; /* of those led: with a transaction that is open for too long */
    /* Of the whole cluster: led by none. */
    size_t offline;
};

struct metrics_tour {
    struct core_collect tour;
    const struct image *image; /* of the whole tour; NULL: the node keeps nothing */
    struct arena arena;
    struct node_summary summary;
    struct metrics_group *groups;
    struct metrics_share *shares;
    struct metrics_replicas replicas;
    struct metrics_clients clients;
    int64_t oldest_transaction_ms; /* when it began, since 1970; INT64_MAX: none is open */
    size_t transactions_loading;   /* coordinators whose transactions are not known yet */
    size_t loading;                /* coordinators whose groups are not known yet */
    size_t left_out;               /* series for which there was no room */
    /* By topic of the image, by partition; NULL: no room. */
    struct metrics_range *const *ranges;
    struct metrics_usage *usages;    /* by topic of the image; NULL: no room */
    struct metrics_mirror **mirrors; /* by topic of the image, by partition; either may be NULL */
    /* The tour's own. */
    struct core *zero;
    void (*done)(struct metrics_tour *t);
    size_t taken, taken_max; /* bytes; METRICS_TOUR_BYTES_MAX, or less if memory is short */
    int32_t coordinator;     /* the last one visited on this core; -1: none yet */
    int32_t topic, partition;
    int visits_left; /* in this turn */
    /* First round: whose offsets are arriving; NULL: it is left out. Second round: whose lag is next, with `position`. */
    struct metrics_group *group;
    struct metrics_topic *current;
    size_t position;
    int reads_left; /* for lag_time_ms(), on this core */
};

enum { METRICS_ALIGN_BYTES = 16 }; /* the most padding that the arena adds to an allocation */

/* Reserves memory within taken_max. If there is none, counts `series` as left out and returns false. */
static inline bool metrics_tour_has_room(struct metrics_tour *t, size_t bytes, size_t series)
{
    if (t->arena.exhausted || t->taken_max - t->taken < bytes + METRICS_ALIGN_BYTES) {
        t->left_out += series;
        return false;
    }
    t->taken += bytes + METRICS_ALIGN_BYTES;
    return true;
}

/* On core 0. `done` is called there, in a later turn, unless the node ends before. When arena.exhausted is set by then,
 * there was no memory, and what was gathered is of no use. */
void metrics_tour_start(struct core *zero, struct metrics_tour *t,
                        void (*done)(struct metrics_tour *t));
/* Call on core 0. Returns the partition's leader, or -1 if it has none. A leader that this node cannot reach does not count, because
 * there may be no controller to fence it. */
int32_t metrics_leader(const struct metrics_tour *t, const struct image_topic *topic,
                       int32_t partition);
/* It is home, or no core runs any more. */
void metrics_tour_deinit(struct metrics_tour *t);
