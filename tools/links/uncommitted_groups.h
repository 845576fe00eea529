/* tools/links/uncommitted_groups.h: keeps a failover from leaving a running consumer group to its reset policy unasked. */
#pragma once

#include "tools/links/link_view.h"

/* Without --force, refuses if the link cannot tell which topics the source's groups read. Returns an exit status. */
int link_check_uncommitted_groups(struct cli *c);
