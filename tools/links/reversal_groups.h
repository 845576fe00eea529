/* tools/links/reversal_groups.h: the consumer groups that have read what a reversal removes.
 *
 * A share group needs nothing here: a partition's leader moves it back when the log is truncated.
 * The functions that return int print their errors and return an exit code. Results live in the command's arena.
 */
#pragma once

#include "tools/admin/group_view.h"
#include "tools/links/reversal_plan.h"

/* Loads all groups of the cluster with their offsets. Fails if some may be missing. */
int reversal_groups_load(struct cli *c, struct group_view *out);
/* Moves the groups back to the common end of each partition. Otherwise they would skip the records that get the truncated offsets.
 * Waits for a while if such a group has members, because they may be left over from a crash. */
int reversal_groups_rewind(const struct reversal_plan *x, const struct group_view *groups);
/* Lists the groups that have offsets of the topic only on the old cluster, each after ", ". */
struct bytes reversal_groups_only_old(const struct reversal_plan *x, const struct group_view *old,
                                      const struct group_view *new);
