/* tools/links/unset_offsets.h: keeps groups without a commit from skipping records in a cluster that may run version 0.2.0.
 *
 * Below feature level 5 their first offsets are -1 (protocol/first_offsets.h), and a coordinator of that version leaves them so after a
 * failover. A newer controller refuses the step itself (broker/links/replay_search.h). A controller of 0.2.0 does not, and a dry run never
 * reaches the controller.
 */
#pragma once

#include "tools/links/link_view.h"

enum link_ending { LINK_FAILOVER, LINK_DELETION };

/* Refuses if a topic that the command affects has such offsets, or if that is unknown. Prints the commands that set them.
 * Refuses again if retention has passed an offset that those commands set, and for the obstacles of old_nodes.h. If the link has not read
 * the groups since the upgrade, each group needs a valid offset in all partitions of its topics.
 * Does nothing with --force. Returns an exit status. Call it after any prompt, because the link keeps reading groups meanwhile. */
int link_check_unset_offsets(struct cli *c, enum link_ending ending);
