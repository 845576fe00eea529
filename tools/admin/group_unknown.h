/* tools/admin/group_unknown.h: reports on standard error the partitions whose lag could not be measured.
 *
 * Each function prints one line per affected group, for the first few groups only. It returns the number of affected groups.
 */
#pragma once

#include "tools/admin/group_view.h"

/* Reports the partitions for which group_is_unmeasured() is true. */
int group_report_unmeasured(struct cli *c, const struct group_view_group *groups, int32_t count);
/* Reports the partitions for which group_is_untimed() is true. */
int group_report_untimed(struct cli *c, const struct group_view_group *groups, int32_t count);
