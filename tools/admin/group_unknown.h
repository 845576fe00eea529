/* tools/admin/group_unknown.h: names the partitions whose lag could not be measured, on standard error.
 *
 * Each function prints one line for each of the first few groups concerned, and returns the number of those groups.
 */
#pragma once

#include "tools/admin/group_view.h"

/* The partitions for which group_is_unmeasured() holds. */
int group_report_unmeasured(struct cli *c, const struct group_view_group *groups, int32_t count);
/* The partitions for which group_is_untimed() holds. */
int group_report_untimed(struct cli *c, const struct group_view_group *groups, int32_t count);
