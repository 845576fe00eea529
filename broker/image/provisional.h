/* broker/image/provisional.h: which of the replicas that a reassignment has added are in sync.
 *
 * replicas_behind() cannot tell: it defaults to "in sync", and its positions may be those of another replica list. So the leader names
 * these replicas in a report that holds for one leader epoch and one partition epoch. The reports are part of the table in leaders.c.
 * All functions may be called on any core.
 */
#pragma once

#include "broker/image/image.h"

/* True if an unfinished reassignment has added this replica, even if it was cancelled or changed since. */
static inline bool replica_is_provisional(const struct image_partition *p, int32_t at)
{
    return p->memberships != NULL && (p->memberships[at].unfinished ||
                                      (p->memberships[at].joins && !p->memberships[at].leaves));
}

/* Returns the position of the only replica that is not provisional, or -1 if there is not exactly one. */
static inline int32_t provisional_sole_original(const struct image_partition *p)
{
    int32_t at = -1, count = 0;

    for (int32_t i = 0; i < p->replica_count; i++) {
        if (!replica_is_provisional(p, i)) {
            at = i;
            count++;
        }
    }
    return count == 1 ? at : -1;
}

struct provisional_report {
    int32_t leader_epoch; /* -1 if there is no report */
    uint32_t bits;        /* from provisional_bits() */
};

/* Returns `mask` in the low 16 bits, and the low 16 bits of the partition epoch above it. Returns 0 for an empty mask. */
uint32_t provisional_bits(const struct image_partition *p, uint32_t mask);
/* Returns the newest report, which may be out of date. `topic` may be NULL. */
struct provisional_report provisional_report_of(const struct image_topic *topic, int32_t partition);
/* Stores the report, unless one of a later leader is known. */
void provisional_report_update(const struct image_topic *topic, int32_t partition,
                               struct provisional_report report);
/* Returns a bit mask of the provisional replicas that the current leader has reported as in-sync voters, for this replica list. */
uint32_t provisional_in_sync(const struct image_topic *topic, int32_t partition);
