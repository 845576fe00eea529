/* tools/links/rewind.h: the part of `weir link failover` that concerns the link's checkpoint (broker/links/link_rewind.h).
 *
 * The functions work on the link that the command names, print their errors, and return an exit code.
 */
#pragma once

#include "tools/links/link_view.h"

#define FAILOVER_NEW_GROUPS                                                                       \
    "a running group reads from the start where it had no commit; one that began after the link " \
    "last read the groups starts where its reset "                                                \
    "policy says, and 'latest' skips records"

/* `weir link failover --consistent`. A run that follows an interrupted one continues it. */
int rewind_and_fail_over(struct cli *c);
/* Before a plain failover of all topics: lets the link finish applying its checkpoint, if it has one. With --force it does not
 * wait. Sets the checkpoint_revision for the request. */
int rewind_await_applied(struct cli *c, int64_t *revision);
