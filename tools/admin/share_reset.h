/* tools/admin/share_reset.h: what a reset of a share group does to its jobs.
 *
 * Subtracting the start offsets is not enough, because some jobs after the old start offset are already finished.
 */
#pragma once

#include "tools/admin/share_group.h"

/* Offsets without a job for the group, such as transaction markers, count as jobs. */
struct share_reset_effect {
    int64_t again;   /* finished jobs that will run again; -1: unknown */
    int64_t skipped; /* unfinished jobs that will not run; -1: unknown */
    bool is_exact;   /* if false, both counts are upper bounds */
};

/* The effect of restarting at `to`. `end` is the end of the log, read after `state`. With `purges`, scheduled jobs are dropped too. */
struct share_reset_effect
share_reset_effect_of(const struct describe_share_group_offsets_response_partition *state,
                      int64_t to, int64_t end, bool purges);
/* Sets *out to the effect of each move, in c->arena. Fails as share_group_describe() does. */
enum err share_reset_measure(struct cli *c, const struct group_plan *plan,
                             struct share_reset_effect **out);
